//! Names the target of a client or producer span. The old and the stable semantic conventions give the same name.

use super::address::Address;
use hourmark_model::domain::{ROUTE_BYTES_MAX, Route, redact};

/// The target of a call whose span has no usable address.
const UNKNOWN: &str = "(unknown)";

/// The stable names of databases whose old name is not their last part.
const RENAMED_DATABASES: [(&str, &str); 5] = [
    ("microsoft.sql_server", "mssql"),
    ("oracle.db", "oracle"),
    ("sap.hana", "hanadb"),
    ("h2database", "h2"),
    ("firebirdsql", "firebird"),
];

/// What the attributes of one span say about the other side.
#[derive(Debug, Clone, Default)]
pub struct Peer<'a> {
    service: &'a str,
    database: &'a str,
    broker: &'a str,
    /// A template and a name.
    destinations: [&'a str; 2],
    rpc_service: &'a str,
    rpc_method: &'a str,
    /// A host, a URL and an IP address, in the order of preference.
    addresses: [&'a str; 3],
    port: Option<u16>,
    is_http: bool,
    is_temporary: bool,
    is_poll: bool,
}

impl<'a> Peer<'a> {
    /// Returns false for a key that the setters ignore, so that a reader need not decode its value.
    #[inline]
    pub fn may_read(key: &[u8]) -> bool {
        matches!(
            key.first_chunk::<4>(),
            Some(b"serv" | b"peer" | b"db.s" | b"mess" | b"rpc." | b"net." | b"netw" | b"http" | b"url.")
        )
    }

    /// Returns the peer that a client has named itself.
    pub(super) fn named(service: &'a str) -> Peer<'a> {
        Peer { service, ..Peer::default() }
    }

    /// Reads an attribute that is a string or a boolean.
    pub fn set_text(&mut self, key: &str, value: &'a str) {
        match key {
            "service.peer.name" | "peer.service" => self.service = value,
            "db.system.name" | "db.system" => self.database = value,
            "messaging.system" => self.broker = value,
            "messaging.destination.template" => self.destinations[0] = value,
            "messaging.destination.name" | "messaging.destination" => self.destinations[1] = value,
            "messaging.destination.temporary" | "messaging.destination.anonymous" | "messaging.temp_destination" => {
                self.is_temporary |= value == "true"
            }
            "messaging.operation.type" | "messaging.operation" => self.is_poll = value == "receive",
            "rpc.service" => self.rpc_service = value,
            "rpc.method" => self.rpc_method = value,
            "server.address" | "net.peer.name" | "http.host" => self.addresses[0] = value,
            "url.full" | "http.url" if value.contains("://") && !value.starts_with("file:") => {
                self.addresses[1] = value
            }
            "network.peer.address" | "net.sock.peer.addr" | "net.peer.ip" => self.addresses[2] = value,
            "server.port" | "net.peer.port" => self.port = value.parse().ok(),
            "url.full" | "http.url" | "http.request.method" | "http.method" => self.is_http = true,
            _ => {}
        }
    }

    /// Reads an attribute that is an integer.
    pub fn set_number(&mut self, key: &str, value: u64) {
        if matches!(key, "server.port" | "net.peer.port") {
            self.port = u16::try_from(value).ok();
        }
    }

    /// Returns whether it is a database, which reports no requests of its own.
    pub fn is_database(&self) -> bool {
        !self.database.is_empty()
    }

    /// Returns whether the span waits for messages.
    pub fn is_poll(&self) -> bool {
        self.is_poll
    }

    /// Returns whether the span with this name is a call, as opposed to the preparation of one, or to waiting for messages.
    pub fn is_call(&self, span_name: &str, has_failed: bool) -> bool {
        let has_any = |texts: &[&str]| texts.iter().any(|text| !text.is_empty());
        if self.is_http || has_any(&[self.rpc_service, self.rpc_method, self.broker]) || has_any(&self.destinations) {
            return !self.is_poll;
        }
        let last_word = span_name.rsplit(['.', '-', ' ']).next().unwrap_or_default();
        let is_preparation = span_name.starts_with("dns.")
            || span_name == "sql.rows"
            || ["connect", "dial", "acquire", "getConnection", "reset_session"]
                .iter()
                .any(|word| word.eq_ignore_ascii_case(last_word));
        // When a database is down, the failed connection is the only span.
        if is_preparation {
            has_failed && self.is_database()
        } else {
            has_any(&[self.service, self.database]) || has_any(&self.addresses)
        }
    }

    /// Replaces `name` by that of the target, which is a valid route.
    pub fn write_target(&self, name: &mut String) {
        name.clear();
        let rpc_service =
            self.rpc_method.rsplit_once('/').map_or(self.rpc_service, |(service, _)| service.trim_start_matches('/'));
        let destination = self.destinations.into_iter().find(|text| !text.is_empty());
        if self.is_database() {
            self.push_database(name);
        } else if !self.service.is_empty() {
            push_service(self.service, name);
        } else if !self.broker.is_empty() || destination.is_some() {
            name.push_str(if self.broker.is_empty() { "queue" } else { self.broker });
            if let Some(destination) = destination
                .filter(|text| !self.is_temporary && !text.starts_with("amq.gen-") && !text.starts_with("_INBOX."))
            {
                name.extend([" ", &without_ids(destination)]);
            }
        } else if !rpc_service.is_empty() {
            name.push_str(rpc_service);
        } else if let Some(address) = self.address() {
            address.push_to(name);
        }
        name.truncate(name.floor_char_boundary(ROUTE_BYTES_MAX));
        name.truncate(name.trim_ascii_end().len());
        if !Route::is_valid(name) {
            UNKNOWN.clone_into(name);
        }
    }

    /// The name of the database itself is left out, because there can be one for each customer.
    fn push_database(&self, name: &mut String) {
        let renamed = RENAMED_DATABASES.iter().find(|(stable, _)| *stable == self.database).map(|(_, old)| *old);
        name.extend(renamed.or_else(|| self.database.rsplit('.').next()));
        if let Some(mut address) =
            Address::parse(self.service).or_else(|| self.address()).filter(|address| address.is_named())
        {
            address.port = None;
            name.push(' ');
            address.push_to(name);
        }
    }

    fn address(&self) -> Option<Address<'a>> {
        let mut all = self.addresses.into_iter().filter(|text| !text.is_empty()).filter_map(Address::parse);
        let mut address = all.next()?;
        address.port = address.port.or(self.port).or_else(|| all.next()?.port);
        Some(address)
    }
}

/// Some instrumentations name a service by its address.
fn push_service(text: &str, name: &mut String) {
    let address = Address::parse(text);
    let has_path = text.split_once('/').is_some_and(|(start, _)| start.is_empty() || start.contains('.'));
    if !has_path && !text.contains([':', '@', '?', '=']) && address.is_none_or(Address::is_named) {
        name.push_str(text.trim_ascii());
    } else if let Some(address) = address {
        address.push_to(name);
    }
}

/// A destination can be a URL, and can have the ID of a user.
fn without_ids(destination: &str) -> String {
    let mut name = String::new();
    Route::write_name("", destination, &mut name);
    // The rules for messages also find an ID within a word.
    if name.contains(|letter: char| letter.is_ascii_digit()) { redact(&name) } else { name }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn peer(attributes: &str) -> Peer<'_> {
        let mut peer = Peer::default();
        for (key, value) in attributes.split(' ').filter_map(|pair| pair.split_once('=')) {
            assert!(Peer::may_read(key.as_bytes()), "{key}");
            peer.set_text(key, value);
        }
        peer
    }

    #[test]
    fn targets_are_the_same_in_all_conventions_and_have_no_secrets_or_changing_parts() {
        let mut name = String::new();
        for (attributes, target) in [
            ("http.url=https://me:p@ss@Bank.example./pay/7?to=a@b.example", "bank.example"),
            ("server.address=bank.example server.port=443 url.full=https://proxy.example:8443/", "bank.example"),
            ("net.peer.name=cart http.url=http://cart:8080/a", "cart:8080"),
            ("server.address=dns:///cart:8080", "cart:8080"),
            ("http.url=http://me:se/cret@bank.example/", "(unknown)"),
            ("http.url=/pay?next=http://a.example", "(unknown)"),
            ("http.url=http://127.0.0.1:38005/", "127.0.0.1:38005"),
            ("http.url=http://[::1]:81/", "[::1]:81"),
            ("http.url=http://[fd00::7]:8080/", "{ip}:8080"),
            ("server.address=fd00::7 server.port=8080", "{ip}:8080"),
            ("net.peer.ip=10.0.3.4 net.peer.port=32771", "{ip}"),
            ("server.address=10-0-3-4.shop.pod.cluster.local", "{ip}.shop.pod.cluster.local"),
            ("db.system=mssql net.peer.name=db net.peer.port=1433", "mssql db"),
            ("db.system.name=microsoft.sql_server server.address=db;password=a", "mssql db"),
            ("db.system.name=aws.dynamodb rpc.service=DynamoDB", "dynamodb"),
            ("db.system=postgresql net.peer.name=10.0.0.1", "postgresql"),
            ("db.system=postgresql net.peer.name=/run/postgresql", "postgresql"),
            ("messaging.system=kafka messaging.destination=orders server.address=broker-2", "kafka orders"),
            ("messaging.system=mqtt messaging.destination.name=users/12345/inbox", "mqtt users/{id}/inbox"),
            ("messaging.system=jms messaging.destination.name=a messaging.destination.temporary=true", "jms"),
            ("rpc.service=shop.Cart rpc.method=Add server.address=10.0.0.1", "shop.Cart"),
            ("rpc.method=shop.Cart/Add", "shop.Cart"),
            ("peer.service=Cart server.address=proxy", "Cart"),
            ("peer.service=redis://:secret@cache:6379/0", "cache:6379"),
            ("db.system=mysql peer.service=orders", "mysql orders"),
            ("db.system=mssql server.address=Server=db;Password=p@ssword", "mssql"),
            ("db.system=oracle server.address=scott/tiger@db:1521/x", "oracle"),
            ("http.url=users/42", "(unknown)"),
            ("messaging.system=jms messaging.destination=reply-550e8400-e29b-41d4-a716-446655440000", "jms {id}"),
            ("peer.service=a\nb", "(unknown)"),
        ] {
            peer(attributes).write_target(&mut name);
            assert_eq!(name, target, "{attributes}");
        }
    }

    #[test]
    fn preparing_a_call_or_waiting_for_messages_is_no_call() {
        for (name, attributes, if_ok, if_failed) in [
            ("dns.lookup", "net.peer.name=db", false, false),
            ("tcp.connect", "server.address=db", false, false),
            ("pg-pool.connect", "db.system=postgresql", false, true),
            ("poll", "messaging.system=kafka messaging.operation.type=receive", false, false),
            ("work", "", false, false),
            ("shop.Chat.Connect", "rpc.service=shop.Chat", true, true),
            ("POST", "http.url=http://bank", true, true),
        ] {
            assert_eq!(
                [false, true].map(|has_failed| peer(attributes).is_call(name, has_failed)),
                [if_ok, if_failed],
                "{name}"
            );
        }
    }
}
