//! The row of a mute.

use super::enums::ProblemV1;
use super::plain::{PLAIN, open};
use crate::row::Row;
use crate::state::{Mute, MuteTarget};
use bytes::Bytes;
use hourmark_detect::Problem;
use hourmark_model::format::codec;
use serde::{Deserialize, Serialize};

const WITH_PROBLEM_AND_ROUTE: u8 = 2;

#[derive(Serialize, Deserialize)]
struct StoredProblem(#[serde(with = "ProblemV1")] Problem);

impl Row for Mute {
    fn encode(&self) -> Bytes {
        let Mute { target: target @ MuteTarget { apps, problem, route }, until, is_of_restore } = self;
        let v1 = (apps, until, is_of_restore);
        if target.is_whole() {
            return codec::seal_value(PLAIN, &v1);
        }
        codec::seal_value(WITH_PROBLEM_AND_ROUTE, &(v1, problem.map(StoredProblem), route))
    }

    fn decode(bytes: &[u8]) -> Result<Mute, codec::Error> {
        let ((apps, until, is_of_restore), problem, route) = match bytes.first() {
            Some(&WITH_PROBLEM_AND_ROUTE) => open(WITH_PROBLEM_AND_ROUTE, bytes)?,
            _ => (open(PLAIN, bytes)?, None::<StoredProblem>, None),
        };
        Ok(Mute { target: MuteTarget { apps, problem: problem.map(|stored| stored.0), route }, until, is_of_restore })
    }
}
