//! Says which apps a target leads to: those that links have proven, or else the one that it spells out, or else those of its sidecar.

use super::callees::{Callees, spelled_app};
use crate::error::Error;
use crate::execute::Query;
use crate::request::Consistency;
use crate::scan::accumulator::Reduction;
use crate::scan::{Scan, filters};
use futures::TryStreamExt as _;
use hourmark_auth::Scope;
use hourmark_detect::Edge;
use hourmark_model::domain::{AppId, Hour, Minute, OWN_APP_TARGET, Route};
use hourmark_scan::{AppFilter, RouteFilter, Spans};
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::ops::Range;

/// The memory for the count of an app, and for an edge.
const APP_BYTES: usize = 96;
const EDGE_BYTES: usize = 192;

pub struct Resolver {
    splits_environments: bool,
    callees: Callees,
    /// The number of requests of each app in the scope.
    pub requests: BTreeMap<AppId, u64>,
}

impl Query {
    /// Prepares to resolve the targets of some companions. `periods` has one period.
    pub(super) async fn resolver(
        &self,
        companions: &[AppFilter],
        scope: &Scope,
        periods: Spans,
        consistency: &Consistency,
    ) -> Result<Resolver, Error> {
        let mut resolver = Resolver {
            splits_environments: self.conditions().splits_environments(),
            callees: self.callees(companions, periods.hours(), consistency).await?,
            requests: BTreeMap::new(),
        };
        let mut pages =
            self.pages(Scan::new(filters(Some(scope), "", ""), periods, Reduction::Apps), consistency).await?;
        while let Some((page, _)) = pages.try_next().await? {
            resolver
                .requests
                .extend(page.series.iter().filter_map(|series| Some((series.app.clone(), series.of(0)?.count()))));
            self.reserve(resolver.bytes())?;
        }
        Ok(resolver)
    }

    /// Returns the targets of all apps, the busiest first.
    pub(crate) async fn edges(&self, hours: Range<Hour>, consistency: &Consistency) -> Result<Vec<Edge>, Error> {
        let period = Minute::of(hours.start)..Minute::of(hours.end);
        let periods = Spans(vec![period]);
        let companions: Vec<_> = filters(None, "", "").into_iter().map(AppFilter::calls).collect();
        let scan =
            Scan { routes: RouteFilter::Each, ..Scan::new(companions.clone(), periods.clone(), Reduction::Apps) };
        let mut pages = self.pages(scan, consistency).await?;
        let mut targets = Vec::new();
        while let Some((page, _)) = pages.try_next().await? {
            targets.extend(
                page.series
                    .into_iter()
                    .filter_map(|series| Some((Reverse(series.of(0)?.count()), series.app, series.route?))),
            );
            self.reserve(targets.len() * EDGE_BYTES)?;
        }
        if targets.is_empty() {
            return Ok(Vec::new());
        }
        let resolver = self.resolver(&companions, &Scope::all(), periods, consistency).await?;
        let resolve = move || {
            targets.sort_unstable();
            let edges = targets.into_iter().filter_map(|(_, companion, target)| {
                Some(Edge { caller: companion.owner(), apps: resolver.apps(&companion, &target)?, target })
            });
            edges.collect()
        };
        Ok(self.compute(resolve).await)
    }
}

impl Resolver {
    pub fn bytes(&self) -> usize {
        self.requests.len() * APP_BYTES
    }

    /// Returns the apps behind a target, which can be outside of the scope; `None` for a target that is not shown.
    pub fn apps(&self, companion: &AppId, target: &Route) -> Option<Vec<AppId>> {
        let apps = self.callees.of(companion, target);
        match apps[..] {
            [] if target.as_str() == OWN_APP_TARGET => None,
            [] => Some(match self.app_by_name(&companion.owner(), target.as_str()) {
                Some(app) => vec![app],
                None => self.callees.of_sidecar(companion, target),
            }),
            _ => Some(apps),
        }
    }

    /// Returns the app in the caller's environment that has requests and exactly the target's name, unless its namespace has another.
    fn app_by_name(&self, caller: &AppId, target: &str) -> Option<AppId> {
        let slash = caller.as_str().find('/').filter(|_| self.splits_environments);
        let (app, namespace) = spelled_app(target);
        let name = [slash.map_or("", |slash| &caller.as_str()[..=slash]), app].concat();
        let in_namespace = namespace.map(|namespace| format!("{namespace}/{app}"));
        if in_namespace.is_some_and(|other| other != name && self.requests.contains_key(other.as_str())) {
            return None;
        }
        self.requests.get_key_value(name.as_str()).map(|(app, _)| app.clone())
    }
}
