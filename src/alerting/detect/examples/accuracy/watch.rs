//! Runs the evaluator and keeps its incidents, as a cluster would.

use hourmark_detect::{Change, Evaluator, Finding, FindingView, Incident, Known, Vetoes};
use hourmark_detect_testing::Memory;
use hourmark_model::domain::{EventTime, MS_PER_HOUR};
use tokio::runtime::{Builder, Runtime};

/// How long the evaluator needs closed incidents.
const KNOWN_MS: u64 = 8 * 24 * MS_PER_HOUR;

/// An evaluator with its events.
pub struct Watch {
    /// The events so far.
    pub memory: Memory,
    /// All incidents, oldest first. Each has the finding with which it opened, and its closure.
    pub incidents: Vec<Incident>,
    known: Known,
    evaluator: Evaluator,
    runtime: Runtime,
}

impl Watch {
    /// Starts without events.
    pub fn start(vetoes: Vetoes) -> Watch {
        let runtime = Builder::new_current_thread().enable_time().build().expect("it needs no threads or sockets");
        Watch {
            memory: Memory::default(),
            incidents: Vec::new(),
            known: Known { vetoes, ..Known::default() },
            evaluator: Evaluator::default(),
            runtime,
        }
    }

    /// Runs a round and records its changes.
    pub fn round(&mut self, at: EventTime) {
        self.known.incidents.retain(|known| known.closure.is_none_or(|closure| at.0 < closure.closed.0 + KNOWN_MS));
        let round = self.runtime.block_on(self.evaluator.round(&self.memory, at, &self.known));
        for change in round.expect("scans of memory do not fail").changes {
            let incident = change.incident();
            self.known.incidents.retain(|known| known.id != incident.id);
            self.known.incidents.push(incident.clone());
            if matches!(change, Change::Opened(_)) {
                self.incidents.push(incident.clone());
            } else {
                let opened = self.incidents.iter_mut().rfind(|opened| opened.id == incident.id);
                opened.expect("an incident opens before it changes").closure = incident.closure;
            }
        }
    }
}

/// Describes an incident in one line, with its names escaped.
pub fn describe(incident: &Incident) -> String {
    let Finding { cause, scope, criterion, .. } = &incident.finding;
    let summary = FindingView::from(&incident.finding).summary;
    let ending =
        incident.closure.map_or("still open".to_owned(), |closure| format!("{:?} {}", closure.ending, closure.closed));
    format!("opened {}, {ending}: {summary:?}, cause {cause:?}, scope {scope:?}, {criterion:?}", incident.opened)
}
