//! Chooses the resolution of a query: the finest one that the data at the ends of its periods still has.
//!
//! Only a scan finds out whether an hour has minutes or quarters. So a query runs at the finest resolution that the settings promise, and
//! again at a coarser one if it meets an hour without it. A range that no window fits into is rejected here, for all queries.

use crate::error::{Error, InvalidParameter};
use crate::execute::Query;
use crate::request::grid::Grid;
use crate::request::time_range::{Step, TimeRange};
use hourmark_model::domain::Resolution;

/// How often a query tries minutes before it uses none. Each partition drops minutes by its own disk budget, so each attempt can meet a
/// later hour without them.
pub const MINUTE_ATTEMPTS_MAX: usize = 4;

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

    /// Runs a query over a whole range, such as a summary or a ranking. Each end is exact to the minute if its hour has minutes.
    pub async fn in_finest<T, F: Future<Output = Result<T, Error>>>(
        &self,
        range: &TimeRange,
        compared: Option<&TimeRange>,
        run: impl Fn(Grid) -> F,
    ) -> Result<T, Error> {
        // The whole running hour has the same events as its minutes so far, and is cheaper to read.
        if compared.is_some() || range.ends_now() {
            return self.in_equal_windows(range, compared, |window| run(window.into())).await;
        }
        self.on_finest_grid(|grid| fitting(range.check_fits(grid), run(grid))).await
    }

    /// Runs a query with minutes wherever they are stored, and with the longer windows before that.
    pub async fn on_finest_grid<T, F: Future<Output = Result<T, Error>>>(
        &self,
        run: impl Fn(Grid) -> F,
    ) -> Result<T, Error> {
        on_grid(self.finest_grid(), run).await
    }

    /// Runs a query whose parts are compared, and must be rounded alike: to the minute if minutes cover the ends of all ranges, and
    /// otherwise as [`Query::in_windows`] does.
    pub async fn in_equal_windows<T, F: Future<Output = Result<T, Error>>>(
        &self,
        range: &TimeRange,
        compared: Option<&TimeRange>,
        run: impl Fn(Resolution) -> F,
    ) -> Result<T, Error> {
        let run = |window: Resolution| fitting(range.check_fits(window), run(window));
        let is_covered = |first| range.has_ends_from(first) && compared.is_none_or(|other| other.has_ends_from(first));
        if self.conditions().minutes_from().is_some_and(is_covered) {
            match run(Resolution::Minute).await {
                Err(Error::Undivided(_)) => {}
                result => return result,
            }
        }
        self.in_windows(run).await
    }

    /// Runs a query that divides a range into steps, each of which states its bounds. `run` gets the range that can be covered.
    pub async fn in_steps<T, F: Future<Output = Result<T, Error>>>(
        &self,
        range: &TimeRange,
        step: Step,
        run: impl Fn(TimeRange, Grid) -> F,
    ) -> Result<T, Error> {
        let run = |covered, grid: Grid| fitting(range.check_fits(grid), run(covered, grid));
        self.stepwise(range, step, self.finest_grid(), run).await
    }

    /// Like [`Query::in_steps`] for a curve, which only illustrates a result. It may be empty, and its hours are not divided by minutes,
    /// because its points state no bounds.
    pub async fn in_curve<T, F: Future<Output = Result<T, Error>>>(
        &self,
        range: &TimeRange,
        step: Step,
        run: impl Fn(TimeRange, Grid) -> F,
    ) -> Result<T, Error> {
        let finest = self.finest_grid();
        self.stepwise(range, step, if step == Step::Hour { finest.window.into() } else { finest }, run).await
    }

    fn finest_grid(&self) -> Grid {
        Grid::new(self.conditions().window().into(), self.conditions().minutes_from())
    }

    /// Steps that consist of minutes cannot be made coarser, so their range begins after the last hour without minutes instead. That
    /// range reports the cut.
    async fn stepwise<T, F: Future<Output = Result<T, Error>>>(
        &self,
        range: &TimeRange,
        step: Step,
        finest: Grid,
        run: impl Fn(TimeRange, Grid) -> F,
    ) -> Result<T, Error> {
        let Some(resolution) = step.resolution_of_minutes(self.conditions().window()) else {
            let minutes_from = finest.minutes_from.filter(|_| step != Step::Quarter);
            let grid = Grid { minutes_from, widens_relative_ends: true, ..finest };
            return on_grid(grid, |grid| run(range.clone(), grid)).await;
        };
        let mut covered = range.clone();
        loop {
            match run(covered.clone(), resolution.into()).await {
                Err(Error::Undivided(hour)) => {
                    covered = covered.after(hour, resolution).ok_or_else(|| no_minutes(step))?
                }
                result => return result,
            }
        }
    }
}

/// Runs a query, and again on a coarser grid whenever it meets an hour that lacks the windows of this one.
async fn on_grid<T, F: Future<Output = Result<T, Error>>>(mut grid: Grid, run: impl Fn(Grid) -> F) -> Result<T, Error> {
    let mut attempts = 0;
    loop {
        attempts += 1;
        match run(grid).await {
            Err(Error::Undivided(hour)) => grid = grid.without(hour).ok_or(Error::Undivided(hour))?,
            result => return result,
        }
        grid.minutes_from = grid.minutes_from.filter(|_| attempts < MINUTE_ATTEMPTS_MAX);
    }
}

/// Runs a query if its range fits. The future of a query is large, so it is boxed instead of being held twice.
fn fitting<T>(
    fits: Result<(), InvalidParameter>,
    query: impl Future<Output = Result<T, Error>>,
) -> impl Future<Output = Result<T, Error>> {
    let query = Box::pin(query);
    async move {
        fits?;
        query.await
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
