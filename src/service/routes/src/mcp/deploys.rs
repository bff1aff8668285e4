//! The tool `deploys`.
//!
//! A deploy is judged by the hour before and the hour after it. Over a longer time, a version would be blamed for every later fault.

use super::api::{Api, Parameters};
use super::page::{Omitted, Outcome, Page, number, percent, quantile, quoted, quoted_or_empty, statuses, verdict_list};
use super::problems::list_incidents;
use super::responses::Response as _;
use hourmark_model::domain::{EventTime, Hour, MS_PER_HOUR};
use hourmark_query::deploys::{Deploy, DeploysResponse};
use hourmark_query::pair::{CompareResponse, ComparedVersions, Verdicts};
use hourmark_result_rows::{Numbers, Times};

const LISTED_MAX: usize = 10;

pub async fn deploys(api: &Api, mut given: Parameters) -> Outcome {
    let wanted = given.take("version");
    let given = given.or_last("7d");
    let response: DeploysResponse = api.get(&given).await?;
    let mut page = Page::of(api.now, &response.context());
    let newest_first = Vec::from_iter(response.deploys.iter().rev());
    match newest_first.iter().find(|deploy| wanted.as_deref().is_none_or(|version| deploy.version == version)) {
        Some(deploy) => judge(api, given.get("app_id").unwrap_or_default(), deploy, &mut page).await?,
        None if wanted.is_some() => page.none("This version was not deployed in this range."),
        None => page.none("No deploy was seen in this range. A deploy is a new value of the label version."),
    }
    let row = |deploy: &&Deploy| {
        format!("{},{},{}", deploy.first_seen, quoted(&deploy.version), quoted_or_empty(deploy.previous.as_deref()))
    };
    let rows = Vec::from_iter(newest_first.iter().take(LISTED_MAX).map(row));
    let omitted = match Omitted::of(response.truncated) {
        Omitted::Count(_) => Omitted::Count((newest_first.len() - rows.len()) as u64),
        some => some,
    };
    page.list("Deploys, the newest first:\nfirst_seen,version,previous", &rows, omitted, "Use an earlier range.");
    Ok(page.finish())
}

async fn judge(api: &Api, app: &str, deploy: &Deploy, page: &mut Page) -> Result<(), String> {
    let version = quoted(&deploy.version);
    let (Some(time), Some(old)) = (Hour::parse_border(&deploy.first_seen), &deploy.previous) else {
        page.line(format!("Version {version} has no earlier version to be compared with."));
        return Ok(());
    };
    let until = Parameters::default().with("app_id", app).with("to", EventTime(time.0 + MS_PER_HOUR));
    let around = until.clone().with("from", EventTime(time.0.saturating_sub(MS_PER_HOUR)));
    let comparison: CompareResponse = api.get(&around.with("version", &deploy.version).with("baseline", old)).await?;
    page.add_caveats(&comparison.context());
    let Times { from, to } = &comparison.times;
    page.line(format!("Version {version} against {}, from {from} to {to}:", quoted(old)));
    if api.now.0 < time.0 + MS_PER_HOUR {
        page.line("Note: The hour after the deploy is not over yet.");
    }

    let total = &comparison.total;
    if let (Some(baseline), Some(current)) = (&total.baseline, &total.current) {
        if let (Some(old), Some(new)) = (statuses(&baseline.numbers), statuses(&current.numbers)) {
            page.line(format!("Statuses of the old version: {old}. Of the new one: {new}. A 4xx is not an error."));
        }
        if let Some(reason) = comparison.undecided_reason {
            page.line(format!("The verdict on this version is undecided ({}).", reason.words()));
        }
        let is_changed =
            |route: &ComparedVersions| route.verdicts.is_none_or(|verdicts| verdicts.overall.is_difference());
        let changed = comparison.routes.iter().filter(|route| is_changed(&route.versions));
        let routes = changed.map(|route| row(&quoted(&route.route), &route.versions));
        let rows = Vec::from_iter([row("total", total)].into_iter().chain(routes));
        let header = "Each cell is old>new. Undecided does not mean unchanged. Only changed, new and removed routes are listed.\n\
                      route,count,error_%,average,median,p95,p99,significant_changes";
        page.list(header, &rows, Omitted::NONE, "Use `statistics` with a route and a label.");
    } else {
        page.line("One of them had no requests in that time, so they cannot be compared.");
    }

    let incidents = api.get(&until.with("from", time)).await?;
    list_incidents("Incidents of this app in the hour after the deploy", &incidents, page);
    Ok(())
}

fn row(name: &str, compared: &ComparedVersions) -> String {
    let [old, new] = [&compared.baseline, &compared.current].map(|side| side.as_ref().map(|side| &side.numbers));
    let pair = |cell: fn(Option<&Numbers>) -> String| format!("{}>{}", cell(old), cell(new));
    let cells = [
        pair(|side| side.map_or(0, |side| side.count).to_string()),
        pair(|side| percent(side.and_then(|side| side.error_rate))),
        pair(|side| number(side.and_then(|side| Some(side.known(side.average_ms)?.as_f64())))),
        pair(|side| number(side.and_then(|side| Some(side.known(side.median_ms)?.as_f64())))),
        pair(|side| number(side.and_then(|side| quantile(side, 0.95)))),
        pair(|side| number(side.and_then(|side| quantile(side, 0.99)))),
    ];
    format!("{name},{},{}", cells.join(","), compared.verdicts.map_or("only one version has it".to_owned(), verdicts))
}

fn verdicts(verdicts: Verdicts) -> String {
    let Verdicts { errors, average, median, p95, p99, .. } = verdicts;
    let times = [("average", average), ("median", median), ("p95", p95), ("p99", p99)];
    let all = errors.map(|verdict| ("errors", verdict)).into_iter().chain(times);
    let differences = all.clone().filter(|(_, verdict)| verdict.is_difference());
    let differences = differences.map(|(name, verdict)| format!("{name} {}", verdict.name())).collect();
    verdict_list(differences, all, Some(verdicts.judgement()))
}
