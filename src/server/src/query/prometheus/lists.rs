//! The lists that editors of queries and variables of dashboards are filled from: series, labels and their values.
//!
//! They go by each app's first and last hour, and read no rollup. So they may have an app that has only a gap in the range.

use super::{ApiRequest, too_long};
use hourmark_model::domain::AppId;
use hourmark_model::format::{AppFilter, AppHours, AppSelection};
use hourmark_query::error::Error;
use hourmark_query::promql::{APP, LISTED_MAX, Labels, PromqlError, SELECTORS_MAX, Selector};
use hourmark_query::request::APPS_MAX;
use serde::Serialize;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio::time::Instant;

/// `/api/v1/series`.
pub async fn series(asked: ApiRequest) -> Result<String, Error> {
    if asked.form.get("match[]").is_none() {
        return Err(PromqlError::BadData("parameter match[]: is missing".to_owned()).into());
    }
    asked.list(true, |kinds, app| kinds.iter().map(|kind| kind.clone().with(APP, app)).collect()).await
}

/// `/api/v1/labels`.
pub async fn labels(asked: ApiRequest) -> Result<String, Error> {
    asked.list(false, |kinds, _| kinds.iter().flat_map(Labels::pairs).map(|pair| pair.0).chain([APP]).collect()).await
}

/// `/api/v1/label/{name}/values`.
pub async fn values(asked: ApiRequest, name: String) -> Result<String, Error> {
    if name == APP {
        return asked.list(true, |_, app| vec![app.to_owned()]).await;
    }
    let values = move |kinds: &[Labels], _: &str| {
        kinds.iter().map(|kind| kind.get(&name).to_owned()).filter(|value| !value.is_empty()).collect()
    };
    asked.list(false, values).await
}

#[derive(Serialize)]
struct List<T> {
    status: &'static str,
    data: Vec<T>,
    #[serde(skip_serializing_if = "Option::is_none")]
    warnings: Option<[&'static str; 1]>,
}

impl ApiRequest {
    /// Lists the `items` of each selector's series and apps. Unless they `differ` by app, one app of a selector is enough.
    async fn list<T: Ord + Serialize + Send + 'static>(
        &self,
        differ: bool,
        items: impl Fn(&[Labels], &str) -> Vec<T>,
    ) -> Result<String, Error> {
        let (limit, mut all) = (self.form.limit()?.filter(|limit| *limit <= LISTED_MAX), BTreeSet::new());
        let room = limit.unwrap_or(LISTED_MAX);
        'selectors: for selector in self.selectors().await? {
            let (kinds, selector) = (selector.listed()?, Arc::new(selector));
            let filters = if kinds.is_empty() { Vec::new() } else { selector.apps.narrow(self.scope.as_ref()).filters };
            for filter in filters {
                let mut next = Some(None);
                while let Some(after) = next {
                    let apps;
                    (apps, next) = self.page(&selector, &filter, after).await?;
                    for app in apps {
                        all.extend(items(&kinds, app.as_str()));
                        if !differ || all.len() > room {
                            continue 'selectors;
                        }
                    }
                }
            }
        }
        if all.len() > room && limit.is_none() {
            let why = format!(
                "the result has more than {LISTED_MAX} entries: set a limit, or select fewer apps with match[]"
            );
            return Err(PromqlError::Execution(why).into());
        }
        let warnings = (all.len() > room).then_some(["results truncated due to limit"]);
        let list = move || List { status: "success", data: all.into_iter().take(room).collect(), warnings };
        Ok(self.query.tasks().in_turn(|| serde_json::to_string(&list())).await.expect("texts always serialize"))
    }

    async fn selectors(&self) -> Result<Vec<Selector>, PromqlError> {
        let texts: Vec<_> = self.form.all("match[]").map(str::to_owned).collect();
        let expressions: usize = texts.iter().map(|text| text.matches('~').count()).sum();
        match texts.len() {
            0 => Ok(vec![Selector::all()]),
            count if count.max(expressions) > SELECTORS_MAX => Err(PromqlError::BadData(format!(
                "match[] can have at most {SELECTORS_MAX} selectors and regular expressions"
            ))),
            _ => self.query.tasks().in_turn(move || texts.iter().map(|text| Selector::parse(text)).collect()).await,
        }
    }

    /// The apps of a page that match and reach into the range, and `after` for the next page if there is one.
    async fn page(
        &self,
        selector: &Arc<Selector>,
        filter: &AppFilter,
        after: Option<String>,
    ) -> Result<(Vec<AppId>, Option<Option<String>>), Error> {
        let (start, end) = (self.form.time("start")?.unwrap_or(i64::MIN), self.form.time("end")?.unwrap_or(i64::MAX));
        // An app comes first among those that begin with its name.
        let apps_max = if filter.is_prefix { APPS_MAX } else { 1 };
        let selection = AppSelection { prefix: filter.text.clone(), after, apps_max };
        let (page, _) = self.query.apps(&selection, &self.consistency).await?;
        let next =
            page.apps.last().filter(|_| page.has_more && filter.is_prefix).map(|last| Some(last.app.to_string()));
        let (selector, filter, deadline) = (selector.clone(), filter.clone(), self.deadline);
        let matching = move || {
            let mut apps = Vec::new();
            for AppHours { app, first, last } in page.apps {
                if Instant::now() > deadline {
                    return Err(too_long());
                }
                let is_in_range = first.start().0 as i64 <= end && start < last.end().0 as i64;
                if is_in_range && filter.spans(app.as_str()) && selector.apps.has(app.as_str()) {
                    apps.push(app);
                }
            }
            Ok(apps)
        };
        Ok((self.query.tasks().in_turn(matching).await?, next))
    }
}
