//! Finds the histograms in a binary `ExportMetricsServiceRequest`. The field numbers are those of `metrics.proto` in opentelemetry-proto 1.x.

use super::identity::Identity;
use super::point::{BUCKETS_MAX, Encoded, Exemplar, Exponential, Histogram, LIST_MAX, Point};
use crate::protobuf::{key_and_value, read_resource, text_of};
use crate::protocol::Malformed;
use crate::resource::Resource;
use crate::rules::Rules;
use crate::span::Detail;
use crate::wire::{Fields, Value};

const REQUEST_RESOURCE_METRICS: u64 = 1;
const RESOURCE_METRICS_RESOURCE: u64 = 1;
const RESOURCE_ATTRIBUTES: u64 = 1;
const RESOURCE_METRICS_SCOPES: u64 = 2;
const SCOPE_IDENTITY: u64 = 1;
const SCOPE_METRICS: u64 = 2;

const METRIC_NAME: u64 = 1;
const METRIC_UNIT: u64 = 3;
const METRIC_HISTOGRAM: u64 = 9;
const METRIC_EXPONENTIAL_HISTOGRAM: u64 = 10;
const METRIC_SUMMARY: u64 = 11;
const HISTOGRAM_POINTS: u64 = 1;
const HISTOGRAM_TEMPORALITY: u64 = 2;
const TEMPORALITY_DELTA: u64 = 1;

const POINT_START: u64 = 2;
const POINT_END: u64 = 3;
const POINT_COUNT: u64 = 4;
const POINT_SUM: u64 = 5;
const POINT_FLAGS: u64 = 10;

const SUMMARY_ATTRIBUTES: u64 = 7;

const EXPLICIT_COUNTS: u64 = 6;
const EXPLICIT_BOUNDS: u64 = 7;
const EXPLICIT_EXEMPLARS: u64 = 8;
const EXPLICIT_ATTRIBUTES: u64 = 9;
const EXPLICIT_MIN: u64 = 11;
const EXPLICIT_MAX: u64 = 12;

const EXPONENTIAL_ATTRIBUTES: u64 = 1;
const EXPONENTIAL_SCALE: u64 = 6;
const EXPONENTIAL_ZERO_COUNT: u64 = 7;
const EXPONENTIAL_POSITIVE: u64 = 8;
const EXPONENTIAL_NEGATIVE: u64 = 9;
const EXPONENTIAL_EXEMPLARS: u64 = 11;
const EXPONENTIAL_MIN: u64 = 12;
const EXPONENTIAL_MAX: u64 = 13;
const EXPONENTIAL_ZERO_THRESHOLD: u64 = 14;
const BUCKETS_OFFSET: u64 = 1;
const BUCKETS_COUNTS: u64 = 2;

const EXEMPLAR_TIME: u64 = 2;
const EXEMPLAR_DOUBLE: u64 = 3;
const EXEMPLAR_TRACE_ID: u64 = 5;
const EXEMPLAR_INTEGER: u64 = 6;

/// Calls `visit` with each resource and its metrics.
pub fn for_each_resource<'a>(
    body: &'a [u8],
    rules: &Rules,
    visit: &mut dyn FnMut(&Resource<'a>, Identity, Encoded<'a>) -> Result<(), Malformed>,
) -> Result<(), Malformed> {
    let mut request = Fields(body);
    while let Some(message) = request.find(REQUEST_RESOURCE_METRICS)? {
        // The points of an unreadable resource are rejected for their empty app.
        let resource = read_resource(message, rules, Detail::Requests).unwrap_or_default();
        visit(&resource, read_identity(message).unwrap_or_default(), Encoded::Protobuf(message))?;
    }
    Ok(())
}

fn read_identity(message: &[u8]) -> Result<Identity, Malformed> {
    let mut identity = Identity::default();
    let mut attributes = Fields(Fields(message).find(RESOURCE_METRICS_RESOURCE)?.unwrap_or_default());
    while let Some(attribute) = attributes.find(RESOURCE_ATTRIBUTES)? {
        let (key, value) = key_and_value(attribute)?;
        text_of(value).unwrap_or_default().inspect(|value| identity.add(&String::from_utf8_lossy(key), value));
    }
    Ok(identity)
}

pub fn for_each_histogram<'a>(message: &'a [u8], visit: &mut dyn FnMut(Histogram<'a>)) -> Result<(), Malformed> {
    let mut scopes = Fields(message);
    while let Some(scope) = scopes.find(RESOURCE_METRICS_SCOPES)? {
        let identity = Fields(scope).find(SCOPE_IDENTITY)?.unwrap_or_default();
        let mut metrics = Fields(scope);
        while let Some(metric) = metrics.find(SCOPE_METRICS)? {
            read_histogram(identity, metric)?.into_iter().for_each(&mut *visit);
        }
    }
    Ok(())
}

/// Calls `visit` for each point, with `None` for one that cannot be decoded.
pub fn for_each_point<'a>(
    histogram: &'a [u8],
    is_exponential: bool,
    visit: &mut dyn FnMut(Option<Point<'a>>),
) -> Result<(), Malformed> {
    let mut points = Fields(histogram);
    while let Some(point) = points.find(HISTOGRAM_POINTS)? {
        visit(read_point(point, is_exponential.then(Exponential::default)).ok());
    }
    Ok(())
}

/// Calls `visit` with the attributes, the times and the count of each point of a summary.
pub fn for_each_summary_point<'a>(
    summary: &'a [u8],
    visit: &mut dyn FnMut(Option<Point<'a>>),
) -> Result<(), Malformed> {
    let mut points = Fields(summary);
    while let Some(message) = points.find(HISTOGRAM_POINTS)? {
        let (mut point, mut fields) = (Point::default(), Fields(message));
        while let Some(field) = fields.read()? {
            match field {
                (POINT_START, Value::Fixed64(ns)) => point.start_ns = ns,
                (POINT_END, Value::Fixed64(ns)) => point.end_ns = ns,
                (POINT_COUNT, Value::Fixed64(count)) => point.count = count,
                (SUMMARY_ATTRIBUTES, Value::Bytes(pair)) => read_attribute(pair, &mut point)?,
                _ => {}
            }
        }
        visit(Some(point));
    }
    Ok(())
}

/// A malformed histogram may have points.
pub fn has_points(histogram: &[u8]) -> bool {
    !matches!(Fields(histogram).find(HISTOGRAM_POINTS), Ok(None))
}

fn read_histogram<'a>(scope: &'a [u8], metric: &'a [u8]) -> Result<Option<Histogram<'a>>, Malformed> {
    let (mut name, mut unit, mut found) = (&[][..], &[][..], None);
    let mut fields = Fields(metric);
    while let Some(field) = fields.read()? {
        match field {
            (METRIC_NAME, Value::Bytes(text)) => name = text,
            (METRIC_UNIT, Value::Bytes(text)) => unit = text,
            (kind @ (METRIC_HISTOGRAM | METRIC_EXPONENTIAL_HISTOGRAM | METRIC_SUMMARY), Value::Bytes(message)) => {
                found = Some((message, kind));
            }
            _ => {}
        }
    }
    let Some((message, kind)) = found else { return Ok(None) };
    let [is_exponential, is_summary] = [METRIC_EXPONENTIAL_HISTOGRAM, METRIC_SUMMARY].map(|known| kind == known);
    let mut is_delta = false;
    let mut fields = Fields(message);
    while let Some(field) = fields.read()? {
        is_delta |= matches!(field, (HISTOGRAM_TEMPORALITY, Value::Varint(TEMPORALITY_DELTA)));
    }
    let [name, unit] = [name, unit].map(String::from_utf8_lossy);
    let points = Encoded::Protobuf(message);
    Ok(Some(Histogram { scope, name, unit, is_delta, is_exponential, is_summary, is_ambiguous: false, points }))
}

fn read_point(message: &[u8], mut exponential: Option<Exponential>) -> Result<Point<'_>, Malformed> {
    let mut point = Point::default();
    let mut fields = Fields(message);
    while let Some(field) = fields.read()? {
        match (field, &mut exponential) {
            ((POINT_START, Value::Fixed64(ns)), _) => point.start_ns = ns,
            ((POINT_END, Value::Fixed64(ns)), _) => point.end_ns = ns,
            ((POINT_COUNT, Value::Fixed64(count)), _) => point.count = count,
            ((POINT_SUM, Value::Fixed64(bits)), _) => point.sum = Some(f64::from_bits(bits)),
            ((POINT_FLAGS, Value::Varint(flags)), _) => point.flags = flags,
            ((EXPLICIT_MIN, Value::Fixed64(bits)), None) | ((EXPONENTIAL_MIN, Value::Fixed64(bits)), Some(_)) => {
                point.min = Some(f64::from_bits(bits));
            }
            ((EXPLICIT_MAX, Value::Fixed64(bits)), None) | ((EXPONENTIAL_MAX, Value::Fixed64(bits)), Some(_)) => {
                point.max = Some(f64::from_bits(bits));
            }
            ((EXPLICIT_ATTRIBUTES, Value::Bytes(pair)), None)
            | ((EXPONENTIAL_ATTRIBUTES, Value::Bytes(pair)), Some(_)) => read_attribute(pair, &mut point)?,
            ((EXPLICIT_EXEMPLARS, Value::Bytes(one)), None) | ((EXPONENTIAL_EXEMPLARS, Value::Bytes(one)), Some(_))
                if point.exemplars.len() < LIST_MAX =>
            {
                point.exemplars.push(read_exemplar(one)?);
            }
            ((EXPLICIT_COUNTS, value), None) => read_fixed(value, &mut point.counts, |count| count)?,
            ((EXPLICIT_BOUNDS, value), None) => read_fixed(value, &mut point.bounds, f64::from_bits)?,
            ((EXPONENTIAL_SCALE, Value::Varint(scale)), Some(layout)) => layout.scale = zigzag(scale),
            ((EXPONENTIAL_ZERO_COUNT, Value::Fixed64(count)), Some(layout)) => layout.zero_count = count,
            ((EXPONENTIAL_ZERO_THRESHOLD, Value::Fixed64(bits)), Some(layout)) => {
                layout.zero_threshold = f64::from_bits(bits);
            }
            ((EXPONENTIAL_POSITIVE, Value::Bytes(buckets)), Some(layout)) => {
                read_buckets(buckets, &mut layout.offset, &mut point.counts)?;
            }
            ((EXPONENTIAL_NEGATIVE, Value::Bytes(buckets)), Some(_)) => {
                let mut counts = Vec::new();
                read_buckets(buckets, &mut 0, &mut counts)?;
                point.has_negatives |= counts.iter().any(|count| *count > 0);
            }
            _ => {}
        }
    }
    Ok(Point { exponential, ..point })
}

fn read_attribute<'a>(pair: &'a [u8], point: &mut Point<'a>) -> Result<(), Malformed> {
    if point.attributes.len() < LIST_MAX {
        let (key, value) = key_and_value(pair)?;
        point.attributes.extend(text_of(value)?.map(|value| (String::from_utf8_lossy(key), value)));
    }
    Ok(())
}

/// Appends the numbers of a repeated field, which an encoder may pack or not.
fn read_fixed<T>(value: Value<'_>, list: &mut Vec<T>, convert: fn(u64) -> T) -> Result<(), Malformed> {
    match value {
        Value::Fixed64(number) if list.len() <= BUCKETS_MAX => list.push(convert(number)),
        Value::Bytes(packed) => {
            let mut numbers = Fields(packed);
            while !numbers.0.is_empty() && list.len() <= BUCKETS_MAX {
                list.push(convert(u64::from_le_bytes(numbers.fixed()?)));
            }
        }
        _ => {}
    }
    Ok(())
}

fn read_buckets(message: &[u8], offset: &mut i32, counts: &mut Vec<u64>) -> Result<(), Malformed> {
    let mut fields = Fields(message);
    while let Some(field) = fields.read()? {
        match field {
            (BUCKETS_OFFSET, Value::Varint(number)) => *offset = zigzag(number),
            (BUCKETS_COUNTS, Value::Varint(count)) if counts.len() <= BUCKETS_MAX => counts.push(count),
            (BUCKETS_COUNTS, Value::Bytes(packed)) => {
                let mut numbers = Fields(packed);
                while !numbers.0.is_empty() && counts.len() <= BUCKETS_MAX {
                    counts.push(numbers.varint()?);
                }
            }
            _ => {}
        }
    }
    Ok(())
}

fn read_exemplar(message: &[u8]) -> Result<Exemplar<'_>, Malformed> {
    let mut exemplar = Exemplar::default();
    let mut fields = Fields(message);
    while let Some(field) = fields.read()? {
        match field {
            (EXEMPLAR_TIME, Value::Fixed64(ns)) => exemplar.time_ns = ns,
            (EXEMPLAR_DOUBLE, Value::Fixed64(bits)) => exemplar.value = Some(f64::from_bits(bits)),
            (EXEMPLAR_INTEGER, Value::Fixed64(number)) => exemplar.value = Some(number.cast_signed() as f64),
            (EXEMPLAR_TRACE_ID, Value::Bytes(id)) => exemplar.trace_id = id.into(),
            _ => {}
        }
    }
    Ok(exemplar)
}

/// Decodes a `sint32`.
fn zigzag(number: u64) -> i32 {
    let number = number as u32;
    (number >> 1).cast_signed() ^ -(number & 1).cast_signed()
}
