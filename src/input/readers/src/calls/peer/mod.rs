//! Names the target of a client or producer span. The old and the stable semantic conventions give the same name.

mod operation;
mod overhead;

use super::address::Address;
use crate::options::matches_wildcards;
use crate::spans::{AttributeSink, Key};
use hourmark_model::domain::{ROUTE_BYTES_MAX, Route, redact};

/// The target of a call whose span has no usable address.
const UNKNOWN: &str = "(unknown)";

/// The stable and the old names of databases. For all other databases, the old name is the last part of the stable name.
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
    /// The broker behind Active Job, which is only an interface.
    backend: &'a str,
    /// A template and a name.
    destinations: [&'a str; 2],
    rpc_service: &'a str,
    rpc_method: &'a str,
    /// A host, a URL and an IP address, in the order of preference.
    addresses: [&'a str; 3],
    port: Option<u16>,
    is_http: bool,
    /// The name of a database's operation, and its statement.
    commands: [&'a str; 2],
    /// The instrumentation's own summary of that statement.
    summary: &'a str,
    /// The table or collection.
    collection: &'a str,
    /// The type and the name of a messaging operation.
    operations: [&'a str; 2],
    is_temporary: bool,
    /// Whether the old name of the same attribute marks the destination as temporary.
    was_temporary: bool,
    is_task: bool,
    is_proxy: bool,
    /// The name of a JDBC data source, whose spans do not say what kind of database it is.
    data_source: &'a str,
    model_provider: &'a str,
    /// The operation and the name of a language model.
    model: [&'a str; 2],
}

impl<'a> AttributeSink<'a> for Peer<'a> {
    #[inline]
    fn text(&mut self, key: Key, value: &'a str) {
        match key {
            Key::PeerService => self.service = value,
            Key::Database => self.database = value,
            Key::DataSource => self.data_source = value,
            Key::Broker => self.broker = value,
            Key::Backend => self.backend = value,
            Key::DestinationTemplate => self.destinations[0] = value,
            Key::Destination => self.destinations[1] = value,
            Key::IsTemporary => self.is_temporary |= value == "true",
            Key::WasTemporary => self.was_temporary = value == "true",
            Key::MessageOperation => self.operations[0] = value,
            Key::MessageOperationName => self.operations[1] = value,
            Key::Command => self.commands[0] = value,
            Key::Statement => self.commands[1] = value,
            Key::Summary => self.summary = value,
            Key::Collection => self.collection = value,
            Key::ModelProvider => self.model_provider = value,
            Key::ModelOperation => self.model[0] = value,
            Key::Model => self.model[1] = value,
            Key::CeleryTask => self.is_task = true,
            Key::Upstream => self.is_proxy = true,
            Key::RpcService => self.rpc_service = value,
            Key::RpcMethod | Key::RpcPath => self.rpc_method = value,
            Key::Host => self.addresses[0] = value,
            Key::Url if has_host(value) => self.addresses[1] = value,
            Key::Ip => self.addresses[2] = value,
            Key::Port => self.port = value.parse().ok(),
            Key::Url | Key::Method => self.is_http = true,
            _ => {}
        }
    }

    #[inline]
    fn number(&mut self, key: Key, value: u64) {
        if key == Key::Port {
            self.port = u16::try_from(value).ok();
        }
    }
}

impl<'a> Peer<'a> {
    /// Returns the peer that a client has named itself. `operation` may be a name, a statement or empty.
    pub(super) fn named(service: &'a str, operation: &'a str) -> Peer<'a> {
        Peer { service, summary: operation, ..Peer::default() }
    }

    /// Returns the text of the span's query, or an empty string if there is none.
    pub fn statement(&self) -> &'a str {
        self.commands[1]
    }

    /// Returns whether the peer is a database, which reports no requests of its own.
    pub fn is_database(&self) -> bool {
        !self.database.is_empty()
    }

    /// Returns whether the span sends a Celery task.
    pub fn is_task(&self) -> bool {
        self.is_task
    }

    /// Returns whether a proxy has made the call on behalf of another program.
    pub fn is_proxy(&self) -> bool {
        self.is_proxy
    }

    /// Returns whether a client span sends messages.
    pub fn sends_messages(&self) -> bool {
        let (_, method) = self.rpc();
        self.operations.iter().any(|operation| matches!(*operation, "send" | "publish"))
            || (self.is_queue() && (method.starts_with("Send") || method.starts_with("Publish")))
    }

    /// Overwrites `name` with the name of the target, which is a valid route.
    pub fn write_target(&self, name: &mut String) {
        name.clear();
        let (rpc_service, _) = self.rpc();
        let destination = self.destinations.into_iter().find(|text| !text.is_empty());
        if self.is_database() {
            self.push_database(name);
        } else if !self.service.is_empty() {
            push_service(self.service, name);
        } else if self.is_queue() {
            name.push_str([self.backend, self.broker].into_iter().find(|name| !name.is_empty()).unwrap_or("queue"));
            if let Some(destination) = destination.filter(|destination| !self.is_temporary(destination)) {
                name.extend([" ", &without_ids(destination)]);
            }
        } else if !rpc_service.is_empty() {
            name.push_str(rpc_service);
        } else if let Some(address) = self.address() {
            address.push_to(name);
        } else if self.is_model() {
            name.extend(self.model_provider.chars().map(|letter| letter.to_ascii_lowercase()));
        } else {
            push_service(self.data_source, name);
        }
        name.truncate(name.floor_char_boundary(ROUTE_BYTES_MAX));
        name.truncate(name.trim_ascii_end().len());
        if !Route::is_valid(name) {
            UNKNOWN.clone_into(name);
        }
    }

    /// Returns whether a pattern matches `target`, or the span's RPC method as `SERVICE/METHOD`.
    pub fn matches(&self, pattern: &str, target: &str) -> bool {
        let (service, method) = self.rpc();
        let is_method = || !method.is_empty() && matches_wildcards(pattern, &[service, "/", method].concat());
        matches_wildcards(pattern, target) || (pattern.contains('/') && is_method())
    }

    /// Returns whether the span calls a language model. Agents and tools do not count: they run in the app itself, and their spans would
    /// hide the calls within them.
    fn is_model(&self) -> bool {
        !self.model_provider.is_empty() && !self.model[0].starts_with("invoke_") && self.model[0] != "execute_tool"
    }

    fn is_queue(&self) -> bool {
        !self.broker.is_empty() || self.destinations.iter().any(|text| !text.is_empty())
    }

    /// The instrumentations of pika and aio-pika mark all queues as temporary, with the old attribute.
    fn is_temporary(&self, destination: &str) -> bool {
        self.is_temporary
            || (self.was_temporary && self.broker != "rabbitmq")
            || ["amq.gen-", "amq.rabbitmq.reply-to", "_INBOX."].iter().any(|prefix| destination.starts_with(prefix))
    }

    /// Returns the service and the method of a remote procedure call.
    fn rpc(&self) -> (&'a str, &'a str) {
        if self.rpc_service.is_empty() && self.rpc_method.is_empty() {
            return ("", "");
        }
        let (service, method) = self.rpc_method.rsplit_once('/').unwrap_or((self.rpc_service, self.rpc_method));
        (service.trim_start_matches('/'), method)
    }

    /// Appends the kind and the host of a database. The database's own name is left out, because each customer can have a separate
    /// database.
    fn push_database(&self, name: &mut String) {
        let renamed = RENAMED_DATABASES.iter().find(|(stable, _)| *stable == self.database).map(|(_, old)| *old);
        name.extend(renamed.or_else(|| self.database.rsplit('.').next()));
        if let Some(address) = Address::parse(self.service).or_else(|| self.address()) {
            address.push_server_to(name);
        }
    }

    fn address(&self) -> Option<Address<'a>> {
        let mut all = self.addresses.into_iter().filter(|text| !text.is_empty()).filter_map(Address::parse);
        let mut address = all.next()?;
        address.port = address.port.or(self.port).or_else(|| all.next()?.port);
        Some(address)
    }
}

fn has_host(url: &str) -> bool {
    url.split_once(':')
        .is_some_and(|(scheme, rest)| scheme != "file" && (rest.starts_with("//") || rest.contains("://")))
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
            peer.text(Key::of(key.as_bytes()).expect(key), value);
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
            ("db.system=postgresql net.peer.name=10.0.0.1 net.peer.port=5432", "postgresql 10.0.0.1"),
            ("db.system.name=postgresql server.address=FD00::7", "postgresql fd00::7"),
            ("db.system=postgresql net.peer.name=127.0.0.1", "postgresql"),
            ("messaging.system=rabbitmq messaging.destination=a messaging.temp_destination=true", "rabbitmq a"),
            ("messaging.system=rabbitmq messaging.destination=amq.gen-Jz", "rabbitmq"),
            ("grpc.path=/shop.Cart/Add http.url=http://cart:9000/shop.Cart/Add", "shop.Cart"),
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
            ("gen_ai.system=OpenAI", "openai"),
            ("gen_ai.provider.name=openai server.address=llm.example", "llm.example"),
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
            ("orders create", "messaging.system=gcp_pubsub messaging.operation=create", false, false),
            ("orders publish", "messaging.system=gcp_pubsub messaging.operation=publish", true, true),
            ("orders modack", "messaging.system=gcp_pubsub messaging.operation.name=modack", false, false),
            ("complete", "messaging.system=servicebus messaging.operation.type=settle", false, false),
            ("Sqs.ReceiveMessage", "rpc.service=Sqs rpc.method=ReceiveMessage", false, false),
            ("pull", "rpc.method=google.pubsub.v1.Subscriber/StreamingPull", false, false),
            ("pull", "rpc.service=shop.Images rpc.method=Pull", true, true),
            ("redis-BZPOPMIN", "db.system=redis", false, false),
            ("command", "db.system.name=valkey db.operation.name=xreadgroup", false, false),
            ("command", "db.system=redis db.statement=BRPOP", false, false),
            ("basic.ack", "messaging.system=rabbitmq", false, false),
            ("send orders.commit", "messaging.system=kafka messaging.operation.name=send", true, true),
            ("RPOP", "db.system=redis", true, true),
            ("work", "", false, false),
            ("sql.conn.prepare", "db.system=mysql", false, true),
            ("connection", "jdbc.datasource.name=shop", false, true),
            ("agent", "gen_ai.system=openai gen_ai.operation.name=invoke_agent", false, false),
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
