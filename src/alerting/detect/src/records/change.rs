//! What a round does to the records.

use crate::records::incident::Incident;

/// The new state of an incident.
#[derive(Debug, Clone, PartialEq)]
pub enum Change {
    /// The incident is new.
    Opened(Incident),
    /// The problem has become much worse.
    Escalated(Incident),
    /// The numbers have changed, or the cause has become known.
    Updated(Incident),
    /// The incident has ended.
    Closed(Incident),
}

impl Change {
    /// Returns the new record.
    pub fn incident(&self) -> &Incident {
        let (Change::Opened(incident)
        | Change::Escalated(incident)
        | Change::Updated(incident)
        | Change::Closed(incident)) = self;
        incident
    }

    /// Returns the new record.
    pub fn incident_mut(&mut self) -> &mut Incident {
        let (Change::Opened(incident)
        | Change::Escalated(incident)
        | Change::Updated(incident)
        | Change::Closed(incident)) = self;
        incident
    }
}
