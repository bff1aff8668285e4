//! Finds incidents and their causes. `docs/guides/alerting.md` states the rules, and `tuning` has their thresholds.
//!
//! A [`check`] has no state of its own. It reads rollups from a [`RollupSource`] (`input`), and is told which incidents are [`Known`]
//! (`records`). Each of its stages has a directory, and all use the statistics in `measures`:
//!
//! 1. `following` compares each open incident with what was usual before it began.
//! 2. `screening` looks at all apps and routes in a few coarse periods. This is lenient, and yields suspects.
//! 3. `confirming` reads the minutes of each suspect, today and on earlier days. A [`Veto`] can still discard what it finds.
//! 4. `explaining` attributes each finding to a route or a label, if the evidence allows.
//! 5. `trace` follows the calls to the origin of each finding, and looks for more load.
//! 6. `severity` decides whether the harm justifies waking someone.
//!
//! In `round`, the [`Evaluator`] turns checks into changes of [`Incident`] records. What it cannot know becomes a [`Notice`]: skipped
//! apps, outages of the cluster, and the silence of most apps. `output` puts incidents with one origin on one page.

mod confirming;
mod explaining;
mod following;
mod input;
mod measures;
mod output;
mod records;
mod round;
mod screening;
mod severity;
mod trace;
mod tuning;
mod wording;

pub use confirming::veto::{Veto, Vetoes};
pub use hourmark_analysis::place::Place;
pub use hourmark_analysis::topology::Edge;
pub use input::source::{Error, RollupPage, RollupPages, RollupSource, Selection};
pub use measures::symptom::Symptom;
pub use output::ranking::rank;
pub use output::view::{
    CRITICAL, FindingView, IncidentAction, IncidentCause, IncidentDeploy, IncidentOrigin, IncidentView, Notified,
};
pub use records::acknowledgement::{Acknowledgement, KeyScope};
pub use records::change::Change;
pub use records::incident::{
    Closure, Contrast, Criterion, Deploy, Ending, Finding, FindingKind, Group, Incident, IncidentId, Numbers, Problem,
    Reading, Subject,
};
pub use records::known::Known;
pub use records::load::{Load, Repetition};
pub use records::notice::{Limit, NOTICE_APP, Notice, Unchecked};
pub use records::objective::{Objective, ObjectiveTarget, fingerprint};
pub use records::origin::{Operation, Origin, Sign};
pub use round::evaluator::{Evaluator, Round};
pub use round::latest::LatestRound;
pub use round::own_outages::{Lapse, Outages, ROUND_INTERVAL, Watch};
pub use round::stages::{Report, check};
pub use severity::harm::{Harm, Reason};
pub use tuning::RECENT_MINUTES;
pub use wording::{growth_summary, page_summary};
