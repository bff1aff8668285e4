//! Counts some samples in rounds: each loads points, subtracts them, and stores the result unless another writer was faster.

use super::subtraction::{Round, Skipped, Subtraction};
use crate::histograms::Flaw;
use crate::histograms::division::Division;
use crate::histograms::export::Piece;
use crate::rules::Rules;
use hourmark_ingest::intake::{Subtracted, catching_panics};
use hourmark_ingest::{AppendError, Error, Intake, Permit, Replica, Source as _};
use hourmark_model::domain::LossReason;
use hourmark_model::format::{Address, PointsChange, SourceId};
use std::collections::BTreeSet;
use std::sync::Arc;

/// A round is rejected only if another one was accepted meanwhile, so this many in a row mean that something else is wrong.
const REJECTED_ROUNDS_MAX: u32 = 8;

/// The addresses of one round. Each takes memory until its points are stored.
const ROUND_ADDRESSES_MAX: usize = 1024;

const OUTDATED: &str = "the stored points of these histograms keep changing, or their source was paused";

/// The samples of an export, or of some scrapes.
pub trait Samples: Send + Sync + 'static {
    /// Gives a subtraction the samples that it [takes](Subtraction::takes), those of each address in their order.
    fn add_to(&self, subtraction: &mut Subtraction<'_>) -> Result<(), Error>;
}

/// The counting of some samples. It can be dropped and repeated at any time.
pub struct Counting<'a> {
    intake: &'a Intake,
    rules: Arc<Rules>,
    samples: Arc<dyn Samples>,
    /// The permit that holds the samples. Each round has another one of the same key.
    permit: &'a Permit,
    source: Option<(SourceId, u64)>,
    /// The addresses that are not finished.
    pending: BTreeSet<Address>,
    rejected_rounds: u32,
    /// What the rounds so far have stored.
    pub counted: Counted,
}

/// What some samples have added.
#[derive(Debug, Default)]
pub struct Counted {
    /// The requests that count.
    pub accepted: u64,
    /// The others, for each point that has any.
    pub skipped: Vec<Skipped>,
}

impl<'a> Counting<'a> {
    /// Begins to count the samples of these addresses. `source` is the one that has read them, with its revision.
    pub fn new(
        intake: &'a Intake,
        rules: Rules,
        (samples, addresses): (Arc<dyn Samples>, BTreeSet<Address>),
        permit: &'a Permit,
        source: Option<(SourceId, u64)>,
    ) -> Counting<'a> {
        let (rules, counted) = (Arc::new(rules), Counted::default());
        Counting { intake, rules, samples, permit, source, pending: addresses, rejected_rounds: 0, counted }
    }

    /// Returns the next round; `None` if all samples have counted. The caller must store its [bounds](Round::widened), and then the round.
    pub async fn next_round(&mut self) -> Result<Option<Round>, Error> {
        if self.pending.is_empty() {
            return Ok(None);
        }
        let replica = if self.rejected_rounds == 0 { Replica::Nearest } else { Replica::Leader };
        let addresses = Vec::from_iter(self.pending.iter().copied().take(ROUND_ADDRESSES_MAX));
        let values = self.intake.load_points(addresses, replica).await?;
        let times = [self.intake.points_time(), self.intake.time_limits().latest];
        let (rules, samples) = (self.rules.clone(), self.samples.clone());
        let subtract = move |_: &mut Permit| {
            catching_panics(|| {
                let subtraction = Subtraction::new(&rules, times, values);
                let mut subtraction = subtraction.map_err(|error| AppendError::Unavailable(error.to_string()))?;
                samples.add_to(&mut subtraction)?;
                Ok(subtraction.finish())
            })
        };
        Ok(Some(self.intake.prepare(self.admit(0)?, subtract).await?.0))
    }

    /// Stores a round. The addresses of a partition that rejects it stay for the next one.
    pub async fn store(&mut self, round: Round) -> Result<(), Error> {
        let Round { collected, changes, finished, mut skipped, .. } = round;
        let (division, reason) = match self.source {
            Some(_) => (Division::SCRAPED, LossReason::Skipped),
            None => (Division::with_repetitions(&collected.points), LossReason::Histogram),
        };
        let places = 0..collected.points.len();
        let events = Piece::new(&Arc::new(collected), places, division, reason);
        let permit = self.admit(events.bytes() + changes.iter().map(PointsChange::bytes).sum::<usize>())?;
        let write = Subtracted { events: events.clone(), changes, source: self.source };
        let receipt = self.intake.submit_points(write, Arc::new(permit)).await?;

        let is_stored = |address: &Address| !receipt.outdated.contains(&self.intake.partition_of(*address));
        self.pending.retain(|address| !(finished.contains(address) && is_stored(address)));
        skipped.retain(|(address, _)| is_stored(address));
        self.counted.accepted += receipt.accepted;
        self.counted.skipped.extend(skipped.into_iter().map(|(_, skipped)| skipped));
        let untimely = events.rejected().map(|(app, requests)| Skipped { app, flaw: Flaw::TimeOutOfRange, requests });
        self.counted.skipped.extend(untimely.filter(|_| receipt.outdated.is_empty()));
        self.rejected_rounds = if receipt.outdated.is_empty() { 0 } else { self.rejected_rounds + 1 };
        if self.rejected_rounds == REJECTED_ROUNDS_MAX {
            return Err(AppendError::Unavailable(OUTDATED.to_owned()).into());
        }
        Ok(())
    }

    /// The bytes do not count against the key. A request may exceed that quota only while it is alone, and its round would be a second one.
    fn admit(&self, bytes: usize) -> Result<Permit, Error> {
        let mut permit = self.intake.admit()?;
        permit.grow(bytes)?;
        Ok(permit.within(self.permit.allowance().another()))
    }
}
