//! Sinks with random settings, and everything that a reader leaves in them.

use crate::generator::Random;
use hourmark_model::domain::{EventTime, Expiry, Retention, RouteKind, RouteTemplates, TimeLimits};
use hourmark_model::format::BatchBuilder;
use hourmark_readers::{Batches, Expired, LeftOut, Rejections, Sink};
use std::collections::BTreeMap;

/// From 11:00 to 19:00 on the day of the clean lines, so that some are too old and some too new.
const LIMITS: TimeLimits = TimeLimits { earliest: EventTime(1_792_926_000_000), latest: EventTime(1_792_954_800_000) };

/// In those with digits, the digits of an ID decide which template matches.
const TEMPLATES: [&[&str]; 5] = [
    &["/cart/{item}", "/api/{*rest}"],
    &["/cart/7", "/api/3/{name}", "/1/items/{item}"],
    &["/cart/1{rest}", "/api/{first}5/items"],
    &["/cart/{item}.json", "/api/{name}.{type}"],
    &["/cart/7.json", "/api/{first}5.json"],
];

#[derive(Debug, Clone, Copy, Default)]
pub struct Settings {
    templates: &'static [&'static str],
    has_limits: bool,
    has_retention: bool,
    splits_environments: bool,
    drops_details: bool,
    has_new_builder: bool,
    route_kind: RouteKind,
}

#[derive(Debug, PartialEq)]
pub struct Output {
    pub rejections: Rejections,
    left_out: BTreeMap<LeftOut, u64>,
    has_renamed_apps: bool,
    batches: Batches,
}

impl Settings {
    pub fn random(random: &mut Random) -> Settings {
        Settings {
            templates: if random.chance(40) { TEMPLATES[random.below(TEMPLATES.len())] } else { &[] },
            has_limits: random.chance(25),
            has_retention: random.chance(15),
            splits_environments: random.chance(30),
            drops_details: random.chance(15),
            has_new_builder: random.chance(30),
            route_kind: if random.chance(20) { RouteKind::Named } else { RouteKind::Raw },
        }
    }

    /// Calls `read` with a sink that has these settings.
    pub fn collect(&self, builder: &mut BatchBuilder, read: impl FnOnce(&mut Sink<'_>)) -> Output {
        if self.has_new_builder {
            *builder = BatchBuilder::default();
        }
        let retention =
            Retention(BTreeMap::from(["cart", "/cart", "prod/"].map(|prefix| (prefix.to_owned(), Some(5)))));
        let expiry = Expiry { revision: 1, retention, now: LIMITS.latest.hour() };
        let limits = if self.has_limits { LIMITS } else { TimeLimits::NONE };
        let partition_of = |app: &str| (app.len() % 3) as u16;
        let mut sink = Sink::new(builder, limits, Expired::by(self.has_retention.then_some(&expiry)), &partition_of);
        sink.use_templates(RouteTemplates::new(self.templates.iter().copied().map(str::to_owned).collect()).unwrap());
        sink.set_route_kind(self.route_kind);
        if self.splits_environments {
            sink.split_environments();
        }
        if self.drops_details {
            sink.drop_details();
        }
        read(&mut sink);
        let left_out = sink.left_out().clone();
        let has_renamed_apps = sink.has_renamed_apps();
        let (batches, rejections) = sink.finish();
        Output { rejections, left_out, has_renamed_apps, batches }
    }
}
