//! Adds the parameters that several routes share to a route: to its query string, and to its OpenAPI description.

use axum::http::Uri;
use hourmark_query::request::FilterParameters;
use hourmark_query::request::measures::MeasureParameters;
use hourmark_query::request::time_range::{RangeParameters, ScheduleParameters};
use hourmark_query::scan::not_stored;
use hourmark_server::http::{Problem, parameters};
use serde::de::DeserializeOwned;
use utoipa::IntoParams as _;
use utoipa::openapi::path::Parameter;
use utoipa::openapi::{OpenApi, RefOr};

/// The parameters of a route that shares the group `G` with other routes.
///
/// `#[serde(flatten)]` is not used, because serde does not support it together with `deny_unknown_fields`. This type reports the
/// first unknown or repeated parameter of the query string, as a single struct would.
pub struct With<G, T> {
    /// The shared parameters.
    pub shared: G,
    /// The route's own parameters.
    pub others: T,
}

/// A group of shared parameters.
pub trait Group: Default {
    /// Returns its parameters with their names.
    fn fields(&mut self) -> Vec<(&'static str, &mut Option<String>)>;
}

/// The parameters that summaries, series, rankings and exports share.
#[derive(Default)]
pub struct Common {
    /// The time range.
    pub range: RangeParameters,
    /// `below`, `apdex` and `slo`.
    pub measures: MeasureParameters,
    /// `route`, `outcome` and `label`.
    pub filter: FilterParameters,
    /// `hours` and `days`.
    pub schedule: ScheduleParameters,
}

/// Reads the parameters of a route that takes [`Common`]. A second `label` or `group_by` requests a combination that is not stored.
pub fn read_with_common<T: DeserializeOwned>(uri: &Uri) -> Result<With<Common, T>, Problem> {
    With::read(uri).map_err(|problem| {
        let is_repeated = |name: &&str| problem == parameters::repeated(name);
        let repeated = ["label", "group_by"].into_iter().find(is_repeated);
        repeated.map_or(problem, |name| not_stored(name).into())
    })
}

impl<G: Group, T: DeserializeOwned> With<G, T> {
    /// Reads the parameters of a URL, like [`parameters::read_parameters`].
    pub fn read(uri: &Uri) -> Result<With<G, T>, Problem> {
        let mut shared = G::default();
        let mut unset = shared.fields();
        let names: Vec<_> = unset.iter().map(|(name, _)| *name).collect();
        let mut others = Vec::new();
        for (name, value) in parameters::pairs(uri)? {
            if let Some(index) = unset.iter().position(|(own, _)| *own == name) {
                *unset.swap_remove(index).1 = value;
            } else if names.contains(&name.as_str()) {
                // An earlier error comes first.
                return parameters::deserialize::<T>(others, &names).and(Err(parameters::repeated(&name)));
            } else {
                others.push((name, value));
            }
        }
        Ok(With { shared, others: parameters::deserialize(others, &names)? })
    }
}

impl Group for RangeParameters {
    fn fields(&mut self) -> Vec<(&'static str, &mut Option<String>)> {
        let RangeParameters { from, to, last, tz, date, hour } = self;
        vec![("from", from), ("to", to), ("last", last), ("tz", tz), ("date", date), ("hour", hour)]
    }
}

impl Group for ScheduleParameters {
    fn fields(&mut self) -> Vec<(&'static str, &mut Option<String>)> {
        vec![("hours", &mut self.hours), ("days", &mut self.days)]
    }
}

impl<A: Group, B: Group> Group for (A, B) {
    fn fields(&mut self) -> Vec<(&'static str, &mut Option<String>)> {
        self.0.fields().into_iter().chain(self.1.fields()).collect()
    }
}

impl Group for Common {
    fn fields(&mut self) -> Vec<(&'static str, &mut Option<String>)> {
        let MeasureParameters { below, apdex, slo } = &mut self.measures;
        let FilterParameters { route, outcome, label } = &mut self.filter;
        let mut fields = self.range.fields();
        fields.extend(self.schedule.fields());
        fields.extend([("below", below), ("apdex", apdex), ("slo", slo)]);
        fields.extend([("route", route), ("outcome", outcome), ("label", label)]);
        fields
    }
}

/// Where the description of a route lists the shared parameters, and what it adds to the comments of [`RangeParameters`].
struct Route {
    path: &'static str,
    /// The range is listed before this parameter. Generated clients depend on the order.
    before: &'static str,
    /// If the route takes all of [`Common`], the measures are listed before this parameter, and the filter last.
    measures_before: Option<&'static str>,
    /// What the range selects: `Hours` or `Windows`.
    unit: &'static str,
    from_default: &'static str,
    to_default: &'static str,
    tz_note: &'static str,
}

const HOURS: Route = Route {
    path: "/v1/apps/{app_id}/hours",
    before: "limit",
    measures_before: None,
    unit: "Hours",
    from_default: "no limit",
    to_default: "no limit",
    tz_note: "",
};

const SERIES: Route = Route {
    path: "/v1/series",
    before: "step",
    measures_before: Some("consistency"),
    unit: "Windows",
    from_default: "a day before `to`",
    to_default: "now",
    tz_note: "",
};

const LABELS: Route = Route { path: "/v1/labels", before: "consistency", measures_before: None, ..SERIES };

const COMPARE: Route = Route { path: "/v1/compare", ..LABELS };

const ROUTES: [Route; 12] = [
    HOURS,
    Route {
        path: "/v1/apps/{app_id}/summary",
        before: "below",
        measures_before: Some("compare"),
        unit: "Windows",
        ..HOURS
    },
    SERIES,
    Route {
        path: "/v1/top",
        before: "prefix",
        measures_before: Some("compare"),
        from_default: "an hour before `to`",
        to_default: "now, or no limit if `from` is set",
        ..SERIES
    },
    Route { path: "/v1/export", tz_note: " The times in the rows are always in UTC.", ..SERIES },
    LABELS,
    Route { path: "/v1/labels/values", ..LABELS },
    Route { path: "/v1/deploys", ..LABELS },
    COMPARE,
    Route { path: "/v1/objectives", before: "month", from_default: "30 days before `to`", ..LABELS },
    Route { path: "/v1/exemplars", unit: "Minutes", ..LABELS },
    Route { path: "/v1/calls", from_default: "an hour before `to`", ..LABELS },
];

/// Adds the shared parameters to each route of `openapi` that takes them.
pub fn describe(openapi: &mut OpenApi) {
    for route in &ROUTES {
        let Some(item) = openapi.paths.paths.get_mut(route.path) else { continue };
        let operation = item.get.as_mut().expect("queries use GET");
        let parameters = operation.parameters.get_or_insert_default();
        if let Some(next) = route.measures_before {
            let index = position(parameters, next);
            parameters.splice(index..index, MeasureParameters::into_params(|| None).into_iter().map(RefOr::T));
            // `target` was added after the filter.
            let index = if route.path == SERIES.path { position(parameters, "target") } else { parameters.len() };
            parameters.splice(index..index, FilterParameters::into_params(|| None).into_iter().map(RefOr::T));
        }
        for mut parameter in RangeParameters::into_params(|| None) {
            parameter.description = parameter.description.take().map(|text| route.description(&parameter.name, &text));
            let is_added_later = ["date", "hour"].contains(&parameter.name.as_str());
            let index = if is_added_later { parameters.len() } else { position(parameters, route.before) };
            parameters.insert(index, RefOr::T(parameter));
        }
        if route.measures_before.is_some() || route.path == COMPARE.path {
            parameters.extend(ScheduleParameters::into_params(|| None).into_iter().map(RefOr::T));
        }
    }
}

/// Returns the index of a parameter that the operation must have.
pub fn position(parameters: &[RefOr<Parameter>], name: &str) -> usize {
    let index = parameters.iter().position(|other| matches!(other, RefOr::T(other) if other.name == name));
    index.expect("the operation has the parameter that others are placed next to")
}

impl Route {
    /// Adapts the common description of the parameter `name` to this route.
    fn description(&self, name: &str, common: &str) -> String {
        let text = common.replace("Windows", self.unit);
        match name {
            "from" => format!("{text} Default: {}.", self.from_default),
            "to" => format!("{text} Default: {}.", self.to_default),
            "tz" => text + self.tz_note,
            _ => text,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_query::request::HoursParameters;
    use hourmark_query::testing::Fake;

    fn read(query: &str) -> Result<With<RangeParameters, HoursParameters>, Problem> {
        With::read(&format!("/?{query}").parse().unwrap())
    }

    #[test]
    fn the_range_is_separated_from_the_other_parameters() {
        let With { shared: range, others } = read("from=today&q=0.5&to=&tz=UTC").unwrap();
        assert_eq!(range.from.as_deref(), Some("today"));
        assert_eq!(range.to, None);
        assert_eq!(range.tz.as_deref(), Some("UTC"));
        assert_eq!(others.q.as_deref(), Some("0.5"));
    }

    #[test]
    fn the_first_unknown_or_repeated_parameter_is_reported() {
        for (query, name, reason) in [
            (
                "x=1&to=now&to=now",
                "x",
                "unknown parameter; the valid ones are after, app_id, consistency, cursor, date, from, hour, last, limit, outcome, q, to, tz",
            ),
            ("to=&to=now&x=1", "to", "must not be repeated"),
            ("q=1&q=1&tz=UTC&tz=UTC", "q", "must not be repeated"),
        ] {
            let cause = (name == "x").then_some(hourmark_admin_api::ErrorCause::UnknownParameter);
            assert_eq!(read(query).err(), Some(Problem { cause, ..Problem::bad_parameter(name, reason) }), "{query}");
        }
    }

    #[test]
    fn every_listed_route_is_described_with_its_range() {
        let openapi = serde_json::to_value(crate::query::endpoints(Fake::new(1).query()).openapi).unwrap();
        // The objectives are among the endpoints of the incidents.
        for route in ROUTES.iter().filter(|route| route.path != "/v1/objectives") {
            let parameters = openapi["paths"][route.path]["get"]["parameters"].as_array().unwrap();
            let names: Vec<_> = parameters.iter().map(|parameter| parameter["name"].as_str().unwrap()).collect();
            assert!(names.windows(5).any(|names| names == ["from", "to", "last", "tz", route.before]), "{names:?}");
        }
    }

    #[test]
    fn new_parameters_are_described_after_the_released_ones() {
        let openapi = serde_json::to_value(crate::query::endpoints(Fake::new(1).query()).openapi).unwrap();
        for (path, last) in [
            ("/v1/hours/{hour}", "q consistency after If-None-Match outcome"),
            ("/v1/hours", "q consistency after If-None-Match outcome date hour"),
            (
                "/v1/summary",
                "tz below apdex slo compare q consistency after If-None-Match histogram route outcome label date hour hours days",
            ),
            (
                "/v1/series",
                "step q below apdex slo consistency after If-None-Match histogram route outcome label target operation \
                 date hour hours days",
            ),
            ("/v1/calls", "q limit from to last tz consistency after If-None-Match operations route date hour"),
            (
                "/v1/top",
                "q below apdex slo compare curve consistency after If-None-Match app_id group_by curve_step histogram \
                 route outcome label date hour hours days",
            ),
            (
                "/v1/export",
                "step q below apdex slo consistency after group_by route outcome label date hour hours days",
            ),
        ] {
            let parameters = openapi["paths"][path]["get"]["parameters"].as_array().unwrap();
            let names: Vec<_> = parameters.iter().map(|parameter| parameter["name"].as_str().unwrap()).collect();
            assert!(names.join(" ").ends_with(last), "{path}: {names:?}");
        }
    }
}
