//! Sets many receivers, objectives and links at once. No I/O.

use crate::error::Error;
use crate::settings::objective_key;
use crate::state::{Apps, Receiver, Recipient, State};
use hourmark_admin_api::{Difference, ReceiverKind};
use hourmark_detect::Objective;
use hourmark_model::domain::{EventTime, format_duration};
use hourmark_notify::Destination;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// What the cluster should have.
#[derive(Debug, Default)]
pub struct Declaration {
    /// By name.
    pub receivers: BTreeMap<String, Recipient>,
    /// Each has another target.
    pub objectives: Vec<Objective>,
    /// URLs by name.
    pub links: BTreeMap<String, String>,
    /// Whether everything else is removed.
    pub prunes: bool,
}

impl State {
    /// Returns how a declaration differs, including what it leaves out. Fails if it could not be applied.
    pub fn differences(&self, wanted: &Declaration, now: EventTime) -> Result<Vec<Difference>, Error> {
        State { writes_bytes_max: usize::MAX, ..self.clone() }.declare(wanted, 0, now)?;
        let by_title = |all: &[Objective]| all.iter().map(|one| (title(one), one.clone())).collect();
        let recipients = self.receivers.iter().map(|(name, one)| (name.clone(), one.recipient.clone())).collect();
        let mut receivers = compare("receiver", &recipients, &wanted.receivers, describe_recipient);
        for Difference { item, after, .. } in &mut receivers {
            let [old, new] =
                [&recipients, &wanted.receivers].map(|all| all.get(item.strip_prefix("receiver ")?).map(hidden_part));
            if old.is_some()
                && old != new
                && let Some(after) = after
            {
                after.push_str(", with another URL or secret");
            }
        }
        let objectives =
            compare("objective of", &by_title(&self.objectives()), &by_title(&wanted.objectives), describe_objective);
        Ok([receivers, objectives, compare("link", &self.links, &wanted.links, String::clone)].concat())
    }

    /// Applies a declaration. New receivers get the IDs from `first_id` on.
    pub(crate) fn declare(&mut self, wanted: &Declaration, first_id: u64, now: EventTime) -> Result<(), Error> {
        for (name, stored) in self.receivers.rows().iter() {
            if wanted.receivers.get(name).map_or(wanted.prunes, |next| !can_become(&stored.recipient, next)) {
                self.remove_receiver(name);
            }
        }
        if self.is_commit_full() {
            return Ok(());
        }
        if wanted.prunes {
            let keys: BTreeSet<String> = wanted.objectives.iter().map(|one| objective_key(&one.target)).collect();
            self.objectives.retain(|key| keys.contains(key));
            self.links.retain(|name| wanted.links.contains_key(name));
        }
        wanted.links.iter().try_for_each(|(name, url)| self.set_link(name, url))?;
        for objective in &wanted.objectives {
            if !self.is_commit_full() {
                self.set_objective(objective)?;
            }
        }
        for (number, (name, recipient)) in (0..).zip(&wanted.receivers) {
            if self.is_commit_full() {
                return Ok(());
            }
            self.begin_watch(now);
            self.receivers.update(name, |stored| stored.recipient = recipient.clone());
            self.insert_receiver(name, &Receiver::new(first_id.wrapping_add(number), recipient.clone()))?;
        }
        if !wanted.receivers.is_empty() {
            self.announce_open(now);
        }
        Ok(())
    }
}

/// Returns whether a receiver can keep its pending notifications. Only the key that has triggered an alert can resolve it.
fn can_become(stored: &Recipient, next: &Recipient) -> bool {
    stored.kind == next.kind
        && stored.destination.is_some()
        && (stored.kind != ReceiverKind::PagerDuty || stored.destination == next.destination)
}

fn compare<T: PartialEq>(
    noun: &str,
    stored: &BTreeMap<String, T>,
    wanted: &BTreeMap<String, T>,
    describe: fn(&T) -> String,
) -> Vec<Difference> {
    let names: BTreeSet<&String> = stored.keys().chain(wanted.keys()).collect();
    let differing = names.into_iter().filter(|name| stored.get(*name) != wanted.get(*name));
    differing
        .map(|name| Difference {
            item: format!("{noun} {name}"),
            before: stored.get(name).map(describe),
            after: wanted.get(name).map(describe),
        })
        .collect()
}

fn title(Objective { target, .. }: &Objective) -> String {
    let route = target.route.as_ref().map(|route| format!(" on {route}")).unwrap_or_default();
    let environment = target.environment.as_ref().map(|environment| format!(" in {environment}")).unwrap_or_default();
    format!("{}{route}{environment}", Apps { text: target.app.clone(), is_prefix: target.is_prefix })
}

fn describe_objective(objective: &Objective) -> String {
    let below = objective.below.map(|below| format!(" below {} ms", below.as_ms())).unwrap_or_default();
    let hours = objective.service_hours.as_ref().map(|hours| format!(" during {hours}")).unwrap_or_default();
    format!("{}%{below}{hours}", objective.percent)
}

/// Returns what [`describe_recipient`] must not show.
fn hidden_part(recipient: &Recipient) -> Option<Destination> {
    let mut destination = recipient.destination.clone();
    if let Some(Destination::Email(mail)) = &mut destination {
        (mail.from, mail.to) = Default::default();
    }
    destination
}

fn describe_recipient(recipient: &Recipient) -> String {
    let Recipient { kind, host, destination, apps: _, dashboard_url, wants_exemplars, policy } = recipient;
    let mut parts = vec![format!("{kind} at {host}")];
    if let Some(Destination::Email(mail)) = destination {
        parts.push(format!("from {} to {}", mail.from, mail.to.join(" and ")));
    }
    match (recipient.listed_apps(), recipient.prefix()) {
        ([], "") => {}
        ([], prefix) => parts.push(format!("prefix {prefix:?}")),
        (listed, _) => parts.push(format!("apps {:?}", Vec::from_iter(listed.iter().map(Apps::pattern)))),
    }
    parts.extend((!policy.severity_min.is_lowest()).then(|| format!("only {}", policy.severity_min)));
    parts
        .extend(policy.reminder_ms.map(|ms| format!("reminders every {}", format_duration(Duration::from_millis(ms)))));
    parts.extend(wants_exemplars.then(|| "exemplars".to_owned()));
    parts.extend(dashboard_url.as_ref().map(|url| format!("links to {url}")));
    parts.join(", ")
}
