//! Adds the parameters `from`, `to`, `last` and `tz` to a route: to its query string, and to its OpenAPI description.

use hourmark_query::request::time_range::RangeParameters;
use serde::de::value::MapAccessDeserializer;
use serde::de::{DeserializeSeed, Error as _, IntoDeserializer as _, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use std::marker::PhantomData;
use utoipa::IntoParams as _;
use utoipa::openapi::{OpenApi, RefOr};

/// The parameters of a route that takes a time range.
///
/// `#[serde(flatten)]` is not used, because serde does not support it together with `deny_unknown_fields`. This type reports the
/// first unknown or repeated parameter of the query string, as a single struct would.
pub struct WithRange<T> {
    /// The time range.
    pub range: RangeParameters,
    /// The route's own parameters.
    pub others: T,
}

/// What the description of a route adds to the comments of [`RangeParameters`].
struct Route {
    path: &'static str,
    /// The range is listed before this parameter. Generated clients depend on the order.
    before: &'static str,
    /// What the range selects: `Hours` or `Windows`.
    unit: &'static str,
    from_default: &'static str,
    to_default: &'static str,
    tz_note: &'static str,
}

const HOURS: Route = Route {
    path: "/v1/apps/{app_id}/hours",
    before: "limit",
    unit: "Hours",
    from_default: "no limit",
    to_default: "no limit",
    tz_note: "",
};

const SERIES: Route = Route {
    path: "/v1/series",
    before: "step",
    unit: "Windows",
    from_default: "a day before `to`",
    to_default: "now",
    tz_note: "",
};

const ROUTES: [Route; 5] = [
    HOURS,
    Route { path: "/v1/apps/{app_id}/summary", before: "below", ..HOURS },
    SERIES,
    Route {
        path: "/v1/top",
        before: "prefix",
        from_default: "an hour before `to`",
        to_default: "now, or no limit if `from` is set",
        ..SERIES
    },
    Route { path: "/v1/export", tz_note: " The times in the rows are always in UTC.", ..SERIES },
];

/// Adds the range parameters to each route of `openapi` that takes them.
pub fn describe(openapi: &mut OpenApi) {
    for route in &ROUTES {
        let Some(item) = openapi.paths.paths.get_mut(route.path) else { continue };
        let operation = item.get.as_mut().expect("queries use GET");
        let parameters = operation.parameters.get_or_insert_default();
        let index = parameters.iter().position(|other| matches!(other, RefOr::T(other) if other.name == route.before));
        let index = index.expect("the route has the parameter that follows its range");
        let range = RangeParameters::into_params(|| None).into_iter().map(|mut parameter| {
            parameter.description = parameter.description.take().map(|text| route.description(&parameter.name, &text));
            RefOr::T(parameter)
        });
        parameters.splice(index..index, range);
    }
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

impl<'de, T: Deserialize<'de>> Deserialize<'de> for WithRange<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_map(WithRangeVisitor(PhantomData))
    }
}

struct WithRangeVisitor<T>(PhantomData<T>);

impl<'de, T: Deserialize<'de>> Visitor<'de> for WithRangeVisitor<T> {
    type Value = WithRange<T>;

    fn expecting(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.write_str("query parameters")
    }

    fn visit_map<A: MapAccess<'de>>(self, parameters: A) -> Result<WithRange<T>, A::Error> {
        let mut filter = RangeFilter { parameters, range: RangeParameters::default(), seen: Vec::new() };
        let others = T::deserialize(MapAccessDeserializer::new(&mut filter))?;
        Ok(WithRange { range: filter.range, others })
    }
}

/// Collects the range parameters of a query string, and passes all other parameters on.
struct RangeFilter<A> {
    parameters: A,
    range: RangeParameters,
    /// The range parameters so far, including those without a value.
    seen: Vec<&'static str>,
}

impl<'de, A: MapAccess<'de>> MapAccess<'de> for RangeFilter<A> {
    type Error = A::Error;

    fn next_key_seed<K: DeserializeSeed<'de>>(&mut self, seed: K) -> Result<Option<K::Value>, A::Error> {
        while let Some(key) = self.parameters.next_key::<String>()? {
            let (name, field) = match key.as_str() {
                "from" => ("from", &mut self.range.from),
                "to" => ("to", &mut self.range.to),
                "last" => ("last", &mut self.range.last),
                "tz" => ("tz", &mut self.range.tz),
                _ => return seed.deserialize(key.into_deserializer()).map(Some),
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
    use crate::http::{Problem, read_parameters};
    use hourmark_query::request::HoursParameters;
    use hourmark_query::testing::Fake;

    fn read(query: &str) -> Result<WithRange<HoursParameters>, Problem> {
        read_parameters(&format!("/?{query}").parse().unwrap())
    }

    #[test]
    fn the_range_is_separated_from_the_other_parameters() {
        let WithRange { range, others } = read("from=today&q=0.5&to=&tz=UTC").unwrap();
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
}
