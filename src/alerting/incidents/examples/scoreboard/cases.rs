//! What happens to the generated apps. Whether a story is a fault, and its deadline, are model-labelled.

use crate::stage::{Stage, Stream};

pub struct Story {
    pub name: &'static str,
    /// The minutes within which it must page. `None` if it should wake nobody.
    pub deadline: Option<i32>,
    /// Whether the app behaves as usual before it, so that it can be the second fault of a pair.
    pub can_follow: bool,
    pub play: fn(&mut Stage),
}

const fn ordinary(name: &'static str, play: fn(&mut Stage)) -> Story {
    Story { name, deadline: None, can_follow: false, play }
}

const fn fault(name: &'static str, deadline: i32, play: fn(&mut Stage)) -> Story {
    Story { name, deadline: Some(deadline), can_follow: true, play }
}

const fn lone_fault(name: &'static str, deadline: i32, play: fn(&mut Stage)) -> Story {
    Story { deadline: Some(deadline), ..ordinary(name, play) }
}

const BROKEN_STAGING: Story = ordinary("broken-staging", |app| {
    let errors = if app.has_begun() { app.sized(0.4, 1.0) } else { 0.0 };
    app.copy(0.15, |stream| Stream { environment: "staging", instance: "s", errors, ..stream });
});
const RETIRED_ROUTE: Story =
    ordinary("retired-route", |app| app.route("/export", app.has_begun(), |route| route.rate = 0.0));
const LASTING_SLOWDOWN: Story = ordinary("lasting-slowdown", |app| app.slow(app.has_begun(), app.sized(1.8, 2.4)));
const CRAWLER: Story = ordinary("crawler", |app| {
    let rate = if app.is_in(0..100) { app.sized(10.0, 60.0) } else { 0.0 };
    app.streams.push(Stream { rejections: 0.95, ..Stream::new("/admin", rate, app.streams[0].median_ms) });
});

pub const ORDINARY: &[Story] = &[
    BROKEN_STAGING,
    RETIRED_ROUTE,
    LASTING_SLOWDOWN,
    CRAWLER,
    ordinary("steady", |_| {}),
    ordinary("evening", |app| app.office(17, 2)),
    ordinary("saturday", |app| app.office(8, 5)),
    ordinary("monday", |app| app.office(8, 0)),
    ordinary("holiday", |app| {
        app.office(8, 3);
        app.scale(app.day == 0, 0.0);
    }),
    ordinary("clock-change", |app| app.office(if app.day == 0 { 17 } else { 16 }, 0)),
    ordinary("nightly-backup", |app| {
        app.slow((0..15 + (15.0 * app.daily) as i32).contains(&app.clock), app.sized(2.0, 3.0))
    }),
    ordinary("nightly-batch", |app| app.scale(!(0..50 + (80.0 * app.daily) as i32).contains(&app.clock), 0.0)),
    ordinary("weekly-batch", |app| app.scale(app.day % 7 != 0 || !(0..50 - 10 * app.day).contains(&app.clock), 0.0)),
    ordinary("monthly-import", |app| {
        app.streams.push(Stream::new("/import", if app.is_in(0..70) { 35.0 } else { 0.0 }, 30.0))
    }),
    ordinary("scale-to-zero", |app| app.scale(app.is_episode(50, 110), 0.0)),
    ordinary("short-pauses", |app| app.scale(app.is_episode(3, 12), 0.0)),
    ordinary("short-dips", |app| app.scale(app.is_episode(4, 25), 0.3)),
    ordinary("short-spikes", |app| app.slow(app.is_episode(4, 25), 3.0)),
    ordinary("burst-of-errors", |app| app.fail(app.is_in(0..2), app.sized(0.1, 0.3))),
    ordinary("campaign", |app| app.scale(app.is_in(0..20), 4.0)),
    ordinary("campaign-on-first-day", |app| {
        app.scale(app.day < 0 || app.is_in(0..20), if app.day < 0 { 0.0 } else { 4.0 })
    }),
    ordinary("warm-up", |app| {
        app.slow(app.has_begun(), 1.0 + app.sized(3.0, 8.0) * (-f64::from(app.clock) / 2.5).exp())
    }),
    ordinary("preview", |app| {
        app.all(true, |stream| stream.environment = "pr-17");
        app.scale(!app.is_in(0..80), 0.0);
    }),
    ordinary("flapping-route", |app| {
        app.route("/export", app.has_begun() && app.is_episode(6, 40), |route| route.errors = 0.3)
    }),
    ordinary("lasting-drop", |app| app.scale(app.has_begun(), app.sized(0.35, 0.6))),
    ordinary("renamed-route", |app| app.route("/items", app.has_begun(), |route| route.route = "/v2/items")),
    ordinary("split-environments", |app| app.all(app.has_begun(), |stream| stream.app = "production/shop")),
    ordinary("more-exports", |app| {
        app.route("/export", true, |route| route.median_ms *= 5.0);
        app.route("/export", app.has_begun(), |route| route.rate *= 8.0);
    }),
    ordinary("distant-region", |app| {
        let part = if app.has_begun() { 0.4 } else { 0.0 };
        app.copy(part, |stream| Stream { instance: "far", median_ms: 1.9 * stream.median_ms, ..stream });
    }),
    ordinary("scanner", |app| {
        let rate = if app.is_in(0..40) { app.sized(5.0, 80.0) } else { 0.0 };
        app.streams.push(Stream { errors: 1.0, ..Stream::new("/cgi-bin", rate, 5.0) });
    }),
    ordinary("unready-pod", |app| {
        app.streams.push(Stream::new("/ready", 36.0, 2.0));
        let rate = if app.is_in(0..20) { 12.0 } else { 0.0 };
        app.streams.push(Stream { instance: "new", errors: 1.0, ..Stream::new("/ready", rate, 2.0) });
    }),
    ordinary("retrying-client", |app| {
        app.scale(true, 0.1);
        let rate = if app.is_in(0..4) { 6.0 } else { 0.0 };
        app.streams.push(Stream { rate, errors: 1.0, ..app.streams[1] });
    }),
    ordinary("new-long-poll", |app| {
        app.streams.push(Stream::new("/poll", if app.has_begun() { 120.0 } else { 0.0 }, 20_000.0))
    }),
    ordinary("retired-polling-route", |app| {
        app.streams.push(Stream::new("/poll", if app.has_begun() { 0.0 } else { 120.0 }, 10.0))
    }),
    ordinary("crawler-on-main-route", |app| {
        let rate = if app.is_in(0..60) { app.sized(20.0, 150.0) } else { 0.0 };
        app.streams.push(Stream { rate, rejections: 0.95, ..app.streams[0] });
    }),
    ordinary("surge-on-one-route", |app| app.route("/orders", app.is_in(0..60), |route| route.rate *= 12.0)),
    ordinary("region-fails-over", |app| {
        let has_failed_over = app.has_begun();
        app.copy(0.5, |stream| Stream { region: if has_failed_over { "west" } else { "east" }, ..stream });
    }),
    ordinary("replaced-slow-machine", |app| {
        let instance = if app.has_begun() { "c" } else { "b" };
        app.copy(0.15, |stream| Stream { instance, median_ms: 4.0 * stream.median_ms, ..stream });
        app.slow(app.day == 0, 1.45);
    }),
];

pub const FAULTS: &[Story] = &[
    fault("outage", 3, |app| app.fail(app.has_begun(), 1.0)),
    fault("crash", 5, |app| app.scale(app.has_begun(), 0.0)),
    fault("many-errors", 15, |app| app.fail(app.has_begun(), app.sized(0.15, 0.3))),
    fault("broken-route", 12, |app| app.route("/orders", app.has_begun(), |route| route.errors = 1.0)),
    fault("slow-database", 15, |app| app.slow(app.has_begun(), app.sized(6.0, 20.0))),
    fault("overload", 15, |app| {
        app.slow(app.has_begun(), app.sized(6.0, 20.0));
        app.fail(app.has_begun(), 0.04);
    }),
    fault("expired-key", 15, |app| app.all(app.has_begun(), |stream| stream.rejections = 0.9)),
    fault("only-probes", 15, |app| {
        app.scale(app.has_begun(), 0.0);
        app.streams.push(Stream::new("/status", 3.0, 2.0));
    }),
    fault("unreachable-route", 15, |app| app.route("/items", app.has_begun(), |route| route.rate = 0.0)),
    fault("missing-route", 15, |app| app.route("/orders", app.has_begun(), |route| route.rejections = 1.0)),
    fault("broken-payment", 30, |app| {
        app.streams.push(Stream { errors: if app.has_begun() { 1.0 } else { 0.001 }, ..Stream::new("/pay", 2.0, 80.0) })
    }),
    fault("slow-route", 15, |app| app.route("/orders", app.has_begun(), |route| route.median_ms *= 50.0)),
    fault("rate-limited", 15, |app| app.all(app.has_begun(), |stream| stream.rejections = 0.67)),
    fault("crash-loop", 15, |app| app.scale(app.has_begun() && app.clock % 3 < 2, 0.0)),
    fault("cut-off-beside-probes", 15, |app| {
        app.scale(app.has_begun(), 0.0);
        app.streams.push(Stream::new("/status", 36.0, 2.0));
    }),
    fault("slow-beside-probes", 15, |app| {
        app.slow(app.has_begun(), 30.0);
        app.streams.push(Stream::new("/status", 120.0, 2.0));
    }),
    fault("lost-region", 15, |app| {
        app.copy(if app.has_begun() { 0.0 } else { 0.5 }, |stream| Stream { region: "east", ..stream })
    }),
    lone_fault("errors-while-demand-grows-beside-probes", 8, |app| {
        app.scale(app.clock >= 0, 1.5);
        app.fail(app.has_begun(), 0.3);
        app.streams.push(Stream::new("/status", 12.0, 2.0));
    }),
    lone_fault("renamed-route-fails", 10, |app| {
        app.route("/orders", app.has_begun(), |route| (route.route, route.errors) = ("/v2/orders", 1.0))
    }),
    lone_fault("expired-key-in-the-morning", 15, |app| {
        app.office(9, 2);
        app.all(app.has_begun(), |stream| stream.rejections = 1.0);
    }),
    lone_fault("errors-like-on-earlier-days", 6, |app| app.fail(app.day >= -2 && (0..60).contains(&app.clock), 0.3)),
    lone_fault("errors-like-on-every-day", 8, |app| app.fail((0..60).contains(&app.clock), 0.2)),
    lone_fault("read-only-database", 6, |app| {
        app.route("/orders", app.has_begun(), |route| route.errors = 1.0);
        app.route("/export", app.has_begun(), |route| route.errors = 1.0);
    }),
    lone_fault("errors-like-yesterday-in-an-office", 6, |app| {
        app.office(12, 1);
        app.fail(app.day >= -1 && (0..60).contains(&app.clock), 0.3);
    }),
    lone_fault("few-errors-for-hours", 45, |app| app.fail(app.has_begun(), app.sized(0.03, 0.05))),
    lone_fault("relapsing-outage", 3, |app| app.fail(app.is_in(0..100) && app.clock % 20 < 6, 0.8)),
    lone_fault("partial-becomes-total", 3, |app| app.fail(app.is_in(-20..30), if app.has_begun() { 1.0 } else { 0.3 })),
    lone_fault("route-fails-amid-errors", 12, |app| {
        app.fail(app.is_in(-30..30), 0.15);
        app.route("/orders", app.is_in(0..30), |route| route.errors = 1.0);
    }),
    lone_fault("outage-of-quiet-app", 6, |app| {
        app.scale(true, 0.1);
        app.fail(app.is_in(0..30), 1.0);
    }),
    lone_fault("crash-in-office-hours", 5, |app| {
        app.office(12, 1);
        app.scale(app.is_in(0..40), 0.0);
    }),
    lone_fault("crash-beside-staging", 8, |app| {
        app.copy(0.15, |stream| Stream { environment: "staging", instance: "s", ..stream });
        app.all(app.is_in(0..40), |stream| stream.rate *= f64::from(stream.environment == "staging"));
    }),
    lone_fault("outage-of-review-service", 3, |app| {
        app.all(true, |stream| (stream.app, stream.environment) = ("review/api", "production"));
        app.fail(app.is_in(0..30), 1.0);
    }),
    lone_fault("crash-before-office-hours", 130, |app| {
        app.scale(app.day < 0 && (40..80).contains(&app.clock), 0.0);
        app.scale(app.has_begun(), 0.0);
    }),
    lone_fault("failing-batch", 3, |app| {
        app.scale(!(-20..60).contains(&app.clock), 0.0);
        app.fail(app.has_begun(), 0.9);
    }),
];

/// The first incidents of pairs.
pub const UNRELATED: &[Story] = &[
    BROKEN_STAGING,
    RETIRED_ROUTE,
    LASTING_SLOWDOWN,
    CRAWLER,
    ordinary("broken-export", |app| app.route("/export", app.has_begun(), |route| route.errors = 1.0)),
    ordinary("slow-export", |app| app.route("/export", app.has_begun(), |route| route.median_ms *= 10.0)),
];

/// Harmless circumstances, under each of which every fault must still page.
pub const BACKGROUNDS: &[Story] = &[
    ordinary("a peak", |app| app.scale(app.is_in(-20..25), 5.0)),
    ordinary("a holiday", |app| {
        app.office(12, 2);
        app.scale(app.day == -2, 0.0);
    }),
    ordinary("a morning", |app| app.office(9, 2)),
    ordinary("probes", |app| app.streams.push(Stream::new("/healthz", 36.0, 2.0))),
    ordinary("a deploy", |app| {
        app.all(app.day == 0 && app.clock >= -5, |stream| stream.instance = "new");
        app.slow(app.is_in(-5..-3), 3.0);
    }),
    ordinary("errors a week ago", |app| app.fail(app.day == -7 && (0..60).contains(&app.clock), 0.15)),
];
