//! What clients sent and what they were answered, and so what the cluster must answer.
//!
//! An event is *acked*, *refused* (certainly not counted), or *unknown*: a failed call says nothing about its events.
//! Producers with an identity retry until they get an answer, so all their events are acked in the end ([`Ledger::shared`]).
//! What a careless client sent may stay unknown. It uses apps of its own, with values whose sum tells which requests were
//! counted ([`Markers`]).

mod account;
mod cells;
mod details;
mod markers;

pub use account::{Account, Seen, Tally};
pub use cells::{AppCells, Bounds, Cell, Cells};
pub use details::{Details, Labels, ROUTES, VERSIONS, has_labels};
pub use markers::{Markers, Outcome};

use std::collections::{BTreeMap, VecDeque};

/// What the apps begin with that are erased. The ledger has only their cells: their client knows what is left of them.
pub const ERASED_PREFIX: &str = "erased-";

/// The apps of the impatient operator, who checks them without the ledger, begin with this.
pub const COPY_PREFIX: &str = "copy-";

/// The apps of the annotator begin with this. They are not in the ledger.
pub const ANNOTATED_PREFIX: &str = "annotated-";

/// The apps of the tracer begin with this. They are not in the ledger.
pub const TRACED_PREFIX: &str = "traced-";

/// The prefix of the apps that get invalid lines.
pub const LOSSY_PREFIX: &str = "lossy-";

/// The apps that are counted from histograms begin with this. They are not in the ledger.
pub const METERED_PREFIX: &str = "metered-";

/// The apps that are read from Prometheus begin with this. They are not in the ledger.
pub const SCRAPED_PREFIX: &str = "scraped-";

/// The apps of the replayer begin with this. They are not in the ledger.
pub const REPLAYED_PREFIX: &str = "replayed-";

/// The prefix of the apps whose names are erased from every store.
pub const FORGOTTEN_PREFIX: &str = "forgotten-";

/// The prefix of the apps with which the janitor tries the cluster. Their events are sent without an identity, and are not checked.
pub const JANITOR_PREFIX: &str = "janitor-";

/// The apps of the on-call client begin with this. They are not in the ledger.
pub const OUTAGE_PREFIX: &str = "outage-";

/// The prefix of the apps whose teams acknowledge and mute incidents.
pub const TEAM_PREFIX: &str = "team-";

/// What the apps begin with that producers write to.
pub const SHARED_PREFIX: &str = "app-";

/// An app and an hour (hours since the Unix epoch).
pub type Key = (String, u64);

/// The events of one request: app, time in ms since the epoch, response time in ns. Their [`Details`] follow from these.
pub type Events = Vec<(String, u64, u64)>;

/// The hour in which a time lies.
pub fn hour_of(time_ms: u64) -> u64 {
    time_ms / 3_600_000
}

/// How many of the newest receipts are kept.
const RECEIPTS_MAX: usize = 32;

/// An ack, whose token a later read can name to see these events.
#[derive(Debug, Clone)]
pub struct Receipt {
    /// The token in the answer.
    pub token: String,
    /// What a read with this token must hold: the events of the request, and those acked before it was first sent.
    pub holds: BTreeMap<Key, Tally>,
}

/// Everything that clients know.
#[derive(Debug, Default)]
pub struct Ledger {
    /// Apps that several producers write to.
    pub shared: BTreeMap<Key, Account>,
    /// Apps of careless clients, each with its only hour.
    pub markers: BTreeMap<Key, Markers>,
    /// The events that producers have sent, by minute, route, labels and outcome.
    pub sent_cells: Cells,
    /// The same for acknowledged events, including those of the eraser that it has not erased.
    pub acked_cells: Cells,
    /// Number of acked events.
    pub acked_events: u64,
    /// The newest acks.
    pub receipts: VecDeque<Receipt>,
}

impl Ledger {
    /// Notes events that a producer is about to send.
    pub fn sent(&mut self, events: &Events) {
        for (app, time, value) in events {
            self.shared.entry((app.clone(), hour_of(*time))).or_default().sent.add(*value);
            self.sent_cells.add(app, *time, *value);
        }
    }

    /// What a read with the token of these events must hold, of their apps and hours. To be called before they are sent.
    pub fn up_to(&self, events: &Events) -> BTreeMap<Key, Tally> {
        let mut holds = BTreeMap::new();
        for (app, time, value) in events {
            let key = (app.clone(), hour_of(*time));
            let acked = self.shared.get(&key).map_or_else(Tally::default, |account| account.acked);
            holds.entry(key).or_insert(acked).add(*value);
        }
        holds
    }

    /// Keeps a receipt and drops the oldest if there are too many.
    pub fn keep(&mut self, receipt: Receipt) {
        self.receipts.push_back(receipt);
        if self.receipts.len() > RECEIPTS_MAX {
            self.receipts.pop_front();
        }
    }

    /// Notes that events were acked.
    pub fn acked(&mut self, events: &Events) {
        self.acked_events += events.len() as u64;
        for (app, time, value) in events {
            let account = self.shared.entry((app.clone(), hour_of(*time))).or_default();
            account.acked.add(*value);
            account.values.push(*value);
            self.acked_cells.add(app, *time, *value);
        }
    }

    /// Merges all hours of an app that producers write to.
    pub fn whole(&self, app: &str) -> Account {
        let mut whole = Account::default();
        self.hours_of(app).for_each(|account| whole.merge(account));
        whole
    }

    /// What was sent and acked for each app with the [`SHARED_PREFIX`], without the values.
    pub fn shared_apps(&self) -> BTreeMap<String, Account> {
        let mut apps = BTreeMap::<String, Account>::new();
        for ((app, _), hour) in self.shared.iter().filter(|((app, _), _)| app.starts_with(SHARED_PREFIX)) {
            let whole = apps.entry(app.clone()).or_default();
            whole.sent.merge(&hour.sent);
            whole.acked.merge(&hour.acked);
        }
        apps
    }

    /// The number of hours with acked events of an app that producers write to.
    pub fn hours_acked(&self, app: &str) -> u64 {
        self.hours_of(app).filter(|account| account.acked.count > 0).count() as u64
    }

    fn hours_of(&self, app: &str) -> impl Iterator<Item = &Account> {
        let hours = self.shared.range((app.to_owned(), 0)..=(app.to_owned(), u64::MAX));
        hours.map(|(_, account)| account)
    }

    /// All apps for which anything was sent.
    pub fn apps(&self) -> std::collections::BTreeSet<&str> {
        self.shared.keys().chain(self.markers.keys()).map(|(app, _)| app.as_str()).collect()
    }
}
