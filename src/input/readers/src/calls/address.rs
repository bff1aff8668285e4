//! The stable and safe part of a URL or a host.

use std::fmt::Write as _;
use std::net::{IpAddr, Ipv4Addr};

/// Schedulers such as ECS and Nomad assign container ports from this number upwards.
const DYNAMIC_PORTS_FROM: u16 = 20_000;

/// A valid host, and its port if that is known.
#[derive(Clone, Copy)]
pub struct Address<'a> {
    host: &'a str,
    pub port: Option<u16>,
}

impl<'a> Address<'a> {
    /// Reads a URL, a host, or the first of a list of hosts. Anything doubtful is rejected, because it might be a part of a password.
    pub fn parse(text: &'a str) -> Option<Address<'a>> {
        let text = text.split(['?', '#']).next()?.trim_ascii();
        let rest = text.split_once('/').filter(|(scheme, rest)| scheme.ends_with(':') && rest.starts_with('/'));
        let authority = rest.map_or(text, |(_, rest)| rest.trim_start_matches('/')).split('/').next()?;
        if rest.is_none() && text.split_once('@').is_some_and(|(start, _)| start.contains(['=', '/'])) {
            return None;
        }
        let authority = authority.rsplit('@').next()?.split([',', ';']).next()?;
        let (host, port) = match authority.rsplit_once(':') {
            Some((host, port)) if host.ends_with(']') || !host.contains(':') => (host, Some(port.parse().ok()?)),
            _ => (authority, None),
        };
        let address = Address { host: host.trim_matches(['[', ']']).trim_end_matches('.'), port };
        let is_name = address.host.chars().all(|letter| letter.is_alphanumeric() || matches!(letter, '.' | '-' | '_'));
        (!address.host.is_empty() && (is_name || address.ip().is_some())).then_some(address)
    }

    /// Returns whether the host is a name that means the same on every machine.
    pub fn is_named(self) -> bool {
        self.ip().is_none() && self.host != "localhost"
    }

    /// Appends `HOST:PORT`. The addresses of pods change, so they become `{ip}`, even within a host name.
    pub fn push_to(self, name: &mut String) {
        let start = name.len();
        let label = self.host.split('.').next().unwrap_or_default();
        match self.ip() {
            Some(ip) if !ip.is_loopback() => name.push_str("{ip}"),
            Some(IpAddr::V6(_)) => name.push_str("[::1]"),
            None if spells_address(label) => name.extend(["{ip}", &self.host[label.len()..]]),
            _ => name.push_str(self.host),
        }
        name[start..].make_ascii_lowercase();
        let is_dynamic = |port: u16| port >= DYNAMIC_PORTS_FROM && name[start..].starts_with('{');
        // Only some conventions report a default port.
        if let Some(port) = self.port.filter(|port| !matches!(port, 0 | 80 | 443) && !is_dynamic(*port)) {
            write!(name, ":{port}").expect("a string accepts any text");
        }
    }

    /// Appends a space and the host of a server that keeps its address, such as a database. A loopback address is left out, because it does
    /// not distinguish servers.
    pub(crate) fn push_server_to(self, name: &mut String) {
        match self.ip() {
            Some(ip) if !ip.is_loopback() => write!(name, " {ip}").expect("a string accepts any text"),
            None if self.is_named() => {
                name.push(' ');
                Address { port: None, ..self }.push_to(name);
            }
            _ => {}
        }
    }

    fn ip(self) -> Option<IpAddr> {
        let is_possible = self.host.starts_with(|first: char| first.is_ascii_digit()) || self.host.contains(':');
        is_possible.then(|| self.host.parse::<IpAddr>().ok())?.map(|ip| ip.to_canonical())
    }
}

/// Recognizes `10-0-3-4` of Kubernetes and `ip-10-0-3-4` of EC2.
fn spells_address(label: &str) -> bool {
    let numbers = label.trim_start_matches("ip-").trim_start_matches("ec2-");
    numbers.starts_with(|first: char| first.is_ascii_digit()) && numbers.replace('-', ".").parse::<Ipv4Addr>().is_ok()
}
