//! Notifications, and the text and the link that all receivers get.

use crate::example::Example;
use hourmark_detect::{
    Criterion, Finding, Incident, IncidentView, Notice, Problem, Symptom, growth_summary, page_summary,
};
use hourmark_model::domain::{AppId, EventTime, Minute};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use url::form_urlencoded::byte_serialize;

/// The minutes before an incident that its link shows for comparison.
const LEAD_MINUTES: u32 = 30;
/// The link of an open incident ends this long after the message, so that its page keeps updating for a while.
const AHEAD_MINUTES: u32 = 30;

/// News about an incident.
#[derive(Debug, Clone, PartialEq)]
pub struct Notification {
    /// What has happened.
    pub event: Event,
    /// The incident afterwards.
    pub incident: Incident,
    /// Added just before the delivery, for receivers that ask for it.
    pub example: Option<Example>,
    /// Added just before the delivery, if the incident stands for its whole page.
    pub page: Option<Page>,
}

/// What the other incidents of a fault add to a notification.
#[derive(Debug, Clone, PartialEq)]
pub struct Page {
    /// Their apps, the nearest to the origin first.
    pub others: Vec<AppId>,
    /// Whether any incident of the page should wake someone.
    pub is_critical: bool,
    /// The app and the problem with which it began.
    pub first: (AppId, Problem),
}

/// What has happened to an incident. It is stored with postcard, so variants keep their order.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Event {
    /// It was found.
    Opened,
    /// It has become much worse.
    Escalated,
    /// It is over.
    Closed,
    /// It was made up to test a receiver.
    Test,
    /// Its page has more apps or another origin, or it has recovered while a budget keeps its page open. Only chats and email get this.
    Updated,
    /// Someone has taken it. Programs never get this.
    Acknowledged,
    /// Nobody has taken it yet.
    Reminder,
}

/// A notification as receivers see it. Its JSON is an element of a webhook's `incidents`.
#[derive(Serialize)]
pub struct Entry {
    pub event: Event,
    #[serde(flatten)]
    pub view: IncidentView,
    pub url: String,
    /// A severity that PagerDuty accepts. For people, it is that of the whole page.
    #[serde(skip)]
    pub severity: &'static str,
    /// Tells a second escalation from a repetition of the first.
    pub escalations: u32,
    /// Does the same for reminders.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reminder: Option<u64>,
    #[serde(rename = "exemplar", skip_serializing_if = "Option::is_none")]
    pub example: Option<Example>,
    #[serde(skip)]
    pub incident: Incident,
    #[serde(skip)]
    page: Option<Page>,
}

impl Event {
    /// Returns its name in JSON.
    pub fn as_str(self) -> &'static str {
        match self {
            Event::Opened => "opened",
            Event::Escalated => "escalated",
            Event::Closed => "closed",
            Event::Test => "test",
            Event::Updated => "updated",
            Event::Acknowledged => "acknowledged",
            Event::Reminder => "reminder",
        }
    }
}

impl Notification {
    /// Returns a notification as it is stored.
    pub fn new(event: Event, incident: Incident) -> Notification {
        Notification { event, incident, example: None, page: None }
    }

    pub(crate) fn test(now: EventTime) -> Notification {
        let app = AppId::new("hourmark-test").expect("the name is valid");
        let criterion = Criterion::Share { symptom: Symptom::Failed, usual: 0.0, tolerated: 0.0, found: 0.0 };
        let finding = Finding::new(app, Problem::Failing, Minute::at(now), criterion);
        Notification::new(Event::Test, Incident::open(finding, now))
    }
}

impl Entry {
    pub fn new(notification: &Notification, dashboard_url: &str, now: EventTime) -> Entry {
        let Notification { event, incident, example, page } = notification.clone();
        let mut view = IncidentView::from(&incident);
        let mut url = format!("{}/", dashboard_url.trim_end_matches('/'));
        if event == Event::Test {
            view.finding.summary = "This is a test notification from Hourmark. No action is needed.".to_owned();
            view.severity_reason = "It is only a test.".to_owned();
        } else if let Some(notice) = incident.finding.notice() {
            let is_of_cluster = !matches!(notice, Notice::NoTelemetry { .. });
            url += &format!("#{}{}", if is_of_cluster { "view=cluster&" } else { "" }, time_range(&incident, now));
            // Discord merges the parts of a message that have the same link.
            url += &format!("&notice={}", incident.id);
        } else {
            let app: String = byte_serialize(view.finding.app_id.as_bytes()).collect();
            url += &format!("#app={app}&{}&incident={}", time_range(&incident, now), incident.id);
        }
        let severity = match event {
            Event::Test => "info",
            _ if page.as_ref().map_or(incident.finding.is_critical(), |page| page.is_critical) => "critical",
            _ => "warning",
        };
        severity.clone_into(&mut view.severity);
        Entry {
            event,
            view,
            url,
            severity,
            escalations: incident.escalations,
            reminder: incident.reminder,
            example,
            incident,
            page,
        }
    }

    /// Returns the summary, marked with the event.
    pub fn text(&self) -> String {
        let has_recovered = self.event == Event::Updated && self.incident.closure.is_some();
        let Incident { escalations, critical_from, .. } = self.incident;
        let has_turned_critical = critical_from > 0 && escalations == critical_from;
        let mark = match self.event {
            Event::Updated if has_recovered => "Recovered: ",
            Event::Opened | Event::Test => "",
            Event::Escalated if has_turned_critical => "Now critical: ",
            Event::Escalated => "Worse: ",
            Event::Closed => "Closed: ",
            Event::Updated => "Update: ",
            Event::Reminder => "Reminder: ",
            Event::Acknowledged => &format!(
                "Acknowledged{}: ",
                self.incident.acknowledged.as_ref().map(|taken| taken.by_whom()).unwrap_or_default()
            ),
        };
        let end = match self.event {
            _ if has_recovered => Some("The page stays open until the error budget stops burning.".to_owned()),
            // The numbers may not have changed since the warning.
            Event::Escalated if has_turned_critical => Some(self.view.severity_reason.clone()),
            // Only the page has escalated.
            Event::Escalated if escalations == 0 => Some("This problem is new since the last message.".to_owned()),
            Event::Escalated => growth_summary(&self.incident),
            _ => None,
        };
        let end = end.map(|sentence| format!(" {sentence}")).unwrap_or_default();
        match &self.page {
            Some(page) => format!("{mark}{}{end}", page_summary(&self.incident, &page.others)),
            None => format!("{mark}{}{end}", self.view.finding.summary),
        }
    }

    /// Names the problem in a few words, which stay the same for all notifications of a page.
    pub fn topic(&self) -> String {
        let finding = &self.incident.finding;
        if let Some(notice) = finding.notice() {
            return format!("Notice: {}", notice.kind().replace('_', " "));
        }
        let (app, problem) =
            self.page.as_ref().map_or((&finding.app, finding.problem), |page| (&page.first.0, page.first.1));
        let what = match problem {
            Problem::Failing => "errors",
            Problem::Silent => "no traffic",
            Problem::Rejecting => "rejected requests",
            Problem::Slower => "slow responses",
            Problem::Quieter => "less traffic",
            Problem::Burning => "error budget burning",
        };
        format!("{app}: {what}")
    }
}

/// Returns the newest entry of each incident or page: open ones before closed ones, and then the most severe first.
pub fn worst_first(entries: &[Entry]) -> Vec<&Entry> {
    let key = |entry: &Entry| if entry.page.is_some() { entry.incident.page_id() } else { entry.incident.id };
    let newest: BTreeMap<_, _> = entries.iter().map(|entry| (key(entry), entry)).collect();
    let mut sorted: Vec<&Entry> = newest.into_values().collect();
    sorted.sort_by(|left, right| left.incident.finding.by_severity(&right.incident.finding));
    sorted.sort_by_key(|entry| {
        (entry.event == Event::Closed, entry.severity != "critical", !entry.incident.finding.is_at_source())
    });
    sorted
}

/// Describes a whole message in one line. It begins with the worst problem, because a preview shows only the beginning.
pub fn headline(entries: &[Entry]) -> String {
    match worst_first(entries).as_slice() {
        [] => String::new(),
        [only] => only.text(),
        all @ [worst, ..] => format!("{} In all, {}", worst.text(), counts(all)),
    }
}

/// Returns a sentence such as `2 incidents opened, 1 incident closed.`
pub fn counts(entries: &[&Entry]) -> String {
    let mut parts = Vec::new();
    for (event, verb) in [
        (Event::Opened, "opened"),
        (Event::Escalated, "got worse"),
        (Event::Updated, "changed"),
        (Event::Reminder, "still open"),
        (Event::Acknowledged, "acknowledged"),
        (Event::Closed, "closed"),
    ] {
        match entries.iter().filter(|entry| entry.event == event).count() {
            0 => {}
            1 => parts.push(format!("1 incident {verb}")),
            count => parts.push(format!("{count} incidents {verb}")),
        }
    }
    parts.join(", ") + "."
}

/// Shortens a text to at most `bytes_max` bytes.
pub fn truncate(text: &str, bytes_max: usize) -> String {
    if text.len() <= bytes_max {
        return text.to_owned();
    }
    format!("{}…", &text[..text.floor_char_boundary(bytes_max - '…'.len_utf8())])
}

/// The range is absolute, so that the link still shows the incident on the next morning.
fn time_range(incident: &Incident, now: EventTime) -> String {
    let from = Minute(incident.finding.start.0.saturating_sub(LEAD_MINUTES));
    let to = incident.closure.map_or(Minute::at(now).0 + AHEAD_MINUTES, |closure| Minute::at(closure.closed).0 + 1);
    format!("from={from}&to={}", Minute(to))
}
