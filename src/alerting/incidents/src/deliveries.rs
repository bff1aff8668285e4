//! What the delivery tasks of all kinds of receivers share.

use crate::examples;
use crate::handle::Incidents;
use crate::recorder::Recorder;
use crate::state::{Receiver, State};
use crate::timeline;
use hourmark_metrics::IncidentMetrics;
use hourmark_notify::{Notification, SendError};
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;

/// How often an idle receiver looks for notifications, and the first pause after a failure.
pub const PAUSE_MIN: Duration = Duration::from_secs(1);
/// How late a receiver that has recovered may get its notifications.
pub const PAUSE_MAX: Duration = Duration::from_mins(1);

/// What the tasks of all receivers share.
#[derive(Clone)]
pub struct Deliveries {
    pub incidents: Incidents,
    pub metrics: IncidentMetrics,
    /// Whether the last round has succeeded.
    pub is_evaluating: Arc<AtomicBool>,
    pub recorder: Recorder,
}

impl Deliveries {
    /// Adds the pages and the examples, which are not stored.
    pub async fn complete(&self, receiver: &Receiver, batch: &mut [Notification]) {
        let state = self.incidents.state();
        for notification in batch.iter_mut().filter(|_| receiver.is_paged()) {
            notification.page = Some(state.page_of(notification, receiver));
        }
        if receiver.recipient.wants_exemplars {
            let links: Vec<String> = state.links.values().cloned().collect();
            examples::add(batch, &self.incidents.exemplars, &links, self.incidents.now()).await;
        }
    }

    /// Commits the outcome of a message with this batch. See [`State::record_attempt`].
    pub async fn commit(&self, receiver: &Receiver, batch: &[Notification], end: u64, outcome: &Result<(), SendError>) {
        let (id, outcome, now) = (receiver.id, outcome.clone(), self.incidents.now());
        let sent = timeline::sent(if outcome.is_ok() { batch } else { &[] });
        let record = move |state: &mut State| {
            state.record_attempt(id, end, &outcome, now);
            state.note_sent(&sent, now);
        };
        self.recorder.record(record).await;
    }
}
