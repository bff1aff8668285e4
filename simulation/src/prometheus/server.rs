//! The HTTP API. During the load, it has an outage and returns some incomplete results with a warning. It runs on the machine of the
//! clients, so it shares their links and faults.

use super::scrapes::{Labels, Sample, Scrapes};
use super::selector::Selector;
use crate::kernel::time;
use crate::listener::listen;
use crate::schedule::Plan;
use crate::{coverage, trace};
use bytes::Bytes;
use http_body_util::Full;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Response, StatusCode, Uri};
use hyper_util::rt::TokioIo;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::ops::{Range, RangeInclusive};
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;

const PORT: u16 = 9090;

/// Each run draws its limit on the samples of a query. The larger ranges of the history exceed most of these limits.
const SAMPLES_MAX: Range<usize> = 300..1500;

/// How long a query takes. A range needs several queries, so the import lasts into the faults.
const QUERY_MS: Range<u64> = 0..150;

const OUTAGE_MS: u64 = 2000;

struct Server {
    scrapes: Rc<Scrapes>,
    began_ms: u64,
    /// The end of its failures, in Unix ms.
    healthy_from_ms: u64,
    /// When it responds with 503, in Unix ms.
    outage_ms: Range<u64>,
    samples_max: usize,
    random: RefCell<StdRng>,
}

/// Returns the address of the server.
pub fn url() -> String {
    format!("http://clients:{PORT}")
}

/// Serves the scrapes until the run ends.
pub async fn serve(scrapes: Rc<Scrapes>, plan: Plan) -> Infallible {
    let mut random = StdRng::seed_from_u64(plan.seed ^ u64::from(PORT));
    let outage_start_ms = plan.began_ms + random.random_range(0..plan.load_ms);
    let server = &Server {
        scrapes,
        began_ms: plan.began_ms,
        healthy_from_ms: plan.began_ms + plan.load_ms,
        outage_ms: outage_start_ms..outage_start_ms + OUTAGE_MS,
        samples_max: random.random_range(SAMPLES_MAX),
        random: RefCell::new(random),
    };
    let mut builder = http1::Builder::new();
    // The date would come from the real clock.
    builder.auto_date_header(false).keep_alive(false);
    let service = || service_fn(|request| server.respond(request.uri().clone()));
    listen(PORT, |stream| builder.serve_connection(TokioIo::new(stream), service())).await
}

impl Server {
    async fn respond(&self, uri: Uri) -> hyper::http::Result<Response<Full<Bytes>>> {
        let (status, body) = self.result_or_failure(&uri);
        trace::line(format_args!("prometheus: {uri} {status}"));
        let duration_ms = self.random.borrow_mut().random_range(QUERY_MS);
        sleep(Duration::from_millis(duration_ms)).await;
        Response::builder().status(status).header("content-type", "application/json").body(body.to_string().into())
    }

    fn result_or_failure(&self, uri: &Uri) -> (StatusCode, Value) {
        let error = |kind, message| json!({"status": "error", "errorType": kind, "error": message});
        let now_ms = self.began_ms + time::on_wall().as_millis() as u64;
        if self.outage_ms.contains(&now_ms) {
            coverage::reached("prometheus_down");
            return (StatusCode::SERVICE_UNAVAILABLE, error("unavailable", "the storage is not ready"));
        }
        let found = self.evaluate(uri, now_ms);
        let (kind, mut rows) = found.unwrap_or_else(|| panic!("a node sent a query that is not simulated: {uri}"));
        if rows.iter().filter_map(|row| row["values"].as_array()).map(Vec::len).sum::<usize>() > self.samples_max {
            coverage::reached("query_too_large");
            return (StatusCode::UNPROCESSABLE_ENTITY, error("execution", "the query would load too many samples"));
        }
        let mut body = json!({"status": "success"});
        if now_ms < self.healthy_from_ms && self.random.borrow_mut().random_ratio(1, 40) {
            coverage::reached("result_incomplete");
            rows.truncate(rows.len() / 2);
            body["warnings"] = json!(["a store did not respond"]);
        }
        body["data"] = match kind {
            Some(kind) => json!({"resultType": kind, "result": rows}),
            None => rows.into(),
        };
        (StatusCode::OK, body)
    }

    /// Returns the `resultType`, which a list of label values lacks, and the rows. Returns `None` for an unknown query.
    fn evaluate(&self, uri: &Uri, now_ms: u64) -> Option<(Option<&'static str>, Vec<Value>)> {
        let parameters: BTreeMap<_, _> = form_urlencoded::parse(uri.query()?.as_bytes()).collect();
        let time_ms = |name: &str| Some((parameters.get(name)?.parse::<f64>().ok()? * 1000.0).round() as u64);
        if let Some(label) = uri.path().strip_prefix("/api/v1/label/").and_then(|rest| rest.strip_suffix("/values")) {
            let (selector, _) = Selector::parse(parameters.get("match[]")?)?;
            let series = self.select(&selector, time_ms("start")?..=time_ms("end")?, now_ms);
            let values: BTreeSet<&str> = series.filter_map(|(labels, _)| Some(labels.get(label)?.as_str())).collect();
            return Some((None, values.into_iter().map(Value::from).collect()));
        }
        let query = parameters.get("query").filter(|_| uri.path() == "/api/v1/query")?;
        if let Some(argument) = query.strip_prefix("timestamp(") {
            let (selector, _) = Selector::parse(argument)?;
            // A series is stale once its last sample is visible.
            let series = self.select(&selector, 0..=now_ms, now_ms);
            let rows = series.filter(|(labels, visible)| visible.len() < self.scrapes.series[*labels].len());
            let rows = rows.map(|(labels, visible)| {
                let mut labels = labels.clone();
                labels.remove("__name__");
                json!({"metric": labels, "value": pair(now_ms, seconds(visible[visible.len() - 1].time_ms))})
            });
            return Some((Some("vector"), rows.collect()));
        }
        let (selector, range) = Selector::parse(query)?;
        let range_s: u64 = range.strip_prefix('[')?.strip_suffix("s]")?.parse().ok()?;
        // A range includes its start, as in Prometheus 2.
        let series = self.select(&selector, time_ms("time")? - 1000 * range_s..=time_ms("time")?, now_ms);
        let rows = series.map(|(labels, samples)| {
            let values: Vec<Value> = samples.iter().map(|sample| pair(sample.time_ms, sample.value)).collect();
            json!({"metric": labels, "values": values})
        });
        Some((Some("matrix"), rows.collect()))
    }

    /// Returns the selected series that have visible samples in a range, with these samples.
    fn select(
        &self,
        selector: &Selector,
        range_ms: RangeInclusive<u64>,
        now_ms: u64,
    ) -> impl Iterator<Item = (&Labels, &[Sample])> {
        self.scrapes.series.iter().filter(|(labels, _)| selector.matches(labels)).filter_map(
            move |(labels, samples)| {
                let start = samples.partition_point(|sample| sample.time_ms < *range_ms.start());
                let end =
                    samples.partition_point(|sample| sample.time_ms <= *range_ms.end() && sample.visible_ms <= now_ms);
                (start < end).then(|| (labels, &samples[start..end]))
            },
        )
    }
}

fn pair(time_ms: u64, value: f64) -> Value {
    json!([seconds(time_ms), value.to_string()])
}

fn seconds(ms: u64) -> f64 {
    ms as f64 / 1000.0
}
