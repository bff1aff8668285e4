//! Which series, and which span of time.

use super::chunk::WindowSet;
use crate::domain::{
    APP_ID_BYTES_MAX, AppId, CALLS_SUFFIX, CallSite, ErasedSeries, Hour, LOSSES_SUFFIX, Label, LabelName, LabelValue,
    MINUTES, ROUTE_BYTES_MAX, Route, is_companion,
};
use serde::{Deserialize, Serialize};
use std::ops::Range;

const END: u8 = 0;
const EQUALS: u8 = 1;
const HOURS_PER_DAY: u32 = 24;

/// The span of time that a run or a segment covers, and the length of its windows.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Bucket {
    /// The hours of the UTC day that begins with this hour.
    Day(Hour),
    /// The minutes of this hour.
    Minutes(Hour),
    /// The exemplars of this hour. Its windows are erased only all together.
    Exemplars(Hour),
}

/// The key of a series: an app with a set of labels.
///
/// It is the app and a zero byte, and then for each label, ascending by name: the name, the byte 1, the value and a zero byte. The route is
/// the label with the empty name. Names and values contain no control characters. So keys are ordered by app; the app as a whole comes
/// first, then its routes by name, and then the series without a route.
///
/// For its route and for each of its labels, an event is in exactly one series that has it. If it has a route and a version, that is the
/// same series, so versions take hardly any space. A route or a version is therefore the sum of all series that have it. In a
/// companion, the operation takes the place of the version.
///
/// Likewise, a region can share the series of an instance, because an instance has only one region. It can also have series of its own,
/// and is the sum of both kinds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SeriesKey<'a>(pub &'a [u8]);

/// What distinguishes a series from the others of its app. The texts are bytes, so that a scan need not validate them.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct SeriesParts<'a> {
    /// Its route.
    pub route: Option<&'a [u8]>,
    /// The name and the value of its label.
    pub label: Option<(&'a [u8], &'a [u8])>,
    /// The region, if that shares the series of an instance.
    pub region: Option<&'a [u8]>,
}

impl<'a> SeriesParts<'a> {
    /// Returns those of a series with this route and label.
    pub fn new(route: Option<&'a Route>, label: Option<&'a Label>) -> SeriesParts<'a> {
        SeriesParts {
            route: route.map(|route| route.as_str().as_bytes()),
            label: label.map(|label| (label.name.as_str().as_bytes(), label.value.as_str().as_bytes())),
            region: None,
        }
    }

    /// Returns the names and the values of its labels.
    #[inline]
    pub fn labels(self) -> impl Iterator<Item = (&'a [u8], &'a [u8])> {
        self.label.into_iter().chain(self.region.map(|region| (LabelName::REGION.as_bytes(), region)))
    }

    /// Returns the value of its label with this name.
    pub fn value_of(self, name: &LabelName) -> Option<&'a [u8]> {
        self.labels().find(|label| label.0 == name.as_str().as_bytes()).map(|(_, value)| value)
    }
}

impl Bucket {
    /// The length of [`Bucket::to_bytes`].
    pub const BYTES: usize = 5;

    /// Returns the hours that it covers.
    pub fn hours(self) -> Range<Hour> {
        match self {
            Bucket::Day(day) => day..Hour(day.0.saturating_add(HOURS_PER_DAY)),
            Bucket::Minutes(hour) | Bucket::Exemplars(hour) => hour..Hour(hour.0.saturating_add(1)),
        }
    }

    /// Returns its windows that lie in the hours for which `is_wanted` holds.
    pub fn windows_of(self, is_wanted: impl Fn(Hour) -> bool) -> WindowSet {
        match self {
            Bucket::Day(day) => {
                let wanted = (day.0..self.hours().end.0).filter(|hour| is_wanted(Hour(*hour)));
                wanted.fold(0, |windows, hour| windows | 1 << (hour - day.0))
            }
            Bucket::Minutes(hour) | Bucket::Exemplars(hour) if is_wanted(hour) => self.windows(),
            Bucket::Minutes(_) | Bucket::Exemplars(_) => 0,
        }
    }

    /// Returns all its windows.
    pub fn windows(self) -> WindowSet {
        (1 << if matches!(self, Bucket::Day(_)) { HOURS_PER_DAY } else { MINUTES }) - 1
    }

    /// Returns whether it has exemplars instead of cells.
    pub fn has_exemplars(self) -> bool {
        matches!(self, Bucket::Exemplars(_))
    }

    /// Returns whether it has the minutes of an hour before `first`.
    pub fn has_minutes_before(self, first: Hour) -> bool {
        matches!(self, Bucket::Minutes(hour) if hour < first)
    }

    /// Returns 0 for a day, 1 for minutes or 2 for exemplars, and the first hour (big endian). The bytes are ordered like the buckets.
    pub fn to_bytes(self) -> [u8; Bucket::BYTES] {
        let [a, b, c, d] = self.hours().start.0.to_be_bytes();
        let kind = match self {
            Bucket::Day(_) => 0,
            Bucket::Minutes(_) => 1,
            Bucket::Exemplars(_) => 2,
        };
        [kind, a, b, c, d]
    }

    /// Reads what [`Bucket::to_bytes`] wrote, and returns the bytes after it.
    pub fn split(bytes: &[u8]) -> Option<(Bucket, &[u8])> {
        let ([kind, hour @ ..], rest) = bytes.split_first_chunk::<{ Bucket::BYTES }>()?;
        let hour = Hour(u32::from_be_bytes(*hour));
        match kind {
            0 if hour.day() == hour => Some((Bucket::Day(hour), rest)),
            1 => Some((Bucket::Minutes(hour), rest)),
            2 => Some((Bucket::Exemplars(hour), rest)),
            _ => None,
        }
    }
}

impl<'a> SeriesKey<'a> {
    /// Returns the key of a route, or of the app as a whole.
    pub fn encode(app: &AppId, route: Option<&Route>) -> Vec<u8> {
        let mut key = Vec::new();
        SeriesKey::write(app, route, &mut key);
        key
    }

    /// Like [`SeriesKey::encode`], but replaces the content of `key`.
    pub fn write(app: &AppId, route: Option<&Route>, key: &mut Vec<u8>) {
        key.clear();
        key.extend_from_slice(app.as_str().as_bytes());
        key.push(END);
        if let Some(route) = route {
            key.push(EQUALS);
            key.extend_from_slice(route.as_str().as_bytes());
            key.push(END);
        }
    }

    /// Appends a label to the key of an app or a route.
    pub fn push_label(name: &LabelName, value: &LabelValue, key: &mut Vec<u8>) {
        SeriesKey::push_name(name, key);
        key.extend_from_slice(value.as_str().as_bytes());
        key.push(END);
    }

    /// Appends what all values of a label begin with.
    pub fn push_name(name: &LabelName, key: &mut Vec<u8>) {
        key.extend_from_slice(name.as_str().as_bytes());
        key.push(EQUALS);
    }

    /// Returns what the keys of an app's series that have a route begin with.
    pub fn routes_prefix(app: &AppId) -> Vec<u8> {
        [app.as_str().as_bytes(), &[END, EQUALS]].concat()
    }

    /// Returns bytes that sort after the keys of an app's routes, and before those of its other series.
    pub fn routes_end(app: &AppId) -> Vec<u8> {
        [app.as_str().as_bytes(), &[END, EQUALS + 1]].concat()
    }

    /// Returns whether a label can follow a route or another label in the keys of an app, so that its series have no common prefix.
    pub fn is_scattered(app: &AppId, name: &str) -> bool {
        name == LabelName::per_route(app.as_str()) || name == LabelName::REGION
    }

    /// Returns what the keys of an app's erased series begin with. Other keys may begin with it too.
    pub fn erased_prefix(app: &AppId, erased: &ErasedSeries) -> Vec<u8> {
        let route = if let ErasedSeries::Route(route) = erased { Some(route) } else { None };
        // In a companion, any call site may name the route.
        let mut prefix = SeriesKey::encode(app, route.filter(|_| !is_companion(app.as_str())));
        if let Some(name) = erased.label_name().filter(|name| !SeriesKey::is_scattered(app, name)) {
            prefix.extend_from_slice(name.as_bytes());
            prefix.push(EQUALS);
        }
        prefix
    }

    /// Returns whether the bytes have the layout of a key. The other methods need that.
    pub fn is_valid(self) -> bool {
        let of_companion = |suffix: char| {
            take_text(self.0, suffix as u8).and_then(|(app, rest)| Some((app, rest.strip_prefix(&[END])?)))
        };
        let app = take_text(self.0, END).or_else(|| of_companion(CALLS_SUFFIX)).or_else(|| of_companion(LOSSES_SUFFIX));
        let Some((app, mut rest)) = app else { return false };
        let mut last_name = None;
        while !rest.is_empty() {
            let Some((name, after_name)) = take_text(rest, EQUALS) else { return false };
            let Some((value, after_value)) = take_text(after_name, END) else { return false };
            let is_ascending = last_name.replace(name).is_none_or(|last| last < name);
            if !is_ascending || name.len() > ROUTE_BYTES_MAX || !(1..=ROUTE_BYTES_MAX).contains(&value.len()) {
                return false;
            }
            rest = after_value;
        }
        (1..=APP_ID_BYTES_MAX).contains(&app.len()) && (self.0.is_ascii() || str::from_utf8(self.0).is_ok())
    }

    /// Returns the key of its app as a whole, with which the keys of all the app's series begin.
    pub fn whole_app(self) -> SeriesKey<'a> {
        SeriesKey(self.0.split_inclusive(|byte| *byte == END).next().unwrap_or_default())
    }

    /// Returns the name of its app.
    pub fn app_name(self) -> &'a str {
        let name = self.whole_app().0.strip_suffix(&[END]);
        name.and_then(|name| str::from_utf8(name).ok()).expect("a valid key begins with an app")
    }

    /// Returns the name of its route, and the bytes of its other labels.
    pub fn labels(self) -> (Option<&'a [u8]>, &'a [u8]) {
        let labels = &self.0[self.whole_app().0.len()..];
        let route = labels.strip_prefix(&[EQUALS]).and_then(|rest| rest.split(|byte| *byte == END).next());
        (route, &labels[route.map_or(0, |route| route.len() + 2)..])
    }

    /// Returns its route and its labels. The only second label that any release writes is a region.
    pub fn parts(self) -> SeriesParts<'a> {
        let (route, others) = self.labels();
        let mut texts = others.split(|byte| matches!(*byte, EQUALS | END));
        let label = texts.next().zip(texts.next());
        SeriesParts { route, label, region: texts.nth(1) }
    }

    /// Returns the key with `(other)` in place of its erased route or value; `None` if it is not one of the erased series.
    pub fn after_erasing(self, erased: &ErasedSeries) -> Option<Vec<u8>> {
        let SeriesParts { route, label, region } = self.parts();
        let (start, text) = match (route, label, region) {
            (Some(route), ..) if erased.has_route(route) => (self.whole_app().0.len() + 1, route),
            (_, Some((name, value)), _) if erased.has_label(name, value) => {
                (self.0.len() - self.labels().1.len() + name.len() + 1, value)
            }
            (.., Some(region)) if erased.has_label(LabelName::REGION.as_bytes(), region) => {
                (self.0.len() - 1 - region.len(), region)
            }
            _ => return None,
        };
        // The other parts of a call site stay, or its calls would be taken for unattributed ones.
        let site = label.and_then(|(name, value)| CallSite::of_label(name, value));
        let rest = site.and_then(|site| Some(site.after_erasing(erased)).filter(|rest| *rest != site)?.value());
        let replacement = rest.as_deref().unwrap_or(Route::OTHER);
        Some([&self.0[..start], replacement.as_bytes(), &self.0[start + text.len()..]].concat())
    }

    /// Returns whether it has a route.
    pub fn has_route(self) -> bool {
        self.0.get(self.whole_app().0.len()) == Some(&EQUALS)
    }

    /// Returns its labels besides the route.
    pub fn other_labels(self) -> impl Iterator<Item = Label> {
        let label = |(name, value)| Label::new(str::from_utf8(name).ok()?, str::from_utf8(value).ok()?).ok();
        self.parts().labels().filter_map(label)
    }

    /// Returns its route.
    pub fn route(self) -> Option<Route> {
        Route::new(str::from_utf8(self.labels().0?).ok()?)
    }
}

/// Splits bytes around their first control character, which must be `separator`.
fn take_text(bytes: &[u8], separator: u8) -> Option<(&[u8], &[u8])> {
    let (text, rest) = bytes.split_at(bytes.iter().position(u8::is_ascii_control)?);
    Some((text, rest.strip_prefix(&[separator])?))
}
