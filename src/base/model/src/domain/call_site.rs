//! Which route has made a call. See decision 35.
//!
//! The labels of calls are stored apart, so the route, the target, the operation and the risk together are the value of one label.
//!
//! An erasure replaces only its own part of a site. Otherwise, the calls of an erased route would become unattributed, and be estimated for
//! other routes.
//!
//! An attributed call is stored for its target and again for its route, which takes more disk writes and more of the budget of minutes.

use super::{ErasedSeries, LabelName, LabelValue};
use std::fmt::{self, Write};

/// The name of the label. Only companions have it.
pub const CALL_SITE_LABEL: &str = "call\u{241f}site";

/// The most sites that an app has in an hour and the hour before it: five for each route of an app that is at the limit of routes.
pub const CALL_SITES_MAX: usize = 5000;

/// The symbol for a unit separator. A value cannot have the control character itself.
const SEPARATOR: char = '\u{241f}';

/// How likely it was for a call to be exported without its request, as odds that are rounded to a power of four.
///
/// It is coarse, because each class is a series of its own. Calls shortly before the end of their request, which are most, share one class.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct LossRisk(u8);

/// The odds of each [`LossRisk`]. The index is stored.
const ODDS: [f64; 5] = [0.0, 0.0625, 0.25, 1.0, 4.0];

/// What a reader knows about the request of a call.
#[derive(Debug, Clone, Copy)]
pub struct Attribution {
    /// The number of its route in the batch, or 0 if it has none.
    pub route: u32,
    /// The risk that the call would have arrived without it.
    pub risk: LossRisk,
}

/// The calls of one route with one target, operation and risk. It is displayed as the value of its label.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CallSite<'a> {
    /// Empty for calls that are known to belong to no route, such as those of an excluded request.
    pub route: &'a str,
    /// The target.
    pub target: &'a str,
    /// Empty for calls without an operation.
    pub operation: &'a str,
    /// The risk that each of them had.
    pub risk: LossRisk,
}

impl LossRisk {
    /// Returns the risk that an export is cut within `gap_ns`, if that happens every `interval_ns`.
    pub fn of_gap(gap_ns: u64, interval_ns: u64) -> LossRisk {
        let odds = gap_ns as f64 / interval_ns.saturating_sub(gap_ns).max(1) as f64;
        LossRisk(ODDS[1..].iter().take_while(|class| odds >= **class / 2.0).count() as u8)
    }

    /// Returns how many such calls lose their request for each one that keeps it.
    pub fn odds(self) -> f64 {
        ODDS[usize::from(self.0)]
    }

    /// Returns its stored number.
    pub fn class(self) -> u8 {
        self.0
    }
}

impl<'a> CallSite<'a> {
    /// Reads the value of the label. Returns `None` for `(other)`.
    pub fn parse(value: &'a str) -> Option<CallSite<'a>> {
        let (route, rest) = value.split_once(SEPARATOR)?;
        let (target, rest) = rest.split_once(SEPARATOR)?;
        let (operation, class) = rest.rsplit_once(SEPARATOR)?;
        let class = class.parse().ok().filter(|class| usize::from(*class) < ODDS.len())?;
        Some(CallSite { route, target, operation, risk: LossRisk(class) })
    }

    /// Returns the site that a stored label stands for, if any.
    pub fn of_label(name: &[u8], value: &'a [u8]) -> Option<CallSite<'a>> {
        if name == CALL_SITE_LABEL.as_bytes() { CallSite::parse(str::from_utf8(value).ok()?) } else { None }
    }

    /// Returns the value of its label. Returns `None` if that is too long, or if an erasure could not find its parts again.
    pub fn value(self) -> Option<String> {
        // Every small export names its sites again, and growing the text would take half of that time.
        let mut value = String::with_capacity(self.route.len() + self.target.len() + self.operation.len() + 16);
        write!(value, "{self}").expect("writing to a string cannot fail");
        Some(value).filter(|value| LabelValue::is_valid(value) && CallSite::parse(value) == Some(self))
    }

    /// Returns the site with `(other)` in place of its erased parts.
    pub fn after_erasing(self, erased: &ErasedSeries) -> CallSite<'a> {
        // Targets are stored as routes, so erasing a route also erases a target of that name.
        let as_route = |name: &'a str| if erased.has_route(name.as_bytes()) { LabelValue::OTHER } else { name };
        let has_operation =
            !self.operation.is_empty() && erased.has_label(LabelName::OPERATION.as_bytes(), self.operation.as_bytes());
        CallSite {
            route: as_route(self.route),
            target: as_route(self.target),
            operation: if has_operation { LabelValue::OTHER } else { self.operation },
            risk: self.risk,
        }
    }
}

impl fmt::Display for CallSite<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{SEPARATOR}{}{SEPARATOR}{}{SEPARATOR}{}", self.route, self.target, self.operation, self.risk.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::{AppId, CALLS_SUFFIX, Label, Route};
    use crate::segment::SeriesKey;

    const SITE: CallSite<'_> =
        CallSite { route: "GET /orders", target: "mysql", operation: "SELECT items", risk: LossRisk(2) };

    fn key(site: &str) -> Vec<u8> {
        format!("shop{CALLS_SUFFIX}\0{CALL_SITE_LABEL}\u{1}{site}\0").into_bytes()
    }

    #[test]
    fn a_site_has_a_value_only_if_its_parts_can_be_found_again() {
        assert_eq!(SITE.value().unwrap(), "GET /orders\u{241f}mysql\u{241f}SELECT items\u{241f}2");
        assert_eq!(CallSite { route: "GET /a\u{241f}b", ..SITE }.value(), None);
        assert_eq!(CallSite { route: &"a".repeat(250), ..SITE }.value(), None);
    }

    #[test]
    fn a_risk_is_within_a_factor_of_two_of_the_odds() {
        let odds = |gap| LossRisk::of_gap(gap, 5000).odds();
        assert_eq!([0, 100, 300, 1000, 2500, 4000, 5000, 9000].map(odds), [0.0, 0.0, 0.0625, 0.25, 1.0, 4.0, 4.0, 4.0]);
    }

    #[test]
    fn an_erasure_removes_its_part_of_a_site_and_keeps_the_others() {
        let route = |name| ErasedSeries::Route(Route::new(name).unwrap());
        let stored = key(&SITE.to_string());
        let companion = AppId::new("shop").unwrap().calls();
        for (erased, rest) in [
            (route("GET /orders"), Some(CallSite { route: "(other)", ..SITE })),
            (route("mysql"), Some(CallSite { target: "(other)", ..SITE })),
            (ErasedSeries::AllValues(LabelName::operation()), Some(CallSite { operation: "(other)", ..SITE })),
            (ErasedSeries::Value(Label::new("operation", "SELECT users").unwrap()), None),
            (route("GET /order"), None),
        ] {
            let after = SeriesKey(&stored).after_erasing(&erased);
            assert_eq!(after, rest.map(|rest| key(&rest.to_string())), "{erased:?}");
            assert!(stored.starts_with(&SeriesKey::erased_prefix(&companion, &erased)), "{erased:?}");
            assert!(after.is_none_or(|after| SeriesKey(&after).after_erasing(&erased).is_none()), "{erased:?}");
        }
    }

    #[test]
    fn a_site_that_an_erasure_would_make_too_long_is_erased_as_a_whole() {
        let stored = key(&CallSite { route: "/a", target: "b", operation: &"c".repeat(243), ..SITE }.value().unwrap());
        let erased = ErasedSeries::Route(Route::new("/a").unwrap());
        assert_eq!(SeriesKey(&stored).after_erasing(&erased), Some(key("(other)")));
    }
}
