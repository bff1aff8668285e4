//! Says which apps a target leads to: those that links have proven, or else the one that it spells out, or else those of its sidecar.

use super::callees::{Callees, spelled_app};
use crate::error::Error;
use crate::execute::Query;
use crate::request::Consistency;
use crate::scan::accumulator::Reduction;
use crate::scan::{Scan, filters};
use futures::TryStreamExt as _;
use futures::future::BoxFuture;
use hourmark_analysis::topology::Edge;
use hourmark_auth::Scope;
use hourmark_model::domain::{AppId, Hour, Minute, OWN_APP_TARGET, Route};
use hourmark_scan::{AppFilter, RouteFilter, Spans};
use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

/// The memory for the count of an app, and for an edge.
const APP_BYTES: usize = 96;
const EDGE_BYTES: usize = 192;

/// Each app that is read by its name takes a request to a leader, so beyond this many, all apps are read.
pub const NAMED_APPS_MAX: usize = 64;

pub struct Resolver {
    splits_environments: bool,
    callees: Callees,
    scope: Scope,
    periods: Spans,
    /// The apps whose requests have been read; `None` once those of all apps in the scope have.
    looked_up: Option<BTreeSet<String>>,
    /// The number of requests of those that have any.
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
        Ok(Resolver {
            splits_environments: self.conditions().splits_environments(),
            callees: self.callees(companions, periods.hours(), consistency).await?,
            scope: scope.clone(),
            periods,
            looked_up: Some(BTreeSet::new()),
            requests: BTreeMap::new(),
        })
    }

    /// Reads the requests of the apps with these names, unless the resolver has them.
    pub(super) async fn look_up(
        &self,
        resolver: &mut Resolver,
        names: Vec<String>,
        consistency: &Consistency,
    ) -> Result<(), Error> {
        let Some(looked_up) = &mut resolver.looked_up else { return Ok(()) };
        let new = names.into_iter().filter(|name| resolver.scope.has(name) && looked_up.insert(name.clone()));
        let mut apps: Vec<_> =
            new.filter_map(|name| AppId::new(&name).ok()).map(|app| AppFilter::named(&app)).collect();
        if looked_up.len() > NAMED_APPS_MAX {
            resolver.looked_up = None;
            apps = filters(Some(&resolver.scope), "", "");
        }
        let mut pages = self.pages(Scan::new(apps, resolver.periods.clone(), Reduction::Apps), consistency).await?;
        while let Some((page, _)) = pages.try_next().await? {
            let counts = page.series.iter().filter_map(|series| Some((series.app.clone(), series.of(0)?.count())));
            resolver.requests.extend(counts);
            self.reserve(resolver.bytes())?;
        }
        Ok(())
    }

    /// Returns the targets of all apps, the busiest first.
    pub fn edges<'a>(
        &'a self,
        hours: Range<Hour>,
        consistency: &'a Consistency,
    ) -> BoxFuture<'a, Result<Vec<Edge>, Error>> {
        Box::pin(async move {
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
            let mut resolver = self.resolver(&companions, &Scope::all(), periods, consistency).await?;
            let names =
                targets.iter().flat_map(|(_, companion, target)| resolver.needed_names(companion, target)).collect();
            self.look_up(&mut resolver, names, consistency).await?;
            let resolve = move || {
                targets.sort_unstable();
                let edges = targets.into_iter().filter_map(|(_, companion, target)| {
                    Some(Edge { caller: companion.owner(), apps: resolver.apps(&companion, &target)?, target })
                });
                edges.collect()
            };
            Ok(self.compute(resolve).await)
        })
    }
}

impl Resolver {
    pub fn bytes(&self) -> usize {
        self.requests.len() * APP_BYTES
    }

    /// Returns the names that must have been [looked up](Query::look_up) before a target is resolved.
    pub fn needed_names(&self, companion: &AppId, target: &Route) -> Vec<String> {
        if self.looked_up.is_none() || !self.callees.of(companion, target).is_empty() {
            return Vec::new();
        }
        let (name, in_namespace) = self.spelled_names(&companion.owner(), target.as_str());
        in_namespace.into_iter().chain([name]).collect()
    }

    /// Returns false if a target cannot lead to `app`, whatever a lookup of its names finds.
    pub fn may_lead_to(&self, companion: &AppId, target: &Route, app: &AppId) -> bool {
        self.spelled_names(&companion.owner(), target.as_str()).0 == app.as_str()
            || self.callees.of(companion, target).contains(app)
            || self.callees.of_sidecar(companion, target).contains(app)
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
        let (name, in_namespace) = self.spelled_names(caller, target);
        if in_namespace.is_some_and(|other| other != name && self.requests.contains_key(other.as_str())) {
            return None;
        }
        self.requests.get_key_value(name.as_str()).map(|(app, _)| app.clone())
    }

    /// Returns the name that a target spells out in the caller's environment, and the one in its own namespace.
    fn spelled_names(&self, caller: &AppId, target: &str) -> (String, Option<String>) {
        let slash = caller.as_str().find('/').filter(|_| self.splits_environments);
        let (app, namespace) = spelled_app(target);
        let name = [slash.map_or("", |slash| &caller.as_str()[..=slash]), app].concat();
        (name, namespace.map(|namespace| format!("{namespace}/{app}")))
    }
}
