//! Finds the histograms in an `ExportMetricsServiceRequest` in JSON. Any number may be written as a string.

use super::identity::Identity;
use super::point::{BUCKETS_MAX, Encoded, Exemplar, Exponential, Histogram, LIST_MAX, Point};
use crate::json::{for_each_attribute, read_resource};
use crate::protocol::Malformed;
use crate::resource::Resource;
use crate::rules::Rules;
use hourmark_readers::spans::json::{checked_fields, fields};
use hourmark_readers::spans::{elements, scalar};
use std::borrow::Cow;
use std::str::FromStr;

/// Calls `visit` with each resource and its metrics.
pub fn for_each_resource<'a>(
    body: &'a [u8],
    rules: &Rules,
    visit: &mut dyn FnMut(&Resource<'a>, Identity, Encoded<'a>) -> Result<(), Malformed>,
) -> Result<(), Malformed> {
    let text = str::from_utf8(body).map_err(|_| Malformed::Json)?;
    let [all] = checked_fields(text, ["resourceMetrics"]).ok_or(Malformed::Json)?;
    let mut result = Ok(());
    elements(all, &mut |resource_metrics| {
        let [resource, scopes] = fields(resource_metrics, ["resource", "scopeMetrics"]);
        let mut identity = Identity::default();
        for_each_attribute(fields(resource, ["attributes"])[0], &mut |key, value| identity.add(&key, &value.text()));
        result = result.and_then(|()| visit(&read_resource(resource, rules), identity, Encoded::Json(scopes)));
    });
    result
}

pub fn for_each_histogram<'a>(scopes: &'a str, visit: &mut dyn FnMut(Histogram<'a>)) {
    elements(scopes, &mut |scope| {
        let [scope, metrics] = fields(scope, ["scope", "metrics"]);
        elements(metrics, &mut |metric| {
            let [name, unit, explicit, exponential, summary] =
                fields(metric, ["name", "unit", "histogram", "exponentialHistogram", "summary"]);
            let [is_exponential, is_summary] = [exponential, summary].map(|object| object.starts_with('{'));
            let histogram = if is_exponential {
                exponential
            } else if is_summary {
                summary
            } else {
                explicit
            };
            if let Some([points, temporality]) = checked_fields(histogram, ["dataPoints", "aggregationTemporality"]) {
                let is_delta = matches!(&*scalar(temporality), "1" | "AGGREGATION_TEMPORALITY_DELTA");
                let [name, unit] = [name, unit].map(text);
                let points = Encoded::Json(points);
                let scope = scope.as_bytes();
                visit(Histogram {
                    scope,
                    name,
                    unit,
                    is_delta,
                    is_exponential,
                    is_summary,
                    is_ambiguous: false,
                    points,
                });
            }
        });
    });
}

/// Calls `visit` for each point, with `None` for one that cannot be decoded.
pub fn for_each_point<'a>(list: &'a str, is_exponential: bool, visit: &mut dyn FnMut(Option<Point<'a>>)) {
    elements(list, &mut |object| {
        let point = read_point(object);
        visit(
            point.and_then(|point| if is_exponential { exponential(object, point) } else { explicit(object, point) }),
        );
    });
}

/// Reads the fields that both kinds of points have.
fn read_point(object: &str) -> Option<Point<'_>> {
    let names = ["attributes", "startTimeUnixNano", "timeUnixNano", "flags", "count", "sum", "min", "max", "exemplars"];
    let [attributes, start, end, flags, count, sum, min, max, exemplars] = checked_fields(object, names)?;
    let mut point = Point {
        start_ns: number(start)?,
        end_ns: number(end)?,
        flags: number(flags)?,
        count: number(count)?,
        sum: optional(sum)?,
        min: optional(min)?,
        max: optional(max)?,
        ..Point::default()
    };
    for_each_attribute(attributes, &mut |key, value| {
        if point.attributes.len() < LIST_MAX {
            point.attributes.push((key, value.text()));
        }
    });
    elements(exemplars, &mut |exemplar| {
        if point.exemplars.len() < LIST_MAX {
            point.exemplars.extend(read_exemplar(exemplar));
        }
    });
    Some(point)
}

fn explicit<'a>(object: &str, point: Point<'a>) -> Option<Point<'a>> {
    let [counts, bounds] = fields(object, ["bucketCounts", "explicitBounds"]);
    Some(Point { counts: numbers(counts)?, bounds: numbers(bounds)?, ..point })
}

fn exponential<'a>(object: &str, point: Point<'a>) -> Option<Point<'a>> {
    let [scale, zero_count, zero_threshold, positive, negative] =
        fields(object, ["scale", "zeroCount", "zeroThreshold", "positive", "negative"]);
    let [offset, counts] = fields(positive, ["offset", "bucketCounts"]);
    let layout = Exponential {
        scale: number(scale)?,
        offset: number(offset)?,
        zero_count: number(zero_count)?,
        zero_threshold: number(zero_threshold)?,
    };
    let has_negatives = numbers::<u64>(fields(negative, ["bucketCounts"])[0])?.iter().any(|count| *count > 0);
    Some(Point { counts: numbers(counts)?, exponential: Some(layout), has_negatives, ..point })
}

fn read_exemplar(object: &str) -> Option<Exemplar<'_>> {
    let [time, double, integer, trace_id] = fields(object, ["timeUnixNano", "asDouble", "asInt", "traceId"]);
    let trace_id = match text(trace_id) {
        Cow::Borrowed(id) => id.as_bytes().into(),
        Cow::Owned(id) => id.into_bytes().into(),
    };
    Some(Exemplar { value: optional(double)?.or(optional(integer)?), time_ns: number(time)?, trace_id })
}

fn numbers<T: FromStr>(list: &str) -> Option<Vec<T>> {
    let mut numbers = Vec::new();
    elements(list, &mut |element| {
        if numbers.len() <= BUCKETS_MAX {
            numbers.push(scalar(element).parse().ok());
        }
    });
    numbers.into_iter().collect()
}

/// Returns 0 for an absent field, and `None` for an invalid one.
fn number<T: FromStr + Default>(json: &str) -> Option<T> {
    optional(json).map(Option::unwrap_or_default)
}

/// Returns `Some(None)` for an absent field, and `None` for an invalid one.
fn optional<T: FromStr>(json: &str) -> Option<Option<T>> {
    if matches!(json, "" | "null") { Some(None) } else { scalar(json).parse().ok().map(Some) }
}

fn text(json: &str) -> Cow<'_, str> {
    if json.starts_with('"') { scalar(json) } else { Cow::Borrowed("") }
}
