//! The three properties, for random fleets and random stories. A failure names its seed.

use super::generator::fleet::{Activity, Fleet, Totals};
use super::generator::server::Server;
use super::generator::view::View;
use super::node::{self, Counted, Node};
use super::scene::{BEGIN_MS, INTERVAL_MS, MINUTE_MS, SINCE_MS, assert_bounded};
use super::script::play;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{RngExt, SeedableRng};
use std::sync::Arc;

const VIEWS: [View; 6] = [
    View::Replica(0),
    View::Replica(1),
    View::Either,
    View::Both,
    View::Receivers { count: 3, copies: 2 },
    View::Thinned { interval_ms: INTERVAL_MS },
];

/// The live track then meets processes long before the import does.
const LONG_HISTORY_MS: u64 = 45 * MINUTE_MS;

const BUSY_END_MS: u64 = BEGIN_MS + 10 * MINUTE_MS;
const END_MS: u64 = BUSY_END_MS + 4 * MINUTE_MS;

/// Runs a check for so many seeds, or for as many as the environment variable `SEEDS` says, and reports all that fail.
fn for_each_seed(count: u64, check: fn(u64)) {
    let count = std::env::var("SEEDS").map_or(count, |text| text.parse().unwrap());
    let failed = Vec::from_iter((0..count).filter(|seed| std::panic::catch_unwind(|| check(*seed)).is_err()));
    assert!(failed.is_empty(), "these of {count} seeds fail: {failed:?}");
}

#[test]
fn unkind_samples_count_exactly_through_any_sources_and_failed_writes() {
    for_each_seed(12, |seed| {
        let mut random = StdRng::seed_from_u64(seed);
        let history_ms = if random.random_bool(0.5) { LONG_HISTORY_MS } else { 0 };
        let mut fleet = Fleet::new(random.random(), 0, BEGIN_MS - history_ms + 3000);
        ["cart", "cart", "search"].into_iter().for_each(|app| fleet.add_pod(app));
        fleet.run_until(BEGIN_MS, 3 * INTERVAL_MS);
        fleet.run_until(BUSY_END_MS, INTERVAL_MS);
        fleet.set_activity("", Activity::Idle);
        fleet.run_until(END_MS, INTERVAL_MS);
        node::run(BEGIN_MS, async |node| read_fleet(node, fleet, SINCE_MS - history_ms, seed).await);
    });
}

/// Adds one or two sources at random times, disturbs them, and checks the counts every 20 seconds.
async fn read_fleet(node: &Node, mut fleet: Fleet, since_ms: u64, seed: u64) {
    let random = &mut StdRng::seed_from_u64(!seed);
    let samples = Arc::new(std::mem::take(&mut fleet.samples));
    let served = fleet.served();
    let server = |view| Server::new(view, 600, seed);
    let draw = |_| (*VIEWS.choose(random).unwrap(), BEGIN_MS + random.random_range(0..9) * MINUTE_MS);
    let planned = Vec::from_iter((0..=seed % 2).map(draw));
    let mut sources = Vec::new();
    let mut story = format!("seed {seed}:");
    for now_ms in (BEGIN_MS..=END_MS).step_by(20_000) {
        node.wait_until(now_ms).await;
        let second = (now_ms - BEGIN_MS) / 1000;
        let read_until_ms = sources.iter().map(|(source, _)| node::Source::read_until_ms(source)).max().unwrap_or(0);
        let shown = fleet.shown_before(read_until_ms);
        let counted: Totals = node.counted().into_iter().map(|(app, counted)| (app, counted.requests)).collect();
        assert!(is_within(&counted, &served), "{story} invented at {second} s, {counted:?} of {served:?}");
        assert!(is_within(&shown, &counted), "{story} vanished at {second} s, {counted:?} of {shown:?}");

        for (view, _) in planned.iter().filter(|(_, added_ms)| *added_ms == now_ms) {
            story += &format!(" {view:?} is added at {second} s,");
            sources.push((node.add(&samples, server(*view), since_ms), *view));
        }
        match random.random_range(0..24) {
            _ if now_ms > BUSY_END_MS => {}
            0 | 1 => node.reject_next_write(),
            2 | 3 => node.lose_next_response(),
            4 | 5 if let Some((source, view)) = sources.pop() => {
                sources.insert(0, (node.restart(source, &samples, server(view)), view));
            }
            6 if let Some((source, view)) = sources.pop() => {
                story += &format!(" {view:?} is added again at {second} s,");
                node.remove(source).await;
                sources.insert(0, (node.add(&samples, server(view), since_ms), view));
            }
            _ => {}
        }
    }
    sources.iter().for_each(|(source, _)| source.assert_healthy());
    let expected = served.into_iter().map(|(app, requests)| (app, Counted::exactly(requests)));
    assert_eq!(node.counted(), expected.collect(), "{story}");
}

fn is_within(part: &Totals, whole: &Totals) -> bool {
    part.iter().all(|(app, part)| whole.get(app).is_some_and(|whole| part[0] <= whole[0] && part[1] <= whole[1]))
}

/// Each step of a random story is one of these, and a scrape.
const STEPS: [&str; 20] = [
    "200*3",
    "200*40",
    "200*40 500*1",
    "200*140",
    "404*7",
    "500*2",
    "500*120",
    "bucket:0 200*9",
    "bucket:1 200*9",
    "200*5 missed",
    "200*5 without:200",
    "500*5 without:_sum",
    "200*5 jitter",
    "200*5 outage",
    // A first scrape that is lower shows that the process has restarted, and not its sidecar.
    "200*2 . restart 200*1",
    "targets:job=a",
    "targets:job=b",
    "targets:job=a;job=b",
    "targets:job=a,zone=eu",
    "targets:job=a,replica=1;job=a,replica=2",
];

#[test]
fn any_story_of_a_process_with_a_start_time_invents_nothing_and_hides_no_loss() {
    for_each_seed(48, |seed| {
        let mut random = StdRng::seed_from_u64(seed);
        let steps = (0..random.random_range(1..25)).map(|_| *STEPS.choose(&mut random).unwrap());
        let words = Vec::from_iter(steps.flat_map(|step| step.split(' ').chain(["."])));
        let scene = play(words.iter().copied(), BEGIN_MS);
        let minutes = random.random_range(0..6);
        let counted = scene.read(View::Replica(0), (BEGIN_MS + minutes * MINUTE_MS).min(scene.end_ms - MINUTE_MS));
        assert_bounded(
            counted,
            scene.served,
            &format!("seed {seed}, `{}`, added at minute {minutes}", words.join(" ")),
        );
    });
}
