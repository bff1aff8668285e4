//! Parses network addresses.

use std::net::IpAddr;

/// Returns the host of `host:port` if the host is an IP address, and `None` if it is a name.
pub fn ip_of(address: &str) -> Option<IpAddr> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.trim_matches(['[', ']']).parse().ok()
}
