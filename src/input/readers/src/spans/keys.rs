//! The names of all span attributes that describe a request or a call, and who writes each. `labels` has those of resources.

/// The value of [`Key::Broker`] in the spans of Active Job.
pub(super) const ACTIVE_JOB: &str = "active_job";

/// What the readers give the attributes of a span to. It ignores the keys that it does not need.
pub trait AttributeSink<'a> {
    /// Reads a string, a boolean, or the text of a number.
    fn text(&mut self, key: Key, value: &'a str);
    /// Reads an integer.
    fn number(&mut self, key: Key, value: u64);
}

macro_rules! keys {
    ($($key:ident: $($($name:literal)|+ by $source:literal),+;)+) => {
        /// The meaning of an attribute, which can have several names.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Key {
            $($(#[doc = concat!($("`", $name, "` ",)+ "(", $source, ").")])+ $key,)+
            /// Any other name with one of the endings that task queues use.
            Task,
        }

        impl Key {
            /// Returns the meaning of a name; `None` if a reader need not decode its value.
            pub fn of(name: &[u8]) -> Option<Key> {
                // Unlike a `match` on bytes, these comparisons compile to one jump by length, and to loads of whole words.
                $(if $($(name == $name.as_bytes())||+)||+ {
                    return Some(Key::$key);
                })+
                names_task(name).then_some(Key::Task)
            }
        }
    };
}

// "current" and "earlier" are the generations of OpenTelemetry's semantic conventions.
keys! {
    Method: "http.request.method" by "current", "http.method" by "earlier";
    Route: "http.route" by "current";
    Path: "url.path" by "current", "http.target" by "earlier", "http.path" by "Zipkin";
    Url: "url.full" by "current", "http.url" by "earlier";
    Status: "http.response.status_code" by "current", "http.status_code" by "earlier";
    UserAgent: "user_agent.original" by "current", "http.user_agent" by "earlier", "user_agent" by "Envoy";
    MicrometerMethod: "method" by "Spring Boot";
    MicrometerUri: "uri" by "Spring Boot";
    MicrometerStatus: "status" by "Spring Boot";
    MicrometerOutcome: "outcome" by "Spring Boot";
    NextSpanType: "next.span_type" by "Next.js";
    NextBubble: "next.bubble" by "Next.js";
    NestSpanType: "nestjs.type" by "NestJS";
    Function: "code.function.name" by "current", "code.function" by "earlier";
    Class: "code.namespace" by "earlier";
    Invocation: "faas.invocation_id" | "faas.trigger" by "current", "faas.execution" by "earlier";
    Upstream: "upstream_cluster" | "upstream_cluster.name" by "Envoy";

    ErrorType: "error.type" by "current";
    Error: "error" by "OpenTracing and Zipkin";
    SpanStatus: "otel.status_code" by "OpenTelemetry's exporters to Zipkin and Jaeger";
    ExceptionType: "exception.type" by "current";
    ExceptionMessage: "exception.message" by "current";
    StackTrace: "exception.stacktrace" by "current";

    PeerService: "service.peer.name" by "current", "peer.service" by "earlier";
    Host: "server.address" by "current", "net.peer.name" | "http.host" by "earlier";
    Port: "server.port" by "current", "net.peer.port" by "earlier";
    Ip: "network.peer.address" by "current", "server.socket.address" | "net.sock.peer.addr" | "net.peer.ip" by "earlier";

    RpcService: "rpc.service" by "earlier";
    RpcMethod: "rpc.method" by "current";
    RpcPath: "grpc.path" by "Envoy";
    RpcStatus: "rpc.response.status_code" | "rpc.status_code" by "current", "rpc.grpc.status_code" by "earlier",
        "grpc.status_code" by "ASP.NET Core";

    Broker: "messaging.system" by "current";
    DestinationTemplate: "messaging.destination.template" by "current";
    Destination: "messaging.destination.name" by "current", "messaging.destination" by "earlier";
    IsTemporary: "messaging.destination.temporary" | "messaging.destination.anonymous" by "current";
    WasTemporary: "messaging.temp_destination" by "earlier";
    MessageOperation: "messaging.operation.type" by "current", "messaging.operation" by "earlier";
    MessageOperationName: "messaging.operation.name" by "current";
    MessageId: "messaging.message.id" by "current", "messaging.message_id" by "earlier";
    MessageCount: "messaging.batch.message_count" by "current";
    CeleryTask: "celery.task_name" by "Celery";
    Worker: "oban.job.worker" | "messaging.oban.worker" by "Oban", "messaging.delayed_job.name" by "Delayed Job";
    BackendJobId: "messaging.active_job.message.provider_job_id" | "messaging.active_job.provider_job_id"
        | "rails.active_job.provider_job_id" by "Active Job";
    Backend: "messaging.active_job.adapter.name" by "Active Job";
    Attempts: "messaging.message.attempts" by "Laravel";

    Database: "db.system.name" by "current", "db.system" by "earlier";
    DataSource: "jdbc.datasource.name" by "datasource-micrometer";
    Command: "db.operation.name" by "current", "db.operation" by "earlier";
    Statement: "db.query.text" by "current", "db.statement" by "earlier", "jdbc.query[0]" by "datasource-micrometer";
    Summary: "db.query.summary" by "current";
    Collection: "db.collection.name" by "current",
        "db.sql.table" | "db.mongodb.collection" | "db.cassandra.table" | "db.cosmosdb.container" by "earlier";

    ModelProvider: "gen_ai.provider.name" by "current", "gen_ai.system" by "earlier";
    ModelOperation: "gen_ai.operation.name" by "current", "llm.request.type" by "OpenLLMetry";
    Model: "gen_ai.request.model" by "current";
}

/// Returns whether an attribute names the task that a worker runs, as `messaging.sidekiq.job_class` does.
fn names_task(name: &[u8]) -> bool {
    const ENDINGS: [&[u8]; 6] =
        [b".task_name", b".task.name", b".job_name", b".job.name", b".job_class", b".job.class"];
    // Zipkin's tags include those of the resource, and the name of a Kubernetes job differs for each run.
    ENDINGS.iter().any(|ending| name.ends_with(ending)) && !name.starts_with(b"k8s.")
}

/// Returns false if no span in these bytes, of any encoding, has an attribute of Next.js. This is much faster than decoding them.
pub fn may_have_pages(bytes: &[u8]) -> bool {
    let is_known = |rest: &[u8]| rest.starts_with(b"next.span_type") || rest.starts_with(b"next.bubble");
    memchr::memmem::find_iter(bytes, b"next.").any(|start| is_known(&bytes[start..]))
}

/// Like [`may_have_pages`], for the spans of Active Job.
pub fn may_have_active_jobs(bytes: &[u8]) -> bool {
    memchr::memmem::find(bytes, ACTIVE_JOB.as_bytes()).is_some()
}

/// Like [`may_have_pages`], for [`Key::Database`].
pub fn may_name_database(bytes: &[u8]) -> bool {
    memchr::memmem::find(bytes, b"db.system").is_some()
}
