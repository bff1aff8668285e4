//! The rollups of an app as JSON, as CSV, or as a table with a chart. Pure.

use super::fetch::Found;
use crate::queries::flags::Filter;
use hourmark_console::failure::Failure;
use hourmark_console::output::row::{Context, Row};
use hourmark_console::output::screen::Screen;
use hourmark_console::output::statistics::{Statistic, decimals, missing_column, status_column, undecided_column};
use hourmark_console::output::table::{Column, NEEDED};
use hourmark_console::output::times::{Clock, Step};
use hourmark_console::output::{Format, chart, json, table};
use hourmark_result_rows::csv::Dialect;
use hourmark_result_rows::{Caveats, Cell, Comparison, Coverage, Times, Value, to_csv};
use serde::Serialize;
use serde_json::value::RawValue;
use std::collections::BTreeMap;

const BAR_WIDTH: usize = 24;

/// How rollups are shown.
pub struct View<'a> {
    pub app: &'a str,
    pub filter: &'a Filter,
    pub step: Step,
    /// Whether quantiles were named.
    pub has_quantiles: bool,
    /// Whether a time zone was named.
    pub has_zone: bool,
    pub clock: &'a Clock,
    pub screen: Screen,
}

#[derive(Serialize)]
struct Document<'a> {
    app_id: &'a str,
    /// Under the name of their step: `hours`, `days`.
    #[serde(flatten)]
    rollups: BTreeMap<String, &'a [Box<RawValue>]>,
    #[serde(flatten, serialize_with = "Caveats::serialize_cut_first")]
    caveats: Caveats,
    #[serde(skip_serializing_if = "Option::is_none")]
    overflowed: Option<bool>,
}

impl View<'_> {
    /// Formats at least one rollup.
    pub fn render(&self, found: &Found, format: Format) -> Result<String, Failure> {
        let compared = found.caveats.compared.as_ref();
        Ok(match (format, self.step) {
            (Format::Json, Step::Total) => json(&found.rollups[0]),
            (Format::Json, step) => {
                let rollups = BTreeMap::from([(step.json_field(), &found.rollups[..])]);
                json(&Document {
                    app_id: self.app,
                    rollups,
                    caveats: found.caveats.clone(),
                    overflowed: found.overflowed,
                })
            }
            (Format::Csv, _) => {
                let rows = found.rows()?;
                let cells = |row| cells(row, compared.is_some(), self.has_zone.then_some(self.clock));
                to_csv(Dialect::Unix, &cells(&rows[0]), rows.iter().map(cells))
            }
            (Format::Table, Step::Total) => self.total(&found.rows()?[0], &found.caveats),
            (Format::Table, _) => self.steps(&found.rows()?.iter().collect::<Vec<_>>()),
        })
    }

    /// A line for each step, and a curve below them, where it stays in sight.
    fn steps(&self, rows: &[&Row]) -> String {
        let View { app, step, clock, screen, .. } = self;
        let labels: Vec<_> =
            rows.iter().map(|row| clock.label(&row.context.from, row.context.to.as_deref(), *step)).collect();
        let mut columns = Vec::new();
        if rows[0].context.state.is_some() {
            columns.push(Column::left(
                "state",
                3,
                rows.iter().map(|row| row.context.state.clone().unwrap_or_default()),
            ));
        }
        for statistic in Statistic::all(rows) {
            let mut column = statistic.column(rows, self.has_quantiles);
            if matches!(statistic, Statistic::Average | Statistic::Min | Statistic::Median | Statistic::Max) {
                column.rank = NEEDED;
            }
            columns.push(column);
        }
        columns.extend(missing_column(rows));
        columns.extend(status_column(rows));
        let names = Column::left(step.noun(), NEEDED, labels.iter().cloned());
        let title = screen.wrap(&format!(
            "{app}{} by {} ({}), times in ms",
            self.filter.description(),
            step.noun(),
            clock.zone()
        ));
        let table = title + &table::text(&names, &columns, screen);
        let [first, .., last] = &labels[..] else { return table };
        if !screen.has_charts {
            return table;
        }
        let statistic =
            Statistic::quantile(rows[0].measured.numbers.quantiles.last().map_or(0.5, |quantile| quantile.q));
        let points: Vec<_> = rows
            .iter()
            .filter_map(|row| Some((clock.place(&row.context.from, *step), statistic.of(&row.measured)?)))
            .collect();
        let title = format!("{} in ms by {}", statistic.title(rows[0]), step.noun());
        table + "\n" + &chart::curve(&title, &points, [first, last], screen)
    }

    /// Formats one line for each statistic.
    fn total(&self, row: &Row, caveats: &Caveats) -> String {
        let View { app, clock, screen, .. } = self;
        let (statistics, before) = (Statistic::all(&[row]), row.before());
        let times: Vec<_> =
            statistics.iter().map(|statistic| statistic.of(&row.measured).filter(|_| statistic.is_time())).collect();
        let decimals = decimals(times.iter().flatten().copied());
        let values =
            |title, of| Column::right(title, NEEDED, statistics.iter().map(|statistic| statistic.cell(of, decimals)));
        let range = Times { from: row.context.from.clone(), to: row.context.to.clone().unwrap_or_default() };
        let mut title =
            screen.wrap(&format!("{app}{} {}, times in ms", self.filter.description(), clock.range(&range)));
        let mut columns = vec![values("value", Some(&row.measured))];
        if let Some(compared) = &caveats.compared {
            let none = Coverage::no_events(caveats.compared_coverage.as_ref());
            let none = if before.is_none() { format!("{none} ") } else { String::new() };
            title += &screen.wrap(&format!("before: {none}{}", clock.range(compared)));
        }
        if before.is_some() {
            columns.push(values("before", before));
            columns.push(Column::right("change", NEEDED, statistics.iter().map(|statistic| statistic.change(row))));
            columns.extend(undecided_column(statistics.iter().map(|statistic| statistic.judgement(row))));
        }
        let bounds: Vec<_> = statistics.iter().map(|statistic| bounds(*statistic, row).unwrap_or_default()).collect();
        if bounds.iter().any(|bounds| !bounds.is_empty()) {
            columns.push(Column::left("error bounds", 1, bounds.into_iter()));
        }
        if screen.has_charts {
            columns.push(Column::charts("", 2, chart::bars(&times, BAR_WIDTH)));
        }
        let names = Column::left("statistic", NEEDED, statistics.iter().map(|statistic| statistic.title(row)));
        let table = title + &table::text(&names, &columns, screen);
        let statuses = row.measured.numbers.status_counts().unwrap_or_default();
        if statuses.is_empty() { table } else { table + "\n" + &screen.wrap(&format!("statuses: {statuses}")) }
    }
}

/// Between what a share is sure to be, unless it is exact.
fn bounds(statistic: Statistic, row: &Row) -> Option<String> {
    let (low, high) = match statistic {
        Statistic::Below => row.measured.below.as_ref().map(|below| (below.share_low, below.share_high))?,
        Statistic::Budget => row.measured.slo.as_ref().map(|slo| (slo.spent_low, slo.spent_high))?,
        Statistic::Apdex => row.measured.apdex.as_ref().map(|apdex| (apdex.low, apdex.high))?,
        _ => return None,
    };
    let (low, high) = (statistic.text(low, 0), statistic.text(high, 0));
    (low != high).then(|| format!("{low} to {high}"))
}

/// With a `clock`, a cell names the local day, because the times are in UTC.
fn cells<'a>(row: &'a Row, is_compared: bool, clock: Option<&Clock>) -> Vec<Cell<'a>> {
    let Context { from, to, state, hours, .. } = &row.context;
    let mut keys = vec![Cell::new(if state.is_some() { "hour" } else { "from" }, Value::TimeText(from))];
    keys.extend(state.iter().map(|state| Cell::new("state", Value::text(state))));
    keys.extend(to.iter().map(|to| Cell::new("to", Value::TimeText(to))));
    keys.extend(hours.map(|hours| Cell::new("hours", Value::Count(hours))));
    let mut cells = row.cells(keys, is_compared);
    cells.extend(clock.map(|clock| Cell::new("day", Value::text(clock.at(from).date().to_string()))));
    if is_compared {
        cells.extend(Comparison::change_cells(row.context.change.as_deref(), &row.measured));
    }
    cells
}
