//! The route and outcome of each event.
//!
//! Both follow from a hash of the event's time and value. So they take no random numbers from a client, and every attempt of a request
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
    NO_OUTCOME,
    (r#","status":200"#, Kind::Success, Some(200)),
    (r#","status":200,"error":null"#, Kind::Success, Some(200)),
    (r#","status":404"#, Kind::Success, Some(404)),
    (r#","status":"500","error":false"#, Kind::Success, Some(500)),
    (r#","status":503"#, Kind::Failure, Some(503)),
    (r#","status":200,"error":"timeout""#, Kind::Failure, Some(200)),
    (r#","error":true"#, Kind::Failure, None),
];

/// What an event has besides its app, time and value.
#[derive(Debug, Clone, Copy)]
pub struct Details {
    route: Option<(&'static str, &'static str)>,
    outcome: Outcome,
    id: u16,
}

impl Details {
    /// Returns the details of an event. Apps whose names end in 2 or 6 have no outcomes, and those that end in 3 or 7 have no routes
    /// either.
    pub fn of(app: &str, time_ms: u64, value_ns: u64) -> Details {
        let [route, outcome, low, high, ..] = xxh3_64_with_seed(&value_ns.to_le_bytes(), time_ms).to_le_bytes();
        let route = ROUTES.get(usize::from(route) % (ROUTES.len() + WITHOUT_ROUTE)).copied();
        let outcome = OUTCOMES[usize::from(outcome) % OUTCOMES.len()];
        let details = Details { route, outcome, id: u16::from_le_bytes([low, high]) };
        match app.bytes().last() {
            Some(b'2' | b'6') => Details { outcome: NO_OUTCOME, ..details },
            Some(b'3' | b'7') => Details { route: None, outcome: NO_OUTCOME, ..details },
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
    }
}
