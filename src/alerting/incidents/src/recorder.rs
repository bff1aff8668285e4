//! Commits the outcomes of many deliveries together. With a commit each, hundreds of receivers would mostly conflict with each other.

use crate::handle::Incidents;
use crate::state::State;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep;

/// The pause before a failed commit is tried again.
const RETRY_PAUSE: Duration = Duration::from_secs(1);

type Transition = Box<dyn Fn(&mut State) + Send + Sync>;

/// Takes transitions. The queue is bounded by the number of receivers, because each waits for its commit. Cheap to clone.
#[derive(Clone)]
pub struct Recorder(mpsc::UnboundedSender<(Transition, oneshot::Sender<()>)>);

impl Recorder {
    /// Returns a recorder, and the task that commits for it.
    pub fn new(incidents: Incidents) -> (Recorder, impl Future<Output = ()> + Send + 'static) {
        let (sender, mut receiver) = mpsc::unbounded_channel();
        let task = async move {
            let mut batch = Vec::new();
            while receiver.recv_many(&mut batch, usize::MAX).await > 0 {
                let (transitions, waiting): (Vec<Transition>, Vec<oneshot::Sender<()>>) = batch.drain(..).unzip();
                commit(&incidents, &transitions).await;
                // A receiver may have been removed meanwhile.
                waiting.into_iter().for_each(|done| _ = done.send(()));
            }
        };
        (Recorder(sender), task)
    }

    /// Returns when the transition is committed, or when this node no longer leads.
    pub async fn record(&self, transition: impl Fn(&mut State) + Send + Sync + 'static) {
        let (done, committed) = oneshot::channel();
        if self.0.send((Box::new(transition), done)).is_ok() {
            let _ = committed.await;
        }
    }
}

/// Retries for as long as this node leads, because giving up would send the messages again.
async fn commit(incidents: &Incidents, transitions: &[Transition]) {
    let apply = |state: &mut State| {
        for transition in transitions {
            if !state.is_commit_full() {
                transition(state);
            }
        }
    };
    while let Err(error) = incidents.change(&apply).await {
        tracing::debug!(%error, "cannot record deliveries at the moment");
        sleep(RETRY_PAUSE).await;
    }
}
