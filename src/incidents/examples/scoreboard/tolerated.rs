//! The known mistakes that `--check` accepts. Every other case must have none.

use crate::score::Score;

enum Mistake {
    /// A harmless case pages once.
    FalsePage,
    /// A fault pages after its deadline, or only warns.
    Late,
    /// A fault pages a second time, but not a third.
    SecondPage,
}

/// The name of a case, its mistake, and why that is accepted.
const TOLERATED: &[(&str, Mistake, &str)] = &[
    ("relapsing-outage", Mistake::SecondPage, "the fault returns after its incident has closed"),
    ("retired-polling-route", Mistake::FalsePage, "it had most of the app's traffic, and stops like a lost route"),
    ("slow-route after lasting-slowdown (Closed)", Mistake::Late, "the operator has accepted a slowdown of all routes"),
];

/// Returns why the mistakes of a case are accepted, or `None` if they are not.
pub fn excuse(name: &str, score: &Score) -> Option<&'static str> {
    let mistakes = [score.false_pages, score.missed, score.repeats, score.wrong_origins + score.unreported];
    let (_, _, reason) = TOLERATED.iter().find(|(case, mistake, _)| {
        let expected = match mistake {
            Mistake::FalsePage => [1, 0, 0, 0],
            Mistake::Late => [0, 1, 0, 0],
            Mistake::SecondPage => [0, 0, 1, 0],
        };
        *case == name && mistakes == expected
    })?;
    Some(reason)
}
