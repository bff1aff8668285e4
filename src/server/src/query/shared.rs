//! Adds the parameters that several routes share to a route: to its query string, and to its OpenAPI description.

use crate::http::{Problem, read_parameters};
use axum::http::Uri;
use hourmark_query::request::FilterParameters;
use hourmark_query::request::measures::MeasureParameters;
use hourmark_query::request::time_range::RangeParameters;
use hourmark_query::scan::not_stored;
use serde::de::value::MapAccessDeserializer;
use serde::de::{DeserializeOwned, DeserializeSeed, Error as _, IntoDeserializer as _, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use std::marker::PhantomData;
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
    /// Returns the parameter with this name, if the group has one.
    fn field(&mut self, name: &str) -> Option<(&'static str, &mut Option<String>)>;
}

/// The parameters that summaries, series, rankings and exports share.
#[derive(Default)]
pub struct Common {
    /// `from`, `to`, `last` and `tz`.
    pub range: RangeParameters,
    /// `below`, `apdex` and `slo`.
    pub measures: MeasureParameters,
    /// `route`, `outcome` and `label`.
    pub filter: FilterParameters,
}

/// Reads the parameters of a route that takes [`Common`]. A second `label` or `group_by` requests a combination that is not stored.
pub fn read_with_common<T: DeserializeOwned>(uri: &Uri) -> Result<With<Common, T>, Problem> {
    read_parameters(uri).map_err(|problem| {
        let is_repeated = |name: &&str| problem == Problem::bad_parameter(name, "must not be repeated");
        let repeated = ["label", "group_by"].into_iter().find(is_repeated);
        repeated.map_or(problem, |name| not_stored(name).into())
    })
}

impl Group for RangeParameters {
    fn field(&mut self, name: &str) -> Option<(&'static str, &mut Option<String>)> {
        match name {
            "from" => Some(("from", &mut self.from)),
            "to" => Some(("to", &mut self.to)),
            "last" => Some(("last", &mut self.last)),
            "tz" => Some(("tz", &mut self.tz)),
            _ => None,
        }
    }
}

impl Group for Common {
    fn field(&mut self, name: &str) -> Option<(&'static str, &mut Option<String>)> {
        match name {
            "below" => Some(("below", &mut self.measures.below)),
            "apdex" => Some(("apdex", &mut self.measures.apdex)),
            "slo" => Some(("slo", &mut self.measures.slo)),
            "route" => Some(("route", &mut self.filter.route)),
            "outcome" => Some(("outcome", &mut self.filter.outcome)),
            "label" => Some(("label", &mut self.filter.label)),
            _ => self.range.field(name),
        }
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

const ROUTES: [Route; 11] = [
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
    Route { path: "/v1/compare", ..LABELS },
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
        let index = position(parameters, route.before);
        let range = RangeParameters::into_params(|| None).into_iter().map(|mut parameter| {
            parameter.description = parameter.description.take().map(|text| route.description(&parameter.name, &text));
            RefOr::T(parameter)
        });
        parameters.splice(index..index, range);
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

impl<'de, G: Group, T: Deserialize<'de>> Deserialize<'de> for With<G, T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(WithVisitor::<G, T>(PhantomData))
    }
}

struct WithVisitor<G, T>(PhantomData<(G, T)>);

impl<'de, G: Group, T: Deserialize<'de>> Visitor<'de> for WithVisitor<G, T> {
    type Value = With<G, T>;

    fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("query parameters")
    }

    fn visit_map<A: MapAccess<'de>>(self, parameters: A) -> Result<With<G, T>, A::Error> {
        let mut filter = GroupFilter { parameters, shared: G::default(), seen: Vec::new() };
        let others = T::deserialize(MapAccessDeserializer::new(&mut filter))?;
        Ok(With { shared: filter.shared, others })
    }
}

/// Collects the shared parameters of a query string, and passes all other parameters on.
struct GroupFilter<A, G> {
    parameters: A,
    shared: G,
    /// The shared parameters so far, including those without a value.
    seen: Vec<&'static str>,
}

impl<'de, A: MapAccess<'de>, G: Group> MapAccess<'de> for GroupFilter<A, G> {
    type Error = A::Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, A::Error> {
        while let Some(key) = self.parameters.next_key::<String>()? {
            let Some((name, field)) = self.shared.field(&key) else {
                return seed.deserialize(key.into_deserializer()).map(Some);
            };
            if self.seen.contains(&name) {
                return Err(A::Error::duplicate_field(name));
            }
            self.seen.push(name);
            *field = self.parameters.next_value()?;
        }
        Ok(None)
    }

    fn next_value_seed<V: DeserializeSeed<'de>>(&mut self, seed: V) -> Result<V::Value, A::Error> {
        self.parameters.next_value_seed(seed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_query::request::HoursParameters;
    use hourmark_query::testing::Fake;

    fn read(query: &str) -> Result<With<RangeParameters, HoursParameters>, Problem> {
        read_parameters(&format!("/?{query}").parse().unwrap())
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
            ("x=1&to=now&to=now", "x", "unknown parameter"),
            ("to=&to=now&x=1", "to", "must not be repeated"),
            ("q=1&q=1&tz=UTC&tz=UTC", "q", "must not be repeated"),
        ] {
            assert_eq!(read(query).err(), Some(Problem::bad_parameter(name, reason)), "{query}");
        }
    }

    #[test]
    fn every_listed_route_is_described_with_its_range() {
        let openapi = serde_json::to_value(crate::query::endpoints(Fake::new(1).query()).openapi).unwrap();
        for route in &ROUTES {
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
            ("/v1/hours", "q consistency after If-None-Match outcome"),
            (
                "/v1/summary",
                "tz below apdex slo compare q consistency after If-None-Match histogram route outcome label",
            ),
            (
                "/v1/series",
                "step q below apdex slo consistency after If-None-Match histogram route outcome label target operation",
            ),
            ("/v1/calls", "q limit from to last tz consistency after If-None-Match operations"),
            (
                "/v1/top",
                "q below apdex slo compare curve consistency after If-None-Match app_id group_by curve_step histogram \
                 route outcome label",
            ),
            ("/v1/export", "step q below apdex slo consistency after group_by route outcome label"),
        ] {
            let parameters = openapi["paths"][path]["get"]["parameters"].as_array().unwrap();
            let names: Vec<_> = parameters.iter().map(|parameter| parameter["name"].as_str().unwrap()).collect();
            assert!(names.join(" ").ends_with(last), "{path}: {names:?}");
        }
    }
}
