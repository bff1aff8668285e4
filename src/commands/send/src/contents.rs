//! What the sent events were: their apps, times and outcomes. `hourmark send` ends with a summary of them.
//!
//! They are counted from the columns of each body before these are encoded, so that the parsers do no additional work.

use hashbrown::HashTable;
use hourmark_client::Receipt;
use hourmark_console::connection::Connection;
use hourmark_model::domain::{EventTime, Hour, MS_PER_MINUTE, Outcome, OutcomeKind, Weight};
use hourmark_model::format::BatchBuilder;
use hourmark_readers::{Layout, LeftOutSummary};
use std::ops::Range;
use xxhash_rust::xxh3::xxh3_64;

/// Apps beyond this number are not told apart, which bounds the memory.
const APPS_MAX: usize = 100_000;

/// Up to this many apps are named.
const NAMED_MAX: usize = 5;

/// With fewer apps, single events are more likely a small sample than IDs in the names.
const SUSPICIOUS_APPS_MIN: usize = 20;

/// The counts for a body.
#[derive(Debug, Default)]
pub struct Contents {
    /// The names of the apps, concatenated. A body can have thousands, so they share one allocation.
    names: String,
    /// The position of an app in `names`, and a number of its events. An app may be listed more than once.
    apps: Vec<(Range<usize>, u64)>,
    counts: Counts,
}

/// The counts for a whole run.
#[derive(Debug, Default)]
pub struct RunContents {
    /// The number of events of each app.
    apps: HashTable<(String, u64)>,
    counts: Counts,
}

/// The counts over all apps.
#[derive(Debug, Default)]
struct Counts {
    events: u64,
    /// The earliest and the latest event time.
    times: Option<(EventTime, EventTime)>,
    hours: HourSet,
    /// The requests whose outcome is known. An event counts as often as its weight says.
    known: u64,
    failed: u64,
    /// Whether a body had both new events and duplicates. Its receipt does not say which are which.
    has_mixed_body: bool,
    has_environments: bool,
    left_out: LeftOutSummary,
}

/// The hours that have events, modulo 1,024. Over a longer time, it has further hours too. An exact set would slow the parsers down.
#[derive(Debug, Default, Clone, Copy)]
pub struct HourSet([u64; 16]);

impl HourSet {
    /// Adds the hours of another set.
    pub fn add(&mut self, other: HourSet) {
        self.0.iter_mut().zip(other.0).for_each(|(own, other)| *own |= other);
    }

    /// Returns whether an hour may have events.
    pub fn has(&self, hour: Hour) -> bool {
        let (word, bit) = self.place(hour);
        self.0[word] & bit != 0
    }

    fn insert(&mut self, hour: Hour) {
        let (word, bit) = self.place(hour);
        self.0[word] |= bit;
    }

    fn place(&self, Hour(hour): Hour) -> (usize, u64) {
        ((hour / u64::BITS) as usize % self.0.len(), 1 << (hour % u64::BITS))
    }
}

impl Contents {
    /// Counts the events of a body.
    pub fn of(events: &BatchBuilder) -> Contents {
        let mut counts = Counts { has_environments: events.labels().has_environments(), ..Counts::default() };
        events.details().iter().for_each(|detail| counts.add_outcome(detail.outcome, detail.weight));
        events.times().for_each(|time| counts.add_time(time));
        let mut contents = Contents { counts, ..Contents::default() };
        events.apps().for_each(|(app, count)| contents.add_events(app, count.into()));
        contents
    }

    /// Sets how many records of each kind are not requests.
    pub fn with_left_out(mut self, left_out: LeftOutSummary) -> Contents {
        self.counts.left_out = left_out;
        self
    }

    /// Removes the events that a node has rejected, for example for their time. `lines` are those of the body.
    pub fn without_rejected(self, receipt: &Receipt, lines: &[u8], layout: &Layout) -> Contents {
        if receipt.accepted + receipt.duplicate == self.counts.events {
            return self;
        }
        let mut contents = Contents::default();
        contents.counts.left_out = self.counts.left_out;
        contents.counts.has_environments = self.counts.has_environments;
        if receipt.accepted + receipt.duplicate == 0 {
            return contents;
        }
        layout.for_each_event(lines, &mut |line, event| {
            if receipt.errors.binary_search_by_key(&line, |error| error.line).is_err() {
                contents.add_events(event.app_id, 1);
                contents.counts.add_outcome(event.details.outcome, event.details.weight);
                contents.counts.add_time(event.time);
            }
        });
        contents
    }

    /// Removes the events that were counted before.
    pub fn without_duplicates(mut self, receipt: &Receipt) -> Contents {
        if receipt.accepted == 0 {
            return Contents::default().with_left_out(self.counts.left_out);
        }
        self.counts.events = receipt.accepted;
        self.counts.has_mixed_body = receipt.duplicate > 0;
        self
    }

    /// Returns the names of its apps, possibly with repetitions.
    pub fn apps(&self) -> impl Iterator<Item = &str> {
        self.apps.iter().map(|(name, _)| &self.names[name.clone()])
    }

    /// Returns the earliest and the latest event time.
    pub fn times(&self) -> Option<(EventTime, EventTime)> {
        self.counts.times
    }

    /// Returns the hours of its events.
    pub fn hours(&self) -> HourSet {
        self.counts.hours
    }

    /// Returns whether an event has a label by which a cluster may rename its app.
    pub fn has_environments(&self) -> bool {
        self.counts.has_environments
    }

    fn add_events(&mut self, app: &str, count: u64) {
        let start = self.names.len();
        self.names.push_str(app);
        self.apps.push((start..self.names.len(), count));
        self.counts.events += count;
    }
}

impl RunContents {
    /// Adds the counts of a body.
    pub fn add(&mut self, body: Contents) {
        for (name, events) in body.apps {
            self.add_events(&body.names[name], events);
        }
        self.counts.add(body.counts);
    }

    /// One message for each kind of record that was left out.
    pub fn left_out(&self) -> impl Iterator<Item = String> + '_ {
        self.counts.left_out.messages("")
    }

    /// The messages that describe the new events, and say where to see them.
    pub fn summary(&self, connection: &Connection) -> Vec<String> {
        let Some((first, last)) = self.counts.times else { return Vec::new() };
        let events = if self.counts.events == 1 { "event" } else { "events" };
        let failures = match self.counts.known {
            known if known == 0 || self.counts.has_mixed_body => String::new(),
            known => format!("; {} of {known} failed", self.counts.failed),
        };
        let range = format!("from {} to {}", in_seconds(first), in_seconds(last));
        let mut messages =
            vec![format!("Sent {} {events} of {} {range}{failures}.", self.counts.events, self.named_apps())];
        if self.counts.has_environments {
            // A key that can only write cannot read the setting.
            let note = "If the cluster splits environments, events with that label count for ENVIRONMENT/APP.";
            messages.push(note.to_owned());
        }
        messages.extend(self.warning());
        let top =
            format!("hourmark top --from {} --to {}", in_seconds(first.hour().start()), in_seconds(last.hour().end()));
        let link = dashboard_link(connection.servers().first().map_or("", String::as_str), first, last);
        messages.push(format!(
            "To see the results, open the dashboard or run the command:\n  {link}\n  {top}{}",
            connection.flags()
        ));
        messages
    }

    fn add_events(&mut self, app: &str, count: u64) {
        let hash = xxh3_64(app.as_bytes());
        if let Some((_, events)) = self.apps.find_mut(hash, |(name, _)| name == app) {
            *events += count;
        } else if self.apps.len() < APPS_MAX {
            self.apps.insert_unique(hash, (app.to_owned(), count), |(name, _)| xxh3_64(name.as_bytes()));
        }
    }

    fn named_apps(&self) -> String {
        let names = || {
            let mut names: Vec<_> = self.apps.iter().map(|(name, _)| name.as_str()).collect();
            names.sort_unstable();
            names.join(", ")
        };
        match self.apps.len() {
            1 => format!("1 app ({})", names()),
            count @ ..=NAMED_MAX => format!("{count} apps ({})", names()),
            APPS_MAX => format!("at least {APPS_MAX} apps"),
            count => format!("{count} apps"),
        }
    }

    fn warning(&self) -> Option<String> {
        let singles = || self.apps.iter().filter(|(_, events)| *events == 1);
        let count = singles().count();
        let (example, _) = singles().min()?;
        (self.apps.len() >= SUSPICIOUS_APPS_MIN && 2 * count > self.apps.len()).then(|| {
            format!(
                "warning: {count} of the {} apps have a single event, such as {example:?}. If the names contain IDs, undo the \
                 import, and send it with --again and either --fixed-app NAME or --app FIELD. IDs in routes are grouped automatically.",
                self.apps.len()
            )
        })
    }
}

impl Counts {
    fn add(&mut self, other: Counts) {
        self.events += other.events;
        other.times.into_iter().flat_map(|(first, last)| [first, last]).for_each(|time| self.add_time(time));
        self.known += other.known;
        self.failed += other.failed;
        self.has_mixed_body |= other.has_mixed_body;
        self.has_environments |= other.has_environments;
        self.left_out.add(other.left_out);
    }

    fn add_outcome(&mut self, outcome: Outcome, weight: Weight) {
        let requests = u64::from(weight.get());
        self.known += requests * u64::from(outcome.kind().is_some());
        self.failed += requests * u64::from(outcome.kind() == Some(OutcomeKind::Error));
    }

    fn add_time(&mut self, time: EventTime) {
        let (first, last) = self.times.unwrap_or((time, time));
        self.hours.insert(time.hour());
        self.times = Some((first.min(time), last.max(time)));
    }
}

/// `2026-11-22T20:15:03Z`.
fn in_seconds(time: EventTime) -> String {
    EventTime(time.0 - time.0 % 1000).to_string().replace(".000Z", "Z")
}

/// The address of the dashboard for the minutes from `first` to `last`, without the user name and password that `server` may have.
fn dashboard_link(server: &str, first: EventTime, last: EventTime) -> String {
    let server = server.trim();
    let (scheme, rest) = server.split_once("://").unwrap_or(("http", server));
    let place = rest.rsplit('@').next().unwrap_or(rest).trim_end_matches('/');
    let from = EventTime(first.0 - first.0 % MS_PER_MINUTE);
    let to = EventTime(last.0 - last.0 % MS_PER_MINUTE + MS_PER_MINUTE);
    format!("{scheme}://{place}/#from={}&to={}", in_seconds(from), in_seconds(to))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_link_has_no_password() {
        let link = |server| dashboard_link(server, EventTime(0), EventTime(1));
        assert!(link("https://me:p@ss@proxy/hourmark/").starts_with("https://proxy/hourmark/#"));
        assert!(link("node:3600").starts_with("http://node:3600/#"));
    }

    #[test]
    fn only_the_new_events_of_a_body_count() {
        let mut run = RunContents::default();
        for (app, accepted) in [("old", 0), ("mixed", 4), ("new", 10)] {
            let mut body = Contents::default();
            body.add_events(app, 10);
            let duplicate = 10 - accepted;
            let receipt = Receipt { accepted, duplicate, ..Receipt::default() };
            run.add(body.without_duplicates(&receipt));
        }
        assert_eq!((run.counts.events, run.named_apps()), (14, "2 apps (mixed, new)".to_owned()));
    }

    #[test]
    fn the_warning_needs_many_apps_of_which_most_have_one_event() {
        for (singles, others, is_warned) in [(19, 0, false), (20, 0, true), (30, 30, false), (31, 30, true)] {
            let mut contents = RunContents::default();
            (0..singles + others)
                .for_each(|app: u64| contents.add_events(&app.to_string(), 1 + u64::from(app >= singles)));
            assert_eq!(contents.warning().is_some(), is_warned, "{singles} and {others}");
        }
    }
}
