//! The row of an objective.

use super::plain::{PLAIN, open};
use crate::row::Row;
use bytes::Bytes;
use hourmark_detect::{Objective, ObjectiveTarget};
use hourmark_model::format::codec;

const WITH_ENVIRONMENT: u8 = 2;

impl Row for Objective {
    fn encode(&self) -> Bytes {
        let Objective { target: ObjectiveTarget { app, is_prefix, route, environment }, percent, below } = self;
        let v1 = (app, is_prefix, route, percent, below);
        match environment {
            Some(_) => codec::seal_value(WITH_ENVIRONMENT, &(v1, environment)),
            None => codec::seal_value(PLAIN, &v1),
        }
    }

    fn decode(bytes: &[u8]) -> Result<Objective, codec::Error> {
        let ((app, is_prefix, route, percent, below), environment) = match bytes.first() {
            Some(&WITH_ENVIRONMENT) => open(WITH_ENVIRONMENT, bytes)?,
            _ => (open(PLAIN, bytes)?, None),
        };
        Ok(Objective { target: ObjectiveTarget { app, is_prefix, route, environment }, percent, below })
    }
}
