//! Decides whether a request has failed, for all formats and protocols. The first row that applies decides:
//!
//! | evidence | outcome |
//! |---|---|
//! | a status among the user's [`ErrorStatuses`] | failure |
//! | a `success` field, and then an `error` field | what the field says |
//! | an exception, a failed span, a gRPC code that blames the server, a response that the server has cut off | failure |
//! | no response, or an HTTP status of 500 or more | failure |
//! | any other HTTP status, gRPC code or span status | success |
//! | nothing, or a status of unknown meaning | unknown |

use crate::json_members::entries;
use hourmark_model::domain::{Outcome, STATUS_MAX};
use std::fmt;
use std::ops::RangeInclusive;
use std::str::FromStr;

/// The statuses that HTTP defines.
pub const HTTP_STATUSES: RangeInclusive<u64> = 100..=599;

/// What servers and clients log in place of a status if no response was sent.
pub const NO_RESPONSE: u64 = 0;

/// How spreadsheets, databases and languages spell a missing value.
const MISSING: [&str; 13] =
    ["", "-", "null", "none", "nil", "<nil>", r"\N", "na", "n/a", "#n/a", "<na>", "nan", "undefined"];

/// The texts that mean false, in any letter case.
const FALSE: [&str; 7] = ["false", "0", "f", "no", "falsch", "faux", "falso"];

/// gRPC's codes in the order of their numbers, and whether they blame the server. The others are like HTTP's 4xx.
const GRPC_CODES: [(&str, bool); 17] = [
    ("ok", false),
    ("cancelled", false),
    ("unknown", true),
    ("invalidargument", false),
    ("deadlineexceeded", true),
    ("notfound", false),
    ("alreadyexists", false),
    ("permissiondenied", false),
    ("resourceexhausted", false),
    ("failedprecondition", false),
    ("aborted", false),
    ("outofrange", false),
    ("unimplemented", true),
    ("internal", true),
    ("unavailable", true),
    ("dataloss", true),
    ("unauthenticated", false),
];

/// The usual reason phrases of HTTP, as Go's `http.StatusText` writes them, and whether they mean a failure.
const REASON_PHRASES: [(&str, bool); 25] = [
    ("Created", false),
    ("Accepted", false),
    ("No Content", false),
    ("Partial Content", false),
    ("Moved Permanently", false),
    ("Found", false),
    ("See Other", false),
    ("Not Modified", false),
    ("Temporary Redirect", false),
    ("Permanent Redirect", false),
    ("Bad Request", false),
    ("Unauthorized", false),
    ("Forbidden", false),
    ("Not Found", false),
    ("Method Not Allowed", false),
    ("Request Timeout", false),
    ("Conflict", false),
    ("Gone", false),
    ("Unprocessable Entity", false),
    ("Too Many Requests", false),
    ("Internal Server Error", true),
    ("Not Implemented", true),
    ("Bad Gateway", true),
    ("Service Unavailable", true),
    ("Gateway Timeout", true),
];

/// The status codes of a span in the order of their numbers, and whether they mean a failure.
const SPAN_CODES: [(&str, bool); 3] = [("unset", false), ("ok", false), ("error", true)];

/// What the fields of one record say about the end of its request.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub struct Evidence {
    pub status: Status,
    pub has_succeeded: Option<bool>,
    /// What the `error` field says.
    pub has_error: Option<bool>,
    /// Whether the error text is empty. The status then decides, and a request without a status is a success.
    pub is_error_empty: bool,
    /// Whether any further field reports a failure.
    has_fault: Option<bool>,
}

/// The value of a status field.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub enum Status {
    #[default]
    Missing,
    Number(u64),
    /// Any other text, and whether it means a failure, if that is known.
    Word(Option<bool>),
}

/// What the numbers in a status field are.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Statuses {
    /// Numbers up to 16 are gRPC codes, and all others are HTTP statuses. Status 0 depends on the [`Protocol`].
    Native,
    Http,
    /// A client's gRPC codes, of which only 0 is a success.
    GrpcClient,
    /// Nothing shows what numbers below 100 mean.
    Unknown,
}

/// What a native event with status 0 was: in HTTP it has got no response, and in gRPC it has succeeded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    Http,
    Grpc,
}

/// The statuses that a user counts as failures, such as `429,499` or `4xx`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ErrorStatuses(Vec<RangeInclusive<u16>>);

impl Evidence {
    /// Notes whether a further field reports a failure. One failure is enough.
    pub fn add_fault(&mut self, has_failed: Option<bool>) {
        self.has_fault = self.has_fault.max(has_failed);
    }

    /// Returns whether only the status says how the request has ended.
    #[inline]
    pub fn has_only_status(&self) -> bool {
        self.has_succeeded.is_none() && self.has_error.is_none() && self.has_fault.is_none()
    }

    /// Returns the outcome by the table in the module's documentation. [`ErrorStatuses::apply`] adds the table's first row.
    #[inline(always)]
    pub fn outcome(&self, statuses: Statuses) -> Outcome {
        let implied = self.status.has_failed(statuses).max(self.has_fault).or(self.is_error_empty.then_some(false));
        match self.has_succeeded.map(|has_succeeded| !has_succeeded).or(self.has_error).or(implied) {
            None => Outcome::UNKNOWN,
            has_failed => Outcome::new(self.status.number(), has_failed),
        }
    }
}

impl Status {
    /// Reads a text that is not a number of zero or more.
    #[cold]
    pub fn of_word(text: &[u8]) -> Status {
        // -1 stands for no response in HAProxy and in browsers.
        const FAILURES: [&str; 9] =
            ["-1", "ko", "fail", "failed", "failure", "timeout", "etimedout", "econnreset", "econnrefused"];
        const SUCCESSES: [&str; 4] = ["success", "succeeded", "pass", "passed"];
        // Outside of gRPC, these words may mean anything.
        const UNCLEAR: [&str; 4] = ["unknown", "aborted", "cancelled", "canceled"];
        match text {
            _ if is_missing(text) => Status::Missing,
            // `503 Service Unavailable` or `5xx`.
            [class @ b'1'..=b'5', b'0'..=b'9', b'0'..=b'9', b' ', ..]
            | [class @ b'1'..=b'5', b'x' | b'X', b'x' | b'X'] => Status::Word(Some(*class == b'5')),
            _ if is_any(text, &FAILURES) => Status::Word(Some(true)),
            _ if is_any(text, &SUCCESSES) => Status::Word(Some(false)),
            _ if is_any(text, &UNCLEAR) => Status::Word(None),
            _ => Status::Word(
                span_has_failed(text).or_else(|| grpc_has_failed(text)).or_else(|| phrase_has_failed(text)),
            ),
        }
    }

    #[inline]
    pub fn number(self) -> Option<u64> {
        if let Status::Number(number) = self { Some(number) } else { None }
    }

    /// Returns whether the status means a failure, or `None` if its meaning is unknown.
    #[inline(always)]
    pub fn has_failed(self, statuses: Statuses) -> Option<bool> {
        match (self, statuses) {
            (Status::Missing, _) => None,
            (Status::Word(has_failed), _) => has_failed,
            (Status::Number(code), Statuses::GrpcClient) => Some(code != 0),
            (Status::Number(code @ ..=16), Statuses::Native) => grpc_number_has_failed(code),
            (Status::Number(NO_RESPONSE), Statuses::Http) => Some(true),
            (Status::Number(..100), Statuses::Http | Statuses::Unknown) => None,
            (Status::Number(status), _) => Some(status >= 500),
        }
    }
}

impl Protocol {
    /// Returns what the method and the route of a request show. The result does not depend on the IDs and the query in a path.
    #[cold]
    pub fn of(method: &str, route: &str) -> Option<Protocol> {
        const METHODS: [&str; 9] = ["GET", "POST", "PUT", "PATCH", "DELETE", "HEAD", "OPTIONS", "CONNECT", "TRACE"];
        let route = route.split('?').next().unwrap_or_default();
        let prefix = route.split_once(' ').filter(|(first, _)| is_any(first.as_bytes(), &METHODS));
        let (method, path) = prefix.unwrap_or((method, route));
        // gRPC's paths are `/package.Service/Method`, and the package is optional.
        let parts = path.strip_prefix('/').unwrap_or(path).split_once('/').filter(|(_, name)| !name.contains('/'));
        let service = parts.map_or("", |(service, _)| service);
        let is_name = |text: &str| text.starts_with(|first: char| first.is_ascii_uppercase());
        match () {
            () if service.rsplit_once('.').is_some_and(|(_, name)| is_name(name)) => Some(Protocol::Grpc),
            () if is_any(method.as_bytes(), &METHODS) => Some(Protocol::Http),
            () if !method.is_empty() => Some(Protocol::Grpc),
            () if is_name(service) && !service.contains(|letter: char| letter.is_ascii_digit()) => None,
            () => ["/", "http://", "https://"].iter().any(|start| path.starts_with(start)).then_some(Protocol::Http),
        }
    }
}

impl ErrorStatuses {
    /// Returns whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns a failure if `status` is one of them, and otherwise `outcome`.
    #[inline]
    pub fn apply(&self, status: Option<u64>, outcome: Outcome) -> Outcome {
        let is_listed = |status: u16| self.0.iter().any(|range| range.contains(&status));
        if status.is_some_and(|status| status.try_into().is_ok_and(is_listed)) {
            Outcome::new(status, Some(true))
        } else {
            outcome
        }
    }
}

impl FromStr for ErrorStatuses {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<ErrorStatuses, Self::Err> {
        const ITEMS_MAX: usize = 64;
        let range = |item: &str| match item.trim().as_bytes() {
            [class @ b'1'..=b'9', b'x' | b'X', b'x' | b'X'] => {
                Some(u16::from(class - b'0') * 100).map(|first| first..=first + 99)
            }
            _ => item.trim().parse().ok().filter(|status| *status <= STATUS_MAX).map(|status| status..=status),
        };
        let ranges = text.split(',').map(range).collect::<Option<Vec<_>>>().filter(|ranges| ranges.len() <= ITEMS_MAX);
        ranges
            .map(ErrorStatuses)
            .ok_or("expected up to 64 statuses or classes, separated by commas, such as 429,499 or 4xx")
    }
}

impl fmt::Display for ErrorStatuses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let item = |range: &RangeInclusive<u16>| {
            if range.len() == 1 { range.start().to_string() } else { format!("{}xx", range.start() / 100) }
        };
        f.write_str(&self.0.iter().map(item).collect::<Vec<_>>().join(","))
    }
}

/// Returns whether a text stands for no value.
pub fn is_missing(text: &[u8]) -> bool {
    is_any(text, &MISSING)
}

/// Reads a `success` field. A spreadsheet saves booleans in upper case, and in its own language.
#[inline]
pub fn has_succeeded(text: &[u8]) -> Option<bool> {
    if text == b"true" || is_any(text, &["true", "ok", "success", "1", "t", "yes", "wahr", "vrai", "verdadero"]) {
        return Some(true);
    }
    (is_any(text, &FALSE) || is_any(text, &["ko", "failure"])).then_some(false)
}

/// A text of at least this length in an `error` field is always an error, unless it [may be zero](may_be_zero).
pub const MESSAGE_BYTES_MIN: usize = 12;

/// Reads an `error` field.
pub fn has_error(text: &[u8]) -> Option<bool> {
    (!is_missing(text)).then(|| !is_any(text, &FALSE) && !is_zero(text))
}

/// Returns whether a text begins like the number zero.
#[inline]
pub fn may_be_zero(text: &[u8]) -> bool {
    matches!(text, [b'0', ..] | [b'-', b'0', ..])
}

/// Exports write zero with any number of decimals, with a decimal comma, or with an exponent.
fn is_zero(text: &[u8]) -> bool {
    may_be_zero(text) && str::from_utf8(text).is_ok_and(|text| text.replace(',', ".").parse() == Ok(0.0_f64))
}

/// Returns whether a JSON object or array says anything, unlike `[]` or `{"code": 0, "message": ""}`.
#[cold]
pub fn has_content(json: &str) -> bool {
    let is_set = |value: &str| has_error(value.trim_matches(['{', '}', '[', ']', '"', ' ']).as_bytes()) == Some(true);
    let mut has_value = false;
    if entries(json, &mut |_, value| has_value |= is_set(value)) { has_value } else { is_set(json) }
}

/// Reads a gRPC code: `14`, `Unavailable` or `StatusCode.UNAVAILABLE`.
pub fn grpc_has_failed(code: &[u8]) -> Option<bool> {
    // Go and Envoy use the American spelling.
    look_up(&GRPC_CODES, if code.eq_ignore_ascii_case(b"canceled") { b"cancelled" } else { code })
}

/// Like [`grpc_has_failed`] for a number.
pub fn grpc_number_has_failed(code: u64) -> Option<bool> {
    Some(GRPC_CODES.get(usize::try_from(code).ok()?)?.1)
}

/// Reads the status of a span: `2`, `Error` or `STATUS_CODE_ERROR`.
pub fn span_has_failed(code: &[u8]) -> Option<bool> {
    look_up(&SPAN_CODES, code)
}

/// Returns whether Envoy's response flags say that the upstream has failed, which can happen after a status of 200.
pub fn envoy_was_cut_off(flags: &[u8]) -> bool {
    flags.split(|byte| *byte == b',').any(|flag| matches!(flag, b"UC" | b"UR" | b"UT" | b"UPE"))
}

/// Returns whether HAProxy's termination state says that the server or the proxy has aborted the transfer of the data.
pub fn haproxy_was_cut_off(state: &[u8]) -> bool {
    matches!(state, [b'S' | b's' | b'P' | b'R' | b'I' | b'D', b'D', _, _])
}

/// Reads a reason phrase: `Bad Gateway`, `BAD_GATEWAY` or `BadGateway`.
fn phrase_has_failed(text: &[u8]) -> Option<bool> {
    fn letters(text: &[u8]) -> impl Iterator<Item = u8> {
        text.iter().filter(|byte| !matches!(byte, b' ' | b'_')).map(u8::to_ascii_lowercase)
    }
    let found = REASON_PHRASES.iter().find(|(phrase, _)| letters(phrase.as_bytes()).eq(letters(text)));
    found.map(|(_, has_failed)| *has_failed)
}

/// Finds a code by its number, or by its name in any case.
fn look_up(codes: &[(&str, bool)], code: &[u8]) -> Option<bool> {
    let code = str::from_utf8(code).ok()?;
    if let Ok(number) = code.trim_end_matches(".0").parse::<usize>() {
        return Some(codes.get(number)?.1);
    }
    let name = code.trim_start_matches("STATUS_CODE_").trim_start_matches("StatusCode.");
    let letters = || name.bytes().filter(|byte| *byte != b'_').map(|byte| byte.to_ascii_lowercase());
    codes.iter().find(|(known, _)| letters().eq(known.bytes())).map(|(_, has_failed)| *has_failed)
}

fn is_any(text: &[u8], words: &[&str]) -> bool {
    words.iter().any(|word| text.eq_ignore_ascii_case(word.as_bytes()))
}
