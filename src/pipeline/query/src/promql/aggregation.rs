//! Makes one number of many: of the series of a group, or of the windows of a range.

use super::series::{Labels, Names, Series};
use std::cmp::Ordering;
use std::collections::BTreeMap;

/// A way to make one number of many.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Reduce {
    Sum,
    Average,
    Min,
    Max,
    Count,
    One,
    Last,
    Deviation,
    Variance,
    Quantile(f64),
}

/// What is made of a group of series.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Outcome {
    /// One series.
    Reduced(Reduce),
    /// So many of them in each column, the first in this order.
    First(usize, Order),
}

/// An order of values. NaN comes last in both.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    Ascending,
    Descending,
}

/// An aggregation of series.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Aggregation {
    /// The labels that the series of a group have in common.
    pub by: Names,
    /// What is made of each group.
    pub outcome: Outcome,
}

impl Reduce {
    /// The one that an aggregation has this name for, and a function this name with `_over_time`.
    pub fn named(name: &str) -> Option<Reduce> {
        Some(match name {
            "sum" => Reduce::Sum,
            "avg" => Reduce::Average,
            "min" => Reduce::Min,
            "max" => Reduce::Max,
            "count" => Reduce::Count,
            "group" | "present" => Reduce::One,
            "last" => Reduce::Last,
            "stddev" => Reduce::Deviation,
            "stdvar" => Reduce::Variance,
            _ => return None,
        })
    }

    /// Its number for these values, which it may reorder; `None` for no values.
    pub fn of(self, values: &mut [f64]) -> Option<f64> {
        let (last, count) = (*values.last()?, values.len() as f64);
        Some(match self {
            Reduce::Sum => values.iter().sum(),
            Reduce::Average => values.iter().sum::<f64>() / count,
            Reduce::Min => values.iter().copied().fold(last, f64::min),
            Reduce::Max => values.iter().copied().fold(last, f64::max),
            Reduce::Count => count,
            Reduce::One => 1.0,
            Reduce::Last => last,
            Reduce::Deviation => Reduce::Variance.of(values)?.sqrt(),
            Reduce::Variance => {
                let average = Reduce::Average.of(values)?;
                values.iter().map(|value| (value - average).powi(2)).sum::<f64>() / count
            }
            Reduce::Quantile(quantile) if !(0.0..=1.0).contains(&quantile) => quantile * f64::INFINITY,
            Reduce::Quantile(quantile) => {
                // Prometheus takes NaN for the smallest value here.
                values.sort_unstable_by(|one, other| Order::Descending.compare(*other, *one));
                let rank = quantile * (count - 1.0);
                let (below, above) = (values[rank as usize], values.get(rank as usize + 1).copied());
                below * (1.0 - rank.fract()) + above.unwrap_or(below) * rank.fract()
            }
        })
    }
}

impl Order {
    fn compare(self, one: f64, other: f64) -> Ordering {
        let order = if self == Order::Ascending { one.partial_cmp(&other) } else { other.partial_cmp(&one) };
        order.unwrap_or_else(|| one.is_nan().cmp(&other.is_nan()))
    }

    /// Sorts series by their first column, which is the only one of an instant.
    pub fn sort(self, series: &mut [Series]) {
        let first = |series: &Series| series.values[0].unwrap_or(f64::NAN);
        series.sort_by(|one, other| self.compare(first(one), first(other)).then_with(|| one.labels.cmp(&other.labels)));
    }
}

impl Aggregation {
    /// Aggregates series.
    pub fn of(self, series: Vec<Series>) -> Vec<Series> {
        let mut groups: BTreeMap<Labels, Vec<Series>> = BTreeMap::new();
        for one in series {
            groups.entry(one.labels.only(self.by)).or_insert_with(|| Vec::with_capacity(1)).push(one);
        }
        let of_group = |(labels, group): (Labels, Vec<Series>)| match self.outcome {
            Outcome::Reduced(reduce) => {
                let of_column = |column: usize| {
                    reduce.of(&mut group.iter().filter_map(|one| one.values[column]).collect::<Vec<_>>())
                };
                vec![Series { labels, values: (0..group[0].values.len()).map(of_column).collect() }]
            }
            Outcome::First(count, order) => first(group, count, order),
        };
        groups.into_iter().flat_map(of_group).collect()
    }

    /// The aggregation that joins what this one has made of parts of the series, if there is one.
    pub fn of_parts(self) -> Option<Aggregation> {
        match self.outcome {
            Outcome::Reduced(Reduce::Count) => Some(Aggregation { outcome: Outcome::Reduced(Reduce::Sum), ..self }),
            Outcome::Reduced(Reduce::Sum | Reduce::Min | Reduce::Max | Reduce::One) | Outcome::First(..) => Some(self),
            Outcome::Reduced(_) => None,
        }
    }
}

/// Equal values go by their labels, so the order in which pages come does not matter.
fn first(mut group: Vec<Series>, count: usize, order: Order) -> Vec<Series> {
    for column in 0..group[0].values.len() {
        let present = group.iter().enumerate().filter_map(|(place, one)| Some((one.values[column]?, place)));
        let mut present: Vec<_> = present.collect();
        if count < present.len() {
            present.select_nth_unstable_by(count, |one, other| {
                order.compare(one.0, other.0).then_with(|| group[one.1].labels.cmp(&group[other.1].labels))
            });
            present[count..].iter().for_each(|(_, place)| group[*place].values[column] = None);
        }
    }
    group.retain(Series::has_values);
    order.sort(&mut group);
    group
}
