//! The fields of the programs whose results are known by their names.

use crate::mapping::Unit;

/// What one program calls the parts of an event.
#[derive(Debug, Clone, Copy)]
pub struct Tool<'a> {
    pub name: &'static str,
    /// Fields that it has besides the time and the response time.
    pub signs: &'a [&'a str],
    /// The first of these that is there. If none is, and for an empty name of the time, the field is looked for as in any input.
    pub app: &'a [&'a str],
    pub time: &'a str,
    pub value: &'a str,
    pub unit: Option<Unit>,
    /// A field, and those of its values that make a record a request.
    pub only: Option<(&'a str, &'static [&'static str])>,
}

const K6_METRICS: &[&str] = &["http_req_duration", "grpc_req_duration"];
const MS: Option<Unit> = Some(Unit::Milliseconds);
const SECONDS: Option<Unit> = Some(Unit::Seconds);
const NS: Option<Unit> = Some(Unit::Nanoseconds);

/// A tool all of whose records are requests.
pub const fn tool<'a>(
    name: &'static str,
    signs: &'a [&'a str],
    app: &'a [&'a str],
    [time, value]: [&'a str; 2],
    unit: Option<Unit>,
) -> Tool<'a> {
    Tool { name, signs, app, time, value, unit, only: None }
}

/// The first that fits is taken.
pub const TOOLS: &[Tool<'static>] = &[
    tool("JMeter", &[], &["label"], ["timeStamp", "elapsed"], MS),
    tool("JMeter", &["lb"], &["lb"], ["ts", "t"], MS),
    Tool {
        only: Some(("metric_name", K6_METRICS)),
        ..tool("k6", &["metric_name"], &["name", "url"], ["timestamp", "metric_value"], MS)
    },
    Tool {
        only: Some(("metric", K6_METRICS)),
        ..tool("k6", &["metric", "type"], &["data.tags.name", "data.tags.url"], ["data.time", "data.value"], MS)
    },
    tool("Locust", &["request_type", "response_length"], &["name"], ["timestamp", "response_time_ms"], MS),
    tool("Locust", &["request_type", "response_length"], &["name"], ["", "response_time"], MS),
    tool("Gatling", &["request", "group"], &["request"], ["start", "elapsed_ms"], MS),
    tool("OTLP spans", &[], &["service.name"], ["startTimeUnixNano", "duration_ns"], NS),
    tool("a Traefik log", &[], &["ServiceName", "RouterName", "RequestHost"], ["StartUTC", "Duration"], NS),
    tool("an Envoy log", &["response_flags"], &["authority", "upstream_cluster"], ["start_time", "duration"], MS),
    tool("a Caddy log", &["request.host", "logger"], &["request.host"], ["ts", "duration"], SECONDS),
    tool("an nginx log", &["remote_addr"], &[], ["", "request_time"], SECONDS),
    tool("an nginx log", &["upstream_response_time"], &[], ["", "request_time"], SECONDS),
    tool("an nginx log", &["time_local"], &[], ["time_local", "request_time"], SECONDS),
    tool("an nginx log", &["time_iso8601"], &[], ["time_iso8601", "request_time"], SECONDS),
    tool(
        "a Google Cloud log",
        &[],
        &["resource.labels.backend_service_name", "resource.labels.service_name"],
        ["timestamp", "httpRequest.latency"],
        SECONDS,
    ),
    tool("a CloudFront log", &["x-edge-location"], &["x-host-header", "cs(Host)"], ["", "time-taken"], SECONDS),
    tool("an IIS log", &["s-ip"], &["s-sitename", "cs-host", "cs-uri-stem"], ["", "time-taken"], MS),
];

/// Names of an app's field, in lower case and without separators, the likeliest first.
pub const APP_NAMES: &[&str] = &[
    "appid",
    "app",
    "appname",
    "application",
    "applicationname",
    "service",
    "servicename",
    "label",
    "transaction",
    "transactionname",
    "endpoint",
    "route",
    "operation",
    "requestname",
    "name",
    "servername",
    "httphost",
    "host",
    "path",
    "uri",
    "url",
];

/// The same for the time.
pub const TIME_NAMES: &[&str] = &[
    "timestamp",
    "datetime",
    "eventtime",
    "starttime",
    "startedat",
    "time",
    "ts",
    "date",
    "start",
    "createdat",
    "timeiso8601",
    "timelocal",
    "epoch",
];

/// The same for the response time, without its unit.
pub const VALUE_NAMES: &[&str] = &[
    "responsetime",
    "duration",
    "elapsed",
    "elapsedtime",
    "latency",
    "requesttime",
    "requestduration",
    "timetaken",
    "resptime",
    "took",
    "rt",
    "time",
    "value",
];

/// Parts of other names of a response time, also in the languages of spreadsheets.
pub const VALUE_WORDS: &[&str] = &[
    "respons",
    "duration",
    "latenc",
    "elapsed",
    "took",
    "totaltime",
    "antwort",
    "dauer",
    "latenz",
    "réponse",
    "reponse",
    "durée",
    "duree",
    "respuesta",
    "resposta",
    "risposta",
    "duraci",
    "duraç",
    "durata",
];

/// Objects in which agents put the fields of a record itself.
pub const WRAPPERS: &[&str] = &["fields.", "tags.", "labels.", "attributes.", "data."];
