//! The figures of rollups as columns for people: rounded, and ranked by how much they would be missed. Pure.

use super::table::{Cell, Column, NEEDED, Tone};
use crate::queries::row::Row;
use serde_json::value::RawValue;

/// One number of a rollup.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Figure {
    Count,
    Late,
    Sum,
    Average,
    Min,
    Median,
    Quantile(f64),
    Max,
    Below,
    Budget,
    Apdex,
}

impl Figure {
    /// The one that `--by` names.
    pub fn named(name: &str) -> Option<Figure> {
        Some(match name {
            "count" => Figure::Count,
            "sum" => Figure::Sum,
            "average" => Figure::Average,
            "min" => Figure::Min,
            "median" => Figure::Median,
            "max" => Figure::Max,
            "below" => Figure::Below,
            "apdex" => Figure::Apdex,
            // Moves the point in the text: 99.9 / 100 is not the double that 0.999 is.
            _ => Figure::quantile(format!("{}e-2", name.strip_prefix('p')?).parse().ok()?),
        })
    }

    /// The one for a quantile.
    pub fn quantile(q: f64) -> Figure {
        if q == 0.5 { Figure::Median } else { Figure::Quantile(q) }
    }

    /// Those that rows like these have, in the order of their columns.
    pub fn all(rows: &[&Row]) -> Vec<Figure> {
        let Some(first) = rows.first() else { return Vec::new() };
        let mut all = vec![Figure::Count];
        all.extend(rows.iter().any(|row| row.late > 0).then_some(Figure::Late));
        all.extend([Figure::Average, Figure::Min]);
        let mut quantiles: Vec<f64> = first.quantiles.iter().map(|quantile| quantile.q).chain([0.5]).collect();
        quantiles.sort_by(f64::total_cmp);
        quantiles.dedup();
        all.extend(quantiles.into_iter().map(Figure::quantile).chain([Figure::Max]));
        all.extend(
            [Figure::Below, Figure::Budget, Figure::Apdex].into_iter().filter(|share| share.of(first).is_some()),
        );
        all
    }

    /// Its name above the column of rows like this one.
    pub fn title(self, row: &Row) -> String {
        match self {
            Figure::Quantile(q) => format!("p{}", format!("{q}e2").parse().unwrap_or(q)),
            Figure::Below => format!("<{}ms", row.below.as_ref().map_or(0.0, |below| below.limit_ms)),
            Figure::Budget => "budget spent".to_owned(),
            other => format!("{other:?}").to_lowercase(),
        }
    }

    /// Its value in a row.
    pub fn of(self, row: &Row) -> Option<f64> {
        let ms = |raw: &RawValue| raw.get().parse().ok();
        match self {
            Figure::Count => Some(row.count as f64),
            Figure::Late => Some(row.late as f64),
            Figure::Sum => ms(&row.sum_ms),
            Figure::Average => ms(&row.average_ms),
            Figure::Min => ms(&row.min_ms),
            Figure::Median => ms(&row.median_ms),
            Figure::Quantile(q) => ms(&row.quantiles.iter().find(|quantile| quantile.q == q)?.value_ms),
            Figure::Max => ms(&row.max_ms),
            Figure::Below => Some(row.below.as_ref()?.share),
            Figure::Budget => Some(row.slo.as_ref()?.spent),
            Figure::Apdex => Some(row.apdex.as_ref()?.value),
        }
    }

    /// Whether it is a response time.
    pub fn is_time(self) -> bool {
        !matches!(self, Figure::Count | Figure::Late | Figure::Below | Figure::Budget | Figure::Apdex)
    }

    /// A value of it. Shares are rounded against the app, so that 100% means all.
    pub fn text(self, value: f64, decimals: usize) -> String {
        // A double may lie just beside the decimal that it stands for.
        let down = |scale: f64| (value * scale + 1e-9).floor();
        match self {
            Figure::Count | Figure::Late => format!("{value}"),
            Figure::Below => format!("{:.2}%", down(1e4) / 100.0),
            Figure::Budget => format!("{}%", (value * 100.0 - 1e-9).ceil().abs()),
            Figure::Apdex => format!("{:.2}", down(100.0) / 100.0),
            _ => format!("{value:.decimals$}"),
        }
    }

    /// Its cell in a row; an empty one without a row.
    pub fn cell(self, row: Option<&Row>, decimals: usize) -> Cell {
        let text = row.and_then(|row| self.of(row)).map(|value| self.text(value, decimals)).unwrap_or_default();
        match row.and_then(|row| row.slo.as_ref()).filter(|_| self == Figure::Budget).map(|slo| slo.state.as_str()) {
            Some("met") => Cell { text, tone: Tone::Good },
            Some("missed") => Cell { text, tone: Tone::Bad },
            Some(_) => format!("about {text}").into(),
            None => text.into(),
        }
    }

    /// Its column. `is_asked`: whether quantiles were named, and must be there.
    pub fn column(self, rows: &[&Row], is_asked: bool) -> Column {
        let decimals = decimals(rows.iter().filter_map(|row| self.of(row)));
        let rank = match self {
            Figure::Count | Figure::Sum | Figure::Below | Figure::Budget | Figure::Apdex => NEEDED,
            Figure::Quantile(_) | Figure::Median if is_asked => NEEDED,
            Figure::Median | Figure::Quantile(0.99) => 1,
            Figure::Quantile(0.95) | Figure::Average => 2,
            Figure::Max => 5,
            Figure::Late | Figure::Quantile(_) => 6,
            Figure::Min => 7,
        };
        let title = rows.first().map(|row| self.title(row)).unwrap_or_default();
        Column::right(title, rank, rows.iter().map(|row| self.cell(Some(row), decimals)))
    }

    /// How it has changed in a row that is compared. It is the `same` if the difference is within the bounds of the estimates.
    pub fn change(self, row: &Row) -> Cell {
        let Some(change) = &row.change else { return "new".to_owned().into() };
        let (Some(now), Some(before)) = (self.of(row), self.of(&change.before)) else { return String::new().into() };
        let estimated = match self {
            Figure::Median => Some(&change.median),
            Figure::Quantile(q) => {
                row.quantiles.iter().position(|one| one.q == q).and_then(|at| change.quantiles.get(at))
            }
            Figure::Below | Figure::Budget => change.below.as_ref(),
            Figure::Apdex => change.apdex.as_ref(),
            _ => None,
        };
        if now == before || estimated.is_some_and(|change| change.direction == "within_bounds") {
            return "same".to_owned().into();
        }
        let text = match (now / before - 1.0) * 100.0 {
            percent if percent.is_infinite() => "from 0".to_owned(),
            percent if percent.abs() < 10.0 => format!("{percent:+.1}%"),
            percent => format!("{percent:+.0}%"),
        };
        let tone = match self {
            Figure::Count | Figure::Late | Figure::Sum => Tone::Plain,
            _ if (now > before) == matches!(self, Figure::Below | Figure::Apdex) => Tone::Good,
            _ => Tone::Bad,
        };
        Cell { text, tone }
    }
}

/// Decimals for response times that stand in one column: three digits of the smallest, unless the largest would get long.
pub fn decimals(values: impl Iterator<Item = f64>) -> usize {
    let digits: Vec<i32> = values.filter(|value| *value > 0.0).map(|value| value.log10().floor() as i32 + 1).collect();
    let (Some(fewest), Some(most)) = (digits.iter().min(), digits.iter().max()) else { return 0 };
    (3 - fewest).min((4 - most).max(1)).clamp(0, 6) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_column_has_as_many_decimals_as_help() {
        let columns: [&[f64]; 6] =
            [&[812.0, 1400.0], &[12.75, 700.0], &[1.5, 20.0], &[0.002], &[0.9, 90_000.0], &[0.0]];
        assert_eq!(columns.map(|values| decimals(values.iter().copied())), [0, 1, 2, 5, 1, 0]);
    }

    #[test]
    fn rounding_never_makes_a_share_look_better() {
        assert_eq!([0.999_999, 0.29, 1.0].map(|share| Figure::Below.text(share, 0)), ["99.99%", "29.00%", "100.00%"]);
        assert_eq!([0.0, 0.07, 1.0001].map(|spent| Figure::Budget.text(spent, 0)), ["0%", "7%", "101%"]);
        assert_eq!(Figure::Apdex.text(0.999, 0), "0.99");
    }

    #[test]
    fn percentiles_are_the_quantiles_that_nodes_answer() {
        assert_eq!(
            ["p99.9", "p50", "name"].map(Figure::named),
            [Some(Figure::Quantile(0.999)), Some(Figure::Median), None]
        );
    }
}
