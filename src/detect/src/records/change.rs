//! What a round does to the records.

use crate::records::incident::Incident;

/// The new state of an incident.
#[derive(Debug, Clone, PartialEq)]
pub enum Change {
    /// It is new.
    Opened(Incident),
    /// It has become much worse.
    Escalated(Incident),
    /// Its numbers have changed, or its cause has become known.
    Updated(Incident),
    /// It has ended.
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
