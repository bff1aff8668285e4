//! What a replica that does not lead shows of the entries after `consumed`.

use super::*;
use hourmark_model::format::{Command, CommandEntry};

async fn follower() -> World {
    let world = world().await;
    world.leaderships.send_replace(BTreeMap::new());
    tokio::time::sleep(Duration::from_secs(1)).await;
    world
}

/// Returns the sum of the stored rollups and the preview.
async fn sum(world: &World, needed: Option<Offset>) -> Result<u128, AwaitsCheckpoint> {
    let selection = OpenSelection::Hours(AppId::new("a").unwrap(), Hour(0)..Hour(1));
    let windows = world.aggregation.previews().read(P, needed).await?.windows(&selection);
    assert_eq!(windows.tables[0].base, world.script.consumed().through);
    Ok(world.script.sum("a") + windows.tables[0].deltas.iter().map(|(_, delta)| delta.sum_ns()).sum::<u128>())
}

#[tokio::test(start_paused = true)]
async fn a_preview_is_two_seconds_old_at_most_and_has_the_write_of_a_token() {
    let world = follower().await;
    (0..10).for_each(|_| _ = world.script.append_events("a", &[1]));
    assert_eq!(sum(&world, None).await, Ok(10));

    let written = world.script.append_events("a", &[100]);
    assert_eq!(sum(&world, None).await, Ok(10));
    assert_eq!(sum(&world, Some(written)).await, Ok(110));

    world.script.append_events("a", &[1000]);
    tokio::time::advance(PROMPT_INTERVAL).await;
    assert_eq!(sum(&world, None).await, Ok(1110));
}

#[tokio::test(start_paused = true)]
async fn events_count_once_when_a_checkpoint_replaces_the_preview() {
    let world = follower().await;
    let previews = world.aggregation.previews();
    let last = world.script.append_events("a", &[5, 7]);
    assert_eq!(sum(&world, None).await, Ok(12));
    previews.release_outdated();
    assert!(previews.has(P), "the stored rollups alone would show less than before");

    world.leaderships.send_replace(BTreeMap::from([(P, Term(2))]));
    world.script.consumed_through(last).await;
    previews.release_outdated();
    assert!(!previews.has(P));
    assert_eq!(sum(&world, None).await, Ok(12));
}

#[tokio::test(start_paused = true)]
async fn a_preview_ends_before_a_command() {
    let world = follower().await;
    world.script.append_events("a", &[5]);
    let command = Command::Erase(Selection::Prefix("a".to_owned(), Hour(0)..Hour(1)));
    world.script.append(CommandEntry { envelope: events("a", &[1]).envelope(), command }.encode(None));
    let last = world.script.append_events("a", &[7]);
    assert_eq!(sum(&world, Some(last)).await, Err(AwaitsCheckpoint));
    assert_eq!(sum(&world, None).await, Ok(5));
}

#[tokio::test(start_paused = true)]
async fn an_entry_that_causes_a_panic_leaves_what_was_shown_before() {
    let world = follower().await;
    world.script.append_events("a", &[5]);
    assert_eq!(sum(&world, None).await, Ok(5));

    let deadly = world.script.append_events("a", &[7]);
    *lock(&world.script.deadly) = Some((deadly, u32::MAX));
    assert_eq!(sum(&world, Some(deadly)).await, Err(AwaitsCheckpoint));
    tokio::time::advance(PROMPT_INTERVAL).await;
    assert_eq!(sum(&world, None).await, Ok(5));
}
