//! Changes what admins define: receivers, mutes, objectives and links. No I/O.

use crate::error::Error;
use crate::state::{Apps, Mute, MuteTarget, Receiver, State};
use crate::table::Table;
use hourmark_detect::{Finding, Objective, ObjectiveTarget};
use hourmark_model::domain::EventTime;

/// Each receiver has a task and a connection on the leader, and each round compares it with the open incidents.
pub const RECEIVERS_MAX: usize = 500;
/// Each round compares the unannounced incidents with all mutes.
pub const MUTES_MAX: usize = 200;
/// The evaluator checks each of them.
pub const OBJECTIVES_MAX: usize = 500;
/// The dashboard shows all of them next to each other.
pub const LINKS_MAX: usize = 10;

impl State {
    /// Adds a receiver, or replaces one that has lost its destination in a restore. Keeps an identical one, so that clients can retry.
    pub(crate) fn add_receiver(&mut self, name: &str, receiver: &Receiver, now: EventTime) -> Result<(), Error> {
        self.insert_receiver(name, receiver)?;
        self.announce_open(now);
        Ok(())
    }

    /// Like [`State::add_receiver`], without announcing anything.
    pub(crate) fn insert_receiver(&mut self, name: &str, receiver: &Receiver) -> Result<(), Error> {
        check_room(&self.receivers, name, RECEIVERS_MAX, "receivers")?;
        match self.receivers.get(name) {
            Some(stored) if stored.recipient == receiver.recipient => {}
            Some(stored) if stored.recipient.destination.is_some() => {
                return Err(Error::ReceiverExists(name.to_owned()));
            }
            _ => self.receivers.put(name, receiver.clone()),
        }
        Ok(())
    }

    /// Removes a receiver and its pending notifications.
    pub(crate) fn remove_receiver(&mut self, name: &str) {
        let Some(mut receiver) = self.receivers.get(name).cloned() else { return };
        while receiver.pending() > 0 && !self.is_commit_full() {
            self.outbox.delete(&receiver.outbox_key(receiver.queue.start));
            receiver.queue.start += 1;
            receiver.dropped += 1;
        }
        match receiver.pending() {
            0 => self.receivers.delete(name),
            _ => self.receivers.put(name, receiver),
        }
    }

    pub(crate) fn mute(&mut self, target: &MuteTarget, until: Option<EventTime>, now: EventTime) -> Result<(), Error> {
        self.expire_mutes(now);
        let key = target.key();
        check_room(&self.mutes, &key, MUTES_MAX, "mutes")?;
        let is_of_restore = self.mutes.get(&key).is_some_and(|mute| mute.is_of_restore);
        self.mutes.put(&key, Mute { target: target.clone(), until, is_of_restore });
        self.note_mutes(now);
        Ok(())
    }

    pub(crate) fn unmute(&mut self, target: &MuteTarget, now: EventTime) {
        // The grace period of a restore begins now, even if no round has seen the mute.
        if self.mutes.get(&target.key()).is_some_and(|mute| mute.is_of_restore) {
            let mut watch = self.watch();
            watch.note_outage(now);
            self.set_watch(watch);
        }
        self.mutes.delete(&target.key());
        self.announce_open(now);
        self.note_mutes(now);
    }

    pub(crate) fn expire_mutes(&mut self, now: EventTime) {
        for (key, mute) in self.mutes.rows().iter() {
            if !mute.is_active(now) && !self.is_commit_full() {
                self.mutes.delete(key);
            }
        }
    }

    /// Returns whether a mute keeps receivers from hearing of a finding.
    pub fn is_muted(&self, finding: &Finding, now: EventTime) -> bool {
        self.mutes.values().any(|mute| mute.is_active(now) && mute.target.has(finding))
    }

    /// Returns whether everything about an app is muted.
    pub(crate) fn is_app_muted(&self, app: &str, now: EventTime) -> bool {
        self.mutes.values().any(|mute| mute.is_active(now) && mute.target.is_whole() && mute.target.apps.has(app))
    }

    pub(crate) fn mute_of_all(&self, now: EventTime) -> Option<&Mute> {
        self.mutes.get(&Apps::all().key()).filter(|mute| mute.is_active(now))
    }

    /// Returns whether the mute of a restore is still in place.
    pub(crate) fn is_restored(&self, now: EventTime) -> bool {
        self.mute_of_all(now).is_some_and(|mute| mute.is_of_restore)
    }

    pub(crate) fn set_objective(&mut self, objective: &Objective) -> Result<(), Error> {
        let key = objective_key(&objective.target);
        check_room(&self.objectives, &key, OBJECTIVES_MAX, "objectives")?;
        self.objectives.put(&key, objective.clone());
        Ok(())
    }

    /// Sets an objective for a key with a scope, which gets at most half of the places that other apps have left.
    pub(crate) fn set_scoped_objective(
        &mut self,
        objective: &Objective,
        is_in_scope: impl Fn(&ObjectiveTarget) -> bool,
    ) -> Result<(), Error> {
        let own = self.objectives.values().filter(|stored| is_in_scope(&stored.target)).count();
        let free = OBJECTIVES_MAX.saturating_sub(self.objectives.len());
        if (1..=own).contains(&free) && !self.objectives.contains_key(&objective_key(&objective.target)) {
            return Err(Error::ShareUsed(own));
        }
        self.set_objective(objective)
    }

    pub(crate) fn set_link(&mut self, name: &str, url: &str) -> Result<(), Error> {
        check_room(&self.links, name, LINKS_MAX, "links")?;
        self.links.put(name, url.to_owned());
        Ok(())
    }
}

/// No app has a line break in its name.
pub fn objective_key(target: &ObjectiveTarget) -> String {
    let apps = Apps { text: target.app.clone(), is_prefix: target.is_prefix };
    format!("{}\n{}", apps.key(), target.part())
}

fn check_room<T>(table: &Table<T>, key: &str, rows_max: usize, plural: &'static str) -> Result<(), Error> {
    if table.len() < rows_max || table.contains_key(key) { Ok(()) } else { Err(Error::TooMany(rows_max, plural)) }
}
