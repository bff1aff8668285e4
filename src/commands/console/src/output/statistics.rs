//! Formats the statistics of rollups as table columns, which are rounded and ranked by importance. Does no I/O.

use super::table::{Cell, Color, Column, NEEDED};
use crate::output::row::Row;
use crate::percentile::parse_percentile;
use hourmark_result_rows::{Change, Judgement, Measured, SloState, UndecidedReason, Verdict};

/// One number of a rollup. Columns are in the order of the variants.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd)]
pub enum Statistic {
    /// The number of events.
    Count,
    /// The number of events that arrived after their hour was sealed.
    Late,
    /// The number of failures.
    Errors,
    /// The share of failures among the events with a known outcome.
    ErrorRate,
    /// The sum of all response times.
    Sum,
    /// The mean response time.
    Average,
    /// The shortest response time.
    Min,
    /// The quantile 0.5.
    Median,
    /// Any other quantile, from 0 to 1.
    Quantile(f64),
    /// The longest response time.
    Max,
    /// The share of events that were faster than `--below`.
    Below,
    /// The share of the error budget of `--slo` that is spent.
    Budget,
    /// The Apdex score for the target of `--apdex`.
    Apdex,
}

impl Statistic {
    /// The one that `--by` names.
    pub fn named(name: &str) -> Option<Statistic> {
        Some(match name {
            "count" => Statistic::Count,
            "error_count" => Statistic::Errors,
            "error_rate" => Statistic::ErrorRate,
            "sum" => Statistic::Sum,
            "average" => Statistic::Average,
            "min" => Statistic::Min,
            "median" => Statistic::Median,
            "max" => Statistic::Max,
            "below" => Statistic::Below,
            "apdex" => Statistic::Apdex,
            _ => Statistic::quantile(parse_percentile(name)?),
        })
    }

    /// The one for a quantile.
    pub fn quantile(q: f64) -> Statistic {
        if q == 0.5 { Statistic::Median } else { Statistic::Quantile(q) }
    }

    /// Those that rows like these have, in the order of their columns.
    pub fn all(rows: &[&Row]) -> Vec<Statistic> {
        let Some(first) = rows.first() else { return Vec::new() };
        let mut all = vec![Statistic::Count];
        all.extend(rows.iter().any(|row| row.measured.numbers.late > 0).then_some(Statistic::Late));
        if rows.iter().any(|row| row.measured.numbers.error_count.is_some()) {
            all.extend([Statistic::Errors, Statistic::ErrorRate]);
        }
        all.extend([Statistic::Average, Statistic::Min]);
        let mut quantiles: Vec<f64> =
            first.measured.numbers.quantiles.iter().map(|quantile| quantile.q).chain([0.5]).collect();
        quantiles.sort_by(f64::total_cmp);
        quantiles.dedup();
        all.extend(quantiles.into_iter().map(Statistic::quantile).chain([Statistic::Max]));
        all.extend(
            [Statistic::Below, Statistic::Budget, Statistic::Apdex]
                .into_iter()
                .filter(|share| share.of(&first.measured).is_some()),
        );
        all
    }

    /// Its name above the column of rows like this one.
    pub fn title(self, row: &Row) -> String {
        match self {
            Statistic::Quantile(q) => format!("p{}", format!("{q}e2").parse().unwrap_or(q)),
            Statistic::Below => format!("<{}ms", row.measured.below.as_ref().map_or(0.0, |below| below.limit_ms)),
            Statistic::ErrorRate => "error rate".to_owned(),
            Statistic::Budget => "budget spent".to_owned(),
            other => format!("{other:?}").to_lowercase(),
        }
    }

    /// Its value in a row.
    pub fn of(self, row: &Measured) -> Option<f64> {
        let numbers = &row.numbers;
        match self {
            Statistic::Count => Some(numbers.count as f64),
            Statistic::Late => Some(numbers.late as f64),
            Statistic::Errors => Some(numbers.error_count? as f64),
            Statistic::ErrorRate => numbers.error_rate,
            Statistic::Sum => Some(numbers.known(numbers.sum_ms)?.as_f64()),
            Statistic::Average => Some(numbers.known(numbers.average_ms)?.as_f64()),
            Statistic::Min => Some(numbers.known_min_ms()?.as_f64()),
            Statistic::Median => Some(numbers.known(numbers.median_ms)?.as_f64()),
            Statistic::Quantile(q) => {
                Some(numbers.known(numbers.quantiles.iter().find(|one| one.q == q)?.value_ms)?.as_f64())
            }
            Statistic::Max => Some(numbers.known_max_ms()?.as_f64()),
            Statistic::Below | Statistic::Budget | Statistic::Apdex if numbers.lacks_times() => None,
            Statistic::Below => Some(row.below.as_ref()?.share),
            Statistic::Budget => Some(row.slo.as_ref()?.spent),
            Statistic::Apdex => Some(row.apdex.as_ref()?.value),
        }
    }

    /// Whether it is a response time.
    pub fn is_time(self) -> bool {
        (Statistic::Sum..=Statistic::Max).contains(&self)
    }

    /// A value of it. Shares are rounded against the app, so that 100% means all.
    pub fn text(self, value: f64, decimals: usize) -> String {
        // A double may lie just beside the decimal that it stands for.
        let down = |scale: f64| (value * scale + 1e-9).floor();
        match self {
            Statistic::Count | Statistic::Late | Statistic::Errors => format!("{value}"),
            Statistic::ErrorRate => format!("{:.2}%", (value * 1e4 - 1e-9).ceil().abs() / 100.0),
            Statistic::Below => format!("{:.2}%", down(1e4) / 100.0),
            Statistic::Budget => format!("{}%", (value * 100.0 - 1e-9).ceil().abs()),
            Statistic::Apdex => format!("{:.2}", down(100.0) / 100.0),
            _ => format!("{value:.decimals$}"),
        }
    }

    /// Its cell in a row; an empty one without a row.
    pub fn cell(self, row: Option<&Measured>, decimals: usize) -> Cell {
        let text = row.and_then(|row| self.of(row)).map(|value| self.text(value, decimals)).unwrap_or_default();
        let Some(slo) = row.and_then(|row| row.slo.as_ref()).filter(|_| self == Statistic::Budget) else {
            return text.into();
        };
        match (slo.state, slo.undecided_reason) {
            (SloState::Met, _) => Cell { text, tone: Color::Good },
            (SloState::Missed, _) => Cell { text, tone: Color::Bad },
            (SloState::WithinBounds, None | Some(UndecidedReason::Bounds)) => format!("about {text}").into(),
            (SloState::WithinBounds, Some(reason)) => format!("{text} (undecided: {})", reason.words()).into(),
        }
    }

    /// Returns the column for this statistic. `is_requested` means that the user named quantiles, so they must be shown.
    pub fn column(self, rows: &[&Row], is_requested: bool) -> Column {
        let decimals = decimals(rows.iter().filter_map(|row| self.of(&row.measured)));
        let rank = match self {
            Statistic::Count | Statistic::Sum | Statistic::Below | Statistic::Budget | Statistic::Apdex => NEEDED,
            Statistic::ErrorRate => NEEDED,
            Statistic::Quantile(_) | Statistic::Median if is_requested => NEEDED,
            Statistic::Median | Statistic::Quantile(0.99) => 1,
            Statistic::Quantile(0.95) | Statistic::Average => 2,
            Statistic::Errors => 4,
            Statistic::Max => 5,
            Statistic::Late | Statistic::Quantile(_) => 6,
            Statistic::Min => 7,
        };
        let title = rows.first().map(|row| self.title(row)).unwrap_or_default();
        Column::right(title, rank, rows.iter().map(|row| self.cell(Some(&row.measured), decimals)))
    }

    /// Returns the verdict on its change in a row; `None` if the row is not compared, or the statistic is not judged.
    pub fn verdict(self, row: &Row) -> Option<Verdict> {
        self.judgement(row).map(|judgement| judgement.verdict)
    }

    /// Returns that verdict with its reason.
    pub fn judgement(self, row: &Row) -> Option<Judgement> {
        let change = row.context.change.as_ref()?;
        match self {
            Statistic::Average => change.average.judgement(),
            Statistic::Median => change.median.judgement(),
            Statistic::Quantile(q) => {
                let place = row.measured.numbers.quantiles.iter().position(|one| one.q == q)?;
                change.quantiles.get(place)?.judgement()
            }
            Statistic::Below => change.below.as_ref()?.judgement(),
            Statistic::Apdex => change.apdex.as_ref()?.judgement(),
            Statistic::Errors | Statistic::ErrorRate => change.error_rate.as_ref()?.judgement(),
            // Both slow and failed requests spend the budget.
            Statistic::Budget => {
                Judgement::of_all(change.below.iter().chain(&change.error_rate).filter_map(Change::judgement))
            }
            Statistic::Count | Statistic::Late | Statistic::Sum | Statistic::Min | Statistic::Max => None,
        }
    }

    /// How it has changed in a row that is compared. Its verdict gives the color, or the word `same`. An estimate from histogram buckets
    /// begins with `≈`.
    pub fn change(self, row: &Row) -> Cell {
        let Some(change) = &row.context.change else { return "new".to_owned().into() };
        let verdict = self.verdict(row);
        let row = &row.measured;
        let (Some(now), Some(before)) = (self.of(row), self.of(&change.before)) else { return String::new().into() };
        let before = match (self, change.count.ratio) {
            // The node's ratio of the counts compares equal spans. Whatever else grows with time is scaled in the same way.
            (Statistic::Count | Statistic::Late | Statistic::Errors | Statistic::Sum, Some(ratio)) => {
                before * row.numbers.count as f64 / change.before.numbers.count as f64 / ratio
            }
            _ => before,
        };
        let is_estimate = (row.numbers.from_buckets || change.before.numbers.from_buckets) && self >= Statistic::Min;
        let is_equal = (now - before).abs() <= before * 1e-12;
        let is_same = match verdict {
            // The number of errors changes with the traffic, even if their rate is the same.
            Some(verdict) => verdict == Verdict::Same && (is_equal || self != Statistic::Errors),
            None => is_equal && !is_estimate,
        };
        if is_same {
            return "same".to_owned().into();
        }
        let mark = if is_estimate { "≈" } else { "" };
        let text = match (now / before - 1.0) * 100.0 {
            _ if is_equal => format!("{mark}+0.0%"),
            percent if percent.is_infinite() => "from 0".to_owned(),
            percent if percent.abs() < 10.0 => format!("{mark}{percent:+.1}%"),
            percent => format!("{mark}{percent:+.0}%"),
        };
        let has_improved = (now > before) == matches!(self, Statistic::Below | Statistic::Apdex);
        let tone = match verdict {
            Some(Verdict::Worse) if !has_improved => Color::Bad,
            Some(Verdict::Better) if has_improved => Color::Good,
            _ => Color::Plain,
        };
        Cell { text, tone }
    }
}

/// Returns the column that says why changes are undecided, if any of these verdicts is.
pub fn undecided_column(verdicts: impl Iterator<Item = Option<Judgement>>) -> Option<Column> {
    let cells: Vec<_> =
        verdicts.map(|verdict| verdict.and_then(Judgement::doubt).unwrap_or_default().to_owned()).collect();
    cells.iter().any(|cell| !cell.is_empty()).then(|| Column::left("undecided", 1, cells.into_iter()))
}

/// Returns the column that marks the rows with missing requests, if there are any.
pub fn missing_column(rows: &[&Row]) -> Option<Column> {
    let cell = |row: &&Row| {
        let Some(coverage) = &row.context.coverage else { return String::new() };
        let lost = (coverage.lost > 0).then(|| format!("{} lost", coverage.lost));
        let unread = coverage.read_until.as_ref().map(|_| "some unread".to_owned());
        Vec::from_iter(lost.into_iter().chain(unread)).join(", ")
    };
    let cells = Vec::from_iter(rows.iter().map(cell));
    cells.iter().any(|cell| !cell.is_empty()).then(|| Column::left("missing", 1, cells.into_iter()))
}

/// Returns the column of the counts by status, if any row has them. It is the first to be left out.
pub fn status_column(rows: &[&Row]) -> Option<Column> {
    let cells: Vec<_> = rows.iter().map(|row| row.measured.numbers.status_counts().unwrap_or_default()).collect();
    cells.iter().any(|cell| !cell.is_empty()).then(|| Column::left("statuses", 8, cells.into_iter()))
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
    use crate::output::row::Context;

    #[test]
    fn a_column_has_as_many_decimals_as_help() {
        let columns: [&[f64]; 6] =
            [&[812.0, 1400.0], &[12.75, 700.0], &[1.5, 20.0], &[0.002], &[0.9, 90_000.0], &[0.0]];
        assert_eq!(columns.map(|values| decimals(values.iter().copied())), [0, 1, 2, 5, 1, 0]);
    }

    #[test]
    fn rounding_never_makes_a_share_look_better() {
        assert_eq!(
            [0.999_999, 0.29, 1.0].map(|share| Statistic::Below.text(share, 0)),
            ["99.99%", "29.00%", "100.00%"]
        );
        assert_eq!([0.0, 0.07, 1.0001].map(|spent| Statistic::Budget.text(spent, 0)), ["0%", "7%", "101%"]);
        assert_eq!(Statistic::Apdex.text(0.999, 0), "0.99");
        assert_eq!([0.0, 1e-7, 0.07].map(|rate| Statistic::ErrorRate.text(rate, 0)), ["0.00%", "0.01%", "7.00%"]);
    }

    #[test]
    fn a_change_compares_equal_spans_and_shows_the_verdict_of_the_node() {
        let numbers = |count: u64, ms: f64| {
            serde_json::json!({"count": count, "average_ms": ms, "min_ms": ms, "max_ms": ms, "median_ms": ms, "sum_ms": ms,
                "late": 0, "quantiles": [], "relative_accuracy": 0.01})
        };
        for (verdict, from_buckets, text) in [
            ("worse", false, "+200%"),
            ("undecided_chance", false, "+200%"),
            ("undecided_buckets", true, "≈+200%"),
            ("same", false, "same"),
        ] {
            let mut row = numbers(80, 30.0);
            row["from_buckets"] = from_buckets.into();
            let change = serde_json::json!({"before": numbers(120, 10.0), "quantiles": [],
                "count": {"ratio": 1.0, "direction": "within_bounds"}, "average": {"direction": "higher"},
                "median": {"direction": "within_bounds", "verdict": verdict}});
            let context = Context { change: serde_json::from_str(&change.to_string()).unwrap(), ..Context::default() };
            let row = Row { measured: serde_json::from_str(&row.to_string()).unwrap(), context };
            assert_eq!(Statistic::Count.change(&row).text, "same");
            let median = Statistic::Median.change(&row);
            assert_eq!((median.text.as_str(), matches!(median.tone, Color::Bad)), (text, verdict == "worse"));
        }
    }

    #[test]
    fn percentiles_are_the_quantiles_that_nodes_return() {
        assert_eq!(
            ["p99.9", "p50", "name"].map(Statistic::named),
            [Some(Statistic::Quantile(0.999)), Some(Statistic::Median), None]
        );
    }
}
