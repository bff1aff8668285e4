//! Compares every answer of the cluster with what was sent.

use super::drive::{Drive, Work};
use super::truth::{Expected, Truth};
use super::wire::Response;
use bytes::Bytes;
use hourmark_client::encode;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_model::domain::Hour;
use serde::Deserialize;
use std::cell::RefCell;
use std::time::Duration;

/// The quantiles to compare.
const QUANTILES: &str = "0,0.5,0.9,0.99,1";

/// How many differences are described; the others are only counted.
const TOLD_MAX: usize = 5;

/// Hours of one question: the most that an answer holds.
const HOURS_MAX: u32 = 10_000;

/// The result of the comparison.
#[derive(Debug, Default, Clone, PartialEq, Eq, serde::Serialize)]
pub struct Verification {
    /// Number of rollups that were exactly right.
    pub rollups: u64,
    /// Number of events in them.
    pub events: u64,
    /// Number of rollups that differ, are missing, or should not exist.
    pub wrong: u64,
    /// Descriptions of the first wrong ones.
    pub differences: Vec<String>,
}

/// Asks for all hours of all apps and compares them.
pub async fn verify(drive: &Drive, apps: &[String], truth: Truth) -> Result<Verification, Failure> {
    let mut questions = Vec::new();
    for app in 0..apps.len() {
        let mut hours = truth.hours(app);
        let Some(first) = hours.next() else { continue };
        let last = hours.last().unwrap_or(first);
        questions.extend((first.0..=last.0).step_by(HOURS_MAX as usize).map(|from| (app, Hour(from), last)));
    }
    let check = Check { apps, questions, state: RefCell::new((truth, Verification::default())) };
    drive.run(&check, 0..check.questions.len(), None).await?;
    let (mut truth, mut verification) = check.state.into_inner();
    for (app, name) in apps.iter().enumerate() {
        truth.take(app).into_iter().for_each(|(hour, _)| verification.differ(name, hour, "the rollup is missing"));
    }
    Ok(verification)
}

struct Check<'a> {
    apps: &'a [String],
    /// For each question: the app, the first hour to ask for, and the last hour of the app.
    questions: Vec<(usize, Hour, Hour)>,
    state: RefCell<(Truth, Verification)>,
}

#[derive(Deserialize)]
struct HoursBody {
    hours: Vec<Row>,
}

#[derive(Deserialize)]
struct Row {
    hour: String,
    count: u64,
    error_count: Option<u64>,
    sum_ms: f64,
    average_ms: f64,
    min_ms: f64,
    max_ms: f64,
    quantiles: Vec<Quantile>,
    relative_accuracy: f64,
}

#[derive(Deserialize)]
struct Quantile {
    q: f64,
    value_ms: f64,
    low_ms: f64,
    high_ms: f64,
}

impl Work for Check<'_> {
    fn request(&self, _: usize, index: usize, host: &str, head: &mut Vec<u8>) -> Bytes {
        let (app, from, last) = self.questions[index];
        let to = Hour(last.0.min(from.0 + HOURS_MAX - 1) + 1);
        let app = encode(&self.apps[app]);
        let path = format!("/v1/hours?app_id={app}&from={from}&to={to}&limit={HOURS_MAX}&q={QUANTILES}");
        head.extend_from_slice(format!("GET {path} HTTP/1.1\r\nhost: {host}\r\n\r\n").as_bytes());
        Bytes::new()
    }

    fn answer(&self, index: usize, answer: &Response, _: Duration) -> Outcome {
        let app = self.questions[index].0;
        let name = &self.apps[app];
        let page = match answer.status {
            200 => serde_json::from_slice::<HoursBody>(&answer.body)
                .map_err(|error| Failure::new(Exit::Failed, format!("invalid response for app {name:?}: {error}")))?,
            404 => HoursBody { hours: Vec::new() },
            status => {
                let text = String::from_utf8_lossy(&answer.body);
                return Err(Failure::new(
                    Exit::Failed,
                    format!("the query for app {name:?} failed with status {status}: {text}"),
                ));
            }
        };
        let (truth, verification) = &mut *self.state.borrow_mut();
        for row in page.hours {
            let Some(hour) = row.hour.get(..13).and_then(Hour::parse) else {
                let message = format!("the response for app {name:?} contains an invalid hour: {:?}", row.hour);
                return Err(Failure::new(Exit::Failed, message));
            };
            match truth.take_hour(app, hour).map(|expected| (row.difference(&expected), expected.count)) {
                None => verification.differ(name, hour, "the rollup contains events that were never sent"),
                Some((Some(difference), _)) => verification.differ(name, hour, &difference),
                Some((None, count)) => {
                    verification.rollups += 1;
                    verification.events += count;
                }
            }
        }
        Ok(())
    }
}

impl Verification {
    fn differ(&mut self, app: &str, hour: Hour, difference: &str) {
        self.wrong += 1;
        if self.differences.len() < TOLD_MAX {
            self.differences.push(format!("{app} {hour}: {difference}"));
        }
    }
}

impl Row {
    /// Describes the first difference, if there is one.
    fn difference(&self, expected: &Expected) -> Option<String> {
        if self.count != expected.count {
            return Some(format!("count is {}, expected {}", self.count, expected.count));
        }
        if self.error_count != expected.error_count {
            let text = |count: Option<u64>| count.map_or("null".to_owned(), |count| count.to_string());
            return Some(format!("error_count is {}, expected {}", text(self.error_count), text(expected.error_count)));
        }
        for (name, is, must) in [
            ("sum_ms", self.sum_ms, expected.sum_ms),
            ("min_ms", self.min_ms, expected.min_ms),
            ("max_ms", self.max_ms, expected.max_ms),
        ] {
            if is != must {
                return Some(format!("{name} is {is}, expected {must}"));
            }
        }
        // The average is `sum / count`, but the node and this line round at different steps.
        let average_ms = expected.sum_ms / expected.count as f64;
        if (self.average_ms - average_ms).abs() > average_ms * 1e-15 {
            return Some(format!("average_ms is {}, expected {average_ms}", self.average_ms));
        }
        self.quantiles.iter().find_map(|quantile| {
            let truth = expected.quantile_ms(quantile.q);
            // The server interpolates in nanoseconds, so the last digit may differ.
            let is_bounded = quantile.low_ms <= truth * (1.0 + 1e-9) && truth <= quantile.high_ms * (1.0 + 1e-9);
            // An extra 1e-9 for the rounding of the estimate itself.
            let is_near = (quantile.value_ms - truth).abs() <= truth * (self.relative_accuracy + 1e-9);
            (!is_bounded || !is_near)
                .then(|| format!("quantile {} is {}, but the true value is {truth}", quantile.q, quantile.value_ms))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::super::workload::{Event, Request};
    use super::*;
    use hourmark_model::domain::{EventTime, ResponseTime};

    fn row(count: u64, sum_ms: f64, median: f64) -> String {
        let quantile = format!(r#"{{"q":0.5,"value_ms":{median},"low_ms":{median},"high_ms":{median}}}"#);
        format!(
            r#"{{"hour":"1970-01-01T00:00:00Z","count":{count},"sum_ms":{sum_ms},"average_ms":{},"min_ms":1.5,"max_ms":3.0,"quantiles":[{quantile}],"relative_accuracy":0.01}}"#,
            sum_ms / 2.0
        )
    }

    fn check(rows: &[String]) -> Verification {
        check_with(None, rows)
    }

    fn check_with(request: Option<Request>, rows: &[String]) -> Verification {
        let apps = ["a".to_owned()];
        let mut truth = Truth::new(1);
        for value in [3_000_000, 1_500_000] {
            truth.add(Event { app: 0, time: EventTime(0), value: ResponseTime(value), request });
        }
        let state = RefCell::new((truth, Verification::default()));
        let check = Check { apps: &apps, questions: vec![(0, Hour(0), Hour(0))], state };
        let body = format!(r#"{{"hours":[{}]}}"#, rows.join(",")).into();
        check.answer(0, &Response { status: 200, body }, Duration::ZERO).unwrap();
        check.state.into_inner().1
    }

    #[test]
    fn error_counts_are_compared() {
        let failed = Some(Request { route: 0, has_failed: true });
        let with_errors = [row(2, 4.5, 2.25).replace(r#""count""#, r#""error_count":2,"count""#)];
        assert_eq!(check_with(failed, &with_errors).rollups, 1);
        assert!(check(&with_errors).differences[0].ends_with("error_count is 2, expected null"));
        assert!(check_with(failed, &[row(2, 4.5, 2.25)]).differences[0].ends_with("error_count is null, expected 2"));
    }

    #[test]
    fn equal_is_equal_and_every_difference_is_told() {
        assert_eq!(check(&[row(2, 4.5, 2.25)]), Verification { rollups: 1, events: 2, ..Verification::default() });
        for (row, told) in [
            (row(3, 4.5, 2.25), "a 1970-01-01T00:00:00Z: count is 3, expected 2"),
            (row(2, 4.500_000_000_000_001, 2.25), "a 1970-01-01T00:00:00Z: sum_ms is 4.500000000000001, expected 4.5"),
            (row(2, 4.5, 1.6), "a 1970-01-01T00:00:00Z: quantile 0.5 is 1.6, but the true value is 2.25"),
        ] {
            let verification = check(&[row]);
            assert_eq!((verification.wrong, verification.differences), (1, vec![told.to_owned()]));
        }
        let twice = check(&[row(2, 4.5, 2.25), row(2, 4.5, 2.25)]);
        assert!(twice.differences[0].contains("never sent"), "{twice:?}");
    }
}
