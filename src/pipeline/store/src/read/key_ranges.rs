//! Locates the series of a scan among the [keys](SeriesKey) of an app. Pure.
//!
//! Each function returns a prefix of all wanted keys. Other keys may have the same prefix.

use hourmark_model::domain::{AppId, LabelName, LabelValue, Route};
use hourmark_model::segment::SeriesKey;
use hourmark_scan::{LabelFilter, RouteFilter, SeriesSelection};

/// Returns the prefix of the series in the total of a filtered scan.
pub fn of_total(app: &AppId, selection: &SeriesSelection) -> Vec<u8> {
    prefix(app, selection.route(), selection.label().map(|label| (&label.name, &label.value)))
}

/// Returns the prefix of the series in all groups, if their keys are ordered by group. Versions and operations are scattered among
/// the routes instead, and regions among the instances.
pub fn of_ordered_groups(app: &AppId, selection: &SeriesSelection) -> Option<Vec<u8>> {
    match &selection.labels {
        LabelFilter::Merged | LabelFilter::One(_) => Some(SeriesKey::routes_prefix(app)),
        LabelFilter::Each(name) if !is_scattered(app, selection.route(), name) => {
            let mut key = SeriesKey::encode(app, selection.route());
            SeriesKey::push_name(name, &mut key);
            Some(key)
        }
        LabelFilter::Each(_) | LabelFilter::Names => None,
    }
}

/// Returns the prefixes of the series that show an overflow.
pub fn of_overflows(app: &AppId, selection: &SeriesSelection) -> impl Iterator<Item = Vec<u8>> {
    let other = LabelValue::other();
    let of_routes = (selection.routes != RouteFilter::Merged).then(|| prefix(app, Some(&other), None));
    of_routes.into_iter().chain(selection.labels.name().map(|name| prefix(app, None, Some((name, &other)))))
}

fn prefix(app: &AppId, route: Option<&Route>, label: Option<(&LabelName, &LabelValue)>) -> Vec<u8> {
    let mut key = SeriesKey::encode(app, route);
    if let Some((name, value)) = label.filter(|(name, _)| !is_scattered(app, route, name)) {
        SeriesKey::push_label(name, value, &mut key);
    }
    key
}

fn is_scattered(app: &AppId, route: Option<&Route>, name: &LabelName) -> bool {
    route.is_none() && SeriesKey::is_scattered(app, name.as_str())
}
