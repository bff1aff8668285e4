//! Decides which URLs and IP addresses a node may send requests to. Errors never contain the URL, which is a secret.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use url::{Host, Url};

/// Bounds the cluster's metadata. Common servers accept no more than a few times as much.
const URL_BYTES_MAX: usize = 2048;

/// The metadata services that are not link-local: those of Alibaba Cloud, and of AWS and Google Cloud over IPv6.
const CLOUD_METADATA: [IpAddr; 3] = [
    IpAddr::V4(Ipv4Addr::new(100, 100, 100, 200)),
    IpAddr::V6(Ipv6Addr::new(0xfd00, 0xec2, 0, 0, 0, 0, 0, 0x254)),
    IpAddr::V6(Ipv6Addr::new(0xfd20, 0xce, 0, 0, 0, 0, 0, 0x254)),
];

/// Parses a receiver's URL. If its host is an IP address in any notation, also checks that address.
pub fn parse(text: &str) -> Result<Url, String> {
    if !text.starts_with("http://") && !text.starts_with("https://") {
        return Err("the URL must start with http:// or https://".to_owned());
    }
    parse_any(text)
}

/// Like [`parse`], for any scheme.
pub fn parse_any(text: &str) -> Result<Url, String> {
    if text.len() > URL_BYTES_MAX {
        return Err(format!("the URL is longer than {URL_BYTES_MAX} bytes"));
    }
    let url = Url::parse(text).map_err(|error| format!("the URL is invalid: {error}"))?;
    // Only the schemes of the web have their IPv4 addresses parsed.
    match url.host_str().and_then(|host| Host::parse(host).ok()) {
        Some(Host::Ipv4(ip)) => check(ip.into())?,
        Some(Host::Ipv6(ip)) => check(ip.into())?,
        _ => {}
    }
    Ok(url)
}

/// Rejects the addresses where clouds serve a machine's credentials, and addresses that name no single host.
pub fn check(ip: IpAddr) -> Result<(), String> {
    if is_forbidden(ip) {
        return Err(format!(
            "{ip} is a link-local, cloud metadata, unspecified or multicast address, which cannot be a receiver"
        ));
    }
    Ok(())
}

fn is_forbidden(ip: IpAddr) -> bool {
    match ip {
        _ if ip.is_loopback() => false,
        _ if CLOUD_METADATA.contains(&ip) => true,
        IpAddr::V4(ip) => ip.is_link_local() || ip.octets()[0] == 0 || ip.is_multicast() || ip.is_broadcast(),
        IpAddr::V6(ip) => match ip.segments() {
            // IPv4-compatible (including `::`), IPv4-mapped and NAT64 addresses end with an IPv4 address.
            [0, 0, 0, 0, 0, 0 | 0xffff, ..] | [0x64, 0xff9b, 0, 0, 0, 0, ..] => {
                is_forbidden(Ipv4Addr::from_bits(ip.to_bits() as u32).into())
            }
            _ => ip.is_unicast_link_local() || ip.is_multicast(),
        },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forbidden_addresses_are_rejected_in_every_notation() {
        let hosts = "169.254.0.1 169.254.0.1. 169.254.1 2851995649 0xa9fe0001 0251.0376.0.1 %3169.254.0.1 name@169.254.0.1 \
                     [::ffff:169.254.0.1] [::ffff:a9fe:1] [::169.254.0.1] [64:ff9b::a9fe:1] [fe80::1] [FEBF::1] \
                     100.100.100.200 [::ffff:100.100.100.200] [fd00:ec2::254] [fd20:ce::254] \
                     0 0.0.0.0 [::] [::ffff:0.0.0.0] 224.0.0.1 255.255.255.255 [ff02::1]";
        for host in hosts.split(' ') {
            assert!(parse(&format!("http://{host}/")).unwrap_err().contains("link-local"), "{host}");
        }
    }

    #[test]
    fn loopback_and_private_addresses_are_allowed() {
        for host in ["127.0.0.1:9093", "[::1]", "10.0.0.1", "[::ffff:192.168.0.1]", "[fd12::1]", "hooks.example"] {
            assert!(parse(&format!("https://{host}/")).is_ok(), "{host}");
        }
    }

    #[test]
    fn errors_do_not_repeat_the_url() {
        let long = format!("http://a/{}", "token".repeat(URL_BYTES_MAX));
        for url in ["token", "file:///token", "http://a:token/", "http://[fe80::1%25eth0]/token", long.as_str()] {
            assert!(!parse(url).unwrap_err().contains("token"), "{url}");
        }
    }
}
