//! Parses network addresses.

use std::net::IpAddr;

/// Returns the host of `host:port` if the host is an IP address, and `None` if it is a name.
pub fn ip_of(address: &str) -> Option<IpAddr> {
    host_of(address).trim_matches(['[', ']']).parse().ok()
}

/// Returns the host of `host:port`. An IPv6 address keeps its brackets.
pub fn host_of(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}

/// Returns whether only this machine can reach `host:port`. Any name other than `localhost` may stand for a public address.
pub fn is_loopback(address: &str) -> bool {
    ip_of(address).map_or(host_of(address) == "localhost", |ip| ip.is_loopback())
}
