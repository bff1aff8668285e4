//! Computes a plan from the series that were read.

use super::limits::{Budget, PromqlError};
use super::operator::presence;
use super::plan::Node;
use super::series::{Labels, Names, Series};

/// Pairing or grouping a series costs about as much as looking at so many samples.
const SERIES_WORK: usize = 20;

/// An evaluation in progress.
pub struct Evaluation<'a> {
    /// The series of each read.
    pub read: Vec<Vec<Series>>,
    /// The moment of each column, in ms.
    pub times: &'a [i64],
    /// What the query has taken.
    pub budget: Budget,
}

impl Evaluation<'_> {
    /// The series of a node. Each has a value in some column.
    pub fn of(&mut self, node: &Node) -> Result<Vec<Series>, PromqlError> {
        let columns = self.times.len();
        let series = match node {
            Node::Number(number) => self.scalar(|_| *number),
            Node::Time => self.scalar(|column| self.times[column] as f64 / 1e3),
            Node::Read(place) => std::mem::take(&mut self.read[*place]),
            Node::Each(function, within) => {
                let of_series = |Series { labels, mut values }| {
                    values.iter_mut().for_each(|value| *value = value.and_then(function));
                    Series { labels: labels.unnamed(), values }
                };
                self.of(within)?.into_iter().map(of_series).filter(Series::has_values).collect()
            }
            Node::WithScalar { operator, series, scalar, is_swapped } => {
                let (series, scalar) = (self.of(series)?, self.of(scalar)?);
                scalar.first().map(|scalar| operator.with_scalar(series, scalar, *is_swapped)).unwrap_or_default()
            }
            Node::Paired(operator, pairing, sides) => {
                operator.paired(&self.of(&sides[0])?, &self.of(&sides[1])?, *pairing)?
            }
            Node::Set(operator, on, sides) => operator.of(self.of(&sides[0])?, self.of(&sides[1])?, *on),
            Node::Aggregate(aggregation, within) => aggregation.of(self.of(within)?),
            Node::Sort(order, within) => {
                let mut series = self.of(within)?;
                order.sort(&mut series);
                series
            }
            Node::Scalar(within) => {
                let series = self.of(within)?;
                self.scalar(|column| {
                    let mut values = series.iter().filter_map(|one| one.values[column]);
                    values.next().filter(|_| values.next().is_none()).unwrap_or(f64::NAN)
                })
            }
            Node::Absent(labels, within) => {
                let present = presence(&self.of(within)?, Names::default()).into_values().next();
                let values = present.unwrap_or_else(|| vec![false; columns]).into_iter().map(|is| (!is).then_some(1.0));
                let absent = Series { labels: labels.clone(), values: values.collect() };
                Some(absent).into_iter().filter(Series::has_values).collect()
            }
        };
        Budget::default().check(series.len(), columns)?;
        self.budget.work(series.len() * (columns + SERIES_WORK))?;
        Ok(series)
    }

    fn scalar(&self, value: impl Fn(usize) -> f64) -> Vec<Series> {
        vec![Series { labels: Labels::default(), values: (0..self.times.len()).map(value).map(Some).collect() }]
    }
}
