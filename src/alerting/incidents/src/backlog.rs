//! Notifications that did not fit into the commit that has caused them. No I/O.
//!
//! One closing can concern hundreds of receivers. When a commit is full, it only notes who is left, and the next commits fill their
//! queues. Invariant: a transition starts with an empty backlog, so each receiver gets its notifications in order, and an erasure finds
//! all.

use crate::state::{Backlog, State};
use hourmark_notify::Notification;

impl State {
    /// Works off the backlog, and then applies a transition if the commit has room left. Otherwise the caller commits, and repeats this.
    pub(crate) fn advance<E>(&mut self, transition: impl FnOnce(&mut State) -> Result<(), E>) -> Result<(), E> {
        for (key, Backlog { receivers, notification }) in self.backlog.rows().iter() {
            for (place, id) in receivers.iter().enumerate() {
                if self.is_commit_full() {
                    self.backlog.update(key, |backlog| backlog.receivers = receivers[place..].to_vec());
                    return Ok(());
                }
                if let Some(name) = self.receiver_by_id(*id).map(|(name, _)| name.clone()) {
                    self.push(&name, notification.event, &notification.incident);
                }
            }
            self.backlog.delete(key);
        }
        if self.is_commit_full() { Ok(()) } else { transition(self) }
    }

    /// Notes that a receiver lacks a notification.
    pub(crate) fn postpone(&mut self, id: u64, notification: Notification) {
        let later = self.backlog.iter().rev().take_while(|(_, backlog)| !backlog.receivers.contains(&id));
        let shared =
            later.filter(|(_, backlog)| backlog.notification == notification).map(|(key, _)| key.clone()).next();
        match shared {
            Some(key) => self.backlog.update(&key, |backlog| backlog.receivers.push(id)),
            None => {
                let key = format!("{:08x}", self.backlog.len());
                self.backlog.put(&key, Backlog { receivers: vec![id], notification });
            }
        }
    }

    /// Returns whether a notification can be added that would be lost otherwise, because its transition does not continue when repeated.
    pub(crate) fn can_postpone(&self) -> bool {
        !self.is_commit_full() || self.written_bytes() - self.writes_bytes_max < self.writes_bytes_max / 2
    }
}
