//! Locates the series of a scan among the [keys](SeriesKey) of an app. Pure.
//!
//! Each function returns a prefix of all wanted keys. Other keys may have the same prefix. The series of a label that have no common prefix
//! are left to [`label_series`](super::label_series).

use hourmark_model::domain::{AppId, LabelName, LabelValue, Route};
use hourmark_model::segment::SeriesKey;
use hourmark_scan::{LabelFilter, RouteFilter, SeriesSelection};

/// Returns the prefix of the series in the total of a filtered scan; `None` if they are scattered.
pub fn of_total(app: &AppId, selection: &SeriesSelection) -> Option<Vec<u8>> {
    match selection.label() {
        _ if selection.routes == RouteFilter::Any => Some(SeriesKey::routes_prefix(app)),
        Some(label) => of_label(app, selection.route(), &label.name, &label.value),
        None => Some(SeriesKey::encode(app, selection.route())),
    }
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

/// Returns the prefix of each kind of series that shows an overflow; `None` for a kind that is scattered.
pub fn of_overflows(app: &AppId, selection: &SeriesSelection) -> impl Iterator<Item = Option<Vec<u8>>> {
    let other = LabelValue::other();
    let of_routes = (selection.routes != RouteFilter::Merged).then(|| Some(SeriesKey::encode(app, Some(&other))));
    of_routes.into_iter().chain(selection.labels.name().map(|name| of_label(app, None, name, &other)))
}

fn of_label(app: &AppId, route: Option<&Route>, name: &LabelName, value: &LabelValue) -> Option<Vec<u8>> {
    let mut key = SeriesKey::encode(app, route);
    SeriesKey::push_label(name, value, &mut key);
    (!is_scattered(app, route, name)).then_some(key)
}

fn is_scattered(app: &AppId, route: Option<&Route>, name: &LabelName) -> bool {
    route.is_none() && SeriesKey::is_scattered(app, name.as_str())
}
