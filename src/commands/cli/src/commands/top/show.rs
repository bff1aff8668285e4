//! A ranking as CSV, or as a table with bars and curves. Pure.

use crate::queries::flags::Filter;
use crate::queries::rows;
use hourmark_console::output::row::Row;
use hourmark_console::output::screen::Screen;
use hourmark_console::output::statistics::{Statistic, decimals, missing_column, status_column, undecided_column};
use hourmark_console::output::table::{Column, NEEDED};
use hourmark_console::output::times::Clock;
use hourmark_console::output::{chart, table};
use hourmark_query::response::overview::TopResponse;
use hourmark_result_rows::csv::Dialect;
use hourmark_result_rows::{Caveats, Cell, Comparison, Coverage, Value, to_csv};

const BAR_WIDTH: usize = 8;

/// How a ranking is shown.
pub struct View<'a> {
    /// What it is ordered by.
    pub by: &'a str,
    pub filter: &'a Filter,
    /// Whether quantiles were named.
    pub has_quantiles: bool,
    pub clock: &'a Clock,
    pub screen: Screen,
}

/// A line for each app or group. The total has none: it would be counted with them.
pub fn csv(top: &TopResponse) -> String {
    // The total gives the header even if nothing has enough events.
    let total = rows::total(top, "");
    let example = total.as_ref().map(|total| cells(top, total)).unwrap_or_default();
    to_csv(Dialect::Unix, &example, rows::ranked(top).iter().map(|row| cells(top, row)))
}

fn cells<'a>(top: &'a TopResponse, row: &'a Row) -> Vec<Cell<'a>> {
    let app = top.app_id.as_ref().unwrap_or(&row.context.app_id);
    let mut keys = vec![Cell::new("app_id", Value::text(app))];
    keys.extend(top.group_by.as_deref().map(|name| Cell::new("label", Value::text(name))));
    let column = if top.group_by.is_some() { "value" } else { "route" };
    keys.extend(group_count(top).map(|_| Cell::nullable(column, row.context.route.as_deref(), Value::text)));
    let mut cells = row.cells(keys, top.caveats.compared.is_some());
    if let Some(earlier) = &top.caveats.compared {
        cells.extend(Comparison::change_cells(row.context.change.as_deref(), &row.measured));
        cells.extend(Comparison::range_cells(earlier));
    }
    cells
}

/// Returns the number of routes or label values, unless apps are ranked.
fn group_count(top: &TopResponse) -> Option<u64> {
    top.route_count.or(top.group_count)
}

impl View<'_> {
    /// A line for each app or group, and one for all.
    pub fn table(&self, top: &TopResponse) -> String {
        let View { by, filter, clock, screen, .. } = self;
        let TopResponse { times, app_count, app_id, group_by, change, caveats, .. } = top;
        let group_count = group_count(top);
        let heading = if group_count.is_some() { group_by.as_deref().unwrap_or("route") } else { "app" };
        let whole = if app_id.is_some() { "(whole app)" } else { "(all apps)" };
        let owner = app_id.as_ref().map(|app| format!(" of {app}")).unwrap_or_default();
        let noun = if group_by.is_some() { format!("{heading} value") } else { heading.to_owned() };
        let ranked = rows::ranked(top);
        let count = group_count.unwrap_or(*app_count);
        let which = match ranked.len() as u64 {
            1 if count == 1 => format!("1 {noun}"),
            shown if shown == count => format!("{shown} {noun}s"),
            shown => format!("{shown} of {count} {noun}s"),
        };
        let range = clock.range(times);
        let mut title = screen.wrap(&format!("{which}{owner}{} by {by} {range}, times in ms", filter.description()));
        if let Some(compared) = &caveats.compared {
            let none = Coverage::no_events(caveats.compared_coverage.as_ref());
            let none = if change.is_none() { format!("{none} ") } else { String::new() };
            title += &screen.wrap(&format!("before: {none}{}", clock.range(compared)));
        }
        let total = rows::total(top, whole);
        let rows: Vec<&Row> = ranked.iter().chain(&total).collect();
        let names = if group_count.is_some() && app_id.is_none() {
            apps_and_groups(&rows, heading)
        } else {
            let name = |row: &&Row| row.context.route.as_ref().unwrap_or(&row.context.app_id).clone();
            Column::left(heading, NEEDED, rows.iter().map(name))
        };
        title + &table::text(&names, &self.columns(&rows, ranked.len(), caveats), screen)
    }

    /// The statistics always have the same order. The comparison and the charts of the ranked statistic follow them. The first `apps`
    /// rows are ranked.
    fn columns(&self, rows: &[&Row], apps: usize, caveats: &Caveats) -> Vec<Column> {
        let (mut statistics, changed) = (Statistic::all(rows), self.by.strip_suffix("_change"));
        let highest = statistics
            .iter()
            .copied()
            .rfind(|statistic| matches!(statistic, Statistic::Median | Statistic::Quantile(_)));
        let ranked = Statistic::named(changed.unwrap_or(self.by)).or(highest).unwrap_or(Statistic::Median);
        if !statistics.contains(&ranked) {
            let position = statistics.iter().take_while(|statistic| **statistic < ranked).count();
            statistics.insert(position, ranked);
        }
        let before: Vec<_> = rows.iter().map(|row| row.before()).collect();
        let shown = rows.iter().map(|row| &row.measured).chain(before.iter().flatten().copied());
        let decimals = decimals(shown.filter_map(|row| ranked.of(row)));
        let title = rows.first().map(|row| ranked.title(row)).unwrap_or_default();
        let column = |statistic: &Statistic| {
            if *statistic == ranked {
                Column::right(&title, NEEDED, rows.iter().map(|row| ranked.cell(Some(&row.measured), decimals)))
            } else {
                statistic.column(rows, self.has_quantiles)
            }
        };
        let mut columns: Vec<_> = statistics.iter().map(column).collect();
        if caveats.compared.is_some() {
            let cells = before.iter().map(|row| ranked.cell(*row, decimals));
            columns.push(Column::right(format!("{title} before"), NEEDED, cells));
            let may_be_old = Coverage::leaves_out_hours(caveats.compared_coverage.as_ref());
            let change = |row: &&Row| {
                if may_be_old && row.before().is_none() { "unknown".to_owned().into() } else { ranked.change(row) }
            };
            columns.push(Column::right("change", NEEDED, rows.iter().map(change)));
            columns.extend(undecided_column(rows.iter().map(|row| ranked.judgement(row))));
        }
        if self.screen.has_charts {
            let length = |(place, row): (usize, &&Row)| {
                let now = ranked.of(&row.measured).filter(|_| place < apps)?;
                let growth = || {
                    Some(now / ranked.of(before[place]?)? - 1.0).filter(|growth| growth.is_finite() && *growth > 0.0)
                };
                if changed.is_some() { growth() } else { Some(now) }
            };
            let lengths: Vec<_> = rows.iter().enumerate().map(length).collect();
            columns.push(Column::charts("", 3, chart::bars(&lengths, BAR_WIDTH)));
        }
        if rows.iter().any(|row| row.context.curve.is_some()) {
            let curves = rows.iter().map(|row| chart::small_curve(row.context.curve.as_deref().unwrap_or_default()));
            columns.push(Column::charts(format!("{title} over 24 hours"), 1, curves));
        }
        columns.extend(missing_column(rows));
        columns.extend(status_column(rows));
        columns
    }
}

/// Returns both names in one column, because a table shortens only its first column to fit, and repeats only that one when it wraps.
fn apps_and_groups(rows: &[&Row], heading: &str) -> Column {
    let width = rows.iter().map(|row| row.context.app_id.chars().count()).max().unwrap_or(0);
    let name = |row: &&Row| match &row.context.route {
        Some(route) => format!("{:width$}  {route}", row.context.app_id),
        None => row.context.app_id.clone(),
    };
    Column::left(format!("{:width$}  {heading}", "app"), NEEDED, rows.iter().map(name))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn numbers(ms: f64) -> Value {
        json!({"count": 10, "average_ms": ms, "min_ms": ms, "max_ms": ms, "median_ms": ms, "sum_ms": ms,
            "late": 0, "relative_accuracy": 0.01, "quantiles": [{"q": 0.95, "value_ms": ms, "low_ms": ms, "high_ms": ms}]})
    }

    fn top() -> TopResponse {
        let change = |before, direction, verdict| {
            let each = json!({"direction": direction, "verdict": verdict, "ratio": 1.5});
            json!({"before": numbers(before), "count": each, "average": each, "median": each, "quantiles": [each]})
        };
        let app = |name: &str, ms, change: Value| {
            let mut app = numbers(ms);
            (app["app_id"], app["change"]) = (name.into(), change);
            app
        };
        let apps = [
            app("checkout", 300.0, change(200.0, "higher", "worse")),
            app("cart", 101.0, change(100.0, "within_bounds", "same")),
            app("=search", 400.0, Value::Null),
        ];
        let top = json!({"from": "2026-11-16T00:00:00Z", "to": "2026-11-23T00:00:00Z", "app_count": 9, "apps": apps,
            "compared": {"from": "2026-11-09T00:00:00Z", "to": "2026-11-16T00:00:00Z"},
            "total": numbers(190.0), "change": change(200.0, "lower", "better")});
        serde_json::from_str(&top.to_string()).unwrap()
    }

    #[test]
    fn a_change_has_its_verdict_and_all_apps_come_last() {
        let filter = &Filter::default();
        let view = View {
            by: "p95_change",
            filter,
            has_quantiles: false,
            clock: &Clock::new(None),
            screen: Screen::plain(64, true),
        };
        let table = view.table(&top());
        assert_eq!(
            table.lines().skip(2).collect::<Vec<_>>(),
            [
                "before: from 2026-11-09 00:00 to 2026-11-16 00:00 UTC",
                "app         count  average  median  p95  max  p95 before  change",
                "checkout       10      300     300  300  300         200    +50%",
                "cart           10      101     101  101  101         100    same",
                "=search        10      400     400  400  400                 new",
                "(all apps)     10      190     190  190  190         200   -5.0%",
            ]
        );
    }

    #[test]
    fn the_order_of_the_columns_does_not_depend_on_the_ranking() {
        for by in ["count", "sum", "average", "min", "median", "p95", "p95_change", "max", "name"] {
            let filter = &Filter::default();
            let view =
                View { by, filter, has_quantiles: false, clock: &Clock::new(None), screen: Screen::plain(200, false) };
            let table = view.table(&top());
            let titles: Vec<_> = table.lines().nth(2).unwrap().split_whitespace().collect();
            let expected = ["app", "count", "sum", "average", "min", "median", "p95", "max"];
            let expected: Vec<_> = expected.into_iter().filter(|title| *title != "sum" || by == "sum").collect();
            assert!(titles.starts_with(&expected), "by {by}:\n{table}");
        }
    }

    #[test]
    fn csv_has_the_earlier_numbers_and_the_changes_but_no_total() {
        let csv = csv(&top());
        let lines: Vec<_> = csv.lines().collect();
        let last = ",before_sum_ms,before_q0.95,error_count,error_rate,outcome_count,statuses,sample_count,\
                    before_error_count,before_error_rate,before_outcome_count,before_statuses,before_sample_count,\
                    change_count,change_average,verdict_average,change_median,verdict_median,change_q0.95,verdict_q0.95,\
                    change_error_rate,verdict_error_rate,verdict,before_from,before_to";
        assert!(lines[0].starts_with("app_id,count,") && lines[0].ends_with(last), "{csv}");
        assert!(lines[1].contains(",1.5,1.5,worse,1.5,worse,1.5,worse,"), "{csv}");
        assert_eq!(
            lines[3..],
            ["'=search,10,0,400.0,400.0,400.0,400.0,400.0,400.0".to_owned()
                + &",".repeat(29)
                + "2026-11-09T00:00:00Z,2026-11-16T00:00:00Z"]
        );
    }

    #[test]
    fn the_name_and_the_values_of_a_label_are_escaped() {
        let mut group = numbers(5.0);
        group["value"] = "=a".into();
        let top = json!({"from": "2026-11-22T20:00:00Z", "to": "2026-11-22T20:15:00Z", "app_count": 0, "apps": [],
            "app_id": "shop", "group_by": "@\u{202e}", "group_count": 1, "groups": [group], "total": numbers(5.0)});
        let top: TopResponse = serde_json::from_str(&top.to_string()).unwrap();
        let csv = csv(&top);
        assert!(csv.starts_with("app_id,label,value,count,") && csv.contains("\nshop,'@\u{202e},'=a,10,"), "{csv}");
        let (filter, clock) = (&Filter::default(), &Clock::new(None));
        let table =
            View { by: "p95", filter, has_quantiles: false, clock, screen: Screen::plain(120, false) }.table(&top);
        assert!(table.starts_with(r"1 @\u{202e} value of shop by p95 "), "{table}");
        assert!(table.contains("\n=a ") && !table.contains('\u{202e}'), "{table}");
    }

    #[test]
    fn the_routes_of_several_apps_name_their_apps() {
        let mut route = numbers(5.0);
        route["app_id"] = "shop".into();
        route["route"] = "GET /cart".into();
        let top = json!({"from": "2026-11-22T20:00:00Z", "to": "2026-11-22T20:15:00Z", "app_count": 0, "apps": [],
            "route_count": 2, "routes": [route], "total": numbers(5.0)});
        let top: TopResponse = serde_json::from_str(&top.to_string()).unwrap();
        let csv = csv(&top);
        assert!(csv.starts_with("app_id,route,count,") && csv.contains("\nshop,GET /cart,10,"), "{csv}");
        let (filter, clock) = (&Filter::default(), &Clock::new(None));
        let table =
            View { by: "p95", filter, has_quantiles: false, clock, screen: Screen::plain(100, false) }.table(&top);
        let starts = ["1 of 2 routes by p95 ", "app         route ", "shop        GET /cart ", "(all apps) "];
        assert!(table.lines().zip(starts).all(|(line, start)| line.starts_with(start)), "{table}");
    }

    #[test]
    fn routes_take_the_place_of_apps_and_their_names_are_escaped() {
        let mut route = numbers(5.0);
        route["route"] = "=a\u{202e}b".into();
        let top = json!({"from": "2026-11-22T20:00:00Z", "to": "2026-11-22T20:15:00Z", "app_count": 0, "apps": [],
            "app_id": "shop", "route_count": 2, "routes": [route], "total": numbers(5.0)});
        let top: TopResponse = serde_json::from_str(&top.to_string()).unwrap();
        let csv = csv(&top);
        assert!(csv.starts_with("app_id,route,count,") && csv.contains("\nshop,'=a\u{202e}b,10,"), "{csv}");
        let (filter, clock) = (&Filter::default(), &Clock::new(None));
        let table =
            View { by: "p95", filter, has_quantiles: false, clock, screen: Screen::plain(100, false) }.table(&top);
        let names: Vec<_> = table.lines().skip(1).filter_map(|line| line.split("  ").next()).collect();
        assert!(table.starts_with("1 of 2 routes of shop by p95 "), "{table}");
        assert_eq!(names, ["route", r"=a\u{202e}b", "(whole app)"]);
    }
}
