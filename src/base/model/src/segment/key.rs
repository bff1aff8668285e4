//! Which series, and which span of time.

use super::chunk::WindowSet;
use crate::domain::{
    APP_ID_BYTES_MAX, AppId, CALLS_SUFFIX, CallSite, ErasedSeries, Hour, LOSSES_SUFFIX, LabelName, MINUTES,
    ROUTE_BYTES_MAX, Route, is_companion,
};
use serde::{Deserialize, Serialize};
use std::ops::Range;

const END: u8 = 0;
const EQUALS: u8 = 1;
/// What the labels of a set begin with. It is no valid name of a label.
const SET: &[u8] = b",\x01set\0";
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
/// | Series | Labels | Events |
/// |---|---|---|
/// | Of a route | The route, and the version if the event has one | Each event with a route |
/// | Of a set | The marker `,` = `set`, and all labels that are not stored apart | Each event that has such a label besides the version |
/// | Apart | One label | Each event with a label that is stored apart, or with a version but no route |
///
/// So for its route and for each of its labels, an event counts in exactly one series, and a route or a label is the sum of all series
/// that have it. The exception is the version of a set, which only serves to combine it with the other labels. A companion has no sets,
/// and its operation takes the place of the version.
///
/// Releases up to 0.8.0 stored all labels apart, but could append the region to the series of an instance.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct SeriesKey<'a>(pub &'a [u8]);

/// What distinguishes a series from the others of its app. The texts are bytes, so that a scan need not validate them.
#[derive(Debug, Clone, Copy, Default)]
pub struct SeriesParts<'a> {
    /// Its route.
    pub route: Option<&'a [u8]>,
    /// Whether it is the series of a set of labels.
    pub is_set: bool,
    labels: &'a [u8],
}

impl<'a> SeriesParts<'a> {
    /// Returns those of a series whose key has these bytes after its app and route.
    #[inline]
    pub fn new(route: Option<&'a [u8]>, labels: &'a [u8]) -> SeriesParts<'a> {
        let of_set = labels.strip_prefix(SET);
        SeriesParts { route, is_set: of_set.is_some(), labels: of_set.unwrap_or(labels) }
    }

    /// Returns the names and the values of its labels, ascending by name.
    #[inline]
    pub fn labels(self) -> impl Iterator<Item = (&'a [u8], &'a [u8])> + Clone {
        let mut texts = self.labels.split(|byte| matches!(*byte, EQUALS | END));
        std::iter::from_fn(move || texts.next().zip(texts.next()))
    }

    /// Returns the labels in whose sums it counts: all but the version of a set.
    #[inline]
    pub fn summed_labels(self) -> impl Iterator<Item = (&'a [u8], &'a [u8])> {
        self.labels().filter(move |(name, _)| !self.is_set || *name != LabelName::VERSION.as_bytes())
    }

    /// Returns the value of its label with this name.
    #[inline]
    pub fn value_of(self, name: &LabelName) -> Option<&'a [u8]> {
        self.labels().find(|label| label.0 == name.as_str().as_bytes()).map(|(_, value)| value)
    }

    /// Returns whether it has exactly these names and values, in this order.
    #[inline]
    pub fn has_exactly<'l>(self, mut labels: impl Iterator<Item = (&'l str, &'l str)>) -> bool {
        let after = |rest: &'a [u8], text: &str, end: u8| rest.strip_prefix(text.as_bytes())?.strip_prefix(&[end]);
        let rest = labels.try_fold(self.labels, |rest, (name, value)| after(after(rest, name, EQUALS)?, value, END));
        rest.is_some_and(<[u8]>::is_empty)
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

    /// Appends a valid label to the key of an app, a route or a set.
    pub fn push_label(name: &str, value: &str, key: &mut Vec<u8>) {
        SeriesKey::push_name(name, key);
        key.extend_from_slice(value.as_bytes());
        key.push(END);
    }

    /// Appends what all values of a label begin with.
    pub fn push_name(name: &str, key: &mut Vec<u8>) {
        key.extend_from_slice(name.as_bytes());
        key.push(EQUALS);
    }

    /// Appends what the labels of all sets begin with to the key of an app.
    pub fn push_set(key: &mut Vec<u8>) {
        key.extend_from_slice(SET);
    }

    /// Returns what the keys of an app's series that have a route begin with.
    pub fn routes_prefix(app: &AppId) -> Vec<u8> {
        [app.as_str().as_bytes(), &[END, EQUALS]].concat()
    }

    /// Returns bytes that sort after the keys of an app's routes, and before those of its other series.
    pub fn routes_end(app: &AppId) -> Vec<u8> {
        [app.as_str().as_bytes(), &[END, EQUALS + 1]].concat()
    }

    /// Returns what the keys of an app's erased series begin with. Other keys may begin with it too.
    pub fn erased_prefix(app: &AppId, erased: &ErasedSeries) -> Vec<u8> {
        let route = if let ErasedSeries::Route(route) = erased { Some(route) } else { None };
        // In a companion, any call site may name the route.
        SeriesKey::encode(app, route.filter(|_| !is_companion(app.as_str())))
    }

    /// Returns whether the bytes have the layout of a key. The other methods need that.
    pub fn is_valid(self) -> bool {
        let of_companion = |suffix: char| {
            take_text(self.0, suffix as u8).and_then(|(app, rest)| Some((app, rest.strip_prefix(&[END])?)))
        };
        let app = take_text(self.0, END).or_else(|| of_companion(CALLS_SUFFIX)).or_else(|| of_companion(LOSSES_SUFFIX));
        let Some((app, labels)) = app else { return false };
        let mut rest = labels.strip_prefix(SET).unwrap_or(labels);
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

    /// Returns its route and its labels.
    #[inline]
    pub fn parts(self) -> SeriesParts<'a> {
        let (route, labels) = self.labels();
        SeriesParts::new(route, labels)
    }

    /// Returns the key with `(other)` in place of its erased route or value; `None` if it is not one of the erased series.
    pub fn after_erasing(self, erased: &ErasedSeries) -> Option<Vec<u8>> {
        let parts = self.parts();
        let (name, text) = match parts.route.filter(|route| erased.has_route(route)) {
            Some(route) => (&[][..], route),
            None => parts.labels().find(|(name, value)| erased.has_label(name, value))?,
        };
        let start = self.0.element_offset(&text[0]).expect("the text is a part of the key");
        // The other parts of a call site stay, or its calls would be taken for unattributed ones.
        let site = CallSite::of_label(name, text);
        let rest = site.and_then(|site| Some(site.after_erasing(erased)).filter(|rest| *rest != site)?.value());
        let replacement = rest.as_deref().unwrap_or(Route::OTHER);
        Some([&self.0[..start], replacement.as_bytes(), &self.0[start + text.len()..]].concat())
    }

    /// Returns whether it has a route.
    pub fn has_route(self) -> bool {
        self.0.get(self.whole_app().0.len()) == Some(&EQUALS)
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
