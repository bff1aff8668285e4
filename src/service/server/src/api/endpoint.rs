//! The row that declares a route.

use super::access::Access;
use super::parameter::Parameter;
use super::reply::{Payload, Reply};
use axum::extract::Request;
use axum::http::Method;
use axum::response::{IntoResponse, Response};
use futures::FutureExt as _;
use futures::future::BoxFuture;

/// A route whose handler takes the state `S`.
pub type Endpoint<S> = Declaration<fn(S, Request) -> Responding>;

/// Any [`Endpoint`], for code that does not call its handler.
pub type Row = Declaration<dyn Sync>;

/// What each handler returns.
pub type Responding = BoxFuture<'static, Response>;

/// Everything about a route. Its texts are published in `/openapi.json`.
pub struct Declaration<H: ?Sized> {
    /// The method.
    pub verb: Verb,
    /// The path. A parameter is a whole segment in braces.
    pub path: &'static str,
    /// Who may use it.
    pub access: Access,
    /// Its section of the description.
    pub tag: Tag,
    /// The `operationId`, which names the method of a generated client.
    pub id: &'static str,
    /// One sentence.
    pub summary: &'static str,
    /// Further paragraphs; empty if there are none.
    pub description: &'static str,
    /// All that it accepts. Generated clients depend on the order, so a new parameter comes last.
    pub parameters: &'static [Parameter],
    /// The body of a request.
    pub payload: Option<Payload>,
    /// The responses, apart from the errors that any route can return.
    pub replies: &'static [Reply],
    /// Responds to a request.
    pub handler: H,
}

/// The methods of routes. `Get` includes `HEAD`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "HTTP defines them")]
pub enum Verb {
    Get,
    Post,
    Put,
    Delete,
    GetOrPost,
}

/// The sections of `/openapi.json`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[allow(missing_docs, reason = "`TAGS` describes them")]
pub enum Tag {
    Ingest,
    Otlp,
    Kafka,
    Query,
    Incidents,
    Operation,
    Erase,
    Templates,
    Sources,
    Backup,
    Access,
    /// The description leaves the route out.
    Omitted,
}

/// The name and the description of each section, in their order.
pub const TAGS: &[(Tag, &str, &str)] = &[
    (Tag::Ingest, "ingest", "Sending events"),
    (Tag::Otlp, "otlp", "Receiving from OpenTelemetry exporters"),
    (Tag::Kafka, "kafka", "Records from Kafka producers and topics"),
    (Tag::Query, "query", "Querying response time statistics"),
    (Tag::Incidents, "incidents", "Incidents, objectives, notifications and links to other tools"),
    (Tag::Operation, "operation", "Health checks, monitoring and cluster administration"),
    (Tag::Erase, "erase", "Erasing data, retention and time resolution"),
    (Tag::Templates, "templates", "Templates that name routes"),
    (Tag::Sources, "sources", "Kafka topics and Prometheus servers that the cluster reads"),
    (Tag::Backup, "backup", "Used by `hourmark backup` and `hourmark restore`. The bodies are internal to Hourmark"),
    (Tag::Access, "access", "API keys, join tokens and the audit log"),
];

/// Gives the future of a handler the type that all handlers share.
pub fn boxed(response: impl Future<Output: IntoResponse> + Send + 'static) -> Responding {
    Box::pin(response.map(IntoResponse::into_response))
}

/// Returns the rows of these tables.
pub fn rows<S: 'static>(tables: &[&'static [Endpoint<S>]]) -> Vec<&'static Row> {
    tables.iter().copied().flatten().map(|endpoint| endpoint as &Row).collect()
}

impl<S> Endpoint<S> {
    /// A route that `/openapi.json` leaves out, because another specification defines it.
    pub const fn omitted(
        verb: Verb,
        path: &'static str,
        access: Access,
        handler: fn(S, Request) -> Responding,
    ) -> Endpoint<S> {
        Endpoint {
            verb,
            path,
            access,
            tag: Tag::Omitted,
            id: "",
            summary: "",
            description: "",
            parameters: &[],
            payload: None,
            replies: &[],
            handler,
        }
    }
}

impl Verb {
    /// Returns the verb of a request; `None` if no route can have its method.
    pub(super) fn of(method: &Method) -> Option<Verb> {
        match *method {
            Method::POST => Some(Verb::Post),
            Method::GET | Method::HEAD => Some(Verb::Get),
            Method::PUT => Some(Verb::Put),
            Method::DELETE => Some(Verb::Delete),
            _ => None,
        }
    }

    /// Returns whether both have a method in common.
    pub(super) fn overlaps(self, other: Verb) -> bool {
        use Verb::{Get, GetOrPost, Post};
        self == other || matches!((self, other), (GetOrPost, Get | Post) | (Get | Post, GetOrPost))
    }
}
