//! A source of 0.8.0 has offsets, but no stored points. It must continue without a gap, and count nothing before its offsets again.

use super::generator::view::View;
use super::node::{self, Counted, OldSource};
use super::scene::{BEGIN_MS, Delivery, MINUTE_MS, PUNCTUAL, Pod, SINCE_MS, Scene, Worker, server};

/// Checks a source whose live track began at minute 4, for processes that are young or old, and have few or many requests.
///
/// `history_minutes` and `live_minutes` say how far it has read. `unread_rounds` are those whose requests no scrape before has shown.
#[track_caller]
fn assert_continues(history_minutes: u64, live_minutes: u64, delivery: Delivery<'_>, unread_rounds: u64) {
    let at = |minutes: u64| BEGIN_MS + minutes * MINUTE_MS;
    let old = OldSource {
        since_ms: SINCE_MS,
        history_read_ms: at(history_minutes),
        live_from_ms: at(4),
        live_read_ms: at(live_minutes),
    };
    for (start_ms, rate) in [(Some(BEGIN_MS), 1), (Some(BEGIN_MS), 30), (None, 1), (None, 30)] {
        let scene = Scene::steady(vec![Pod::new("job=cart,instance=a:80", Worker::new(start_ms, rate, 0))], delivery);
        let counted = node::run(at(live_minutes + 1), async |node| {
            let source = node.continue_old(&scene.samples, server(View::Replica(1)), old);
            node.wait_until(at(live_minutes + 3)).await;
            let source = node.restart(source, &scene.samples, server(View::Replica(1)));
            node.wait_until(scene.end_ms).await;
            source.assert_healthy();
            node.total()
        });
        assert_eq!(counted, Counted::exactly([2 * rate * unread_rounds, 0]), "{rate} at a time since {start_ms:?}");
    }
}

#[test]
fn a_source_that_has_imported_its_history_continues_at_its_offset() {
    assert_continues(4, 4, PUNCTUAL, 24);
    assert_continues(4, 7, PUNCTUAL, 12);
}

#[test]
fn a_source_that_still_imports_continues_both_tracks() {
    assert_continues(0, 7, PUNCTUAL, 16 + 12);
    assert_continues(2, 7, PUNCTUAL, 8 + 12);
}

#[test]
fn a_process_without_a_scrape_in_the_minutes_before_the_offset_continues() {
    assert_continues(4, 7, &|round, _| (!(20..29).contains(&round)).then_some(0), 20);
}
