//! What the sent events were: their apps, times and outcomes. `hourmark send` ends with a summary of them.
//!
//! They are counted from the batch of each body, so that the parsers do no additional work.

use super::encode::Encoded;
use hourmark_client::Receipt;
use hourmark_console::connection::Connection;
use hourmark_model::domain::{EventTime, MS_PER_MINUTE, Outcome, OutcomeKind, Weight};
use hourmark_model::format::Batch;
use hourmark_readers::{Layout, LeftOut};
use std::collections::BTreeMap;

/// Apps beyond this number are not told apart, which bounds the memory.
const APPS_MAX: usize = 100_000;

/// Up to this many apps are named.
const NAMED_MAX: usize = 5;

/// With fewer apps, single events are more likely a small sample than IDs in the names.
const SUSPICIOUS_APPS_MIN: usize = 20;

/// The counts for a body, or for a whole run.
#[derive(Debug, Default)]
pub struct Contents {
    events: u64,
    /// The number of events of each app.
    apps: BTreeMap<String, u64>,
    /// The earliest and the latest event time.
    times: Option<(EventTime, EventTime)>,
    /// The requests whose outcome is known. An event counts as often as its weight says.
    known: u64,
    failed: u64,
    has_environments: bool,
    left_out: BTreeMap<LeftOut, u64>,
}

impl Contents {
    /// Counts the events of a body.
    pub fn of(encoded: &Encoded) -> Contents {
        let mut contents = Contents { left_out: encoded.left_out.clone(), ..Contents::default() };
        let Ok(batch) = Batch::decode(&encoded.batch) else { return contents };
        contents.has_environments = batch.labels().has_environments();
        batch.for_each_app_with_details(|app, events, details| {
            contents.add_events(app, events.len() as u64);
            details.iter().for_each(|detail| contents.add_outcome(detail.outcome, detail.weight));
        });
        batch.times().min().into_iter().chain(batch.times().max()).for_each(|time| contents.add_time(time));
        contents
    }

    /// Removes the events that a node has rejected, for example for their time. `lines` are those of the body.
    pub fn without_rejected(self, receipt: &Receipt, lines: &[u8], layout: &Layout) -> Contents {
        if receipt.accepted + receipt.duplicate == self.events {
            return self;
        }
        let mut contents =
            Contents { left_out: self.left_out, has_environments: self.has_environments, ..Contents::default() };
        if receipt.accepted + receipt.duplicate == 0 {
            return contents;
        }
        layout.for_each_event(lines, &mut |line, event| {
            if receipt.errors.binary_search_by_key(&line, |error| error.line).is_err() {
                contents.add_events(event.app_id, 1);
                contents.add_outcome(event.details.outcome, event.details.weight);
                contents.add_time(event.time);
            }
        });
        contents
    }

    /// Adds the counts of another body.
    pub fn add(&mut self, other: Contents) {
        other.apps.iter().for_each(|(app, events)| self.add_events(app, *events));
        other.times.into_iter().flat_map(|(first, last)| [first, last]).for_each(|time| self.add_time(time));
        self.known += other.known;
        self.failed += other.failed;
        self.has_environments |= other.has_environments;
        other.left_out.into_iter().for_each(|(kind, count)| *self.left_out.entry(kind).or_default() += count);
    }

    /// One message for each kind of record that was left out.
    pub fn left_out(&self) -> impl Iterator<Item = String> + '_ {
        self.left_out.iter().map(|(kind, count)| {
            format!("{}{}", if kind.is_requested() { "" } else { "warning: " }, kind.describe(*count))
        })
    }

    /// The messages that describe the events, and say where to see them.
    pub fn summary(&self, connection: &Connection) -> Vec<String> {
        let Some((first, last)) = self.times else { return Vec::new() };
        let events = if self.events == 1 { "event" } else { "events" };
        let failures = match self.known {
            0 => String::new(),
            known => format!("; {} of {known} failed", self.failed),
        };
        let range = format!("from {} to {}", in_seconds(first), in_seconds(last));
        let mut messages = vec![format!("Sent {} {events} of {} {range}{failures}.", self.events, self.named_apps())];
        if self.has_environments {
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
        self.events += count;
        if let Some(events) = self.apps.get_mut(app) {
            *events += count;
        } else if self.apps.len() < APPS_MAX {
            self.apps.insert(app.to_owned(), count);
        }
    }

    fn add_outcome(&mut self, outcome: Outcome, weight: Weight) {
        let requests = u64::from(weight.get());
        self.known += requests * u64::from(outcome.kind().is_some());
        self.failed += requests * u64::from(outcome.kind() == Some(OutcomeKind::Error));
    }

    fn add_time(&mut self, time: EventTime) {
        let (first, last) = self.times.unwrap_or((time, time));
        self.times = Some((first.min(time), last.max(time)));
    }

    fn named_apps(&self) -> String {
        let names = || self.apps.keys().map(String::as_str).collect::<Vec<_>>().join(", ");
        match self.apps.len() {
            1 => format!("1 app ({})", names()),
            count @ ..=NAMED_MAX => format!("{count} apps ({})", names()),
            APPS_MAX => format!("at least {APPS_MAX} apps"),
            count => format!("{count} apps"),
        }
    }

    fn warning(&self) -> Option<String> {
        let mut singles = self.apps.iter().filter(|(_, events)| **events == 1);
        let count = singles.clone().count();
        let (example, _) = singles.next()?;
        (self.apps.len() >= SUSPICIOUS_APPS_MIN && 2 * count > self.apps.len()).then(|| {
            format!(
                "warning: {count} of the {} apps have a single event, such as {example:?}. If the names contain IDs, undo the \
                 import, and send it with --again and either --fixed-app NAME or --app FIELD. IDs in routes are grouped automatically.",
                self.apps.len()
            )
        })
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
    fn the_warning_needs_many_apps_of_which_most_have_one_event() {
        for (singles, others, is_warned) in [(19, 0, false), (20, 0, true), (30, 30, false), (31, 30, true)] {
            let mut contents = Contents::default();
            (0..singles + others)
                .for_each(|app: u64| contents.add_events(&app.to_string(), 1 + u64::from(app >= singles)));
            assert_eq!(contents.warning().is_some(), is_warned, "{singles} and {others}");
        }
    }
}
