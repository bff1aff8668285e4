//! Turns the rejected records of one request into [losses](Loss).
//!
//! A record whose app, time or weight cannot be read takes it from its *neighbor*: the accepted event before it, or else the first one.
//! Without a neighbor, its time is the present, and a record without an app is nobody's loss, unless the writer
//! [assumes](crate::Sink::assume_neighbor) a neighbor.

use crate::reason::Reason;
use hourmark_model::domain::{
    AppId, CAUSE_LABEL, Details, EventTime, LOSSES_SUFFIX, LabelName, Loss, LossReason, Minute, Outcome, Weight,
    is_companion, owner_of,
};
use hourmark_model::format::BatchBuilder;
use std::collections::BTreeMap;

/// What is known about a rejected record.
#[derive(Clone, Copy, Default)]
pub struct Rejected<'a> {
    /// Empty if it is unknown.
    pub app: &'a str,
    /// When the request happened.
    pub time: Option<EventTime>,
    /// How many requests the record stands for.
    pub weight: Option<Weight>,
}

/// The losses of one request.
pub(crate) struct Losses {
    /// The time of a record without a neighbor.
    pub now: EventTime,
    /// The app of such a record, or nothing.
    pub assumed_app: String,
    requests: BTreeMap<Loss, u64>,
    /// The number of records that have no neighbor yet, by their app, minute, weight and reason.
    early: BTreeMap<(String, Option<Minute>, Option<u16>, LossReason), u64>,
}

/// The app, the time and the weight of an accepted event.
type Neighbor<'a> = Option<(&'a str, EventTime, Weight)>;

impl Losses {
    pub fn new(now: EventTime) -> Losses {
        Losses { now, assumed_app: String::new(), requests: BTreeMap::new(), early: BTreeMap::new() }
    }

    pub fn is_empty(&self) -> bool {
        self.requests.is_empty() && self.early.is_empty()
    }

    pub fn present(&self) -> Minute {
        Minute::at(self.now)
    }

    pub fn add(&mut self, loss: Loss, requests: u64) {
        let sum = self.requests.entry(loss).or_default();
        *sum = sum.saturating_add(requests);
    }

    /// Adds a record that was rejected after the events in `accepted`.
    pub fn add_rejected(&mut self, reason: Reason, record: Rejected<'_>, accepted: &BatchBuilder) {
        let (reason, time) = match reason {
            // The retention would have removed it anyway.
            Reason::Expired => return,
            // A clock that is ahead does not say when the request happened.
            Reason::TimestampInFuture => (LossReason::Time, None),
            Reason::TimestampOutOfRange => (LossReason::Time, record.time),
            _ => (LossReason::Invalid, record.time),
        };
        let app = if AppId::check(record.app).is_ok() { record.app } else { "" };
        let known = (app.to_owned(), time.map(Minute::at), record.weight.map(Weight::get), reason);
        match accepted.len().checked_sub(1) {
            Some(last) => self.add_beside(known, 1, accepted.event(last)),
            None => *self.early.entry(known).or_default() += 1,
        }
    }

    /// Returns the number of requests in each loss, and forgets them.
    pub fn take(&mut self, accepted: &BatchBuilder) -> BTreeMap<Loss, u64> {
        for (known, records) in std::mem::take(&mut self.early) {
            self.add_beside(known, records, accepted.event(0));
        }
        std::mem::take(&mut self.requests)
    }

    /// Adds records whose app, minute and weight are those of `neighbor`, unless they are given.
    pub fn add_beside(
        &mut self,
        (app, minute, weight, reason): (String, Option<Minute>, Option<u16>, LossReason),
        records: u64,
        neighbor: Neighbor<'_>,
    ) {
        let (its_app, its_time, its_weight) = neighbor.unwrap_or((self.assumed_app.as_str(), self.now, Weight::ONE));
        let app = if app.is_empty() { owner_of(its_app).to_owned() } else { app };
        if !app.is_empty() {
            let loss = Loss::new(app, minute.unwrap_or(Minute::at(its_time)), reason);
            self.add(loss, records.saturating_mul(weight.unwrap_or(its_weight.get()).into()));
        }
    }
}

/// Returns the first word of an unreadable line that is the app of an accepted event.
pub(crate) fn app_among_words<'a>(line: &'a [u8], accepted: &mut BatchBuilder) -> Option<&'a str> {
    let words = line.split(|byte| byte.is_ascii_whitespace() || b",;|\"=".contains(byte));
    words.filter_map(|word| str::from_utf8(word).ok()).find(|word| !is_companion(word) && accepted.has_app(word))
}

/// Charges each loss whose environment is unknown to all environments in which its app has accepted events.
pub(crate) fn in_each_environment(losses: BTreeMap<Loss, u64>, accepted: &BatchBuilder) -> BTreeMap<Loss, u64> {
    let mut names: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (name, _) in accepted.apps() {
        let without_environment = name.split_once('/').map(|(_, app)| app);
        without_environment.into_iter().chain([name]).for_each(|app| names.entry(app).or_default().push(name));
    }
    let mut charged = BTreeMap::new();
    for (loss, requests) in losses {
        for app in names.get(loss.app.as_str()).map_or(&[loss.app.as_str()][..], Vec::as_slice) {
            let sum: &mut u64 = charged.entry(Loss { app: (*app).to_owned(), ..loss.clone() }).or_default();
            *sum = sum.saturating_add(requests);
        }
    }
    charged
}

/// Adds the event that stands for a loss. It must follow all requests, because their apps are not checked once the builder knows them.
pub(crate) fn write(loss: &Loss, requests: u64, builder: &mut BatchBuilder) {
    builder.add(&format!("{}{LOSSES_SUFFIX}", loss.app), loss.minute.start(), Loss::value_of(requests));
    // Events without an outcome make a scan look for the app's failures.
    builder.describe_last(&Details { outcome: Outcome::new(None, Some(false)), ..Details::default() });
    builder.name_last(loss.reason.as_str());
    if loss.cause.is_some() || loss.instance.is_some() {
        let labels = [(CAUSE_LABEL, loss.cause), (LabelName::INSTANCE, loss.instance.as_deref())];
        let labels = builder.label_sets().number(labels.into_iter().filter_map(|(name, value)| Some((name, value?))));
        builder.label_last(labels);
    }
}

#[cfg(test)]
mod tests {
    use crate::{OptionStyle, Options, Sink};
    use hourmark_model::domain::EventTime;
    use hourmark_model::format::BatchBuilder;

    /// Returns the app, the minute and the number of each loss in a body.
    fn losses(body: &str, prepare: fn(&mut Sink<'_>)) -> Vec<String> {
        let plan = Options::new(OptionStyle::Parameters).recognise(body.as_bytes(), true).unwrap();
        let mut builder = BatchBuilder::default();
        let mut sink = Sink::unlimited(&mut builder);
        sink.keep_losses(EventTime(0), &|_| true);
        prepare(&mut sink);
        plan.layout.read(body.as_bytes(), &mut sink);
        sink.take_losses().iter().map(|(loss, requests)| format!("{} {} {requests}", loss.app, loss.minute)).collect()
    }

    #[test]
    fn a_row_with_other_columns_is_the_loss_of_its_own_app_and_time() {
        let valid = "2026-03-01T10:00:00Z,200,pay,30\n2026-03-01T10:00:00Z,200,web,30\n".repeat(5);
        for (row, lost) in [
            ("2026-03-01T11:05:00Z,500,pay", "pay 2026-03-01T11:05:00Z 1"),
            ("2026-03-01T11:05:00Z,pay,30", "pay 2026-03-01T11:05:00Z 1"),
            ("2026-03-01T11:05:00Z,500,new,1,000", "new 2026-03-01T11:05:00Z 1"),
            ("2026-03-01T11:05:00Z,200,pay,slow", "pay 2026-03-01T11:05:00Z 1"),
            ("500,pay,30", "pay 2026-03-01T10:00:00Z 1"),
        ] {
            assert_eq!(losses(&format!("timestamp,status,app,duration_ms\n{valid}{row}\n"), |_| {}), [lost], "{row}");
        }
    }

    #[test]
    fn a_line_without_its_environment_is_lost_in_each_one() {
        let start = r#"{"app_id":"pay","timestamp":"2026-03-01T10:00:00Z","response_time_ms""#;
        let line =
            |ms: i32, environment: &str| format!("{start}:{ms},\"labels\":{{\"environment\":\"{environment}\"}}}}\n");
        let valid = line(1, "production") + &line(1, "staging");
        let of = |rest: &str| losses(&format!("{valid}{rest}"), |sink| sink.split_environments());
        assert_eq!(of(&line(-1, "production")), ["production/pay 2026-03-01T10:00:00Z 1"]);
        assert_eq!(of(start), ["production/pay 2026-03-01T10:00:00Z 1", "staging/pay 2026-03-01T10:00:00Z 1"]);
    }
}
