//! What a point says about its requests, by the rules for spans and files.

use super::point::Point;
use crate::rules::Rules;
use hourmark_model::domain::{Outcome, RouteKind};
use hourmark_readers::spans::Series;
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

/// What all requests of a point share.
pub struct Meaning<'p> {
    pub method: &'p str,
    pub route: Cow<'p, str>,
    pub route_kind: RouteKind,
    pub outcome: Outcome,
}

/// What the points of an app show in one export. Nodes send it to each other with postcard.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Shown {
    /// Whether any point shows neither success nor failure.
    pub has_unknown_outcome: bool,
    /// Whether any point has a route.
    pub has_route: bool,
}

impl Shown {
    pub(super) fn add(&mut self, point: &Point<'_>) {
        let series = point.series();
        self.has_unknown_outcome |= series.outcome == Outcome::UNKNOWN;
        self.has_route = self.has_route || !series.route().is_empty();
    }
}

impl Point<'_> {
    pub fn series(&self) -> Series<'_> {
        Series::read(self.attributes.iter().map(|(key, value)| (&**key, &**value)))
    }

    /// Returns `None` if its requests are excluded.
    pub fn meaning(&self, rules: &Rules) -> Option<Meaning<'_>> {
        let series = self.series();
        let (request, route) = (series.attributes.request(series.span_name()), series.route());
        if rules.excludes(&request, (request.route_kind, &route), &series.attributes, &mut String::new()) {
            return None;
        }
        let outcome = rules.error_statuses.apply(request.status, series.outcome);
        Some(Meaning { method: request.method, route, route_kind: request.route_kind, outcome })
    }
}
