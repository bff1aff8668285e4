//! The lists that editors of queries and variables of dashboards are filled from: series, labels and their values.
//!
//! They go by each app's first and last hour, and read no rollup. So they may have an app that has only a gap in the range.
//! Only the routes, outcomes, statuses and labels of the request metrics need a scan, which reads whole hours.
//!
//! `labels` lists the labels of events in only the last 24 hours of the range. A list can include a series without a label even if all its
//! events have that label.
//!
//! The metrics of calls are listed only if the selector names them.

use super::ApiRequest;
use futures::TryStreamExt as _;
use hourmark_auth::Scope;
use hourmark_model::domain::{EventTime, Resolution, owner_of};
use hourmark_query::error::Error;
use hourmark_query::promql::{
    APP, LISTED_MAX, Labels, OUTCOME, PromqlError, ROUTE, Requests, SELECTORS_MAX, STATUS, Selector, check_regexes,
    exported_name, stored_name, unescaped_name,
};
use hourmark_query::request::APPS_MAX;
use hourmark_query::scan::Scan;
use hourmark_query::scan::accumulator::Reduction;
use hourmark_scan::{AppFilter, AppHours, AppSelection, LabelFilter, SeriesRollups, Spans};
use serde::Serialize;
use std::collections::BTreeSet;
use std::sync::Arc;

/// Memory for one entry of a list and its text in the response, with a name of the usual length.
const ENTRY_BYTES: usize = 400;

/// How far a scan goes back if the request has no `start`: a day. All routes of all time could take minutes to read.
const SCAN_MS_DEFAULT: i64 = 24 * 3_600_000;

/// What the entries of a list depend on.
#[derive(Debug, Clone, PartialEq, Eq)]
enum Detail {
    /// Only on the metrics, so one app of each selector is enough.
    Metrics,
    /// On the metrics, and on the names of the labels of events.
    Names,
    Apps,
    /// On the values of this label of the request metrics.
    Values(&'static str),
    /// On the values of this label of events.
    EventValues(String),
    Series,
}

/// `/api/v1/series`.
pub async fn series(request: ApiRequest) -> Result<String, Error> {
    if request.form.get("match[]").is_none() {
        return Err(PromqlError::BadData("parameter match[]: is missing".to_owned()).into());
    }
    request.list(Detail::Series, |kinds, app| kinds.iter().map(|kind| kind.clone().with(APP, app)).collect()).await
}

/// `/api/v1/labels`.
pub async fn labels(request: ApiRequest) -> Result<String, Error> {
    request
        .list(Detail::Names, |kinds, _| {
            kinds.iter().flat_map(Labels::pairs).map(|pair| pair.0).chain([APP]).map(str::to_owned).collect()
        })
        .await
}

/// `/api/v1/label/{name}/values`.
pub async fn values(request: ApiRequest, name: String) -> Result<String, Error> {
    let name = unescaped_name(&name).unwrap_or(name);
    if name == APP {
        return request.list(Detail::Apps, |_, app| vec![app.to_owned()]).await;
    }
    let detail = match [OUTCOME, ROUTE, STATUS].into_iter().find(|label| *label == name) {
        Some(label) => Detail::Values(label),
        None if stored_name(&name).is_some() => Detail::EventValues(name.clone()),
        None => Detail::Metrics,
    };
    let values = move |kinds: &[Labels], _: &str| {
        kinds.iter().map(|kind| kind.get(&name).to_owned()).filter(|value| !value.is_empty()).collect()
    };
    request.list(detail, values).await
}

#[derive(Serialize)]
struct List<T> {
    status: &'static str,
    data: Vec<T>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    warnings: BTreeSet<String>,
}

/// A selector with what it selects.
struct Listed {
    selector: Selector,
    /// The labels of the series that it has of each app.
    kinds: Vec<Labels>,
    /// The request metrics whose series only a scan can find.
    scanned: Vec<Requests>,
    /// The request metrics that are also listed with each label that the apps have.
    labeled: Vec<Requests>,
    filters: Vec<AppFilter>,
}

impl Listed {
    fn new(selector: Selector, detail: &Detail, scope: Option<&Scope>) -> Result<Listed, PromqlError> {
        let mut kinds = selector.listed()?;
        let mut scanned = selector.requests();
        let mut labeled = scanned.clone();
        labeled.retain(|requests| match detail {
            Detail::Names => !requests.requires_label(),
            Detail::Series => !requests.names_labels() && !requests.metric.labels.contains(&ROUTE),
            _ => false,
        });
        // `{instance="a"}` means the metrics that have this label, and is no error because of the route metrics.
        if *detail != Detail::Values(ROUTE) && scanned.iter().any(Requests::can_have_labels) {
            scanned.retain(Requests::can_have_labels);
        }
        match detail {
            Detail::Series => {}
            Detail::EventValues(name) => {
                kinds.clear();
                scanned = scanned.iter().take(1).map(|requests| requests.with_label(name)).collect();
            }
            Detail::Values(label) => {
                kinds.clear();
                scanned.retain(|requests| requests.metric.labels.contains(label));
                scanned.truncate(1);
            }
            Detail::Apps if kinds.is_empty() && scanned.iter().all(Requests::is_filtered) => scanned.truncate(1),
            Detail::Metrics | Detail::Names if scanned.iter().any(Requests::requires_label) => {}
            Detail::Apps | Detail::Metrics | Detail::Names => {
                kinds.extend(scanned.drain(..).map(|requests| requests.placeholder()))
            }
        }
        let is_empty = kinds.is_empty() && scanned.is_empty();
        let filters = if is_empty { Vec::new() } else { selector.apps.narrow(scope).filters };
        Ok(Listed { selector, kinds, scanned, labeled, filters })
    }
}

/// A list that is being collected.
struct Collection<T, F> {
    entries: BTreeSet<T>,
    entries_max: usize,
    /// Makes the entries of an app from the labels of its series.
    entries_of: F,
    /// If not, one app of each selector is enough.
    differs_by_app: bool,
    /// In ms since the epoch.
    start: i64,
    end: i64,
}

impl<T: Ord, F: Fn(&[Labels], &str) -> Vec<T>> Collection<T, F> {
    /// Adds the apps of a page that match and reach into the time range. Returns whether the selector needs no more pages.
    fn add(
        &mut self,
        listed: &Listed,
        filter: &AppFilter,
        page: &[AppHours],
        check_alive: impl Fn() -> Result<(), Error>,
    ) -> Result<bool, Error> {
        // A clone has caches of its own for its regular expressions, which are freed with it.
        let apps = listed.selector.apps.clone();
        for AppHours { app, first, last } in page {
            check_alive()?;
            let is_in_range = first.start().0 as i64 <= self.end && self.start < last.end().0 as i64;
            if is_in_range && filter.spans(app.as_str()) && apps.has(app.as_str()) {
                self.entries.extend((self.entries_of)(&listed.kinds, app.as_str()));
                if !self.differs_by_app || self.entries.len() > self.entries_max {
                    return Ok(true);
                }
            }
        }
        Ok(false)
    }

    /// Adds the matching series of a page of a scan, until the list is full.
    fn add_scanned(
        &mut self,
        listed: &Listed,
        requests: &Requests,
        page: &[SeriesRollups],
        check_alive: impl Fn() -> Result<(), Error>,
    ) -> Result<(), Error> {
        let apps = listed.selector.apps.clone();
        for found in page {
            check_alive()?;
            if self.entries.len() <= self.entries_max && apps.has(found.app.as_str()) {
                let series = requests.listed(found);
                if !series.is_empty() {
                    self.entries.extend((self.entries_of)(&series, owner_of(found.app.as_str())));
                }
            }
        }
        Ok(())
    }

    /// Returns the hours that the time range touches, as one period; `None` if there are none.
    fn hours(&self, now: EventTime) -> Option<Spans> {
        let end = if self.end == i64::MAX { now.0 as i64 } else { self.end };
        let start = if self.start == i64::MIN { end.min(now.0 as i64) - SCAN_MS_DEFAULT } else { self.start };
        hours_between(start, end)
    }

    /// Returns the same for at most the last day of the range. Editors list the names of labels for all apps, whatever the range.
    fn last_hours(&self, now: EventTime) -> Option<Spans> {
        let end = self.end.min(now.0 as i64);
        hours_between(self.start.max(end - SCAN_MS_DEFAULT), end)
    }
}

fn hours_between(start_ms: i64, end_ms: i64) -> Option<Spans> {
    let time = |ms: i64| EventTime(ms.clamp(0, EventTime::end().0 as i64).unsigned_abs());
    let hours = Resolution::Hour.floor(time(start_ms))..Resolution::Hour.ceil(time(end_ms + 1));
    (!hours.is_empty()).then(|| Spans(vec![hours]))
}

impl ApiRequest {
    /// Lists the entries of each selector's series and apps.
    async fn list<T: Ord + Serialize + Send + 'static>(
        &self,
        detail: Detail,
        entries_of: impl Fn(&[Labels], &str) -> Vec<T> + Send + 'static,
    ) -> Result<String, Error> {
        let limit = self.form.limit()?.filter(|limit| *limit <= LISTED_MAX);
        let entries_max = limit.unwrap_or(LISTED_MAX);
        let start = self.form.time("start")?.unwrap_or(i64::MIN);
        let end = self.form.time("end")?.unwrap_or(i64::MAX);
        let differs_by_app = !matches!(detail, Detail::Metrics | Detail::Names);
        let mut collection =
            Collection { entries: BTreeSet::new(), entries_max, entries_of, differs_by_app, start, end };
        let (selectors, regex_bytes) = self.selectors(detail.clone()).await?;
        let mut warnings: BTreeSet<String> =
            selectors.iter().filter_map(|listed| listed.selector.unknown_metric()).collect();
        'selectors: for listed in selectors.into_iter().map(Arc::new) {
            for requests in &listed.scanned {
                collection = self.scan(collection, &listed, requests, regex_bytes).await?;
            }
            let now = self.query.conditions().now();
            if let Some(hours) = collection.hours(now).filter(|_| self.query.apart_hour_count() > 0) {
                let extent = Scan::new(listed.filters.clone(), hours, Reduction::Apps);
                warnings.extend(self.lack_warnings(&listed.selector.apps, &extent).await?);
            }
            let hours = if detail == Detail::Names { collection.last_hours(now) } else { collection.hours(now) };
            for name in self.label_names(&listed, hours).await? {
                for requests in &listed.labeled {
                    if detail == Detail::Names {
                        let entries = (collection.entries_of)(requests.placeholder_with(&name).as_slice(), "");
                        collection.entries.extend(entries);
                    } else {
                        collection = self.scan(collection, &listed, &requests.with_label(&name), regex_bytes).await?;
                    }
                }
            }
            if listed.kinds.is_empty() {
                continue;
            }
            for filter in &listed.filters {
                let mut next = Some(None);
                while let Some(after) = next {
                    let page;
                    (page, next) = self.page(filter, after).await?;
                    let (listed, filter, check_alive) = (listed.clone(), filter.clone(), self.check_alive());
                    let add =
                        move || collection.add(&listed, &filter, &page, check_alive).map(|done| (collection, done));
                    let is_done;
                    (collection, is_done) = self.query.compute(add).await?;
                    self.query.reserve(regex_bytes + collection.entries.len() * ENTRY_BYTES)?;
                    if is_done {
                        continue 'selectors;
                    }
                }
            }
        }
        let entries = collection.entries;
        if entries.len() > entries_max && limit.is_none() {
            let why = format!(
                "the result has more than {LISTED_MAX} entries: set a limit, or select fewer apps with match[]"
            );
            return Err(PromqlError::Execution(why).into());
        }
        if entries.len() > entries_max {
            warnings.insert("results truncated due to limit".to_owned());
        }
        warnings.extend(self.scope_warning().filter(|_| entries.is_empty()));
        let list = move || List { status: "success", data: entries.into_iter().take(entries_max).collect(), warnings };
        Ok(self.query.compute(|| serde_json::to_string(&list())).await.expect("texts always serialize"))
    }

    /// Returns the names in PromQL of the labels that the apps of a selector have, if the list needs them.
    async fn label_names(&self, listed: &Listed, hours: Option<Spans>) -> Result<Vec<String>, Error> {
        let Some(hours) = hours.filter(|_| !listed.labeled.is_empty()) else { return Ok(Vec::new()) };
        let scan = Scan::new(listed.filters.clone(), hours, Reduction::Apps);
        let names = self.groups(LabelFilter::Names, &listed.selector.apps, &scan).await?;
        Ok(names.iter().map(|name| exported_name(name.as_str())).collect())
    }

    /// Adds the series of a request metric to a list.
    async fn scan<T: Ord + Send + 'static, F: Fn(&[Labels], &str) -> Vec<T> + Send + 'static>(
        &self,
        mut collection: Collection<T, F>,
        listed: &Arc<Listed>,
        requests: &Requests,
        regex_bytes: usize,
    ) -> Result<Collection<T, F>, Error> {
        let Some(hours) = collection.hours(self.query.conditions().now()) else { return Ok(collection) };
        let whole = Scan::new(listed.filters.clone(), hours, Reduction::Apps);
        for pass in self.passes(requests, &listed.selector.apps, &whole).await? {
            let Some(scan) = pass.scan(whole.apps.clone(), whole.periods.clone(), Reduction::Apps) else { continue };
            let mut pages = self.query.pages(scan, &self.consistency).await?;
            while collection.entries.len() <= collection.entries_max {
                let Some((page, _)) = pages.try_next().await? else { break };
                let (listed, requests, check_alive) = (listed.clone(), pass.clone(), self.check_alive());
                let add =
                    move || collection.add_scanned(&listed, &requests, &page.series, check_alive).map(|()| collection);
                collection = self.query.compute(add).await?;
                self.query.reserve(regex_bytes + collection.entries.len() * ENTRY_BYTES)?;
            }
        }
        Ok(collection)
    }

    /// Parses the parameters `match[]`. Also returns the memory that their regular expressions need.
    async fn selectors(&self, detail: Detail) -> Result<(Vec<Listed>, usize), Error> {
        let texts: Vec<_> = self.form.all("match[]").map(str::to_owned).collect();
        let expressions: usize = texts.iter().map(|text| text.matches('~').count()).sum();
        if texts.len().max(expressions) > SELECTORS_MAX {
            let why = format!("match[] can have at most {SELECTORS_MAX} selectors and regular expressions");
            return Err(PromqlError::BadData(why).into());
        }
        let query = self.query.clone();
        let scope = self.scope.clone();
        let parse = move || {
            let regex_bytes = check_regexes(texts.iter().map(String::as_str))?;
            query.reserve(regex_bytes)?;
            let selectors = texts.iter().map(|text| Selector::parse(text));
            let mut listed = Vec::new();
            for selector in selectors.chain(texts.is_empty().then(|| Ok(Selector::all()))) {
                listed.push(Listed::new(selector?, &detail, scope.as_ref())?);
            }
            Ok((listed, regex_bytes))
        };
        self.query.compute(parse).await
    }

    /// A page of apps, and `after` for the next page if there is one.
    async fn page(
        &self,
        filter: &AppFilter,
        after: Option<String>,
    ) -> Result<(Vec<AppHours>, Option<Option<String>>), Error> {
        // An app comes first among those that begin with its name.
        let apps_max = if filter.is_prefix { APPS_MAX } else { 1 };
        let selection = AppSelection { prefix: filter.text.clone(), after, apps_max };
        let (page, _) = self.query.apps(&selection, &self.consistency).await?;
        let next =
            page.apps.last().filter(|_| page.has_more && filter.is_prefix).map(|last| Some(last.app.to_string()));
        Ok((page.apps, next))
    }
}
