//! Parses the responses of Prometheus's HTTP API. Pure.

use crate::error::Error;
use crate::histogram::{Edges, Histogram};
use crate::labels::Labels;
use bytes::Bytes;
use flate2::read::GzDecoder;
use serde::{Deserialize, Deserializer};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::io::Read as _;
use std::ops::Range;

/// The most characters of a server's own text in an error.
const QUOTED_CHARS_MAX: usize = 300;

const WRONG_URL: &str = "give the address that /api/v1/query follows, such as http://prometheus:9090. For Mimir, it ends with \
                         /prometheus, and for a cluster of VictoriaMetrics with /select/0/prometheus";

const AMAZON: &str = "Amazon's managed Prometheus needs signed requests, so run aws-sigv4-proxy, and give its address";

const GOOGLE: &str = "Google's managed Prometheus cannot select several metrics in one query, so a source cannot read it. Read a \
                      Prometheus that scrapes the services, or let an OpenTelemetry Collector send their histograms";

/// What a server has returned.
pub struct Response {
    /// The HTTP status.
    pub status: u16,
    /// Whether the body is compressed.
    pub is_gzip: bool,
    /// `None` if it exceeds the limit of its query.
    pub body: Option<Bytes>,
}

/// The samples of one series, ascending by time.
pub struct Series {
    pub name: String,
    /// Without its name, and without the label that gives `bucket`.
    pub labels: Labels,
    pub bucket: Option<Bucket>,
    /// Times in ms, and finite values.
    pub values: Vec<(u64, f64)>,
    pub native: Vec<(u64, Histogram)>,
}

/// The newest scrape of a target.
#[derive(Clone, Copy)]
pub struct Newest {
    pub scrape_ms: u64,
    /// The time of the query by the server's clock.
    pub server_ms: u64,
}

/// The requests that a series counts.
#[derive(Clone, Copy)]
pub enum Bucket {
    /// The label `le`. Prometheus 3 rewrites `1` as `1.0`, so only its number matters.
    UpTo(f64),
    /// The label `vmrange`.
    Between(Edges),
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", bound = "T: Deserialize<'de>")]
struct Envelope<T> {
    /// Any other JSON must not pass for an empty result.
    status: String,
    /// `None` only if it is missing. Go writes an empty list as `null`.
    #[serde(default, deserialize_with = "present")]
    data: Option<T>,
    error: Option<String>,
    warnings: Option<Vec<String>>,
    #[serde(default)]
    is_partial: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", bound = "T: Deserialize<'de>")]
struct Results<T> {
    result_type: String,
    #[serde(deserialize_with = "Option::deserialize")]
    result: Option<Vec<T>>,
}

#[derive(Deserialize)]
struct Instant {
    value: (f64, String),
}

#[derive(Deserialize)]
struct Raw<'a> {
    #[serde(borrow)]
    metric: BTreeMap<Text<'a>, Text<'a>>,
    #[serde(borrow, default)]
    values: Vec<(f64, &'a str)>,
    #[serde(borrow, default)]
    histograms: Vec<(f64, Native<'a>)>,
}

#[derive(Deserialize)]
struct Native<'a> {
    sum: &'a str,
    /// Which edges belong to it, the edges, and its count.
    #[serde(borrow, default)]
    buckets: Vec<(u8, &'a str, &'a str, &'a str)>,
}

#[derive(Deserialize, PartialEq, Eq, PartialOrd, Ord)]
struct Text<'a>(#[serde(borrow)] Cow<'a, str>);

/// Returns the JSON of a successful response; `None` if it has more than `bytes_max`.
pub fn body(response: Response, bytes_max: usize) -> Result<Option<Bytes>, Error> {
    let Response { status, is_gzip, body } = response;
    let Some(mut body) = body else { return Ok(None) };
    if is_gzip {
        let mut plain = Vec::new();
        let read = GzDecoder::new(&body[..]).take(bytes_max as u64 + 1).read_to_end(&mut plain);
        read.map_err(|error| Error::Server(format!("the response of Prometheus is damaged: {error}")))?;
        body = plain.into();
    }
    if status == 200 {
        return Ok(Some(body).filter(|body| body.len() <= bytes_max));
    }
    let mentions = |text: &str| String::from_utf8_lossy(&body).contains(text);
    // Only the errors of the API are quoted. Any other server's text could be private.
    let error =
        serde_json::from_slice::<Envelope<serde::de::IgnoredAny>>(&body).ok().and_then(|envelope| envelope.error);
    let error = error.map(|text| format!(": {}", quoted(&text))).unwrap_or_default();
    let failed = format!("Prometheus responded with status {status}{error}");
    Err(match status {
        403 if mentions("Missing Authentication Token") || mentions("'Signature' parameter") => {
            Error::Server(format!("{failed}; {AMAZON}"))
        }
        400 if mentions("for the __name__ label") || mentions("exact matcher on __name__") => {
            Error::Server(format!("{failed}; {GOOGLE}"))
        }
        401 | 403 => Error::Server(format!(
            "{failed}; run `hourmark source add` with --prometheus-user and --prometheus-password-file, or with \
             --prometheus-token-file. Mimir also needs --prometheus-header 'X-Scope-OrgID: TENANT'"
        )),
        300..400 | 404 | 405 => Error::Server(format!("{failed}; {WRONG_URL}")),
        400 if error.contains("parse error") => {
            Error::Server(format!("{failed}; check --select, whose values need quotes, as in --select 'job=\"shop\"'"))
        }
        413 | 414 | 422 => Error::TooLarge(failed),
        // Other servers than Prometheus report some of their limits with other statuses.
        400 | 500 if error.contains("limit") || error.contains("too long") => Error::TooLarge(failed),
        _ => Error::Server(failed),
    })
}

/// Returns the values of a label.
pub fn names(json: &[u8]) -> Result<Vec<String>, Error> {
    Ok(data::<Option<_>>(json)?.unwrap_or_default())
}

/// Returns the result of an instant query for the times of scrapes.
pub fn newest(json: &[u8]) -> Result<Vec<Newest>, Error> {
    let read = |Instant { value: (now, scrape) }| {
        Some(Newest { scrape_ms: as_ms(scrape.parse().ok()?), server_ms: as_ms(now) })
    };
    Ok(results(json, "vector")?.into_iter().filter_map(read).collect())
}

/// Returns the samples within `times_ms`. Servers differ in whether a range includes its start, so a query asks for more.
pub fn series(json: &[u8], times_ms: &Range<u64>) -> Result<Vec<Series>, Error> {
    // The buckets of a histogram share their labels.
    let mut known: BTreeMap<Vec<(Text<'_>, Text<'_>)>, Labels> = BTreeMap::new();
    let mut all = Vec::new();
    for Raw { mut metric, values, histograms } in results(json, "matrix")? {
        let mut take = |name: &'static str| metric.remove(&Text(name.into())).map(|text| text.0);
        let name = take("__name__").unwrap_or_default().into_owned();
        // Prometheus 3 can add these to all series but `up`.
        _ = (take("__type__"), take("__unit__"));
        let up_to = take("le").and_then(|text| text.parse().ok()).map(Bucket::UpTo);
        let between = take("vmrange").and_then(|text| text.split_once("...").and_then(edges)).map(Bucket::Between);
        let labels = known.entry(metric.into_iter().collect());
        let labels =
            labels.or_insert_with_key(|pairs| Labels::new(pairs.iter().map(|(name, value)| (&*name.0, &*value.0))));

        let time_of = |seconds: f64| Some(as_ms(seconds)).filter(|time_ms| times_ms.contains(time_ms));
        let values = values.iter().filter_map(|(seconds, value)| Some((time_of(*seconds)?, finite(value)?)));
        let native = histograms.iter().filter_map(|(seconds, native)| Some((time_of(*seconds)?, native.read()?)));
        let (values, native) = (values.collect(), native.collect());
        all.push(Series { name, labels: labels.clone(), bucket: up_to.or(between), values, native });
    }
    Ok(all)
}

/// Converts a time in seconds.
pub fn as_ms(seconds: f64) -> u64 {
    // Sums of two times must not overflow, whatever a service reports.
    ((seconds * 1000.0).round() as u64).min(u64::MAX / 4)
}

impl Series {
    /// Returns its size in samples. Its labels are about as large as 10, and a native histogram as 50.
    pub fn samples(&self) -> usize {
        10 + self.values.len() + 50 * self.native.len()
    }
}

impl Native<'_> {
    fn read(&self) -> Option<Histogram> {
        let buckets = self.buckets.iter().map(|(_, low, high, count)| Some((edges((low, high))?, finite(count)?)));
        Histogram::new(&buckets.collect::<Option<Vec<_>>>()?, finite(self.sum), None)
    }
}

fn results<'a, T: Deserialize<'a>>(json: &'a [u8], expected: &str) -> Result<Vec<T>, Error> {
    let Results { result_type, result } = data(json)?;
    if result_type != expected {
        return Err(Error::Server(format!(
            "the response of Prometheus has no {expected}, but {:?}",
            quoted(&result_type)
        )));
    }
    Ok(result.unwrap_or_default())
}

/// Fails unless the response is complete. A missing target would look like one that has ended.
fn data<'a, T: Deserialize<'a>>(json: &'a [u8]) -> Result<T, Error> {
    let other_server = || Error::Server(format!("the response is not that of Prometheus; {WRONG_URL}"));
    let Envelope { status, data, error, warnings, is_partial } =
        serde_json::from_slice(json).map_err(|_| other_server())?;
    let partial = is_partial.then(|| "some storage nodes are unavailable".to_owned());
    // Thanos has no other place for remarks about a query.
    let warning = warnings.into_iter().flatten().find(|text| !text.starts_with("PromQL info"));
    let error = (status != "success").then(|| error.unwrap_or(status));
    match error.or(warning).or(partial) {
        Some(why) => Err(Error::Server(format!("the response of Prometheus may be incomplete: {}", quoted(&why)))),
        None => data.ok_or_else(other_server),
    }
}

fn present<'de, D: Deserializer<'de>, T: Deserialize<'de>>(deserializer: D) -> Result<Option<T>, D::Error> {
    T::deserialize(deserializer).map(Some)
}

fn edges((low, high): (&str, &str)) -> Option<Edges> {
    low.parse().ok().zip(high.parse().ok())
}

fn finite(text: &str) -> Option<f64> {
    text.parse().ok().filter(|value: &f64| value.is_finite())
}

fn quoted(text: &str) -> String {
    text.chars().take(QUOTED_CHARS_MAX).map(|letter| if letter.is_control() { ' ' } else { letter }).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn native_histograms_and_the_markers_of_stale_series_are_read() {
        let json = br#"{"status":"success","data":{"resultType":"matrix","result":[{"metric":{"__name__":"m","__unit__":"s","route":"/a\"b"},"values":[[1,"NaN"],[2.5,"7"],[9,"8"]],
            "histograms":[[3,{"count":"3","sum":"1.5","buckets":[[3,"-1e-39","1e-39","1"],[0,"0.5","+Inf","2"]]}],[4,{"count":"0","sum":"0"}]]}]}}"#;
        let [one] = &series(json, &(0..9000)).unwrap()[..] else { panic!("there is one series") };
        assert_eq!((&one.labels, &one.values), (&Labels::new([("route", "/a\"b")]), &vec![(2500, 7.0)]));
        assert_eq!(
            Vec::from_iter(one.native.iter().map(|(time_ms, all)| (*time_ms, all.count()))),
            [(3000, 3), (4000, 0)]
        );
    }

    #[test]
    fn a_response_that_may_lack_samples_is_an_error() {
        for json in [
            r#"{"status":"success","data":[],"warnings":["store is down"]}"#,
            r#"{"status":"success","data":[],"isPartial":true}"#,
            "<html>",
            "{}",
            r#"{"status":"success"}"#,
        ] {
            assert!(names(json.as_bytes()).is_err(), "{json}");
        }
        assert!(names(br#"{"status":"success","data":null,"infos":["x"]}"#).unwrap().is_empty());
    }

    #[test]
    fn only_a_matrix_shows_that_there_are_no_samples() {
        let read = |data: &str| series(format!(r#"{{"status":"success","data":{data}}}"#).as_bytes(), &(0..1));
        for data in
            ["null", "{}", r#"{"result":[]}"#, r#"{"resultType":"matrix"}"#, r#"{"resultType":"vector","result":[]}"#]
        {
            assert!(read(data).is_err(), "{data}");
        }
        assert!(read(r#"{"resultType":"matrix","result":null}"#).unwrap().is_empty());
    }

    #[test]
    fn the_errors_of_managed_servers_say_what_to_do() {
        let error = |status, json: &'static str| {
            body(Response { status, is_gzip: false, body: Some(json.into()) }, 1000).unwrap_err().to_string()
        };
        assert!(error(403, r#"{"message":"Missing Authentication Token"}"#).ends_with(AMAZON));
        let google = r#"{"status":"error","error":"=~ is an unsupported matchtype for the __name__ label"}"#;
        assert!(error(400, google).ends_with(GOOGLE));
    }
}
