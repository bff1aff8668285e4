//! Parses network addresses.

use std::net::IpAddr;

/// The host of `host:port`, if it is an IP address and no name.
pub fn ip_of(address: &str) -> Option<IpAddr> {
    let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
    host.trim_matches(['[', ']']).parse().ok()
}
