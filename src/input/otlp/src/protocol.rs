//! The signals and encodings of OTLP, with their paths and media types.

/// A kind of telemetry.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Signal {
    /// Spans, which become events.
    Traces,
    /// Discarded, apart from the request histograms of the apps that are switched to them.
    Metrics,
    /// Discarded.
    Logs,
}

impl Signal {
    /// All signals.
    pub const ALL: [Signal; 3] = [Signal::Traces, Signal::Metrics, Signal::Logs];

    /// Returns the path of its exports over HTTP.
    pub const fn http_path(self) -> &'static str {
        match self {
            Signal::Traces => "/v1/traces",
            Signal::Metrics => "/v1/metrics",
            Signal::Logs => "/v1/logs",
        }
    }

    /// Returns the path of its gRPC method.
    pub const fn grpc_path(self) -> &'static str {
        match self {
            Signal::Traces => "/opentelemetry.proto.collector.trace.v1.TraceService/Export",
            Signal::Metrics => "/opentelemetry.proto.collector.metrics.v1.MetricsService/Export",
            Signal::Logs => "/opentelemetry.proto.collector.logs.v1.LogsService/Export",
        }
    }

    /// Returns the signal that is exported to this path, over HTTP or gRPC.
    pub fn of_path(path: &str) -> Option<Signal> {
        Signal::ALL.into_iter().find(|signal| path == signal.http_path() || path == signal.grpc_path())
    }
}

/// The encoding of a request and of its response.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Encoding {
    /// Binary protobuf.
    Protobuf,
    /// OTLP's JSON mapping of protobuf.
    Json,
}

impl Encoding {
    /// Returns its `Content-Type` over HTTP.
    pub fn media_type(self) -> &'static str {
        match self {
            Encoding::Protobuf => "application/x-protobuf",
            Encoding::Json => "application/json",
        }
    }
}

/// A body whose spans cannot be found. An error within one span rejects only that span.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Malformed {
    /// A field is invalid, or longer than its message.
    #[error("it is not a valid protobuf message: check the Content-Type and the compression")]
    Protobuf,
    /// The text is not UTF-8, not JSON, or not an object.
    #[error("it is not a valid JSON object: check the Content-Type and the compression")]
    Json,
    /// The prefix of a gRPC message does not match the body.
    #[error("it is not exactly one gRPC message")]
    Frame,
    /// The list of them would take memory that no budget counts.
    #[error("a resource has more than 16,384 request histograms: put their points into one metric")]
    TooManyHistograms,
}
