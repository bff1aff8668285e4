//! A backlog on a full disk leaves the rest of the log to a deletion.

use super::*;
use hourmark_model::format::{Command, CommandEntry, Envelope};

#[tokio::test(start_paused = true)]
async fn a_backlog_waits_on_a_full_disk_until_an_erasure_condenses_it() {
    let world = world().await;
    *lock(&world.script.room_bytes) = Some(1 << 20);
    world.script.append_events("erased", &[1, 2, 3]);
    world.script.append_events("kept", &[5]);
    while world.metrics.checkpoints_failed.get() < 3 {
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
    assert_eq!(world.script.consumed().through, None);

    let selection = Selection::Prefix("erased".to_owned(), Hour(0)..Hour(1));
    let envelope = Envelope { edge: 2, edge_sequence: 0, stamp_ms: 0, identities: vec![None] };
    let command = CommandEntry { envelope, command: Command::Erase(selection.clone()) };
    let offset = world.script.append(command.encode(None));
    lock(&world.script.erasures).push((offset, selection));
    world.script.consumed_through(world.script.append_events("erased", &[70])).await;

    // The script executes no command, so the condensed events stay.
    assert_eq!((world.script.sum("erased"), world.script.sum("kept")), (70, 5));
    assert_eq!((lock(&world.script.state).tally.counted, world.metrics.restarts.get()), (5, 0));
}
