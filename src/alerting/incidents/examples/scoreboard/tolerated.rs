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

const OVERLOAD: &str = "its errors open a second incident after the slowdown has paged";
const CRAWLER: &str = "the crawler's rejections become a larger share when a route stops, and page too";
const STAGING: &str = "the errors of staging count for the whole app, and page beside the fault";

/// The name of a case, its mistake, and why that is accepted.
const TOLERATED: &[(&str, Mistake, &str)] = &[
    ("retired-polling-route", Mistake::FalsePage, "it had most of the app's traffic, and stops like a lost route"),
    ("unready-pod", Mistake::FalsePage, "its readiness probe fails like any route of a broken instance"),
    ("slow-route after lasting-slowdown (Closed)", Mistake::Late, "the operator has accepted a slowdown of all routes"),
    ("relapsing-outage", Mistake::SecondPage, "the fault returns after its incident has closed"),
    ("database-down", Mistake::SecondPage, "two callers page in the first minute, before their shared origin is known"),
    ("overload with a deploy", Mistake::SecondPage, OVERLOAD),
    ("overload after lasting-slowdown (Open)", Mistake::SecondPage, OVERLOAD),
    ("overload after lasting-slowdown (Acknowledged)", Mistake::SecondPage, OVERLOAD),
    ("unreachable-route after crawler (Open)", Mistake::SecondPage, CRAWLER),
    ("unreachable-route after crawler (Acknowledged)", Mistake::SecondPage, CRAWLER),
    ("unreachable-route after broken-export (Closed)", Mistake::SecondPage, "the export still fails, and pages again"),
    ("broken-route after broken-staging (Open)", Mistake::SecondPage, STAGING),
    ("broken-route after broken-staging (Acknowledged)", Mistake::SecondPage, STAGING),
    ("broken-payment after broken-staging (Closed)", Mistake::SecondPage, STAGING),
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
