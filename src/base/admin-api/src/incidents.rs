//! The requests and responses of the routes for objectives, receivers, mutes and links.

use hourmark_result_rows::{Caveats, Coverage, SloState, UndecidedReason};
use serde::{Deserialize, Serialize};
use std::cmp::Ordering;
use std::fmt;
use utoipa::ToSchema;

/// A service level objective. It has either `app_id` or `prefix`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ObjectiveDefinition {
    /// The app.
    #[schema(example = "checkout")]
    pub app_id: Option<String>,
    /// Applies the objective to each app whose name starts with this.
    pub prefix: Option<String>,
    /// The route. Null for all events of the app.
    pub route: Option<String>,
    /// The percentage of requests that should be good, above 0 and below 100.
    #[schema(example = 99.9)]
    pub objective: f64,
    /// A good request has not failed, and took less than this. Null if only failures are bad.
    #[schema(example = 300)]
    pub below_ms: Option<f64>,
    /// Counts only the events with this value of the label `environment`. It cannot be combined with `route`. Without it, the
    /// objective leaves out the environments of staging.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub environment: Option<String>,
    /// Counts only the requests in these hours. Present only if the objective has service hours.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub service_hours: Option<ServiceHours>,
}

/// The part of each week in which an objective applies. It needs `hours`, `days` or both.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ServiceHours {
    /// Hours of the day, such as `9-17`, `22-6` or `9-12,13-17`. The end is exclusive. The default is all hours.
    #[schema(example = "9-17")]
    pub hours: Option<String>,
    /// Days of the week, such as `mon-fri` or `sat,sun`. The default is all days.
    #[schema(example = "mon-fri")]
    pub days: Option<String>,
    /// The time zone of both. The default is `UTC`.
    #[schema(example = "Europe/Berlin")]
    pub tz: Option<String>,
}

/// `9-17 mon-fri Europe/Berlin`.
impl fmt::Display for ServiceHours {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts = [self.hours.as_deref(), self.days.as_deref(), self.tz.as_deref().or(Some("UTC"))];
        f.write_str(&Vec::from_iter(parts.into_iter().flatten()).join(" "))
    }
}

impl ObjectiveDefinition {
    /// Replaces a route or an environment that may belong to an app outside the API key's scope. Mutes use it too.
    pub const HIDDEN_NAME: &str = "(hidden)";
}

/// Service level objectives.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ObjectiveList {
    /// The objectives.
    pub objectives: Vec<ObjectiveStatus>,
    /// The start of the time range that the budgets cover, in UTC. Present if the query has a time range.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, format = DateTime, example = "2026-11-01T00:00:00Z")]
    pub from: Option<String>,
    /// The end of that range, exclusive.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false, format = DateTime, example = "2026-12-01T00:00:00Z")]
    pub to: Option<String>,
    /// What limits the meaning of the result.
    #[serde(flatten, serialize_with = "Caveats::serialize_cut_first")]
    #[schema(ignore)]
    pub caveats: Caveats,
}

/// An objective and its error budget.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ObjectiveStatus {
    /// The objective.
    #[serde(flatten)]
    pub definition: ObjectiveDefinition,
    /// The budget of the requested app. Null unless the objectives of one app are listed.
    pub budget: Option<ErrorBudget>,
    /// The budget of each app that the objective applies to, the worst first. Present if the query has a time range. Without
    /// `app_id`, the objective of a prefix lists only the apps that have or lack requests in the range.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub budgets: Option<Vec<AppBudget>>,
}

/// The error budget of one app.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct AppBudget {
    /// The app.
    #[schema(example = "checkout")]
    pub app_id: String,
    /// Its budget.
    #[serde(flatten)]
    pub budget: ErrorBudget,
}

/// How many of the bad requests that an objective allows are left.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct ErrorBudget {
    /// The length of the period, rounded to whole days.
    #[schema(example = 30)]
    pub days: u32,
    /// The counted requests in the period.
    pub count: u64,
    /// The best estimate of the bad requests among them. It is exact unless `bad_count_low` or `bad_count_high` is present.
    pub bad_count: u64,
    /// The fewest bad requests that there may be. Present if that is less than `bad_count`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub bad_count_low: Option<u64>,
    /// The most bad requests that there may be, including those that were not counted. Present if that is more than `bad_count`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub bad_count_high: Option<u64>,
    /// The fraction of the budget that `bad_count` leaves, negative if it is overspent. Null unless the objective is met or missed.
    pub remaining: Option<f64>,
    /// Whether the objective is met. Present unless the period has no requests, and lacks none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub state: Option<SloState>,
    /// The requests that show neither success nor failure. Any of them may have failed. Present if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub without_outcome: Option<u64>,
    /// Present and true if some of the requests were counted from histograms.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub from_buckets: bool,
    /// Present and true if some service hours were rounded to whole hours of UTC, because their minutes are not stored.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hours_rounded: bool,
    /// Why the state is `within_bounds`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub undecided_reason: Option<UndecidedReason>,
    /// The app's requests in staging, which the objective leaves out. Routes are not stored by environment, so the counts of a route may
    /// still include some of them, and its state allows for that. Present if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub staging_count: Option<u64>,
    /// Present if the budget lacks requests, or their outcomes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub coverage: Option<Coverage>,
}

impl ErrorBudget {
    /// Orders the worst first: the missed budgets, the undecided ones, and then the others by what remains.
    pub fn worst_first(&self, other: &ErrorBudget) -> Ordering {
        let rank = |budget: &ErrorBudget| match budget.state {
            Some(SloState::Missed) => 0,
            Some(SloState::WithinBounds) => 1,
            Some(SloState::Met) | None => 2,
        };
        let remaining = |budget: &ErrorBudget| budget.remaining.unwrap_or(1.0);
        rank(self).cmp(&rank(other)).then(remaining(self).total_cmp(&remaining(other)))
    }

    /// Returns the fewest and the most bad requests that there may be.
    pub fn bad_bounds(&self) -> [u64; 2] {
        [self.bad_count_low, self.bad_count_high].map(|bound| bound.unwrap_or(self.bad_count))
    }

    /// Returns the number of requests that could not be counted, if there are any.
    pub fn lost(&self) -> Option<u64> {
        self.coverage.as_ref().map(|coverage| coverage.lost).filter(|lost| *lost > 0)
    }
}

/// A request to add a receiver of notifications. No response contains its `url` or `secret`.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewReceiver {
    /// The receiver's name.
    #[schema(example = "on-call")]
    pub name: String,
    /// The format of its notifications.
    pub kind: ReceiverKind,
    /// Where to send them. Optional only for PagerDuty.
    pub url: Option<String>,
    /// PagerDuty's routing key, the password for email, or a webhook's signing secret, which is generated by default.
    pub secret: Option<String>,
    /// Notifies only about the apps whose name starts with this.
    pub prefix: Option<String>,
    /// Notifies only about these apps: up to 100 names, or prefixes that end with `*`. Use it instead of `prefix`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(example = json!(["checkout", "shop-*"]))]
    pub apps: Option<Vec<String>>,
    /// The dashboard's address in links. The default is the advertised HTTP address of the sending node.
    pub dashboard_url: Option<String>,
    /// Whether its notifications quote an error message and link a trace. The default is false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub exemplars: bool,
    /// The lowest severity that it gets. The default is `warning`.
    #[serde(default, skip_serializing_if = "Severity::is_lowest")]
    pub min_severity: Severity,
    /// How often it is reminded of an incident that nobody has acknowledged. The default is never.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(example = "30m")]
    pub remind_every: Option<String>,
    /// The sender's address, for email.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The recipients' addresses, for email.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub to: Vec<String>,
}

/// How urgent an incident is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// It can wait until the morning.
    #[default]
    Warning,
    /// An app is failing or silent, or a budget burns fast.
    Critical,
}

/// The format of a receiver's notifications.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
pub enum ReceiverKind {
    /// Signed JSON.
    Webhook,
    /// Messages for an incoming webhook of Slack.
    Slack,
    /// Events for PagerDuty.
    PagerDuty,
    /// Alerts for Prometheus Alertmanager.
    Alertmanager,
    /// Regular requests without incidents, for an external monitor.
    Heartbeat,
    /// Email through an SMTP server.
    Email,
    /// Cards for a workflow of Microsoft Teams.
    Teams,
    /// Messages for a webhook of Discord.
    Discord,
    /// Cards for an incoming webhook of Google Chat.
    #[serde(rename = "google-chat")]
    GoogleChat,
}

/// A receiver that was just added.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct CreatedReceiver {
    /// The receiver.
    #[serde(flatten)]
    pub receiver: ReceiverStatus,
    /// The signing secret if it was generated, otherwise null. It cannot be read again.
    pub secret: Option<String>,
}

/// All receivers and mutes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReceiverList {
    /// The receivers, sorted by name.
    pub receivers: Vec<ReceiverStatus>,
    /// The active mutes.
    pub mutes: Vec<Mute>,
    /// The alerts of a removed PagerDuty receiver that may still be open there. Present only if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub unresolved_alerts: Option<u64>,
}

/// A receiver, without its secrets.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReceiverStatus {
    /// The receiver's name.
    pub name: String,
    /// The format of its notifications.
    pub kind: ReceiverKind,
    /// The host of its URL.
    pub host: String,
    /// It is notified about the apps whose name starts with this. Empty for all apps. With `apps`, it is what their names have in common.
    pub prefix: String,
    /// Its app names, and its prefixes with `*`. Present only if `prefix` does not describe them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub apps: Vec<String>,
    /// Whether its notifications quote an error message and link a trace. The default is false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub exemplars: bool,
    /// The lowest severity that it gets. The default is `warning`.
    #[serde(default, skip_serializing_if = "Severity::is_lowest")]
    pub min_severity: Severity,
    /// How often it is reminded of an incident that nobody has acknowledged. The default is never.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(example = "30m")]
    pub remind_every: Option<String>,
    /// The sender's address, for email.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// The recipients' addresses, for email.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub to: Vec<String>,
    /// The dashboard's address in links, if it was set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dashboard_url: Option<String>,
    /// The notifications that wait for delivery.
    pub pending: u64,
    /// The notifications that were discarded without delivery.
    pub dropped: u64,
    /// The time of the last delivery, in UTC. Null before the first one.
    #[schema(format = DateTime)]
    pub last_delivery: Option<String>,
    /// Since when deliveries fail, in UTC. Null if they do not.
    #[schema(format = DateTime)]
    pub failing_since: Option<String>,
    /// Why deliveries fail, otherwise null.
    pub error: Option<String>,
}

/// The outcome of a test notification.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ReceiverTest {
    /// Whether the receiver has accepted it.
    pub delivered: bool,
    /// Why it was not delivered, otherwise null.
    pub error: Option<String>,
    /// What else to check, because the service may still drop a message that it has accepted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub note: Option<String>,
}

/// The apps with events in the current or the previous hour whose incidents reach no receiver.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UncoveredApps {
    /// The first 100 of them, sorted by name.
    pub apps: Vec<String>,
    /// How many there are.
    pub count: u64,
    /// The number of receivers that get incidents.
    pub receivers: u64,
}

/// A request to mute notifications. It has either `app_id` or `prefix`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NewMute {
    /// The app.
    #[schema(example = "checkout")]
    pub app_id: Option<String>,
    /// Mutes the apps whose name starts with this. Empty for all apps.
    pub prefix: Option<String>,
    /// Mutes only this `problem` of incidents.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(example = "rejecting")]
    pub problem: Option<String>,
    /// Mutes only the incidents that have exactly this `route`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(example = "GET /export")]
    pub route: Option<String>,
    /// How long the mute lasts. The default is until it is removed.
    #[schema(example = "2h")]
    pub duration: Option<String>,
}

/// All mutes.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct MuteList {
    /// The active mutes.
    pub mutes: Vec<Mute>,
}

/// Incidents that are recorded without notifying anyone.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Mute {
    /// The app. Null for a prefix.
    pub app_id: Option<String>,
    /// The beginning of the apps' names, empty for all apps. Null for one app.
    pub prefix: Option<String>,
    /// Present if only this problem is muted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub problem: Option<String>,
    /// Present if only the incidents of this route are muted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub route: Option<String>,
    /// When the mute ends, in UTC. Null if it lasts until it is removed.
    #[schema(format = DateTime)]
    pub until: Option<String>,
}

/// Whether notifications are being delivered.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct NotificationHealth {
    /// The number of open incidents.
    pub open_incidents: u64,
    /// The number of receivers.
    pub receivers: u64,
    /// The receivers whose deliveries fail.
    pub failing: Vec<FailingReceiver>,
    /// Whether all apps are muted.
    pub muted: bool,
    /// What keeps incidents from being found. Present only if anything does.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub detection: Vec<DetectionWarning>,
}

/// Something that keeps incidents from being found.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DetectionWarning {
    /// `partitions_unchecked`, `apps_unchecked`, `checks_failing`, `minutes_off`, `unstable`, `disk_short`, `writes_rejected`,
    /// `overdue`, `grace_period` or `minutes_lost`. Later releases may add values.
    pub kind: String,
    /// What is affected, in English. The wording may change.
    pub detail: String,
    /// Whether it has lasted and needs a repair, so that `hourmark status --check` fails.
    pub degraded: bool,
}

/// A receiver whose deliveries fail.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct FailingReceiver {
    /// The receiver's name.
    pub name: String,
    /// Since when they fail, in UTC.
    #[schema(format = DateTime)]
    pub since: String,
    /// The notifications that wait for delivery.
    pub pending: u64,
    /// Why they fail.
    pub error: String,
}

/// All links.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LinkList {
    /// The links, sorted by name.
    pub links: Vec<Link>,
}

/// A link from the dashboard to another tool.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Link {
    /// The text of the link.
    #[schema(example = "Traces")]
    pub name: String,
    /// An HTTP or HTTPS URL. After its host, the dashboard fills in `{app}`, `{route}`, `{label}`, `{value}`, `{from}` and `{to}`
    /// (RFC 3339), and `{from_ms}` and `{to_ms}` (Unix time).
    #[schema(example = "https://jaeger.example.com/search?service={app}")]
    pub url: String,
}

/// The receivers, objectives and links that a cluster should have.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct AlertingRequest {
    /// The receivers. A webhook needs its `secret`.
    #[serde(default)]
    pub receivers: Vec<NewReceiver>,
    /// The objectives.
    #[serde(default)]
    pub objectives: Vec<ObjectiveDefinition>,
    /// The links.
    #[serde(default)]
    pub links: Vec<Link>,
    /// Whether to remove all others. The default is false.
    #[serde(default)]
    pub prune: bool,
    /// Whether only to check the request and to list the differences. The default is false.
    #[serde(default)]
    pub dry_run: bool,
}

/// How a cluster differed from a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct AlertingResponse {
    /// One entry for each item that differed. Those without `after` are removed only with `prune`.
    pub differences: Vec<Difference>,
    /// The alerts of removed or changed PagerDuty receivers that may still be open there.
    pub unresolved_alerts: u64,
}

/// An item that differs, in English and without secrets. The wording may change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Difference {
    /// Its kind and its name.
    #[schema(example = "receiver on-call")]
    pub item: String,
    /// What the cluster had. Null if the item is new.
    pub before: Option<String>,
    /// What the request has. Null if it leaves the item out.
    pub after: Option<String>,
}

impl Severity {
    /// Returns whether all incidents have at least this severity.
    pub fn is_lowest(&self) -> bool {
        *self == Severity::Warning
    }
}

impl fmt::Display for Severity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Severity::Warning => "warning",
            Severity::Critical => "critical",
        })
    }
}

impl fmt::Debug for NewReceiver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NewReceiver").field("name", &self.name).field("kind", &self.kind).finish_non_exhaustive()
    }
}

impl fmt::Debug for CreatedReceiver {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CreatedReceiver").field("receiver", &self.receiver).finish_non_exhaustive()
    }
}

impl fmt::Display for ReceiverKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            ReceiverKind::Webhook => "webhook",
            ReceiverKind::Slack => "slack",
            ReceiverKind::PagerDuty => "pagerduty",
            ReceiverKind::Alertmanager => "alertmanager",
            ReceiverKind::Heartbeat => "heartbeat",
            ReceiverKind::Email => "email",
            ReceiverKind::Teams => "teams",
            ReceiverKind::Discord => "discord",
            ReceiverKind::GoogleChat => "google-chat",
        })
    }
}
