//! Each outage has one incident, and a receiver learns of its opening and of its closing, and of no incident that is not recorded.
//!
//! Source: docs/start/guarantees.md, "Notifications".

use super::violation::Violation;
use serde::Deserialize;
use std::collections::BTreeSet;

/// An incident that the cluster lists.
#[derive(Debug, Deserialize)]
pub struct Incident {
    /// Its ID.
    pub id: String,
    /// Its app.
    pub app_id: String,
    /// `None` while it is open.
    pub until: Option<String>,
}

/// A notification that the receiver has accepted.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize)]
pub struct Notification {
    /// The ID of its incident.
    pub id: String,
    /// What has happened to the incident.
    pub event: String,
}

/// Checks the incidents and notifications of `apps`, each of which has had one outage and has recovered.
pub fn notified(apps: &[&str], recorded: &[Incident], received: &BTreeSet<Notification>) -> Result<(), Violation> {
    let violation = |detail: String| Err(Violation::new("notified", detail));
    for app in apps {
        let incidents: Vec<&Incident> = recorded.iter().filter(|incident| incident.app_id == *app).collect();
        let [Incident { id, until: Some(_), .. }] = incidents.as_slice() else {
            return violation(format!("{app} should have one closed incident, but has {incidents:?}"));
        };
        for event in ["opened", "closed"] {
            if !received.contains(&Notification { id: id.clone(), event: event.to_owned() }) {
                return violation(format!("the receiver was not notified that incident {id} of {app} was {event}"));
            }
        }
    }
    match received.iter().find(|notification| recorded.iter().all(|incident| incident.id != notification.id)) {
        Some(unknown) => violation(format!("incident {} was delivered, but is not recorded", unknown.id)),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(ids: &[&str], received: &[(&str, &str)]) -> Result<(), String> {
        let closed = |id: &str| Incident { id: id.into(), app_id: "shop".into(), until: Some(String::new()) };
        let recorded: Vec<Incident> = ids.iter().copied().map(closed).collect();
        let received = received.iter().map(|&(id, event)| Notification { id: id.into(), event: event.into() });
        notified(&["shop"], &recorded, &received.collect()).map_err(|violation| violation.detail)
    }

    #[test]
    fn lost_duplicated_and_unrecorded_incidents_are_seen() {
        let both = [("a", "opened"), ("a", "closed")];
        assert_eq!(check(&["a"], &both), Ok(()));
        assert!(check(&["a"], &both[1..]).unwrap_err().contains("was opened"));
        assert!(check(&["a"], &both[..1]).unwrap_err().contains("was closed"));
        assert!(check(&[], &[]).unwrap_err().contains("one closed incident"));
        assert!(check(&["a", "b"], &both).unwrap_err().contains("one closed incident"));
        assert!(check(&["a"], &[both[0], both[1], ("b", "opened")]).unwrap_err().contains("not recorded"));
    }
}
