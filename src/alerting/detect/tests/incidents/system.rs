//! Services that call each other, in which faults can be staged.

use super::{START, Shop};
use futures::FutureExt as _;
use hourmark_detect::{FindingView, check, page_summary, rank};
use hourmark_model::domain::{AppId, Label, Minute, Outcome, ResponseTime, Route};
use hourmark_scan::AppFilter;
use std::collections::{BTreeMap, BTreeSet};

/// Each handler with what it calls. A handler's name begins with its app's, and what is no handler is a database or an outside API, as
/// `TARGET` or `TARGET/OPERATION`. Requests begin at `gateway` and at `search`.
pub type Handlers = &'static [(&'static str, &'static [&'static str])];

#[derive(Clone, Copy, PartialEq)]
pub enum Fault {
    Slow,
    /// It fails before its calls.
    Throws,
    /// It fails after its calls.
    Fails,
    /// A call fails a third of the time.
    Flaky,
    Dead,
    Hangs,
    /// It lacks CPU, so that its calls seem slow to it.
    Starved,
    /// It ignores failed calls.
    Tolerant,
    /// It fails if a call takes over 300 ms.
    Impatient,
    /// A call fails before it has a span, as if there were no connection.
    Unreachable,
    /// A call is made, or an entry is requested, so many times.
    Repeated(usize),
}
use Fault::{Dead, Fails, Flaky, Hangs, Impatient, Repeated, Slow, Starved, Throws, Tolerant, Unreachable};

/// Each fault is at a handler, or at a call such as `payments>bank`. A fault of all calls to a target is at `>bank`.
pub type Faults<'a> = &'a [(&'a str, Fault)];

pub struct System {
    pub shop: Shop,
    handlers: Handlers,
    /// The apps that have this environment. The others are in production.
    staging: &'static [&'static str],
    minute: u32,
}

impl System {
    pub fn new(handlers: Handlers) -> System {
        System::with_staging(handlers, &[])
    }

    pub fn with_staging(handlers: Handlers, staging: &'static [&'static str]) -> System {
        System::with_history(handlers, staging, &[])
    }

    /// Returns a system for which the `faults` are usual.
    pub fn with_history(handlers: Handlers, staging: &'static [&'static str], faults: Faults<'_>) -> System {
        let mut system = System { shop: Shop::empty(), handlers, staging, minute: START - 40 };
        (0..40).for_each(|_| system.send(faults));
        system
    }

    pub fn live(mut self, minutes: u32, faults: Faults<'_>) -> System {
        for _ in 0..minutes {
            self.send(faults);
            self.shop.round(self.minute);
        }
        self
    }

    fn send(&mut self, faults: Faults<'_>) {
        for entry in ["gateway", "search"].repeat(60) {
            (0..repetitions(faults, entry)).for_each(|_| _ = self.serve(entry, faults));
        }
        self.minute += 1;
    }

    /// Returns the duration, and whether the request has failed.
    fn serve(&mut self, handler: &str, faults: Faults<'_>) -> (f64, bool) {
        let has = |place: &str, fault: Fault| faults.contains(&(place, fault));
        let delay = |is_delayed: bool| if is_delayed { 1000.0 } else { 0.0 };
        let mut ms = 20.0 * self.shop.log_normal(0.2) + delay(has(handler, Slow));
        let found = self.handlers.iter().find(|(name, _)| *name == handler && !has(handler, Dead));
        let Some((_, callees)) = found else { return (ms, has(handler, Dead)) };
        let app = AppId::new(handler.split('/').next().unwrap()).unwrap();
        let mut has_failed = has(handler, Throws);
        for callee in
            callees.iter().flat_map(|callee| [*callee].repeat(repetitions(faults, &format!("{handler}>{callee}"))))
        {
            let (target, operation) = callee.split_once('/').unzip();
            let target = target.unwrap_or(callee);
            let places = [
                format!("{handler}>{callee}"),
                format!("{handler}>{target}"),
                format!(">{callee}"),
                format!(">{target}"),
            ];
            let call_has = |fault: Fault| places.iter().any(|place| has(place, fault));
            has_failed |= call_has(Unreachable);
            if has_failed {
                break;
            }
            if has(callee, Hangs) {
                ms += 8000.0;
                break;
            }
            let (mut took, mut is_error) = self.serve(callee, faults);
            took += delay(call_has(Slow) || has(handler, Starved));
            is_error |= call_has(Fails) || (has(handler, Impatient) && took > 300.0);
            is_error |= call_has(Flaky) && self.shop.log_normal(1.0) > 1.54;
            self.record(&app.calls(), Some(target), operation.map(|name| ("operation", name)), took, is_error);
            ms += took;
            has_failed = is_error && !has(handler, Tolerant);
        }
        has_failed |= has(handler, Fails);
        let environment = if self.staging.contains(&app.as_str()) { "staging" } else { "production" };
        self.record(&app, None, Some(("environment", environment)), ms, has_failed);
        (ms, has_failed)
    }

    fn record(&mut self, app: &AppId, target: Option<&str>, label: Option<(&str, &str)>, ms: f64, is_error: bool) {
        let outcome = Outcome::new(Some(if is_error { 500 } else { 200 }), None);
        let target = target.and_then(Route::new);
        let label = label.map(|(name, value)| Label::new(name, value).unwrap());
        self.shop.memory.record(
            app,
            Minute(self.minute),
            target.as_ref(),
            label.as_slice(),
            ResponseTime((ms * 1e6) as u64),
            outcome,
        );
    }

    /// Returns the message of the only page.
    #[track_caller]
    pub fn message(&self) -> String {
        assert_eq!(self.pages().len(), 1, "{:?}", self.pages());
        let mut members = self.shop.known.incidents.clone();
        members.sort_by(|one, other| one.finding.by_precedence(&other.finding));
        let others: BTreeSet<AppId> = members.iter().map(|member| member.finding.app.clone()).collect();
        page_summary(&members[0], &Vec::from_iter(others.into_iter().filter(|app| *app != members[0].finding.app)))
    }

    /// Returns the origins and the apps of each page, open or not.
    pub fn pages(&self) -> Vec<String> {
        let mut pages: BTreeMap<_, [BTreeSet<String>; 2]> = BTreeMap::new();
        for incident in &self.shop.known.incidents {
            let [origins, apps] = pages.entry(incident.page_id()).or_default();
            let origin = FindingView::from(&incident.finding).origin;
            origins.extend(
                origin.map(|origin| origin.app_id + &origin.target.map_or(String::new(), |name| format!(">{name}"))),
            );
            apps.insert(incident.finding.app.to_string());
        }
        let mut texts =
            Vec::from_iter(pages.into_values().map(|sets| sets.map(|set| Vec::from_iter(set).join(" ")).join(": ")));
        texts.sort();
        texts
    }

    pub fn list(&self) -> Vec<FindingView> {
        let all = [AppFilter::all()];
        let report = check(&self.shop.memory, &all, Minute(self.minute).start(), &self.shop.known);
        let report = report.now_or_never().unwrap().unwrap();
        let findings =
            report.followed.into_iter().map(|incident| incident.finding).chain(report.findings).chain(report.bad_calls);
        rank(findings.map(|finding| (finding, None)).collect()).iter().map(|(finding, _)| finding.into()).collect()
    }
}

fn repetitions(faults: Faults<'_>, place: &str) -> usize {
    let count = faults.iter().find_map(|fault| match *fault {
        (own, Repeated(count)) if own == place => Some(count),
        _ => None,
    });
    count.unwrap_or(1)
}
