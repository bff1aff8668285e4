//! Sends the notifications of one receiver, at least once: a notification leaves the outbox only after it was sent. They are sent in
//! order, except to a [pager](State::next_for_pager).

use crate::deliveries::{Deliveries, PAUSE_MAX, PAUSE_MIN};
use crate::mail::Mailing;
use crate::outbox::PagerStep;
use crate::state::{Receiver, State};
use crate::views::NO_DESTINATION;
use cluster::environment::Backoff;
use cluster::planted;
use hourmark_detect::IncidentId;
use hourmark_notify::{Destination, Notification, SendError};
use std::collections::BTreeSet;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A wrong `Retry-After` must not silence a pager for long.
const RETRY_AFTER_MAX: Duration = Duration::from_mins(15);

/// The task of one receiver.
struct Delivery {
    shared: Deliveries,
    /// When the next heartbeat or repetition of the open incidents is due.
    repeat_at: Instant,
    /// How far a repetition has come that needs several messages.
    repeated: Option<IncidentId>,
    /// The size of batches from a rejection until the outbox is empty.
    reduced_batch_max: Option<usize>,
    /// The sequence number after the last batch. A retry ends there too, so that a webhook can recognize it by its ID.
    attempted_end: u64,
    /// The sequence numbers of the pages that were sent out of turn. A new leader sends them again.
    sent_early: BTreeSet<u64>,
    mailing: Mailing,
}

impl Deliveries {
    /// Serves the receiver with this name and ID until it is removed.
    pub async fn serve(self, name: String, id: u64) {
        let mut delivery = Delivery {
            shared: self,
            repeat_at: Instant::now(),
            repeated: None,
            reduced_batch_max: None,
            attempted_end: 0,
            sent_early: BTreeSet::new(),
            mailing: Mailing::default(),
        };
        let mut backoff = Backoff::new(PAUSE_MIN, PAUSE_MAX);
        let mut pause = PAUSE_MIN;
        loop {
            // The first pause lets a new leader apply the last deliveries of the previous one.
            sleep(pause).await;
            let state = delivery.shared.incidents.state();
            let Some(receiver) = state.receivers.get(&name).filter(|receiver| receiver.id == id) else { return };
            let began = Instant::now();
            let Err(error) = delivery.step(&state, receiver).await else {
                backoff.reset();
                let busy = receiver.recipient.destination.as_ref().filter(|_| receiver.pending() > 0);
                pause =
                    busy.map_or(PAUSE_MIN, |destination| destination.interval_min().saturating_sub(began.elapsed()));
                continue;
            };
            if receiver.failure.is_none() {
                tracing::warn!(receiver = %name, error = %error.message, "cannot deliver notifications");
            }
            pause = backoff.next_wait().max(error.retry_after.unwrap_or_default()).min(RETRY_AFTER_MAX);
        }
    }
}

impl Delivery {
    /// Sends at most one message.
    async fn step(&mut self, state: &State, receiver: &Receiver) -> Result<(), SendError> {
        if state.is_restored(self.shared.incidents.now()) {
            return Ok(());
        }
        let Some(destination) = &receiver.recipient.destination else {
            let outcome = Err(SendError { message: NO_DESTINATION.to_owned(), retry_after: None, is_rejected: false });
            self.shared.commit(receiver, &[], 0, &outcome).await;
            return outcome;
        };
        match destination {
            Destination::PagerDuty { .. } => return self.page(state, receiver, destination).await,
            Destination::Email(mail) => return self.mailing.step(&self.shared, state, receiver, mail).await,
            _ => {}
        }
        let mut batch = state.batch(receiver, self.reduced_batch_max.unwrap_or(destination.batch_max()));
        if matches!(destination, Destination::Webhook { .. }) && self.attempted_end > receiver.queue.start {
            batch.truncate((self.attempted_end - receiver.queue.start) as usize);
        }
        if batch.is_empty() {
            self.reduced_batch_max = None;
            return self.repeat(state, receiver, destination).await;
        }
        let end = receiver.queue.start + batch.len() as u64;
        self.attempted_end = end;
        if planted::has("acknowledges-before-sending") {
            self.shared.commit(receiver, &[], end, &Ok(())).await;
        }
        self.send(receiver, destination, &batch, end).await
    }

    async fn page(&mut self, state: &State, receiver: &Receiver, destination: &Destination) -> Result<(), SendError> {
        self.sent_early.retain(|sequence| receiver.queue.contains(sequence));
        let sequence = match state.next_for_pager(receiver, &self.sent_early) {
            None => return Ok(()),
            Some(PagerStep::Send(sequence)) => sequence,
            Some(PagerStep::DiscardBefore(end)) => {
                let id = receiver.id;
                self.shared.recorder.record(move |state| _ = state.dequeue(id, end)).await;
                return Ok(());
            }
        };
        let batch = [state.outbox[&receiver.outbox_key(sequence)].clone()];
        let end = if sequence == receiver.queue.start { sequence + 1 } else { 0 };
        let outcome = self.send(receiver, destination, &batch, end).await;
        if outcome.as_ref().err().is_none_or(|error| error.is_rejected) {
            self.sent_early.insert(sequence);
        }
        outcome
    }

    /// Sends a heartbeat, or the next part of the repeated incidents, if that is due.
    async fn repeat(&mut self, state: &State, receiver: &Receiver, destination: &Destination) -> Result<(), SendError> {
        let Some(interval) = destination.repeat_interval() else { return Ok(()) };
        let is_heartbeat = matches!(destination, Destination::Heartbeat { .. });
        let is_evaluating = self.shared.is_evaluating.load(Ordering::Relaxed);
        if Instant::now() < self.repeat_at || (is_heartbeat && !is_evaluating) {
            return Ok(());
        }
        let batch = state.repeats(receiver, self.repeated, destination.batch_max(), self.shared.incidents.now());
        // A leader that is cut off does not step down, but its rounds fail. It must not repeat incidents that its successor has closed.
        if !is_evaluating && !batch.is_empty() && !self.shared.incidents.confirm_state().await {
            return Ok(());
        }
        if is_heartbeat || !batch.is_empty() {
            self.send(receiver, destination, &batch, 0).await?;
        }
        self.repeated = batch.last().map(|notification| notification.incident.id);
        if self.repeated.is_none() {
            self.repeat_at = Instant::now() + interval;
        }
        Ok(())
    }

    /// `end` is the sequence number after the batch, or 0 if the batch is not from the front of the outbox.
    async fn send(
        &mut self,
        receiver: &Receiver,
        destination: &Destination,
        batch: &[Notification],
        end: u64,
    ) -> Result<(), SendError> {
        let mut batch = batch.to_vec();
        self.shared.complete(receiver, &mut batch).await;
        let outcome =
            self.shared.incidents.sender.send(destination, self.shared.incidents.dashboard_url(receiver), &batch).await;
        self.shared.metrics.deliveries.inc();
        self.shared.metrics.deliveries_failed.inc_by(u64::from(outcome.is_err()));
        let smaller = smaller_batch(destination, batch.len(), &outcome);
        self.reduced_batch_max = smaller.or(self.reduced_batch_max);
        self.shared.commit(receiver, &batch, if smaller.is_some() { 0 } else { end }, &outcome).await;
        outcome
    }
}

/// Returns the size at which to retry a rejected batch. A webhook may limit the size of a body, or reject only one of its entries.
fn smaller_batch(destination: &Destination, count: usize, outcome: &Result<(), SendError>) -> Option<usize> {
    let is_rejected = outcome.as_ref().is_err_and(|error| error.is_rejected);
    (is_rejected && count > 1 && matches!(destination, Destination::Webhook { .. })).then_some(count / 2)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_that_a_webhook_rejects_is_halved_until_it_has_one_notification() {
        let webhook = Destination::Webhook { url: String::new(), secret: String::new() };
        for (count, is_rejected, smaller) in
            [(100, true, Some(50)), (3, true, Some(1)), (1, true, None), (100, false, None)]
        {
            let outcome = Err(SendError { message: String::new(), retry_after: None, is_rejected });
            assert_eq!(smaller_batch(&webhook, count, &outcome), smaller);
        }
    }
}
