//! The tools `statistics` and `rank`.

use super::api::{Api, Parameters};
use super::page::{self, Omitted, Outcome, Page, changes, quoted, quoted_or_empty, titles};
use super::responses::{Context, Response as _};
use hourmark_model::domain::{Hour, MS_PER_HOUR};
use hourmark_query::response::SummaryResponse;
use hourmark_query::response::overview::{Point, SeriesResponse, TopResponse};
use hourmark_result_rows::{Comparison, Coverage, Measured};

/// An hour by minute fits into a result. A series is never cut, because that would lose its newest rows.
const POINTS_MAX: usize = 62;

/// The same for rows with further columns.
const POINTS_BYTES_MAX: usize = 4800;

/// From the shortest to the longest.
const STEPS: [&str; 7] = ["1m", "5m", "15m", "hour", "day", "week", "month"];

/// More rows do not fit into a result.
const ROWS_MAX: u64 = 100;

pub async fn statistics(api: &Api, given: Parameters) -> Outcome {
    let given = given.or_compared_range().with_quantiles()?;
    if given.get("step").is_some() {
        return series(api, given).await;
    }
    let response: SummaryResponse = match api.get(&given).await {
        Err(error) if error.is_empty_range => {
            let mut page = Page::of(api.now, &Context::default());
            add_gaps(api, &given, &mut page).await?;
            page.line(error.text);
            return Err(page.finish());
        }
        response => response?,
    };
    let mut page = Page::of(api.now, &response.context());
    let SummaryResponse { measured: numbers, change, .. } = &response;
    page.line(titles("", numbers));
    page.line(page::statistics(numbers));
    if let Some(statuses) = page::statuses(&numbers.numbers) {
        page.line(format!("Statuses: {statuses}"));
    }
    if given.get("compare").is_some() {
        if let Some(change) = change {
            page.line(format!("In the earlier range:\n{}", page::statistics(&change.before)));
        }
        page.line(format!("Significant changes: {}.", changes(change.as_ref(), &response.caveats)));
    }
    Ok(page.finish())
}

/// Adds why an app may have no requests in a range. Only a ranking says that.
async fn add_gaps(api: &Api, given: &Parameters, page: &mut Page) -> Result<(), String> {
    let mut selection = given.clone();
    for name in ["step", "compare"] {
        selection.take(name);
    }
    page.add_caveats(&api.get::<TopResponse>(&selection).await?.context());
    Ok(())
}

async fn series(api: &Api, given: Parameters) -> Outcome {
    if given.get("compare").is_some() {
        return Err("Use either step or compare.".to_owned());
    }
    let asked = match given.get("step") {
        Some("1h") => "hour",
        Some("1d") => "day",
        step => step.unwrap_or_default(),
    };
    let first =
        STEPS.iter().position(|step| *step == asked).ok_or(format!("step must be one of {}.", STEPS.join(", ")))?;
    for step in &STEPS[first..] {
        let response: SeriesResponse = match api.get(&given.clone().with("step", step)).await {
            // The range has too many steps, or is older than the minutes.
            Err(error) if error.parameter.as_deref() == Some("step") => continue,
            response => response?,
        };
        let points =
            response.read_points().map_err(|error| format!("The response of /v1/series is unreadable: {error}."))?;
        let row = |point: &Point| format!("{},{}", point.times.from, page::statistics(&point.measured));
        let rows = Vec::from_iter(points.iter().map(row));
        let is_too_long = rows.len() > POINTS_MAX || rows.iter().map(String::len).sum::<usize>() > POINTS_BYTES_MAX;
        if is_too_long || (step.ends_with('m') && lacks_start(&response)) {
            continue;
        }
        let totals = Vec::from_iter(points.iter().map(|point| &point.measured.numbers));
        let context = Context { rows: totals.clone(), totals, ..response.context() };
        let mut page = Page::of(api.now, &context);
        if *step != asked {
            page.line(format!("Note: The step is {step}, because this range is too long or too old for {asked}."));
        }
        let Some(first) = points.first() else {
            add_gaps(api, &given, &mut page).await?;
            page.none("No requests match.");
            return Ok(page.finish());
        };
        if let Some(note) = incomplete_steps(&response, &points) {
            page.line(note);
        }
        page.line("Steps without requests are left out.");
        page.list(
            format!("start,{}", titles("", &first.measured)),
            &rows,
            Omitted::NONE,
            "These are the newest steps. Use a longer step.",
        );
        return Ok(page.finish());
    }
    Err("This range has too many steps. Use a shorter one.".to_owned())
}

/// Says when requests are missing. A list of the steps would crowd out the rows.
fn incomplete_steps(response: &SeriesResponse, points: &[Point]) -> Option<String> {
    let lacks_requests = |point: &&Point| {
        point.coverage.as_ref().is_some_and(|coverage| coverage.lost > 0 || coverage.read_until.is_some())
    };
    let partial = points.iter().filter(lacks_requests).map(|point| &point.times);
    let steps = Vec::from_iter(partial.chain(response.missing_points.iter().map(|step| &step.times)));
    let from = steps.iter().map(|times| &times.from).min()?;
    let to = steps.iter().map(|times| &times.to).max()?;
    Some(format!("Note: Requests are missing in {} of the steps from {from} to {to}.", steps.len()))
}

/// Returns whether the API has left out the start of a range, because it no longer has such short windows there.
fn lacks_start(response: &SeriesResponse) -> bool {
    let Some(cut) = &response.caveats.cut else { return false };
    let [asked, answered] = [&cut.asked, &cut.answered].map(|times| Hour::parse_border(&times.from));
    asked.zip(answered).is_some_and(|(asked, answered)| answered.0 > asked.0 + MS_PER_HOUR)
}

pub async fn rank(api: &Api, given: Parameters) -> Outcome {
    if given.get("limit").and_then(|limit| limit.parse::<u64>().ok()).is_some_and(|limit| limit > ROWS_MAX) {
        return Err(format!("limit can be at most {ROWS_MAX}."));
    }
    let mut given = given.or_compared_range().or("by", "p95").or("limit", "10").with_quantiles()?;
    if given.get("group_by") == Some("app") {
        given.take("group_by");
    }
    // Most labels cannot be combined with routes.
    if given.get("app_id").is_some() && given.get("label").is_none() {
        given = given.or("group_by", "route");
    }
    let response: TopResponse = api.get(&given).await?;
    let mut page = Page::of(api.now, &response.context());
    let Some(total) = &response.total else {
        let is_unknown = Coverage::leaves_out_hours(response.caveats.coverage.as_ref());
        page.none(if is_unknown { "No requests match in the other hours." } else { "No requests match." });
        return Ok(page.finish());
    };
    let has_change = given.get("compare").is_some();
    let mut columns = titles("", total);
    let no_values = ",".repeat(columns.matches(',').count());
    if has_change {
        columns += &format!(",{},significant_changes", titles("earlier_", total));
    }
    let cells = |numbers: &Measured, change: Option<&Comparison>| {
        let earlier = change.map_or(no_values.clone(), |change| page::statistics(&change.before));
        match has_change {
            true => format!("{},{earlier},{}", page::statistics(numbers), changes(change, &response.caveats)),
            false => page::statistics(numbers),
        }
    };
    page.line(format!("Total:\n{columns}\n{}", cells(total, response.change.as_ref())));

    let ranking = Ranking::of(&response, &given).ok_or("The response of /v1/top lacks the requested ranking.")?;
    let rows = Vec::from_iter(
        ranking.rows.iter().map(|(name, numbers, change)| format!("{name},{}", cells(numbers, *change))),
    );
    let header = format!("Ranked by {}:\n{},{columns}", given.get("by").unwrap_or_default(), ranking.titles);
    let advice = "Use app or contains, or raise limit if it has cut the list.";
    page.list(header, &rows, Omitted::beyond(ranking.count, &rows), advice);
    Ok(page.finish())
}

/// The list of a [`TopResponse`] that was requested.
struct Ranking<'a> {
    /// The header of the cells that name a row.
    titles: &'static str,
    /// These cells, the statistics and their change.
    rows: Vec<(String, &'a Measured, Option<&'a Comparison>)>,
    /// The number of rows without a limit.
    count: u64,
}

impl<'a> Ranking<'a> {
    fn of(top: &'a TopResponse, given: &Parameters) -> Option<Ranking<'a>> {
        let has_one_app = given.get("app_id").is_some();
        let name = |app: &Option<String>, name: &str| match has_one_app {
            true => quoted(name),
            false => format!("{},{}", quoted_or_empty(app.as_deref()), quoted(name)),
        };
        Some(match given.get("group_by") {
            None => {
                let rows = top.apps.iter().map(|row| (quoted(&row.app_id), &row.measured, row.change.as_ref()));
                Ranking { titles: "app", rows: rows.collect(), count: top.app_count }
            }
            Some("route") => {
                let routes = top.routes.as_ref()?.iter();
                let rows = routes.map(|row| (name(&row.app_id, &row.route), &row.measured, row.change.as_ref()));
                let titles = if has_one_app { "route" } else { "app,route" };
                Ranking { titles, rows: rows.collect(), count: top.route_count? }
            }
            Some(_) => {
                let groups = top.groups.as_ref()?.iter();
                let rows = groups.map(|row| (name(&row.app_id, &row.value), &row.measured, row.change.as_ref()));
                let titles = if has_one_app { "value" } else { "app,value" };
                Ranking { titles, rows: rows.collect(), count: top.group_count? }
            }
        })
    }
}
