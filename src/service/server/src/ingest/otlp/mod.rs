//! The routes of OTLP, over HTTP and gRPC. Errors are problems here, and `http/otlp.rs` converts them.

#[cfg(test)]
mod tests;

use super::receive;
use super::{errors, headers};
use crate::access::Caller;
use crate::api::{Access, Binary, Content, Endpoint, Endpoints, Parameter, Payload, Reply, Tag, Verb, boxed};
use crate::http::Problem;
use crate::http::otlp::Transport;
use crate::http::pacing::{Paced, Periodic};
use async_trait::async_trait;
use axum::extract::Request;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::Response;
use bytes::Bytes;
use hourmark_auth::{Permission, RequestQuota, Scope};
use hourmark_ingest::intake::catching_panics;
use hourmark_ingest::{Confirmation, Error, Intake, Permit, decompress};
use hourmark_metrics::OtlpMetrics;
use hourmark_model::domain::{HistogramPeriod, WeightLimit};
use hourmark_otlp::histograms::{Counting, Export, Survey};
pub use hourmark_otlp::histograms::{Flaw, Shown, Witness, YOUNG_MS};
use hourmark_otlp::{AppTemplate, Encoding, Exported, Namespaces, PartialSuccess, Signal, grpc, histograms};
pub use hourmark_otlp::{Instance, Losses, Reporter, Rules, Unreported};
use hourmark_readers::Encoding as Compression;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use tokio::time::Instant;
use utoipa::ToSchema;

/// The header with the [`AppTemplate`].
const APP_HEADER: &str = "Hourmark-App";

/// The header that says whether spans have weights.
const WEIGHTS_HEADER: &str = "Hourmark-Weights";

/// What receiving OTLP needs from the rest of the node. `src/service/node` implements it.
#[async_trait]
pub trait Host: Send + Sync + 'static {
    /// Returns the current rules of the node and of its cluster. The headers of a request override them.
    fn rules(&self) -> Rules;

    /// Notes what the sampled roots of a key with this scope vouch for, and waits a little for all nodes to know it.
    async fn note_roots(&self, limit: WeightLimit, scope: Option<&Scope>);

    /// Notes that the services of these apps have sent metrics.
    fn note_metrics(&self, apps: BTreeSet<String>);

    /// Notes that these apps have sent request histograms, and why those of each cannot count.
    fn note_histograms(&self, apps: BTreeMap<String, Option<Flaw>>);

    /// Notes what the request histograms of these apps show.
    fn note_shown(&self, apps: BTreeMap<String, Shown>);

    /// Notes that these instances of switched apps have sent request histograms.
    fn note_reporters(&self, reporters: Vec<Reporter>);

    /// Notes the discarded requests of an export, which are lost unless their instances also send request histograms.
    fn note_unreported(&self, export: Unreported);

    /// Lets those of these apps count from their histograms that have no spans, which it may wait for. Returns whether any now does.
    async fn count_without_spans(&self, apps: BTreeMap<String, Witness>, key: &RequestQuota) -> Result<bool, Problem>;

    /// Stores wider bounds for these periods, and waits a little for all nodes to know them.
    async fn widen_buckets(&self, periods: &[HistogramPeriod]) -> Result<(), Problem>;

    /// Notes that the services of these apps have sent spans, none of which was a request.
    fn note_spans(&self, apps: BTreeSet<String>);
}

const APP: Parameter = Parameter::text("Hourmark-App", "A template for app names, with resource attributes in braces")
    .in_header()
    .not_empty()
    .no_longer_than(256)
    .example("{service.name}");
const WEIGHTS: Parameter = Parameter::flag(
    "Hourmark-Weights",
    "Whether the sampling threshold in `tracestate` becomes a weight. By default it does up to the weight of \
     recent root spans; see the setting `otlp_weights`",
)
.in_header();

const FORMS: &[Content] =
    &[Content::of::<OtlpMessage>("application/json"), Content::of::<Binary>("application/x-protobuf")];
const ERROR_FORMS: &[Content] = &[FORMS[0], FORMS[1], Content::of::<Problem>("application/problem+json")];

pub(super) const ROUTES: &[Endpoint<Receiver>] = &[
    Endpoint {
        verb: Verb::Post,
        path: Signal::Traces.http_path(),
        access: Access::its_apps(Permission::Write),
        tag: Tag::Otlp,
        id: "export_traces",
        summary: "Ingests OpenTelemetry spans.",
        description: "The body is an `ExportTraceServiceRequest` as `application/x-protobuf` or `application/json`. \
                      Each span that is a\n\
                      request becomes one event. A body that is sent again counts once.",
        parameters: &[APP, WEIGHTS],
        payload: Some(Payload::json::<OtlpMessage>()),
        replies: &[
            Reply::new(200, "All valid spans are stored durably. `partialSuccess` counts the others", FORMS),
            Reply::otherwise(
                "A `google.rpc.Status` in the request's encoding. Retry after `429` and `503`",
                ERROR_FORMS,
            ),
        ],
        handler: |receiver, request| boxed(export_traces(receiver, request)),
    },
    Endpoint {
        verb: Verb::Post,
        path: Signal::Metrics.http_path(),
        access: Access::its_apps(Permission::Write),
        tag: Tag::Otlp,
        id: "export_metrics",
        summary: "Ingests request histograms, and discards all other OpenTelemetry metrics.",
        description: "The histograms describe the same requests as the spans, so they count only for an app that has no \
                      spans, or that was\n\
                      switched with `/v1/otlp/settings`. Points can be cumulative or deltas. Each new request becomes one \
                      event. A body\n\
                      that is sent again counts once.",
        parameters: &[],
        payload: None,
        replies: &[
            Reply::new(
                200,
                "The points that count are stored durably. `partialSuccess` counts those that should, but cannot",
                FORMS,
            ),
            Reply::otherwise(
                "A `google.rpc.Status` in the request's encoding. Retry after `429` and `503`",
                ERROR_FORMS,
            ),
        ],
        handler: |receiver, request| boxed(export_metrics(receiver, request)),
    },
    Endpoint {
        verb: Verb::Post,
        path: Signal::Logs.http_path(),
        access: Access::its_apps(Permission::Write),
        tag: Tag::Otlp,
        id: "export_logs",
        summary: "Acknowledges and discards OpenTelemetry logs.",
        description: "SDKs send them to the same address as spans.",
        parameters: &[],
        payload: None,
        replies: &[
            Reply::new(200, "The body was discarded", FORMS),
            Reply::otherwise("A `google.rpc.Status` in the request's encoding", ERROR_FORMS),
        ],
        handler: |receiver, request| boxed(export_logs(receiver, request)),
    },
    Endpoint::omitted(
        Verb::Post,
        Signal::Traces.grpc_path(),
        Access::its_apps(Permission::Write),
        |receiver, request| boxed(export_traces(receiver, request)),
    ),
    Endpoint::omitted(
        Verb::Post,
        Signal::Metrics.grpc_path(),
        Access::its_apps(Permission::Write),
        |receiver, request| boxed(export_metrics(receiver, request)),
    ),
    Endpoint::omitted(
        Verb::Post,
        Signal::Logs.grpc_path(),
        Access::its_apps(Permission::Write),
        |receiver, request| boxed(export_logs(receiver, request)),
    ),
];

/// The routes of this module.
pub fn endpoints(intake: Intake, host: Arc<dyn Host>, metrics: OtlpMetrics) -> Endpoints {
    Endpoints::new(&[ROUTES], Receiver { intake, host, namespaces: Arc::default(), metrics })
}

#[derive(Clone)]
pub(super) struct Receiver {
    intake: Intake,
    host: Arc<dyn Host>,
    namespaces: Arc<Namespaces>,
    metrics: OtlpMetrics,
}

/// An export whose body has arrived.
struct Received {
    rules: Rules,
    encoding: Encoding,
    compression: Compression,
    message: Bytes,
    permit: Permit,
}

/// A message as the OTLP specification defines it.
#[derive(ToSchema)]
struct OtlpMessage {}

async fn export_traces(receiver: Receiver, request: Request) -> Result<Response, Problem> {
    let Caller(key) = Caller::of(request.extensions());
    let transport = transport(&request)?;
    confirm_settings(&receiver.intake, &key).await?;
    let outcome = accept(&receiver, transport, request).await.map_err(|problem| advise_exporter(problem, "spans"));
    errors::count_request(&receiver.intake, &key, outcome.as_ref().err());
    let Exported { response, ignored, mut apps_without_requests, unreported, root_limit, is_paced } = outcome?;
    note_unreported(&*receiver.host, &key, unreported);
    apps_without_requests.retain(|app| key.check_app(app).is_ok());
    if !apps_without_requests.is_empty() {
        receiver.host.note_spans(apps_without_requests);
    }
    if let Some(limit) = root_limit {
        receiver.host.note_roots(limit, key.scope()).await;
    }
    receiver.metrics.spans_ignored.inc_by(ignored);
    let mut response = transport.success(&response);
    if is_paced {
        response.extensions_mut().insert(Paced);
    }
    Ok(response)
}

async fn export_metrics(receiver: Receiver, request: Request) -> Result<Response, Problem> {
    let Caller(key) = Caller::of(request.extensions());
    let transport = transport(&request)?;
    confirm_settings(&receiver.intake, &key).await?;
    // Most metrics are discarded anyway. Unless some app counts from them, their sender hears only of errors that a retry can fix.
    let may_count = !receiver.host.rules().cluster.histograms.is_empty();
    let is_lasting = |problem: &Problem| !matches!(problem.status, 429 | 503);
    match accept_metrics(&receiver, transport, request).await.transpose() {
        Some(outcome) if may_count || !outcome.as_ref().is_err_and(is_lasting) => {
            let outcome = outcome.map_err(|problem| advise_exporter(problem, "points"));
            errors::count_request(&receiver.intake, &key, outcome.as_ref().err());
            Ok(transport.success(&outcome?))
        }
        _ => {
            receiver.metrics.metrics_discarded.inc();
            Ok(transport.success(&PartialSuccess::default()))
        }
    }
}

async fn export_logs(receiver: Receiver, request: Request) -> Result<Response, Problem> {
    let transport = transport(&request)?;
    receiver.metrics.logs_discarded.inc();
    Ok(transport.success(&PartialSuccess::default()))
}

fn transport(request: &Request) -> Result<Transport, Problem> {
    Transport::of(request.uri(), request.headers()).ok_or_else(|| {
        let detail = "unsupported Content-Type: use application/x-protobuf or application/json for OTLP over HTTP, and \
                      application/grpc for gRPC";
        Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "unsupported_media_type", detail)
    })
}

/// Waits until the rules are known to be current. They can discard an export, which no other node would then see.
async fn confirm_settings(intake: &Intake, key: &RequestQuota) -> Result<(), Problem> {
    // An exporter's timeout includes its retries, so it must have time left for another node.
    let deadline = Instant::now() + intake.settings().deadline / 2;
    let Err(error) = intake.confirm_settings(Confirmation::ByMajority, deadline).await else { return Ok(()) };
    let problem = advise_exporter(errors::rejection(error), "items");
    errors::count_request(intake, key, Some(&problem));
    Err(problem)
}

async fn accept(receiver: &Receiver, transport: Transport, request: Request) -> Result<Exported, Problem> {
    let Received { rules, encoding, compression, message, permit } = receive(receiver, transport, request).await?;
    hourmark_otlp::export(&receiver.intake, &receiver.namespaces, rules, encoding, compression, message, permit)
        .await
        .map_err(errors::rejection)
}

/// Returns `None` if the export has no point of a switched app.
async fn accept_metrics(
    receiver: &Receiver,
    transport: Transport,
    request: Request,
) -> Result<Option<PartialSuccess>, Problem> {
    let Receiver { intake, host, .. } = receiver;
    let Caller(key) = Caller::of(request.extensions());
    let Received { mut rules, encoding, compression, message, permit } = receive(receiver, transport, request).await?;
    let (mut message, mut survey, mut permit) =
        survey(intake, &rules, (encoding, compression), message, permit).await?;
    let mut unswitched = std::mem::take(&mut survey.unswitched);
    unswitched.retain(|app, _| key.check_app(app).is_ok());
    if !unswitched.is_empty() && host.count_without_spans(unswitched, &key).await? {
        rules.cluster = host.rules().cluster;
        (message, survey, permit) =
            self::survey(intake, &rules, (encoding, Compression::Identity), message, permit).await?;
    }
    note_senders(&**host, &key, &mut survey);
    if !survey.has_switched_points() {
        return Ok(None);
    }
    // A key must not change the bounds or the points of an app that it cannot write.
    let mut apps = survey.counted_apps.iter().chain(&survey.cumulative_apps);
    apps.try_for_each(|app| key.check_app(app)).map_err(|denied| errors::rejection(denied.into()))?;

    let cumulative =
        (Arc::new(Export { message: message.clone(), encoding }) as _, std::mem::take(&mut survey.addresses));
    let mut counting = Counting::new(intake, rules.clone(), cumulative, &permit, None);
    while let Some(round) = counting.next_round().await.map_err(errors::rejection)? {
        widen(&**host, &round.widened).await?;
        counting.store(round).await.map_err(errors::rejection)?;
    }
    let skipped = counting.counted.skipped.into_iter().map(|skipped| (skipped.app, skipped.flaw)).collect();
    widen(&**host, &survey.widened).await?;
    histograms::export(intake, rules, (encoding, message), (survey, skipped), permit)
        .await
        .map(Some)
        .map_err(errors::rejection)
}

/// Returns the uncompressed message, and what it has.
async fn survey(
    intake: &Intake,
    rules: &Rules,
    (encoding, compression): (Encoding, Compression),
    message: Bytes,
    permit: Permit,
) -> Result<(Bytes, Survey, Permit), Problem> {
    let (rules, bytes_max) = (rules.clone(), intake.settings().export_bytes_max());
    let read = move |permit: &mut Permit| {
        let message = decompress(message, compression, bytes_max, permit)?;
        let survey = catching_panics(|| histograms::survey(&message, encoding, &rules))?;
        Ok((message, survey))
    };
    let ((message, survey), permit) = intake.prepare(permit, read).await.map_err(errors::rejection)?;
    Ok((message, survey, permit))
}

/// Tells the host what the apps of a key have sent.
fn note_senders(host: &dyn Host, key: &RequestQuota, survey: &mut Survey) {
    let is_allowed = |app: &String| key.check_app(app).is_ok();
    host.note_metrics(std::mem::take(&mut survey.senders).into_iter().filter(is_allowed).collect());
    let senders = std::mem::take(&mut survey.histogram_senders);
    host.note_histograms(senders.into_iter().filter(|(app, _)| is_allowed(app)).collect());
    host.note_shown(std::mem::take(&mut survey.shown).into_iter().filter(|(app, _)| is_allowed(app)).collect());
    let reporters = std::mem::take(&mut survey.reporters);
    host.note_reporters(reporters.into_iter().filter(|one| is_allowed(&one.instance.app)).collect());
    note_unreported(host, key, std::mem::take(&mut survey.unreported));
}

async fn widen(host: &dyn Host, periods: &[HistogramPeriod]) -> Result<(), Problem> {
    if periods.is_empty() { Ok(()) } else { host.widen_buckets(periods).await }
}

/// The node stores these losses without the key, so the key's scope applies here.
fn note_unreported(host: &dyn Host, key: &RequestQuota, mut export: Unreported) {
    export.losses.retain(|lost| key.check_app(&lost.instance.app).is_ok());
    if !export.losses.is_empty() {
        host.note_unreported(export);
    }
}

async fn receive(receiver: &Receiver, transport: Transport, request: Request) -> Result<Received, Problem> {
    let intake = &receiver.intake;
    let defaults = receiver.host.rules();
    let (head, body) = request.into_parts();
    let weights = weights(&head.headers)?.or(defaults.weights);
    let is_periodic = head.extensions.get::<Periodic>().is_some();
    let rules = Rules { app: app_template(&head.headers)?, weights, is_periodic, ..defaults };
    let Caller(quota) = Caller::of(&head.extensions);
    let mut permit = intake.admit().map_err(errors::overloaded)?.within(quota);
    let bytes_max = intake.settings().export_bytes_max();
    let body = receive::body_within(intake, bytes_max, headers::length(&head.headers), body, &mut permit).await?;
    let (encoding, name, message) = match transport {
        Transport::Http(encoding) => {
            (encoding, compression_name(&head.headers, header::CONTENT_ENCODING.as_str()), body)
        }
        Transport::Grpc => {
            let message = grpc::unframe(&body).map_err(|error| errors::rejection(Error::Unread(error.to_string())))?;
            // Otherwise the compressed bytes would outlive their reservation.
            drop(body);
            let name =
                if message.is_compressed { compression_name(&head.headers, "grpc-encoding") } else { String::new() };
            (Encoding::Protobuf, name, message.bytes)
        }
    };
    let compression = Compression::named(&name).ok_or_else(|| {
        let detail = "unsupported compression: use gzip, zstd or snappy, or send the spans uncompressed";
        Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "unsupported_encoding", detail)
    })?;
    Ok(Received { rules, encoding, compression, message, permit })
}

/// Returns the values of a header in lower case. Several values are the name of no compression.
fn compression_name(headers: &HeaderMap, name: &str) -> String {
    let values = headers.get_all(name).iter().map(|value| String::from_utf8_lossy(value.as_bytes()));
    values.collect::<Vec<_>>().join(",").trim().to_ascii_lowercase()
}

fn app_template(headers: &HeaderMap) -> Result<AppTemplate, Problem> {
    let Some(value) = headers.get(APP_HEADER) else { return Ok(AppTemplate::default()) };
    let text =
        str::from_utf8(value.as_bytes()).map_err(|_| Problem::bad_parameter(APP_HEADER, "is not valid UTF-8"))?;
    text.parse().map_err(|why: &str| Problem::bad_parameter(APP_HEADER, why))
}

fn weights(headers: &HeaderMap) -> Result<Option<bool>, Problem> {
    let Some(value) = headers.get(WEIGHTS_HEADER) else { return Ok(None) };
    let parsed = value.to_str().ok().and_then(|text| text.to_ascii_lowercase().parse().ok());
    parsed.map(Some).ok_or_else(|| Problem::bad_parameter(WEIGHTS_HEADER, "must be true or false"))
}

/// Replaces the advice for Hourmark's own clients. `items` is what an export consists of.
fn advise_exporter(problem: Problem, items: &str) -> Problem {
    // No setting raises the limit of a batch.
    let or_raise = if problem.detail.contains("for one partition") { "" } else { ", or raise body_bytes_max" };
    let smaller = format!("send fewer {items} at a time (send_batch_max_size in a Collector){or_raise}");
    let detail = problem.detail.replace(errors::RETRY_IS_SAFE, "it is safe to send the same body again");
    Problem { detail: detail.replace(errors::SPLIT_THE_BODY, &smaller).into(), ..problem }
}
