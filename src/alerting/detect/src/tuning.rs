//! The thresholds of all decisions about an app. After changing one, run `.ci/release accuracy`.
//!
//! Limits of work are beside the code that they limit. The timing of the cluster's own outages is in `round::own_outages`, and the limits
//! of severity are in the modules of `severity`. The thresholds of deploys are in `hourmark_analysis`, because queries share them.

use hourmark_model::domain::MS_PER_MINUTE;

// Evidence, which is a log-likelihood ratio (see `statistics`).

/// The evidence that a change is not due to chance. Chance reaches this value less than once in a million tests.
pub const CERTAIN: f64 = 14.0;

/// The evidence for a decision that pages nobody: a suspicion, a recovery or a new current value.
pub const CLEAR: f64 = CERTAIN / 2.0;

/// The evidence that the newest minutes are usual again.
pub const OVER: f64 = 5.0;

/// The evidence that a statistically certain change also exceeds the tolerance.
pub const LIKELY: f64 = 3.0;

/// A series may vary by this many of its own standard deviations.
pub const DEVIATIONS: f64 = 5.0;

/// The minimum number of bad requests for a problem. Fewer could be the retries of a single client.
pub const HITS_MIN: f64 = 5.0;

/// A reference with fewer samples is ignored.
pub const REFERENCE_SAMPLES_MIN: u64 = 20;

/// Not having seen something does not prove that it never happens, so it counts as seen this often (Jeffreys' prior).
pub const UNSEEN_HITS: f64 = 0.5;

// Fractions that several rules share.

/// Shares are clamped between this value and [`NEARLY_ALL`] before a comparison. At 0 or 1, a single request would outweigh all others.
pub const SHARE_MIN: f64 = 0.0001;

/// Another minute, day or callee counts as showing the same rise if it has at least this fraction of the rise. For example, if errors have
/// risen from 1% to 10%, an earlier day needs at least 4%.
pub const NOTICEABLE_PART: f64 = 1.0 / 3.0;

/// An explanation accounts for a change if it covers this part of the change.
pub const MOST: f64 = 0.5;

/// If more than this share of some callers, operations or requests shows something, it counts as true for all of them.
pub const MAJORITY: f64 = 0.5;

/// A share this high counts as all, because the rest is negligible.
pub const NEARLY_ALL: f64 = 0.99;

// Time.

/// How far back the start of a problem is searched.
pub const HISTORY_MINUTES: u32 = 120;

/// How much later than today a daily pattern may have begun on an earlier day. The pattern may also have ended earlier than now, by up to
/// twice this time.
pub const JITTER_MINUTES: u32 = 30;

/// How long anything less than an outage must last. A restart or a cold cache is over sooner.
pub const LASTING_MINUTES: u32 = 3;

/// The whole minutes that the current numbers cover, and for which a series must be healthy to have recovered.
pub const CURRENT_MINUTES: u32 = 5;

/// The whole minutes that give the current traffic.
pub const NEWEST_MINUTES: u32 = 2;

/// An app can be checked only if the cluster has at least this many of its most recent minutes.
pub const RECENT_MINUTES: u32 = 15;

/// How long senders may hold events back, in ms.
pub const DELAY_MS: u64 = 45_000;

/// The start of a problem is an estimate, so a deploy or the silence of another app may seem this much later.
pub const LATER_MINUTES: u32 = 2;

// Burstiness.

/// The length of the longest blocks whose variance is learned. Longer blocks are too few, and show mostly the daily rhythm.
pub const DISPERSION_MINUTES_MAX: usize = 10;

/// A change must last for [`LASTING_MINUTES`] plus this many times the length of the series' usual dips or spikes. For example, if spikes
/// usually last 2 minutes, a rise must last 7.
pub const EPISODE_FACTOR: u32 = 2;

/// Longer dips and spikes count as this long, so that any lasting problem is reported within a quarter of an hour.
pub const EPISODE_MINUTES_MAX: u32 = 4;

// Errors, rejections and slowdowns.

/// A share is always tolerated up to this multiple of the usual share, or up to the usual share plus the margin of its symptom, whichever
/// is higher. For example, an error rate may grow from 0.1% to 0.5% by the margin, and from 10% to 25% by the factor.
pub const SHARE_FACTOR: f64 = 2.5;
pub const ERROR_MARGIN: f64 = 0.004;

/// Clients cause rejections, and a scanner should not wake anyone.
pub const REJECTION_MARGIN: f64 = 0.05;

/// An error rate may swing by a factor between the first two values, but may rise by at most [`SWING_MAX`] times its square root. For
/// example, 1% may rise to at most 4.5%.
pub const SWING_FACTOR_MIN: f64 = 3.0;
pub const SWING_FACTOR_MAX: f64 = 8.0;
pub const SWING_MAX: f64 = 0.35;

/// Response times may grow by this factor or by [`SLOWDOWN_MS`], whichever is more: from 100 to 160 ms, or from 2 to 7 ms.
pub const SLOWDOWN: f64 = 1.6;
pub const SLOWDOWN_MS: f64 = 5.0;

/// From a general slowdown to a slow tail: the fewer requests are slow, the slower they must be.
pub const SLOW_STEPS: [SlowStep; 5] = [
    SlowStep { q: 0.5, factor: 1.0, medians: 1.0, share: 0.5 },
    SlowStep { q: 0.9, factor: 1.0, medians: 1.3, share: 0.1 },
    SlowStep { q: 0.99, factor: 1.0, medians: 2.0, share: 0.01 },
    SlowStep { q: 0.99, factor: 2.0, medians: 4.0, share: 0.004 },
    SlowStep { q: 0.99, factor: 5.0, medians: 8.0, share: 0.002 },
];

/// A limit for response times, and the `share` of the requests that may exceed it. The limit is the tolerated slowdown of a base, which is
/// `factor` times the usual quantile `q` or `medians` times the usual median, whichever is higher.
///
/// For example, with a median of 100 ms and a p90 of 200 ms, the second step lets 10% of the requests exceed 1.6 × 200 = 320 ms.
pub struct SlowStep {
    pub q: f64,
    pub factor: f64,
    pub medians: f64,
    pub share: f64,
}

/// A route or a label gets this many times the tolerance. An app has many such parts, and each varies more than the whole app.
pub const PART_FACTOR: f64 = 2.0;

/// Replaces [`PART_FACTOR`] for errors, whose tolerance already grows when there are few requests.
pub const PART_ERROR_FACTOR: f64 = 1.3;

/// The screening suspects the labels of an app whose bad requests have grown by this factor, and a route whose traffic is within this
/// factor of [`ROUTE_FRACTION`].
pub const FAINT_FACTOR: f64 = 2.0;

/// The screening suspects the labels of an app that has only this fraction of its traffic left. One of three regions leaves 67% when it
/// stops, which ordinary variation often lifts above [`TOLERATED_FRACTION`].
pub const FAINT_DROP_FRACTION: f64 = 0.8;

/// The longest window that is tested.
pub const WINDOW_MINUTES_MAX: u32 = 30;

/// A rise is over if the series has had no events for this long.
pub const IDLE_MINUTES: u32 = 15;

/// At most this many minutes of a rise are compared with earlier days.
pub const PATTERN_MINUTES: usize = 10;

// Errors that are too many for any app.

/// An app that fails this share of its requests has an outage, whatever is usual for it.
pub const OUTAGE_SHARE: f64 = 0.5;

/// How long an outage must last.
pub const OUTAGE_MINUTES: f64 = 0.75;

/// The first minute of an outage is partly healthy, and would understate it. Unless nearly all requests of that minute have failed, the
/// check waits for a part of the second minute.
pub const PARTIAL_OUTAGE_MINUTES: f64 = 1.25;

/// The usual and the tolerated error rate that an outage must exceed beyond chance.
pub const OUTAGE_SHARES: [f64; 2] = [0.1, 0.3];

/// The usual and the tolerated error rate of an app without earlier days.
pub const FIRST_DAY_SHARES: [f64; 2] = [0.01, 0.05];

/// These rates count as measured on this many samples, so that they add almost no uncertainty.
pub const ASSUMED_SAMPLES: f64 = 10_000.0;

// Missing traffic.

/// Traffic may fall to this fraction.
pub const TOLERATED_FRACTION: f64 = 0.7;

/// The traffic of one route may fall to this fraction, because the mix of routes changes for many reasons.
pub const ROUTE_FRACTION: f64 = 0.25;

/// The number of minutes before a gap that give the expected rate. A series must have been active for this long, which excludes a short
/// load test.
pub const BEFORE_MINUTES: u32 = 30;

/// The shortest silence. It leaves room for a sender that flushes once a minute.
pub const SILENT_MINUTES: f64 = 1.4;

/// The evidence for a gap, which for a silence is the number of missing samples. It is more than [`CERTAIN`], because the rate and its
/// dispersion are estimates.
pub const GAP_CERTAIN: f64 = 18.0;

/// A silence that lacks this many samples is reported without waiting for the end of a usual dip.
pub const BUSY_SILENCE_SAMPLES: f64 = 200.0;

/// Earlier pauses excuse a silence of at most this many times their sum, because an outage often begins with a few short ones.
pub const PAUSED_FACTOR_MAX: f64 = 3.0;

/// A day off has less than this fraction of today's traffic.
pub const DAY_OFF_FRACTION: f64 = 0.05;

/// How much earlier or later than today a daily gap may have begun.
pub const SHIFT_MINUTES: u32 = 25;

/// An earlier day was as quiet as today if it had at most this many times today's traffic.
pub const ALIKE_RATE_FACTOR: f64 = 1.1;

/// An earlier day fell as far as today if it kept at most today's fraction raised to this power. For example, if today's traffic fell to
/// 50%, a fall to 62% counts too.
pub const ALIKE_DROP_EXPONENT: f64 = 0.7;

/// Hourly counts vary too much to show a shorter pause.
pub const PAUSE_MINUTES_MIN: f64 = 5.0;

/// A pause may last this many times as long as on earlier days.
pub const PAUSE_FACTOR_MAX: f64 = 1.5;

/// A rolling deploy serves the old and the new route together for up to this long.
pub const ROLLOUT_MINUTES: u32 = 15;

// The silence of most apps.

/// A common silence needs at least this many apps. With fewer, a page for each app is more useful.
pub const SILENT_APPS_MIN: usize = 3;

/// An app was steady if it had events in most of this many minutes before the silence.
pub const STEADY_MINUTES: u32 = 5;

/// The shortest time in which an app must have had no events to count as stopped.
pub const STOPPED_MS_MIN: u64 = 20_000;

/// Until a silence is this old, the other apps may only seem to have stopped, because their senders hold events back.
pub const COMMON_SILENCE_MINUTES: f64 = 2.5;

/// For this long after a notice has closed, the incidents of apps that have returned can still recover without being announced.
pub const RECOVERY_MS: u64 = 10 * MS_PER_MINUTE;

// Causes.

/// A group must have this part of the affected requests, unless the rest has not changed.
pub const EXPLAINED_MIN: f64 = 0.8;

/// A group must be affected this many times as much as the rest.
pub const CONTRAST_MIN: f64 = 4.0;

/// The usual share of a group is drawn towards the usual share of its app, with the weight of this many bad requests.
pub const PRIOR_HITS: f64 = 3.0;

/// Fewer bad requests outside a group do not show that the rest of the app is affected.
pub const STRAY_HITS: f64 = 2.0;

/// If all groups are slow, another limit of response times must give this many times the evidence to be used instead.
pub const CLEARER_FACTOR: f64 = 2.0;

/// A canary version often runs on a single instance, so both stand out equally. The version is the more useful cause, so its evidence is
/// increased by this fraction.
pub const VERSION_BONUS: f64 = 0.1;

/// A deploy is mentioned if the problem began at most this many minutes after it.
pub const MENTIONED_MINUTES: u32 = 30;

/// A version that has replaced all others has nothing to be compared with. It is blamed only if the problem began within this many minutes
/// of the deploy.
pub const BLAMED_MINUTES: u32 = 5;

// Origins.

/// The partly healthy first minute of a problem is left out once this many minutes have followed it.
pub const TRACED_MINUTES_MIN: f64 = 0.25;
/// For this long after an incident has opened, its origin and its size are still being refined. Only a later change counts as a new
/// development.
pub const SETTLING_MS: u64 = 2 * MS_PER_MINUTE;
/// Calls or requests count as stopped if at most this fraction of them is left.
pub const STOPPED_FRACTION: f64 = 0.25;
/// The numbers of an origin or a load are written again if they have changed by this part.
pub const REVISED_PART: f64 = 1.0 / 3.0;
/// A message mentions requests, or calls per request, that have grown by this factor. Daily patterns rarely do so in half an hour.
pub const LOAD_FACTOR: f64 = 1.5;
/// If some callers still reach a target, it is blamed for stopped calls only if this many times as many callers cannot. That happens when a
/// server accepts no further connections.
pub const UNREACHED_FACTOR: usize = 4;
/// In the ranking of origins, a slowdown counts as at least this factor. A slow tail hardly moves the median.
pub const RANKED_SLOWDOWN_MIN: f64 = 1.1;
/// In that ranking, an outage counts as this share of errors, which weighs as much as a tenfold slowdown.
pub const RANKED_SHARE_MAX: f64 = 0.9;
/// In that ranking, missing traffic and a burning budget count as this share of errors. They mostly follow from other problems.
pub const CONSEQUENCE_WEIGHT: f64 = 0.01;

// Objectives. The windows and rates of the SRE workbook are in `burn`.

/// A low objective cannot reach those rates: at 80%, the highest possible rate is 5. A rule is therefore also met if this fraction of the
/// requests that should be good is bad. At 80%, that means 20% + 0.75 × 80% = 80% bad requests, or a rate of 4.
pub const MISSED_PART_MAX: f64 = 0.75;

/// A slow burn ends below this rate. The margin keeps a rate near 1 from opening and closing it repeatedly.
pub const SLOW_END_RATE: f64 = 0.8;

/// A fast burn ends below this fraction of the rate that opens it, so that its incident does not flap.
pub const FAST_END_PART: f64 = 0.5;

// Open incidents.

/// For this long after it opened, an incident without a cause is examined again, because the evidence grows.
pub const YOUNG_MS: u64 = 15 * 60_000;

/// A problem is much worse if it has this many times the affected requests.
pub const ESCALATION_FACTOR: f64 = 4.0;

/// A problem is also much worse if its error rate has grown from at most this share to [`TOTAL_FAILURE_SHARE`]. Noise does not bridge that
/// gap.
pub const PARTIAL_FAILURE_SHARE: f64 = 0.7;
pub const TOTAL_FAILURE_SHARE: f64 = 0.95;

/// A problem that returns within this time stays open until it has been absent for as long.
pub const RELAPSE_MINUTES: u32 = 60;

/// A problem counts as a problem of staging if staging has at least this fraction of the bad requests.
pub const STAGING_PART: f64 = 0.8;

/// A much worse problem gets an incident of its own if it begins at least this many minutes after the open incident.
pub const SEPARATE_MINUTES: u32 = 15;

/// With fewer samples, a reading can be the worst one by chance.
pub const READING_SAMPLES_MIN: u64 = 10;

/// Two readings count as different if one exceeds the other by more than this factor.
pub const NEWS_FACTOR: f64 = 1.2;

/// How many minutes are read to follow an incident. A series without events in these minutes has no bad requests left to check.
pub const FOLLOWED_MINUTES: u32 = 60;

/// Traffic that has been missing for this long is gone permanently, and the days to compare it with have expired.
pub const MISSING_DAYS_MAX: u32 = 7;

/// Returned traffic must exceed its limit by this many standard deviations of a Poisson count.
pub const RETURN_DEVIATIONS: f64 = 2.0;

/// The traffic of an app with histograms is missing only after this time. SDKs export every minute, and Spring exports a minute up to a
/// minute after its end.
pub const EXPORT_DELAY_MINUTES: f64 = 3.0;
