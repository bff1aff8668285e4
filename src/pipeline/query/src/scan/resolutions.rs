//! Chooses the resolution of a query: the finest one that the data at the ends of its periods still has.
//!
//! Only a scan finds out whether an hour has minutes or quarters. So a query runs at the finest resolution that the settings promise, and
//! again at a coarser one if it meets an hour without it.

use crate::error::{Error, InvalidParameter};
use crate::execute::Query;
use crate::request::time_range::{Step, TimeRange};
use hourmark_model::domain::Resolution;

impl Query {
    /// Runs a query in the cluster's window, and again in whole hours if a period begins or ends in an hour without quarters.
    pub async fn in_windows<T, F: Future<Output = Result<T, Error>>>(
        &self,
        run: impl Fn(Resolution) -> F,
    ) -> Result<T, Error> {
        match run(self.conditions().window().into()).await {
            Err(Error::Undivided(_)) => run(Resolution::Hour).await,
            result => result,
        }
    }

    /// Runs a query over whole ranges, such as a summary or a ranking: to the minute if minutes cover the ends of all ranges, and
    /// otherwise as [`Query::in_windows`] does.
    pub async fn in_finest<T, F: Future<Output = Result<T, Error>>>(
        &self,
        range: &TimeRange,
        compared: Option<&TimeRange>,
        run: impl Fn(Resolution) -> F,
    ) -> Result<T, Error> {
        let is_covered = |first| range.has_ends_from(first) && compared.is_none_or(|other| other.has_ends_from(first));
        if self.conditions().minutes_from().is_some_and(is_covered) {
            match run(Resolution::Minute).await {
                Err(Error::Undivided(_)) => {}
                result => return result,
            }
        }
        self.in_windows(run).await
    }

    /// Runs a query that divides a range into steps. Steps that consist of minutes cannot be made coarser, so their range begins after
    /// the last hour without minutes instead. `run` gets that range, which reports the cut.
    pub async fn in_steps<T, F: Future<Output = Result<T, Error>>>(
        &self,
        range: &TimeRange,
        step: Step,
        run: impl Fn(TimeRange, Resolution) -> F,
    ) -> Result<T, Error> {
        let Some(resolution) = step.resolution_of_minutes(self.conditions().window()) else {
            return self.in_windows(|resolution| run(range.clone(), resolution)).await;
        };
        let mut covered = range.clone();
        loop {
            match run(covered.clone(), resolution).await {
                Err(Error::Undivided(hour)) => {
                    covered = covered.after(hour, resolution).ok_or_else(|| no_minutes(step))?
                }
                result => return result,
            }
        }
    }
}

fn no_minutes(step: Step) -> InvalidParameter {
    let reason = "the end of this time range has no minutes, because they have expired or were never kept (see \
                  `hourmark settings`): use step=hour, or a more recent time range";
    let advice = match step {
        Step::Quarter => ". To keep 15-minute windows of new data for longer, run `hourmark settings --window 15m`",
        _ => "",
    };
    InvalidParameter::new("step", format!("{reason}{advice}"))
}
