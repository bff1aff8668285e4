//! Finds incidents and their causes. `docs/guides/attention.md` states the rules, and `tuning` has their thresholds.
//!
//! A [`check`] has no state of its own. It reads rollups from a [`RollupSource`], and is told which incidents are [`Known`]:
//!
//! 1. It *follows* each open incident, against what was usual before that began (`recovery`).
//! 2. It *screens* all apps (`totals`) and routes (`sweep`) with a few coarse periods (`screen`). This is lenient, and yields suspects.
//! 3. It *examines* the minutes of each suspect, today and on earlier days (`rise` for bad requests, `traffic` for missing ones).
//!    How large and how long a change must be depends on the series' past (`usual`, `burstiness`).
//! 4. It *explains* each finding by a route or a label, if the evidence allows (`cause`).
//! 5. It *traces* each finding along the calls to its origin, and looks for more load (`trace`). Incidents with one origin share a page
//!    (`pages`), as do those that lead to one database or into one cycle (`place`).
//!
//! The [`Evaluator`] turns checks into changes of [`Incident`] records. What it cannot know becomes a [`Notice`]: apps that were
//! skipped (`survey`), outages of the cluster (`watch`), and the silence of most apps (`telemetry`). Between its rounds, it keeps
//! what the routes' earlier hours have shown (`baseline`), and which apps have waited longest (`turns`).

mod baseline;
mod burn;
mod burstiness;
mod calls;
mod cause;
mod change;
mod check;
pub mod deploys;
mod evaluator;
mod examine;
mod explain;
mod forgotten;
mod history;
mod incident;
mod known;
mod latest;
mod load;
mod mix;
mod notice;
mod objective;
mod origin;
mod pages;
mod place;
mod provenance;
mod ranking;
mod reader;
mod reading;
mod recovery;
mod rise;
mod screen;
mod source;
mod statistics;
mod survey;
mod sweep;
mod symptom;
mod telemetry;
mod topology;
mod totals;
mod trace;
mod traffic;
mod tuning;
mod turns;
mod usual;
mod view;
mod watch;
mod wording;

pub use change::Change;
pub use check::{Report, check};
pub use evaluator::{Evaluator, Round};
pub use incident::{
    Acknowledgement, Closure, Criterion, Deploy, Ending, Finding, FindingKind, Group, Incident, IncidentId, Numbers,
    Problem, Reading, Subject,
};
pub use known::Known;
pub use latest::LatestRound;
pub use load::{Load, Repetition};
pub use notice::{NOTICE_APP, Notice, Unchecked};
pub use objective::{Objective, ObjectiveTarget, fingerprint};
pub use origin::{Operation, Origin, Sign};
pub use place::Place;
pub use ranking::rank;
pub use source::{Edge, Error, Forgotten, RollupPage, RollupPages, RollupSource, Selection};
pub use statistics::{counts_differ, log_likelihood_ratio};
pub use symptom::Symptom;
pub use topology::places;
pub use tuning::{RECENT_MINUTES, STANDARD_ERRORS};
pub use view::{FindingView, IncidentCause, IncidentDeploy, IncidentOrigin, IncidentView, Notified};
pub use watch::{Lapse, Outages, ROUND_INTERVAL, Watch};
pub use wording::page_summary;
