//! What backups have of the records, and what a restore adds.

use crate::state::{Apps, Mute, Receiver, Recipient, State, Tracked};
use crate::table::Records;
use hourmark_model::format::codec;

/// Returns the records without the URLs and secrets of receivers, and without the outbox and the history of deliveries.
pub fn for_backup(records: &Records) -> Result<Records, codec::Error> {
    let state = State::decode(records)?;
    let mut kept = State::empty();
    for (key, tracked) in state.incidents.iter() {
        kept.incidents.put(key, Tracked::new(tracked.incident.clone()));
    }
    for (name, receiver) in state.receivers.iter() {
        let recipient = Recipient { destination: None, ..receiver.recipient.clone() };
        kept.receivers.put(name, Receiver::new(receiver.id, recipient));
    }
    state.objectives.iter().for_each(|(key, objective)| kept.objectives.put(key, objective.clone()));
    state.mutes.iter().for_each(|(key, mute)| kept.mutes.put(key, mute.clone()));
    state.links.iter().for_each(|(name, url)| kept.links.put(name, url.clone()));
    Ok(added(&kept))
}

/// Mutes all apps, because they look silent to a restored cluster until their senders use it.
pub fn for_restore(mut records: Records) -> Records {
    let mut muted = State::empty();
    muted.mutes.put(&Apps::all().key(), Mute { target: Apps::all().into(), until: None, is_of_restore: true });
    records.extend(added(&muted));
    records
}

fn added(state: &State) -> Records {
    state.changes().into_iter().filter_map(|(key, value)| Some((key, value?))).collect()
}
