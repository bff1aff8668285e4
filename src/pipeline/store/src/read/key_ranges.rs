//! Locates the series of a scan among the [keys](SeriesKey) of an app. Pure.
//!
//! Each location has all wanted series, and may have others too.

use hourmark_model::domain::{AppId, LabelName, LabelValue, Route};
use hourmark_model::segment::SeriesKey;
use hourmark_scan::{LabelFilter, RouteFilter, SeriesSelection};

/// Where some series are. No series is in both parts.
pub struct Location<'a> {
    /// What the keys of some of them begin with.
    pub prefix: Option<Vec<u8>>,
    /// The others, which are left to [`label_series`](super::label_series).
    pub scattered: Option<Scattered<'a>>,
}

/// Series whose keys begin with a route or with another label than the wanted one.
#[derive(Debug, Clone, Copy)]
pub enum Scattered<'a> {
    /// Those that can have this label.
    Of(&'a LabelName),
    /// Those that have any label.
    All,
}

/// Locates the series in the total of a filtered scan.
pub fn of_total<'a>(app: &AppId, selection: &'a SeriesSelection) -> Location<'a> {
    // Any label of a combination leads to its sets, except for the version.
    match selection.labels.selected().iter().min_by_key(|label| label.name.is_version()) {
        _ if selection.routes == RouteFilter::Any => only(SeriesKey::routes_prefix(app)),
        Some(label) => of_label(app, selection.route(), &label.name, Some(&label.value)),
        None => only(SeriesKey::encode(app, selection.route())),
    }
}

/// Locates the series in all groups. In the keys with the prefix, the name of the group follows it.
pub fn of_groups<'a>(app: &AppId, selection: &'a SeriesSelection) -> Location<'a> {
    match (&selection.labels, selection.labels.group()) {
        (LabelFilter::Names, _) => Location { prefix: None, scattered: Some(Scattered::All) },
        (LabelFilter::Combined(selected, _), Some(name)) if name.is_version() => {
            Location { prefix: None, scattered: selected.first().map(|label| Scattered::Of(&label.name)) }
        }
        (_, Some(name)) => of_label(app, selection.route(), name, None),
        (_, None) => only(SeriesKey::routes_prefix(app)),
    }
}

/// Locates each kind of series that shows an overflow.
pub fn of_overflows<'a>(app: &'a AppId, selection: &'a SeriesSelection) -> impl Iterator<Item = Location<'a>> {
    let other = LabelValue::other();
    let of_routes = (selection.routes != RouteFilter::Merged).then(|| only(SeriesKey::encode(app, Some(&other))));
    of_routes.into_iter().chain(selection.labels.names().map(move |name| of_label(app, None, name, Some(&other))))
}

/// Returns the prefixes of the series that can have a label of the selected combination apart.
pub fn of_apart(app: &AppId, selection: &SeriesSelection) -> Vec<Vec<u8>> {
    let labels = &selection.labels;
    let selected = labels.selected().iter().map(|label| (&label.name, Some(&label.value)));
    let named = selected.chain(labels.group().map(|name| (name, None))).filter(|(name, _)| !name.is_version());
    let own = named.filter_map(|(name, value)| of_label(app, None, name, value).prefix);
    own.chain(labels.names().find_map(|name| of_appended(app, name))).collect()
}

/// Returns the prefix of the series to which 0.8.0 could append this label.
pub fn of_appended(app: &AppId, name: &LabelName) -> Option<Vec<u8>> {
    (name.as_str() == LabelName::REGION).then(|| {
        let mut key = SeriesKey::encode(app, None);
        SeriesKey::push_name(LabelName::INSTANCE, &mut key);
        key
    })
}

fn of_label<'a>(app: &AppId, route: Option<&Route>, name: &'a LabelName, value: Option<&LabelValue>) -> Location<'a> {
    let mut key = SeriesKey::encode(app, route);
    match value {
        Some(value) => SeriesKey::push_label(name.as_str(), value.as_str(), &mut key),
        None => SeriesKey::push_name(name.as_str(), &mut key),
    }
    Location { prefix: Some(key), scattered: route.is_none().then_some(Scattered::Of(name)) }
}

fn only(prefix: Vec<u8>) -> Location<'static> {
    Location { prefix: Some(prefix), scattered: None }
}
