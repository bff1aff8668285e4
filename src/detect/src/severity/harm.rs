//! Decides whether a problem does enough harm to wake someone. Pure. `docs/reference/detection.md` has these rules as one table.
//!
//! The rules count only the requests of production. An incident never becomes less severe while it is open.

/// Failing this share of an app's requests is critical immediately.
const CRITICAL_SHARE: f64 = 0.5;

/// Errors worth this many minutes of traffic within an hour are the fast burn of a 99.9% objective.
const ERROR_MINUTES: f64 = 14.4 * 0.001 * 60.0;

/// A request is too slow if it takes this many times the usual median.
pub const HARMFUL_SLOWDOWN: f64 = 4.0;

/// How long a slowdown or a loss of traffic must last. A warm-up or a failover is over sooner.
const HARMFUL_MINUTES: usize = 10;

/// A shorter silence ends before anyone can react.
const HARMFUL_SILENT_MINUTES: f64 = 3.0;

/// The fractions of the floor below which lost traffic is critical: in general, and if a whole route has stopped.
const LOST_FRACTION: f64 = 0.25;
const LOST_ROUTE_FRACTION: f64 = 0.6;

/// A loss that leaves this fraction of the floor is a change of demand.
const DEMAND_FRACTION: f64 = 0.7;

/// An app is dependable if its floor is at least this fraction of its rate before the problem.
const DEPENDABLE_FRACTION: f64 = 0.25;

/// The floor ignores the quietest days, to allow for a weekend.
const DAYS_OFF: usize = 2;

const STAGING_WORDS: &str = "staging stage stg preview review pr dev development test testing qa uat preprod nonprod";
const PRODUCTION_WORDS: &str = "prod prd live";

/// The harm of an incident.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Harm {
    /// Why it is critical or not.
    pub reason: Reason,
    /// For lost traffic, the requests per minute that the app dependably has at this time. `None` if it is not dependable.
    pub floor: Option<f64>,
    /// Whether the problem has returned soon after a recovery. The incident then stays open between its episodes.
    pub is_relapse: bool,
}

/// Why an incident is critical or not, the least severe first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reason {
    /// The demand has changed. Only webhooks are told.
    Demand,
    /// Production is not affected.
    Staging,
    /// No limit is reached so far.
    Minor,
    /// Half of the app's requests fail.
    Outage,
    /// Fewer errors have added up.
    Errors,
    /// Most requests are several times slower.
    Slowdown,
    /// A dependable app has stopped.
    Silence,
    /// A dependable app serves far fewer requests than its floor.
    LostTraffic,
    /// The budget of an objective burns quickly.
    Budget,
}

/// One minute of an incident, in production.
#[derive(Debug, Clone, Copy)]
pub struct Toll {
    /// The requests of the whole app.
    pub requests: f64,
    /// The bad requests of this incident.
    pub bad: f64,
    /// How many bad requests would be usual.
    pub usual: f64,
}

/// How traffic was lost.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Loss {
    /// The whole app has had no events for so many minutes.
    App(f64),
    /// One route has stopped, which had so many requests per minute.
    Route(f64),
    /// There are fewer requests, or more of them get a 4xx status.
    Part,
}

impl Reason {
    /// Returns whether someone should be woken.
    pub fn is_critical(self) -> bool {
        self > Reason::Minor
    }

    /// Returns the reason of an open incident after another judgment.
    pub(crate) fn followed_by(self, next: Reason) -> Reason {
        if self.is_critical() { self } else { self.max(next) }
    }
}

/// Judges the failures of at most an hour, which span `minutes`. `newest` are the minutes of the current reading.
pub fn of_errors(tolls: &[Toll], newest: &[Toll], minutes: f64) -> Reason {
    let added: f64 = tolls.iter().map(|toll| toll.bad - toll.usual).sum();
    let rate = tolls.iter().map(|toll| toll.requests).sum::<f64>() / minutes;
    if is_mostly_bad(newest) {
        Reason::Outage
    } else if added > ERROR_MINUTES * rate {
        Reason::Errors
    } else {
        Reason::Minor
    }
}

/// Judges whole minutes in which the bad requests are those beyond [`HARMFUL_SLOWDOWN`].
pub fn of_slowdown(tolls: &[Toll]) -> Reason {
    // Both halves must show it, or five very slow minutes would pass for ten.
    let is_slow =
        tolls.last_chunk::<HARMFUL_MINUTES>().is_some_and(|last| last.chunks(HARMFUL_MINUTES / 2).all(is_mostly_bad));
    if is_slow { Reason::Slowdown } else { Reason::Minor }
}

/// Judges whole minutes in which the bad requests are those with a 4xx status.
pub fn of_loss(loss: Loss, tolls: &[Toll], floor: Option<f64>) -> Reason {
    let Some(floor) = floor else { return Reason::Demand };
    let last = &tolls[tolls.len().saturating_sub(HARMFUL_MINUTES)..];
    let left = last.iter().map(|toll| toll.requests - toll.bad).sum::<f64>() / last.len().max(1) as f64 / floor;
    let has_lasted = last.len() == HARMFUL_MINUTES;
    match loss {
        Loss::App(HARMFUL_SILENT_MINUTES..) => Reason::Silence,
        // A small route is not to blame for what the rest of its app loses later.
        Loss::Route(rate) if has_lasted && left.max(1.0 - rate / floor) < LOST_ROUTE_FRACTION => Reason::LostTraffic,
        // A silent app may have returned with nothing but its probes.
        Loss::App(_) | Loss::Part if has_lasted && left < LOST_FRACTION => Reason::LostTraffic,
        Loss::Part if left >= DEMAND_FRACTION => Reason::Demand,
        _ => Reason::Minor,
    }
}

/// Returns the floor of an app if it is dependable. `quietest` has its lowest rate around this time on each earlier day.
pub fn floor(mut quietest: Vec<f64>, rate_before: f64) -> Option<f64> {
    quietest.sort_by(f64::total_cmp);
    let floor = quietest.get(DAYS_OFF).or(quietest.last()).map_or(rate_before, |rate| rate.min(rate_before));
    (floor > 0.0 && floor >= DEPENDABLE_FRACTION * rate_before).then_some(floor)
}

/// Like [`floor`], hours after an app has stopped. Today may be a day off, so the oldest day must agree: after a week, it is the same
/// weekday.
pub fn later_floor(quietest: Vec<f64>, rate_before: f64) -> Option<f64> {
    let is_workday = quietest.len() > DAYS_OFF && quietest[0] >= DEPENDABLE_FRACTION * rate_before;
    floor(quietest, rate_before).filter(|_| is_workday)
}

/// Returns whether the name of an environment shows that it is not production. An unknown name counts as production.
pub fn is_staging(environment: &str) -> bool {
    let words = words(environment);
    words.iter().any(|word| is_in(STAGING_WORDS, word)) && !words.iter().any(|word| is_in(PRODUCTION_WORDS, word))
}

/// Like [`is_staging`], for the part of an app's name before a slash. That can also be a product, such as `dev-portal`.
pub fn is_staging_prefix(prefix: &str) -> bool {
    is_staging(prefix) && words(prefix).iter().all(|word| is_in(STAGING_WORDS, word))
}

fn words(name: &str) -> Vec<String> {
    let spaced = name.to_ascii_lowercase().replace(|letter: char| !letter.is_ascii_alphabetic(), " ");
    let joined = spaced.replace("production", "prod").replace("pre prod", "preprod").replace("non prod", "nonprod");
    joined.split_whitespace().map(str::to_owned).collect()
}

fn is_in(list: &str, word: &str) -> bool {
    list.split(' ').any(|listed| listed == word)
}

fn is_mostly_bad(tolls: &[Toll]) -> bool {
    let bad: f64 = tolls.iter().map(|toll| toll.bad).sum();
    bad > 0.0 && bad >= CRITICAL_SHARE * tolls.iter().map(|toll| toll.requests).sum::<f64>()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn tolls(minutes: usize, bad: f64) -> Vec<Toll> {
        vec![Toll { requests: 100.0, bad, usual: 1.0 }; minutes]
    }

    #[test]
    fn each_rule_has_a_size_and_a_duration() {
        let errors = |(minutes, bad)| of_errors(&tolls(minutes, bad), &tolls(1, bad), minutes as f64);
        assert_eq!(
            [(1, 50.0), (9, 11.0), (8, 11.0), (60, 2.0)].map(errors),
            [Reason::Outage, Reason::Errors, Reason::Minor, Reason::Minor]
        );
        let slow = |(minutes, bad)| of_slowdown(&tolls(minutes, bad)).is_critical();
        assert_eq!([(10, 60.0), (9, 100.0), (60, 40.0)].map(slow), [true, false, false]);
        let lost = |(minutes, bad)| of_loss(Loss::Part, &tolls(minutes, bad), Some(100.0));
        assert_eq!(
            [(10, 80.0), (9, 80.0), (60, 50.0), (60, 20.0)].map(lost),
            [Reason::LostTraffic, Reason::Minor, Reason::Minor, Reason::Demand]
        );
        let silent = |(minutes, floor)| of_loss(Loss::App(minutes), &[], floor);
        assert_eq!(
            [(3.0, Some(9.0)), (2.0, Some(9.0)), (60.0, None)].map(silent),
            [Reason::Silence, Reason::Minor, Reason::Demand]
        );
    }

    #[test]
    fn a_weekend_or_a_short_life_leaves_an_app_dependable_but_a_job_is_not() {
        assert_eq!(floor(vec![40.0, 0.0, 0.0, 45.0, 50.0, 42.0, 41.0], 60.0), Some(40.0));
        assert_eq!(floor(Vec::new(), 60.0), Some(60.0));
        assert_eq!(floor(vec![40.0, 0.0, 0.0, 0.0, 50.0, 42.0, 41.0], 60.0), None);
    }

    #[test]
    fn a_dead_app_is_missed_later_unless_it_is_its_day_off() {
        assert_eq!(later_floor(vec![40.0, 0.0, 0.0, 45.0, 50.0, 42.0, 41.0], 60.0), Some(40.0));
        assert_eq!(later_floor(vec![0.0, 0.0, 40.0, 45.0, 50.0, 42.0, 41.0], 60.0), None);
        assert_eq!(later_floor(Vec::new(), 60.0), None);
    }

    #[test]
    fn a_doubtful_environment_is_production() {
        assert!(["Staging", "eu-stage2", "pr-1234", "review/login", "pre-production"].into_iter().all(is_staging));
        assert_eq!(["pr-1234", "dev-portal", ""].map(is_staging_prefix), [true, false, false]);
        assert!(!["", "blue", "latest", "prod-test", "devices", "(other)"].into_iter().any(is_staging));
    }
}
