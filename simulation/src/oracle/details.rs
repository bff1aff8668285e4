//! The route, outcome and labels of each event.
//!
//! All follow from a hash of the event's time and value. So they take no random numbers from a client, and every attempt of a request
//! has the same body.

use crate::counts::Kind;
use std::fmt::Write;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The fields of an event, in which `#` stands for an ID, and the name that the cluster must give the route. There are only a few,
/// because each route adds stored rows, which take time to simulate.
pub const ROUTES: [(&str, &str); 3] = [
    (r#","method":"GET","route":"/cart/#""#, "GET /cart/{id}"),
    (r#","method":"post","route":"/cart/#/items?from=ad""#, "POST /cart/{id}/items"),
    (r#","route":"shop.Cart/Pay""#, "shop.Cart/Pay"),
];

/// An event without a route is this many times as likely as one with a particular route.
const WITHOUT_ROUTE: usize = 2;

/// The fields of an event, and the outcome and status that they stand for.
type Outcome = (&'static str, Kind, Option<u16>);

const NO_OUTCOME: Outcome = ("", Kind::Unknown, None);

const OUTCOMES: [Outcome; 8] = [
    (r#","error":false"#, Kind::Success, None),
    (r#","status":200"#, Kind::Success, Some(200)),
    (r#","status":200,"error":null"#, Kind::Success, Some(200)),
    (r#","status":404"#, Kind::Success, Some(404)),
    (r#","status":"500","error":false"#, Kind::Success, Some(500)),
    (r#","status":503"#, Kind::Failure, Some(503)),
    (r#","status":200,"error":"timeout""#, Kind::Failure, Some(200)),
    (r#","error":true"#, Kind::Failure, None),
];

/// The values of the label `version`.
pub const VERSIONS: [&str; 2] = ["1.5", "1.50"];

/// Half of an app's events have one of these, and the others have no labels.
const LABELS: [Labels; 4] = [
    Labels { version: Some(VERSIONS[0]), instance: Some("a") },
    Labels { version: Some(VERSIONS[1]), instance: Some("b") },
    Labels { version: Some(VERSIONS[0]), instance: None },
    Labels { version: None, instance: Some("b") },
];

/// The labels of an event.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Labels {
    /// The value of `version`.
    pub version: Option<&'static str>,
    /// The value of `instance`, which is also that of `region`.
    pub instance: Option<&'static str>,
}

/// What an event has besides its app, time and value.
#[derive(Debug, Clone, Copy)]
pub struct Details {
    route: Option<(&'static str, &'static str)>,
    outcome: Outcome,
    labels: Labels,
    id: u16,
}

/// Returns whether any events of this app have labels. Few apps do, because labels take time to simulate and room in the small entries
/// of a simulated log.
pub fn has_labels(app: &str) -> bool {
    app.ends_with(['0', '3'])
}

impl Details {
    /// Returns the details of an event. Apps whose names end in 2 or 6 have no outcomes, and those that end in 3 or 7 have no routes
    /// either. Those that end in 5 have successes and unknown outcomes. No app has both failures and unknown outcomes. Those would count as
    /// successes in a range that has a failure and at least ten of them for each success, so their meaning would depend on the query.
    pub fn of(app: &str, time_ms: u64, value_ns: u64) -> Details {
        let [route, outcome, low, high, labels, ..] = xxh3_64_with_seed(&value_ns.to_le_bytes(), time_ms).to_le_bytes();
        let route = ROUTES.get(usize::from(route) % (ROUTES.len() + WITHOUT_ROUTE)).copied();
        let outcome = OUTCOMES[usize::from(outcome) % OUTCOMES.len()];
        // A failure of 1 ns counts as 0 ms.
        let outcome = if value_ns == 1 { OUTCOMES[0] } else { outcome };
        let labels = LABELS.get(usize::from(labels) % (2 * LABELS.len())).copied();
        let labels = labels.filter(|_| has_labels(app)).unwrap_or_default();
        let details = Details { route, outcome, labels, id: u16::from_le_bytes([low, high]) };
        match app.bytes().last() {
            Some(b'2' | b'6') => Details { outcome: NO_OUTCOME, ..details },
            Some(b'3' | b'7') => Details { route: None, outcome: NO_OUTCOME, ..details },
            Some(b'5') if outcome.1 == Kind::Failure => Details { outcome: NO_OUTCOME, ..details },
            _ => details,
        }
    }

    /// Returns the name of the route.
    pub fn route(self) -> Option<&'static str> {
        self.route.map(|(_, name)| name)
    }

    /// Returns the ID that is sent in place of `{id}` in the route.
    pub fn id(self) -> u16 {
        self.id
    }

    /// Returns how the request ended.
    pub fn kind(self) -> Kind {
        self.outcome.1
    }

    /// Returns the status.
    pub fn status(self) -> Option<u16> {
        self.outcome.2
    }

    /// Returns the labels.
    pub fn labels(self) -> Labels {
        self.labels
    }

    /// Appends the fields to an unfinished JSON object, each after a comma.
    pub fn write(self, json: &mut String) {
        let route = self.route.map_or("", |(fields, _)| fields);
        match route.split_once('#') {
            Some((before, after)) => {
                // Writing to a String cannot fail.
                let _ = write!(json, "{before}{}{after}", self.id);
            }
            None => json.push_str(route),
        }
        json.push_str(self.outcome.0);
        let _ = match (self.labels.version, self.labels.instance) {
            (Some(version), Some(instance)) => {
                write!(json, r#","labels":{{"version":"{version}","instance":"{instance}","region":"{instance}"}}"#)
            }
            (Some(version), None) => write!(json, r#","labels":{{"version":"{version}"}}"#),
            (None, Some(instance)) => write!(json, r#","labels":{{"instance":"{instance}","region":"{instance}"}}"#),
            (None, None) => Ok(()),
        };
    }
}
