//! The parameters of a request to Prometheus' API: those of a posted form, and then those of the URL.
//!
//! Unknown ones are passed over, because each version of each client sends some more.

use axum::extract::Request;
use axum::http::header;
use hourmark_model::domain::{parse_duration, parse_rfc3339};
use hourmark_query::error::InvalidParameter;
use hourmark_query::promql::TIME_MS_MAX;
use hourmark_server::http::parameters::{NOT_UTF8, decode};

/// The longest query with each byte percent-encoded, and some more.
const BODY_BYTES_MAX: usize = 64 * 1024;

const MEDIA_TYPE: &str = "application/x-www-form-urlencoded";

/// Names and values. One without a value counts as not given.
#[derive(Debug)]
pub struct Form(Vec<(String, String)>);

impl Form {
    /// Reads those of a request.
    pub async fn read(request: Request) -> Result<Form, InvalidParameter> {
        let (head, body) = request.into_parts();
        let body = axum::body::to_bytes(body, BODY_BYTES_MAX).await;
        let body = body.map_err(|_| InvalidParameter::new("body", "is incomplete, or larger than 64 KiB"))?;
        let media_type =
            head.headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()?.split(';').next());
        if !body.is_empty() && !media_type.is_some_and(|given| given.trim().eq_ignore_ascii_case(MEDIA_TYPE)) {
            return Err(InvalidParameter::new("body", format!("must have the Content-Type {MEDIA_TYPE}")));
        }
        Form::parse(&[&body, head.uri.query().unwrap_or_default().as_bytes()].join(&b'&'))
    }

    /// Reads `name=value&name=value`.
    pub fn parse(text: &[u8]) -> Result<Form, InvalidParameter> {
        let pairs = decode(text).map_err(|_| InvalidParameter::new("query", NOT_UTF8))?;
        Ok(Form(pairs.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()))
    }

    /// All values of a parameter.
    pub fn all(&self, name: &'static str) -> impl Iterator<Item = &str> {
        self.0.iter().filter(move |(other, _)| other == name).map(|(_, value)| value.as_str())
    }

    /// The first value of a parameter.
    pub fn get(&self, name: &'static str) -> Option<&str> {
        self.all(name).next()
    }

    /// A time in ms since the epoch, which is written in seconds or as RFC 3339.
    pub fn time(&self, name: &'static str) -> Result<Option<i64>, InvalidParameter> {
        let written = |text: &str| parse_rfc3339(text.as_bytes()).map(|(seconds, ms)| seconds * 1000 + ms as i64);
        self.ms(name, written, "a time: use seconds since the Unix epoch, or RFC 3339 such as 2026-11-22T20:00:00Z")
    }

    /// A duration in ms, which is written in seconds or with units.
    pub fn duration(&self, name: &'static str) -> Result<Option<i64>, InvalidParameter> {
        let written = |text: &str| {
            // The parser of queries also knows weeks and years, but cannot take every number.
            let is_plain = text.len() < 10 && text.starts_with(|letter: char| letter.is_ascii_digit());
            let of_queries = || promql_parser::util::parse_duration(text).ok();
            let duration = parse_duration(text).or_else(|| is_plain.then(of_queries)?)?;
            i64::try_from(duration.as_millis()).ok()
        };
        self.ms(name, written, "a duration: use seconds, or a value such as 15m")
    }

    fn ms(
        &self,
        name: &'static str,
        written: impl Fn(&str) -> Option<i64>,
        what: &str,
    ) -> Result<Option<i64>, InvalidParameter> {
        let Some(text) = self.get(name) else { return Ok(None) };
        let ms = match text.parse::<f64>() {
            Ok(seconds) => (!seconds.is_nan()).then(|| (seconds * 1e3).round() as i64),
            Err(_) => written(text),
        };
        let ms = ms.filter(|ms| (-TIME_MS_MAX..=TIME_MS_MAX).contains(ms));
        ms.map(Some).ok_or_else(|| InvalidParameter::new(name, format!("{text:?} is not {what}")))
    }

    /// How many are wanted of a list. 0 and less mean all.
    pub fn limit(&self) -> Result<Option<usize>, InvalidParameter> {
        let limit = self.get("limit").map(str::parse::<i64>).transpose();
        let limit = limit.map_err(|_| InvalidParameter::new("limit", "must be a whole number"))?;
        Ok(limit.and_then(|limit| usize::try_from(limit).ok()).filter(|limit| *limit > 0))
    }
}
