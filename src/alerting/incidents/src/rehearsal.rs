//! Runs the evaluator and the announcements without a cluster, on any clock. The scoreboard uses it to see what a pager would get.

use crate::state::{Apps, Policy, Receiver, Recipient, State};
use crate::views::in_seconds;
use hourmark_admin_api::{ReceiverKind, Severity};
use hourmark_detect::{
    Acknowledgement, Error, Evaluator, Incident, IncidentId, Known, LatestRound, RollupSource, Vetoes,
};
use hourmark_model::domain::EventTime;
use hourmark_notify::{Destination, Event};

/// The records of a cluster with two pagers: one for all incidents, and one for the critical ones.
pub struct Rehearsal {
    state: State,
    evaluator: Evaluator,
    judges_harm: bool,
    vetoes: Vetoes,
    /// What the first pager has got.
    pub alerts: Vec<(EventTime, Incident)>,
    /// What the second pager has got.
    pub pages: Vec<(EventTime, Incident)>,
    /// The sum of the checked apps over all rounds.
    pub checked: usize,
    /// The same for the apps with a change that awaited its confirmation.
    pub watched: usize,
}

impl Rehearsal {
    /// Starts without incidents. The arguments are those of [`Known`].
    pub fn new(judges_harm: bool, vetoes: Vetoes) -> Rehearsal {
        let mut state = State { writes_bytes_max: usize::MAX, ..State::empty() };
        for (id, severity_min) in [(1, Severity::Warning), (2, Severity::Critical)] {
            let recipient = Recipient {
                kind: ReceiverKind::PagerDuty,
                host: String::new(),
                destination: Some(Destination::PagerDuty { url: String::new(), routing_key: String::new() }),
                apps: vec![Apps::all()],
                dashboard_url: None,
                wants_exemplars: false,
                policy: Policy { severity_min, reminder_ms: None },
            };
            state.receivers.put(&id.to_string(), Receiver::new(id, recipient));
        }
        Rehearsal {
            state,
            evaluator: Evaluator::default(),
            judges_harm,
            vetoes,
            alerts: Vec::new(),
            pages: Vec::new(),
            checked: 0,
            watched: 0,
        }
    }

    /// Runs a round, and collects its triggers. The time between two rounds never counts as an outage of the cluster.
    pub async fn round(&mut self, source: &dyn RollupSource, at: EventTime) -> Result<(), Error> {
        let known = Known { judges_harm: self.judges_harm, vetoes: self.vetoes.clone(), ..self.state.known(at) };
        let round = self.evaluator.round(source, at, &known).await?;
        self.checked += round.app_count as usize;
        self.watched += round.latest.as_ref().map_or(0, LatestRound::watched_count);
        self.state.apply(&round.changes, at);
        for (receiver, triggers) in self.state.receivers.rows().values().zip([&mut self.alerts, &mut self.pages]) {
            let mut pending = self.state.batch(receiver, usize::MAX);
            pending.retain(|notification| matches!(notification.event, Event::Opened | Event::Escalated));
            triggers.extend(pending.into_iter().map(|notification| (at, notification.incident)));
            self.state.dequeue(receiver.id, receiver.queue.end);
        }
        Ok(())
    }

    /// Returns the open and closed incidents.
    pub fn incidents(&self) -> impl Iterator<Item = &Incident> {
        self.state.incidents()
    }

    /// Acknowledges all open incidents.
    pub fn acknowledge(&mut self, at: EventTime) {
        let acknowledgement = Acknowledgement { at: in_seconds(at), ..Acknowledgement::default() };
        self.ids().into_iter().for_each(|id| self.state.acknowledge(&[id], &acknowledgement));
    }

    /// Closes all open incidents, as an operator who accepts them.
    pub fn dismiss(&mut self, at: EventTime) {
        self.ids().into_iter().for_each(|id| self.state.dismiss(id, at));
    }

    fn ids(&self) -> Vec<IncidentId> {
        self.incidents().map(|incident| incident.id).collect()
    }
}
