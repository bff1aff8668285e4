//! The operators between two values, and how they pair series.

use super::limits::PromqlError;
use super::series::{Collector, Labels, Names, Series};
use std::collections::BTreeMap;

/// An operator between two numbers.
#[derive(Debug, Clone, Copy)]
pub enum Operator {
    /// Makes a number.
    Compute(fn(f64, f64) -> f64),
    /// Keeps the samples for which it holds.
    Filter(fn(f64, f64) -> bool),
    /// Makes 1 where it holds, and otherwise 0.
    CompareBool(fn(f64, f64) -> bool),
}

/// An operator between two sets of series.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SetOperator {
    And,
    Or,
    Unless,
}

/// How series are paired. One side may have many series for one of the other.
#[derive(Debug, Clone, Copy)]
pub struct Pairing {
    /// The labels that are equal in a pair.
    pub on: Names,
    /// The labels that the result takes from the side of many.
    pub kept: Names,
    /// Those that it takes from the other side.
    pub taken: Names,
    /// Whether the side of many is the right one.
    pub is_swapped: bool,
}

impl Operator {
    /// The operator with this sign. `tells`: whether it has `bool` behind it.
    pub fn named(sign: &str, tells: bool) -> Option<Operator> {
        let comparison = if tells { Operator::CompareBool } else { Operator::Filter };
        Some(match sign {
            "+" => Operator::Compute(|left, right| left + right),
            "-" => Operator::Compute(|left, right| left - right),
            "*" => Operator::Compute(|left, right| left * right),
            "/" => Operator::Compute(|left, right| left / right),
            "%" => Operator::Compute(|left, right| left % right),
            "^" => Operator::Compute(f64::powf),
            "atan2" => Operator::Compute(f64::atan2),
            "==" => comparison(|left, right| left == right),
            "!=" => comparison(|left, right| left != right),
            "<" => comparison(|left, right| left < right),
            "<=" => comparison(|left, right| left <= right),
            ">" => comparison(|left, right| left > right),
            ">=" => comparison(|left, right| left >= right),
            _ => return None,
        })
    }

    /// Its result. `kept`: the sample that a comparison keeps.
    pub fn of(self, left: f64, right: f64, kept: f64) -> Option<f64> {
        match self {
            Operator::Compute(compute) => Some(compute(left, right)),
            Operator::Filter(holds) => holds(left, right).then_some(kept),
            Operator::CompareBool(holds) => Some(f64::from(holds(left, right))),
        }
    }

    /// A computed value loses the name of its metric, as in Prometheus.
    fn labels(self, labels: Labels) -> Labels {
        if matches!(self, Operator::Filter(_)) { labels } else { labels.unnamed() }
    }

    /// Between each series and a scalar, which stands on the left if `is_swapped`.
    pub fn with_scalar(self, series: Vec<Series>, scalar: &Series, is_swapped: bool) -> Vec<Series> {
        let of_series = |Series { labels, mut values }| {
            for (value, scalar) in values.iter_mut().zip(&scalar.values) {
                *value = value.zip(*scalar).and_then(|(value, scalar)| match is_swapped {
                    true => self.of(scalar, value, value),
                    false => self.of(value, scalar, value),
                });
            }
            Series { labels: self.labels(labels), values }
        };
        series.into_iter().map(of_series).filter(Series::has_values).collect()
    }

    /// Between the pairs of two sides.
    pub fn paired(self, left: &[Series], right: &[Series], pairing: Pairing) -> Result<Vec<Series>, PromqlError> {
        let (many, ones) = if pairing.is_swapped { (right, left) } else { (left, right) };
        let (partners, mut results) = (partners(ones, many, pairing.on)?, Collector::default());
        for series in many {
            let Some(partners) = partners.get(&series.labels.only(pairing.on)) else { continue };
            let own = self.labels(series.labels.only(pairing.kept));
            for (column, (value, partner)) in series.values.iter().zip(partners).enumerate() {
                let (Some(value), Some((other, labels))) = (*value, *partner) else { continue };
                let (left, right) = if pairing.is_swapped { (other, value) } else { (value, other) };
                let Some(result) = self.of(left, right, left) else { continue };
                let labels = own.clone().with_those_of(labels, pairing.taken);
                if results.values(&labels, partners.len())?[column].replace(result).is_some() {
                    return Err(ambiguous(&labels));
                }
            }
        }
        Ok(results.series)
    }
}

/// A sample of the side of one, with the labels of its series.
type Partner<'a> = Option<(f64, &'a Labels)>;

/// For the labels of each pair, its sample of the side of one in each column.
fn partners<'a>(
    ones: &'a [Series],
    many: &[Series],
    on: Names,
) -> Result<BTreeMap<Labels, Vec<Partner<'a>>>, PromqlError> {
    let is_wanted = presence(many, Names::default()).into_values().next().unwrap_or_default();
    let mut all: BTreeMap<Labels, Vec<Partner<'a>>> = BTreeMap::new();
    for series in ones {
        let partners = all.entry(series.labels.only(on)).or_insert_with(|| vec![None; series.values.len()]);
        for ((partner, value), is_wanted) in partners.iter_mut().zip(&series.values).zip(&is_wanted) {
            if let Some(value) = value.filter(|_| *is_wanted)
                && partner.replace((value, &series.labels)).is_some()
            {
                return Err(ambiguous(&series.labels.only(on)));
            }
        }
    }
    Ok(all)
}

fn ambiguous(labels: &Labels) -> PromqlError {
    PromqlError::Execution(format!(
        "multiple series match {}: select one quantile or limit, or use group_left or group_right for the side that \
         has multiple series",
        labels.json()
    ))
}

/// For the labels `on` of any series, the columns in which one with them has a value.
pub fn presence(series: &[Series], on: Names) -> BTreeMap<Labels, Vec<bool>> {
    let mut all: BTreeMap<Labels, Vec<bool>> = BTreeMap::new();
    for one in series {
        let columns = all.entry(one.labels.only(on)).or_insert_with(|| vec![false; one.values.len()]);
        columns.iter_mut().zip(&one.values).for_each(|(is_present, value)| *is_present |= value.is_some());
    }
    all
}

impl SetOperator {
    /// Its result, where series with equal labels `on` count as the same.
    pub fn of(self, mut left: Vec<Series>, right: Vec<Series>, on: Names) -> Vec<Series> {
        let sift = |mut series: Vec<Series>, others: &[Series], keeps_present: bool| {
            let presence = presence(others, on);
            for one in &mut series {
                let columns = presence.get(&one.labels.only(on));
                for (column, value) in one.values.iter_mut().enumerate() {
                    *value = value.filter(|_| columns.is_some_and(|columns| columns[column]) == keeps_present);
                }
            }
            series.retain(Series::has_values);
            series
        };
        if self != SetOperator::Or {
            return sift(left, &right, self == SetOperator::And);
        }
        left.extend(sift(right, &left, false));
        left
    }
}
