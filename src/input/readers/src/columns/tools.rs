//! The field names of known programs, and the field names that other programs commonly use.

use crate::cells::record::KindField;
use crate::option_values::Unit;
use crate::optional::OptionalField::{
    self, Cluster, ContentType, Error, Exception, Failures, GrpcStatus, Handler, Message, Method, OtherApp, OtherTimer,
    Request, ResponseFlags, Route, Samples, Status, Success, Thread, Upgrade, Weight,
};

/// What one program calls the parts of an event.
#[derive(Debug, Clone, Copy)]
pub struct Tool<'a> {
    pub name: &'static str,
    /// The fields that identify the tool, in addition to the time and the response time.
    pub signs: &'a [&'a str],
    /// The candidates for the app's field, of which the first that exists is used. If none exists, the field is guessed as in any other
    /// input. An empty `time` or `value` is guessed in the same way.
    pub app: &'a [&'a str],
    pub time: &'a str,
    pub value: &'a str,
    pub unit: Option<Unit>,
    pub numbers: Numbers,
    /// The field that distinguishes the tool's requests from its other records.
    pub kind: Option<(&'a str, KindField)>,
    /// The optional fields whose names or meanings differ from the common ones.
    pub optional: &'a [(OptionalField, &'a str)],
    /// Whether the tool measures at the client. Status 101 is then a handshake.
    pub is_load_test: bool,
    /// Whether the tool logs other messages among its requests. These messages have no response time.
    pub has_messages: bool,
    /// The unit of its times, if they count from the start of the run.
    pub offset_unit: Option<Unit>,
    /// Whether the tool writes no record for some failed requests.
    pub omits_failures: bool,
    /// What users must know about its numbers.
    pub caveat: Option<&'static str>,
}

/// How a tool writes response times. This distinguishes the tool from other programs that use the same field names with other units.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Numbers {
    Any,
    /// Whole numbers. If a value has a fraction, the input is not from this tool.
    Whole,
    /// Numbers with fractions. If no value has a fraction, the unit is unknown.
    Fractions,
    /// The time at which the request ended. Timestamps in whole seconds are too coarse for this.
    EndTimes,
}

const K6_METRICS: KindField = KindField::Metric(&["http_req_duration", "grpc_req_duration"]);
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
    Tool {
        name,
        signs,
        app,
        time,
        value,
        unit,
        numbers: Numbers::Any,
        kind: None,
        optional: &[],
        is_load_test: false,
        has_messages: false,
        offset_unit: None,
        omits_failures: false,
        caveat: None,
    }
}

impl<'a> Tool<'a> {
    const fn with(self, optional: &'a [(OptionalField, &'a str)]) -> Tool<'a> {
        Tool { optional, ..self }
    }

    const fn load_test(self, optional: &'a [(OptionalField, &'a str)]) -> Tool<'a> {
        Tool { optional, is_load_test: true, ..self }
    }

    const fn kind(self, field: &'a str, kind: KindField) -> Tool<'a> {
        Tool { kind: Some((field, kind)), ..self }
    }

    const fn among_messages(self) -> Tool<'a> {
        Tool { has_messages: true, ..self }
    }

    const fn writing(self, numbers: Numbers) -> Tool<'a> {
        Tool { numbers, ..self }
    }
}

const fn nginx(signs: &'static [&'static str], time: &'static str) -> Tool<'static> {
    tool("an nginx log", signs, &[], [time, "request_time"], SECONDS).writing(Numbers::Fractions)
}

const fn traefik(signs: &'static [&'static str], time: &'static str) -> Tool<'static> {
    tool("a Traefik log", signs, &["ServiceName", "RouterName", "RequestHost"], [time, "Duration"], NS).with(&[
        (Status, "DownstreamStatus"),
        (OtherApp, "RequestHost"),
        (Upgrade, "request_Upgrade"),
    ])
}

const fn caddy(signs: &'static [&'static str], time: &'static str) -> Tool<'static> {
    tool("a Caddy log", signs, &["request.host"], [time, "duration"], SECONDS)
        .with(&[
            (Upgrade, "request.headers.Upgrade"),
            (ContentType, "resp_headers.Content-Type"),
            (Handler, "msg"),
            (OtherTimer, "err_id"),
        ])
        .among_messages()
        .writing(Numbers::Fractions)
}

const fn cloudflare(value: &'static str, unit: Option<Unit>) -> Tool<'static> {
    tool("a Cloudflare log", &[], &["ClientRequestHost"], ["EdgeStartTimestamp", value], unit)
}

/// The classic tables of Application Insights. Those of a workspace have other names.
const fn insights(signs: &'static [&'static str], value: &'static str, unit: Option<Unit>) -> Tool<'static> {
    tool(INSIGHTS, signs, &["cloud_RoleName"], ["", value], unit).kind("itemType", KindField::Table).with(&[
        (Request, "name"),
        (Weight, "itemCount"),
        (OtherApp, "appName"),
    ])
}

const SERILOG: &str = "a Serilog log";
const LOCUST: &[(OptionalField, &str)] = &[(Route, "name"), (Method, "request_type"), (Exception, "exception")];
const INSIGHTS: &str = "Application Insights";
const W3C_APPS: &[&str] = &["s-sitename", "cs-host", "cs-uri-stem", "cs-uri"];
const W3C: &[(OptionalField, &str)] = &[(Request, "cs-uri-stem")];
const ECS: &[(OptionalField, &str)] = &[(Success, "event.outcome")];

/// The known tools. If several match, the first wins.
pub const TOOLS: &[Tool<'static>] = &[
    tool("JMeter", &[], &["label"], ["timeStamp", "elapsed"], MS).kind("label", KindField::Label).load_test(&[
        (Thread, "threadName"),
        (Message, "responseMessage"),
        (Request, "URL"),
        (Samples, "SampleCount"),
        (Failures, "ErrorCount"),
    ]),
    tool("JMeter", &["lb"], &["lb"], ["ts", "t"], MS).kind("lb", KindField::Label).load_test(&[
        (Thread, "tn"),
        (Status, "rc"),
        (Success, "s"),
        (Message, "rm"),
        (Request, "url"),
        (Samples, "sc"),
        (Failures, "ec"),
    ]),
    tool("k6", &["metric_name"], &["name", "url"], ["timestamp", "metric_value"], MS)
        .kind("metric_name", K6_METRICS)
        .load_test(&[(Route, "name"), (Success, "expected_response")]),
    tool("k6", &["metric", "type"], &["data.tags.name", "data.tags.url"], ["data.time", "data.value"], MS)
        .kind("metric", K6_METRICS)
        .load_test(&[
            (Route, "data.tags.name"),
            (Method, "data.tags.method"),
            (Status, "data.tags.status"),
            (Error, "data.tags.error"),
            (Success, "data.tags.expected_response"),
        ]),
    tool("Locust", &["request_type", "response_length"], &["name"], ["timestamp", "response_time_ms"], MS)
        .load_test(LOCUST),
    tool("Locust", &["request_type", "response_length"], &["name"], ["", "response_time"], MS).load_test(LOCUST),
    tool("Gatling", &["request", "group"], &["request"], ["start", "elapsed_ms"], MS)
        .load_test(&[(Route, "path"), (Success, "status")]),
    Tool {
        offset_unit: SECONDS,
        omits_failures: true,
        caveat: Some("hey omits requests without a response, so failures can be missing"),
        ..tool("hey", &["DNS+dialup"], &[], ["offset", "response-time"], SECONDS).load_test(&[])
    },
    tool("Vegeta", &["attack", "seq"], &[], ["timestamp", "latency"], NS)
        .load_test(&[(Status, "code"), (Request, "url")]),
    traefik(&[], "StartUTC"),
    traefik(&[], "StartLocal"),
    traefik(&["DownstreamStatus"], ""),
    tool(
        "an Envoy log",
        &["response_flags"],
        &["authority", "upstream_cluster", ":authority"],
        ["start_time", "duration"],
        MS,
    )
    .with(&[
        (Cluster, "upstream_cluster"),
        (Request, "path"),
        (Request, "x-envoy-origin-path"),
        (OtherApp, ":authority"),
        (ResponseFlags, "response_flags"),
        (GrpcStatus, "grpc_status"),
    ]),
    caddy(&["request.host", "logger"], "ts"),
    // The console format has the time and the logger before the JSON.
    caddy(&["request.host", "request.proto", "request.uri", "size"], ""),
    nginx(&["remote_addr"], ""),
    nginx(&["upstream_response_time"], ""),
    nginx(&["time_local"], "time_local"),
    nginx(&["time_iso8601"], "time_iso8601"),
    tool(
        "a Google Cloud log",
        &[],
        &["resource.labels.backend_service_name", "resource.labels.service_name"],
        ["timestamp", "httpRequest.latency"],
        SECONDS,
    ),
    tool(CLOUDFRONT, &["x-edge-location"], &["x-host-header", "cs(Host)"], ["", "time-taken"], SECONDS),
    tool(IIS, &["s-ip"], W3C_APPS, ["", "time-taken"], MS).writing(Numbers::Whole).with(W3C),
    tool(W3C_LOG, &["cs-uri-stem"], W3C_APPS, ["", "time-taken"], SECONDS).writing(Numbers::Fractions).with(W3C),
    tool(W3C_LOG, &["cs-uri"], W3C_APPS, ["", "time-taken"], SECONDS).writing(Numbers::Fractions),
    // The edge timestamps are the second choice, unless they are whole seconds.
    cloudflare("EdgeTimeToFirstByteMs", MS),
    cloudflare("EdgeEndTimestamp", None).writing(Numbers::EndTimes),
    Tool {
        caveat: Some("that is only the origin's time, so cache hits count as 0 ms"),
        ..cloudflare("OriginResponseDurationMs", MS)
    },
    insights(&["itemCount", "resultCode"], "duration", MS),
    insights(&["itemCount", "name", "success"], "", None),
    tool(INSIGHTS, &["ItemCount", "ResultCode"], &["AppRoleName"], ["", "DurationMs"], MS)
        .kind("Type", KindField::Table)
        .with(&[(Request, "Name"), (Weight, "ItemCount"), (Success, "Success"), (OtherApp, "_ResourceId")]),
    tool(
        "the console exporter of OpenTelemetry",
        &["context.span_id", "kind"],
        &["resource.attributes.service.name"],
        ["start_time", "end_time"],
        None,
    )
    .writing(Numbers::EndTimes),
    tool("an ECS log", &["ecs.version"], &[], ["@timestamp", "event.duration"], NS).writing(Numbers::Whole).with(ECS),
    tool("a pino-http log", &["req.method", "res.statusCode"], &[], ["", "responseTime"], MS)
        .with(&[(ContentType, "res.headers.content-type")])
        .among_messages(),
    tool(SERILOG, &["Properties.RequestPath", "Properties.StatusCode"], &[], ["Timestamp", "Properties.Elapsed"], MS)
        .among_messages(),
    tool(SERILOG, &["RequestPath", "StatusCode"], &[], ["@t", "Elapsed"], MS).among_messages(),
    tool("a Heroku router log", &["dyno", "connect"], &["host"], ["", "service"], None).with(&[(Error, "code")]),
];

/// The name of a log whose times are in UTC, also if it is delivered as JSON or Parquet.
pub const CLOUDFRONT: &str = "a CloudFront log";

/// The name of a W3C log whose server is not known.
pub const W3C_LOG: &str = "a W3C log";

/// The name of the one tool that writes W3C logs in whole milliseconds.
pub const IIS: &str = "an IIS log";

/// Names of a field with a path, a URL or a request line, in lower case and without separators, the likeliest first.
pub const ROUTE_NAMES: &[&str] = &[
    "route",
    "httproute",
    "requestpath",
    "requesturi",
    "requesturl",
    "urlpath",
    "urloriginal",
    "urlfull",
    "httppath",
    "httptarget",
    "httpurl",
    "requrl",
    "reqpath",
    "csuristem",
    "csuri",
    "clientrequestpath",
    "clientrequesturi",
    "httprequestrequesturl",
    "request",
    "requestline",
    "req",
    "uri",
    "url",
    "endpoint",
    "path",
];

/// Names of a field that has the framework's template for the route, in the same form as [`ROUTE_NAMES`].
pub const TEMPLATE_NAMES: &[&str] = &["httproute", "route", "handler", "urlrule", "pathtemplate", "view"];

/// Names of the method's field, in the same form as [`ROUTE_NAMES`].
pub const METHOD_NAMES: &[&str] = &[
    "method",
    "httpmethod",
    "requestmethod",
    "httprequestmethod",
    "reqmethod",
    "csmethod",
    "clientrequestmethod",
    "httprequestrequestmethod",
    "verb",
];

/// Names of the status field.
pub const STATUS_NAMES: &[&str] = &[
    "status",
    "statuscode",
    "httpstatus",
    "httpstatuscode",
    "responsecode",
    "responsestatus",
    "responsestatuscode",
    "httpresponsestatuscode",
    "resstatuscode",
    "resultcode",
    "scstatus",
    "edgeresponsestatus",
    "httprequeststatus",
];

/// Names that mean the status only beside other fields of a request.
pub const VAGUE_STATUS_NAMES: &[&str] = &["code", "downstreamstatus"];

/// Names of the field with the client's address.
pub const CLIENT_NAMES: &[&str] =
    &["remote", "remoteaddr", "remoteaddress", "remoteip", "client", "clientip", "clientaddr", "ip"];

/// Names of the field with a gRPC code.
pub const GRPC_NAMES: &[&str] = &[
    "grpcstatus",
    "grpccode",
    "grpcstatuscode",
    "grpcstatusnumber",
    "rpcgrpcstatuscode",
    "grpcresponsestatus",
    "rpcresponsestatuscode",
];

/// Names of the field with the part of a program that has written a line.
pub const LOGGER_NAMES: &[&str] = &["logger", "loggername", "loglogger", "sourcecontext"];

/// Names of the fields with the level and the text of a log message. Serilog's `@mt` implies a level.
pub const LEVEL_NAMES: &[&str] = &["level", "lvl", "levelname", "loglevel", "severity", "severitytext", "mt"];
pub const MESSAGE_NAMES: &[&str] = &["message", "msg", "event", "body", "messagetemplate", "mt"];

/// Names of the field with the number of requests that a record may stand for.
pub const WEIGHT_NAMES: &[&str] = &["samplerate", "sampleinterval", "samplecount", "itemcount", "count"];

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

/// Names of the timestamp's field.
pub const TIME_NAMES: &[&str] = &[
    "timestamp",
    "timegenerated",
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

/// Names of the response time's field, without a unit.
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

/// The objects into which log agents move a record's own fields.
pub const WRAPPERS: &[&str] = &["fields.", "tags.", "labels.", "attributes.", "data."];
