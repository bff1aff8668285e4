//! The row of an objective.

use super::plain::{PLAIN, open};
use crate::row::Row;
use bytes::Bytes;
use hourmark_detect::{Objective, ObjectiveTarget};
use hourmark_model::format::codec;
use hourmark_model::schedule::Schedule;

const WITH_ENVIRONMENT: u8 = 2;
const WITH_SERVICE_HOURS: u8 = 3;

impl Row for Objective {
    fn encode(&self) -> Bytes {
        let Objective { target: ObjectiveTarget { app, is_prefix, route, environment }, percent, below, service_hours } =
            self;
        let v1 = (app, is_prefix, route, percent, below);
        if let Some(Schedule { hours, days, zone }) = service_hours {
            let texts = [hours.to_string(), days.to_string(), zone.to_string()];
            return codec::seal_value(WITH_SERVICE_HOURS, &((v1, environment), texts));
        }
        match environment {
            Some(_) => codec::seal_value(WITH_ENVIRONMENT, &(v1, environment)),
            None => codec::seal_value(PLAIN, &v1),
        }
    }

    fn decode(bytes: &[u8]) -> Result<Objective, codec::Error> {
        let (((app, is_prefix, route, percent, below), environment), service_hours) = match bytes.first() {
            Some(&WITH_SERVICE_HOURS) => open(WITH_SERVICE_HOURS, bytes).map(|(v2, texts)| (v2, schedule(texts)))?,
            Some(&WITH_ENVIRONMENT) => (open(WITH_ENVIRONMENT, bytes)?, None),
            _ => ((open(PLAIN, bytes)?, None), None),
        };
        Ok(Objective { target: ObjectiveTarget { app, is_prefix, route, environment }, percent, below, service_hours })
    }
}

/// Only a later release can store a zone that this one lacks. An error would stop the node, so the objective then counts all hours
/// here, and is listed that way.
fn schedule([hours, days, zone]: [String; 3]) -> Option<Schedule> {
    Some(Schedule { hours: hours.parse().ok()?, days: days.parse().ok()?, zone: zone.parse().ok()? })
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::format::golden;

    #[test]
    fn version_3_is_stable() {
        let target = ObjectiveTarget { app: "a".to_owned(), is_prefix: false, route: None, environment: None };
        let service_hours =
            Schedule::new("22-6".parse().ok(), "mon-fri".parse().ok(), "Europe/Berlin".parse().unwrap());
        let objective = Objective { target, percent: 99.0, below: None, service_hours };
        golden::check("objective-v3", &objective.encode());
        assert_eq!(Objective::decode(&golden::read("objective-v3")).unwrap(), objective);
    }
}
