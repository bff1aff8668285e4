//! The responses to a request with events.
//!
//! Unless the client sets `errors_max`, a response stays below 4,096 bytes. Fluent Bit treats a longer response as a failure whatever
//! its status, and sends the events again.

use crate::http::Problem;
use axum::Json;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response};
use hourmark_admin_api::AppRange;
use hourmark_auth::RequestQuota;
use hourmark_ingest::intake::{Intake, Receipt, Translation};
use hourmark_model::domain::{Hour, format_duration};
use hourmark_model::format::Token;
use hourmark_readers::Reason;
use serde::{Serialize, Serializer};

/// The header with the times of the first and the last event of a file.
const TIMES_HEADER: &str = "hourmark-event-times";

/// Rejected lines that are listed by default, if they fit.
const ERRORS_LISTED_DEFAULT: usize = 100;

/// The default limit of a body. The rest of 4,096 bytes is for our headers and those of proxies.
const BODY_BYTES_MAX: usize = 3400;

/// The limit of a problem's `detail`, and of each other text that can quote the request.
const DETAIL_BYTES_MAX: usize = 1200;
const TEXT_BYTES_MAX: usize = 500;

/// The result of an ingest request.
#[derive(Debug, Serialize, utoipa::ToSchema)]
#[schema(as = ReceiptAnswer)]
pub struct ReceiptResponse {
    /// The number of events that this attempt counted. They are fsynced on a majority of replicas.
    #[schema(example = 998)]
    accepted: u64,
    /// The number of events that an earlier attempt already counted.
    #[schema(example = 0)]
    duplicate: u64,
    /// The number of rejected lines.
    #[schema(example = 2)]
    rejected: u64,
    /// The first rejected lines: up to `errors_max`. By default, up to 100 lines that fit into a response of 4 KB.
    errors: Vec<LineError>,
    /// Identifies this write. Pass it as `after` to a query whose result must include these events.
    #[schema(value_type = String, example = "0.123-3.456")]
    #[serde(serialize_with = "as_text")]
    token: Token,
    /// How the body was parsed. Absent for the native format.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, example = "JMeter (app: label; timestamp: timeStamp; response time: elapsed in ms)")]
    read_as: Option<String>,
    /// Warnings about accepted events that look wrong, such as a response time of several days.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    warnings: Vec<String>,
    /// The hours in which this attempt has stored lost requests, as ranges for `POST /v1/erase?losses=true`. Present only if the request
    /// has `errors_max`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    losses: Vec<AppRange>,
}

fn as_text<S: Serializer>(token: &Token, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.collect_str(token)
}

/// A rejected line.
#[derive(Debug, Serialize, utoipa::ToSchema)]
pub struct LineError {
    /// The line number, starting at 1 and including blank lines. In a JSON array, the position of the element.
    #[schema(minimum = 1, example = 17)]
    line: u64,
    /// The stable error code.
    #[schema(example = "bad_timestamp")]
    code: &'static str,
    /// The invalid field, if the error concerns one field.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, example = "timestamp")]
    field: Option<&'static str>,
    /// A description of the error.
    message: String,
}

/// The refusal of a request without a single good line: a problem and a receipt in one.
#[derive(Debug, Serialize)]
struct AllRejected {
    #[serde(flatten)]
    problem: Problem,
    #[serde(flatten)]
    receipt: ReceiptResponse,
}

/// The code of a request without a single good line.
const ALL_REJECTED: &str = "all_lines_rejected";

/// The code of a strict request with a refused line.
const SOME_REJECTED: &str = "lines_rejected";

/// An error because of the API key. With the code `app_not_allowed`, nothing was stored.
#[derive(Debug, Serialize, utoipa::ToSchema)]
pub struct Forbidden {
    #[serde(flatten)]
    problem: Problem,
    /// The apps that the key can write to: names, and prefixes that end with `*`. Present if the request has
    /// `errors_max`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    scope: Option<Vec<String>>,
}

/// The response to a request that was rejected as a whole.
pub fn of_problem(mut problem: Problem, key: &RequestQuota, errors_max: Option<usize>) -> Response {
    problem.detail = shortened(problem.detail.into(), DETAIL_BYTES_MAX).into();
    problem.parameter = problem.parameter.map(|name| shortened(name.into(), TEXT_BYTES_MAX).into());
    // With the scope, a client can leave out the lines of other apps and send the rest.
    match key.scope().filter(|_| problem.status == StatusCode::FORBIDDEN && errors_max.is_some()) {
        Some(scope) => {
            let body = Forbidden { problem, scope: Some(scope.texts()) };
            with_problem(Problem::with_more(StatusCode::FORBIDDEN, &body), body.problem)
        }
        None => problem.into_response(),
    }
}

/// The response to a request whose lines were parsed.
pub fn of_receipt(intake: &Intake, receipt: Receipt, translation: Translation, errors_max: Option<usize>) -> Response {
    let Translation { read_as, hint, is_strict, times, .. } = translation;
    let Receipt { accepted, duplicate, rejections, losses, token } = receipt;
    let error = |&(line, reason): &(u64, Reason)| {
        let message = rejections.message(line, reason) + &by_the_clock(intake, reason).unwrap_or_default();
        let message = shortened(message, TEXT_BYTES_MAX);
        LineError { line, code: reason.code(), field: reason.field().map(|field| field.name()), message }
    };
    let errors = rejections.listed.iter().take(errors_max.unwrap_or(ERRORS_LISTED_DEFAULT)).map(error).collect();
    let read_as = read_as.map(|text| shortened(text, TEXT_BYTES_MAX));
    let warnings = rejections.warnings.into_iter().map(|text| shortened(text, TEXT_BYTES_MAX)).collect();
    let losses = losses.into_iter().filter(|_| errors_max.is_some()).map(range_of).collect();
    let mut receipt =
        ReceiptResponse { accepted, duplicate, rejected: rejections.count, errors, token, read_as, warnings, losses };
    if receipt.rejected == 0 || accepted + duplicate > 0 {
        if errors_max.is_none() {
            receipt.drop_errors_beyond(BODY_BYTES_MAX);
        }
        let times = times.map(|[first, last]| [(TIMES_HEADER, format!("{first}/{last}"))]);
        return (times, Json(receipt)).into_response();
    }
    let detail = match (receipt.rejected, receipt.errors.first()) {
        _ if let Some(hint) = hint => format!("no events were accepted: {hint}"),
        (lines, Some(first)) if is_strict => {
            format!(
                "no events were accepted, because the request is strict; rejected lines: {lines}; line {}: {}",
                first.line, first.message
            )
        }
        (1, Some(only)) => format!("no events were accepted: {}", only.message),
        (lines, Some(first)) => format!("all {lines} lines were rejected; line {}: {}", first.line, first.message),
        (_, None) => "no events were accepted: resend the request without errors_max=0 to see the errors".to_owned(),
    };
    let code = if is_strict { SOME_REJECTED } else { ALL_REJECTED };
    let problem = Problem::new(StatusCode::BAD_REQUEST, code, shortened(detail, DETAIL_BYTES_MAX));
    if errors_max.is_none() {
        receipt.drop_errors_beyond(BODY_BYTES_MAX - json_bytes(&problem));
    }
    let body = AllRejected { problem, receipt };
    with_problem(Problem::with_more(StatusCode::BAD_REQUEST, &body), body.problem)
}

fn range_of((app_id, hour): (String, Hour)) -> AppRange {
    AppRange { app_id, from: Some(hour.to_string()), to: Some(hour.end().hour().to_string()) }
}

/// Attaches the problem, as a plain one does by itself, so that the server can report the rejection.
fn with_problem(mut response: Response, problem: Problem) -> Response {
    response.extensions_mut().insert(problem);
    response
}

impl ReceiptResponse {
    /// Keeps the first errors with which the JSON stays within `bytes_max`.
    fn drop_errors_beyond(&mut self, bytes_max: usize) {
        if self.errors.is_empty() {
            return;
        }
        let errors = std::mem::take(&mut self.errors);
        let mut bytes = json_bytes(self);
        let fits = |error: &LineError| {
            bytes += json_bytes(error) + ",".len();
            bytes <= bytes_max
        };
        self.errors = errors.into_iter().take_while(fits).collect();
    }
}

/// Cuts a text so that it takes about `bytes_max` bytes in JSON at most.
fn shortened(mut text: String, bytes_max: usize) -> String {
    let mut bytes = 0;
    let first_beyond = text.char_indices().find(|(_, letter)| {
        bytes += match letter {
            '"' | '\\' => 2,
            '\0'..' ' => r"\u0000".len(),
            _ => letter.len_utf8(),
        };
        bytes > bytes_max
    });
    if let Some((end, _)) = first_beyond {
        text.truncate(end);
        text.push('…');
    }
    text
}

fn json_bytes(value: &impl Serialize) -> usize {
    serde_json::to_vec(value).expect("strings and numbers always serialize").len()
}

/// What the message of a rule that goes by this node's clock adds: its time, because it may be the clock that is wrong.
fn by_the_clock(intake: &Intake, reason: Reason) -> Option<String> {
    let (setting, limit) = match reason {
        Reason::TimestampInFuture => intake.settings().future_max.map(|limit| ("max_future", limit)),
        Reason::TimestampOutOfRange => intake.settings().age_max.map(|limit| ("event_age_max", limit)),
        _ => None,
    }?;
    let now = jiff::Timestamp::UNIX_EPOCH.checked_add(intake.now()).unwrap_or(jiff::Timestamp::MAX);
    Some(format!(": the node's time is {now:.0}, and {setting} is {}", format_duration(limit)))
}
