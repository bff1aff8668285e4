//! What a handler reads from a request. The row of its route says which parameters are valid.

use super::endpoint::Row;
use super::parameter::{Parameter, expanded};
use crate::access::{Audit, Caller};
use crate::http::Problem;
use crate::http::parameters::{Pair, pairs, repeated};
use axum::body::Body;
use axum::extract::Request;
use axum::http::{HeaderMap, Uri, Version};
use hourmark_admin_api::ErrorCause;
use percent_encoding::percent_decode_str;

/// The parts of a request that has passed the gate and the router. Nothing is parsed until the handler asks for it, so the handler
/// decides which error comes first.
pub struct Incoming {
    /// Its key.
    pub caller: Caller,
    /// Its place in the audit log.
    pub audit: Audit,
    /// The parameters in its path.
    pub path: PathValues,
    /// The parameters in its query string.
    pub parameters: QueryString,
    /// Its headers.
    pub headers: HeaderMap,
    /// Its version of HTTP.
    pub version: Version,
    /// Its body, which is not read yet.
    pub body: Body,
}

impl From<Request> for Incoming {
    fn from(request: Request) -> Incoming {
        let (path, declared) = (PathValues::of(&request), row(&request).parameters);
        let (mut head, body) = request.into_parts();
        Incoming {
            caller: Caller::of(&head.extensions),
            audit: head.extensions.remove().unwrap_or_default(),
            path,
            parameters: QueryString { declared, uri: head.uri },
            headers: head.headers,
            version: head.version,
            body,
        }
    }
}

fn row(request: &Request) -> &'static Row {
    request.extensions().get::<&'static Row>().copied().expect("the router adds the row to each request")
}

/// The parameters in the path of a request.
pub struct PathValues {
    template: &'static str,
    uri: Uri,
}

impl PathValues {
    /// Returns those of a request whose handler needs more than [`Incoming`] has.
    pub fn of(request: &Request) -> PathValues {
        PathValues { template: row(request).path, uri: request.uri().clone() }
    }

    /// Returns a parameter that the path of the route has.
    pub fn get(&self, parameter: &Parameter) -> Result<String, Problem> {
        Ok(self.find(parameter)?.expect("the path of the route has the parameter"))
    }

    /// Returns a parameter, or `None` if the path of this route lacks it.
    ///
    /// Errors: `bad_parameter` for this parameter if any segment is not UTF-8.
    pub fn find(&self, parameter: &Parameter) -> Result<Option<String>, Problem> {
        let mut found = None;
        for (name, text) in self.template.split('/').zip(self.uri.path().split('/')) {
            let value = percent_decode_str(text).decode_utf8();
            let value = value.map_err(|_| Problem::unreadable_path(parameter.name))?;
            if name.strip_circumfix('{', '}') == Some(parameter.name) {
                found = Some(value.into_owned());
            }
        }
        Ok(found)
    }
}

/// The query string of a request, with the parameters that its route accepts.
pub struct QueryString {
    /// The parameters of the route.
    pub declared: &'static [Parameter],
    /// The URL as it was sent.
    pub uri: Uri,
}

impl QueryString {
    /// Reads the parameters.
    ///
    /// Errors: `bad_parameter` for one that is not percent-encoded UTF-8, and otherwise for the first that is unknown or repeated.
    pub fn read(&self) -> Result<Given, Problem> {
        let declared = expanded(self.declared);
        checked(self.counted(&declared)?, &declared)
    }

    /// Like [`QueryString::read`], but ignores unknown parameters.
    pub fn read_known(&self) -> Result<Given, Problem> {
        let declared = expanded(self.declared);
        let mut pairs = self.counted(&declared)?;
        pairs.retain(|(name, _)| find(&declared, name).is_some());
        checked(pairs, &declared)
    }

    /// Returns the names of the parameters that have no value, whether or not they are known.
    pub fn empty_names(&self) -> Result<Vec<String>, Problem> {
        let pairs = self.counted(&expanded(self.declared))?;
        Ok(pairs.into_iter().filter(|(_, value)| value.is_none()).map(|(name, _)| name).collect())
    }

    /// Decodes the parameters, and checks how often those are given that may be repeated.
    fn counted(&self, declared: &[Parameter]) -> Result<Vec<Pair>, Problem> {
        let pairs = pairs(&self.uri)?;
        for &Parameter { name, count_max, .. } in declared.iter().filter(|parameter| parameter.count_max > 1) {
            if pairs.iter().filter(|(other, _)| other == name).count() > count_max {
                return Err(Problem::bad_parameter(name, format!("can be given at most {count_max} times")));
            }
        }
        Ok(pairs)
    }
}

fn find<'a>(declared: &'a [Parameter], name: &str) -> Option<&'a Parameter> {
    declared.iter().find(|parameter| parameter.name == name && parameter.is_in_query())
}

fn checked(pairs: Vec<Pair>, declared: &[Parameter]) -> Result<Given, Problem> {
    for (index, (name, _)) in pairs.iter().enumerate() {
        let parameter = find(declared, name).ok_or_else(|| unknown(name, declared))?;
        if parameter.count_max == 1 && pairs[..index].iter().any(|(earlier, _)| earlier == name) {
            return Err(repeated(name));
        }
    }
    Ok(Given(pairs))
}

fn unknown(name: &str, declared: &[Parameter]) -> Problem {
    let valid = declared.iter().filter(|parameter| parameter.is_in_query());
    let mut valid: Vec<&str> = valid.map(|parameter| parameter.name).collect();
    valid.sort_unstable();
    let advice =
        if name == "format" { ". `format=csv` works only in queries of statistics, such as /v1/top" } else { "" };
    let why = if valid.is_empty() {
        "unknown parameter; this endpoint has none".to_owned()
    } else {
        format!("unknown parameter; the valid ones are {}{advice}", valid.join(", "))
    };
    Problem::bad_parameter(name, why).caused_by(ErrorCause::UnknownParameter)
}

/// The parameters that a query string has. One without a value counts as not given.
pub struct Given(Vec<Pair>);

impl Given {
    /// Returns the value of a parameter.
    pub fn get(&self, parameter: &Parameter) -> Option<&str> {
        self.all(parameter).next()
    }

    /// Returns a copy of the value.
    pub fn owned(&self, parameter: &Parameter) -> Option<String> {
        self.get(parameter).map(str::to_owned)
    }

    /// Like [`Given::owned`], but a parameter without a value is the empty text.
    pub fn owned_or_empty(&self, parameter: &Parameter) -> Option<String> {
        let (_, value) = self.0.iter().find(|(name, _)| name == parameter.name)?;
        Some(value.clone().unwrap_or_default())
    }

    /// Returns whether a parameter has a value.
    pub fn has(&self, parameter: &Parameter) -> bool {
        self.get(parameter).is_some()
    }

    /// Returns the values of a parameter that may be repeated.
    pub fn all<'a>(&'a self, parameter: &Parameter) -> impl Iterator<Item = &'a str> + use<'a> {
        let wanted = parameter.name;
        self.0.iter().filter(move |(name, _)| name == wanted).filter_map(|(_, value)| value.as_deref())
    }

    /// Reads a parameter that is `true` or `false`, and by default `false`.
    pub fn flag(&self, parameter: &Parameter) -> Result<bool, Problem> {
        let Some(text) = self.get(parameter) else { return Ok(false) };
        text.parse().map_err(|_| Problem::bad_parameter(parameter.name, format!("must be true or false, not {text:?}")))
    }

    /// Reads a number that is declared with its limits and its default.
    pub fn count(&self, parameter: &Parameter) -> Result<usize, Problem> {
        let &Parameter { name, minimum, maximum: Some(maximum), default: Some(default), .. } = parameter else {
            panic!("{} is declared without a maximum or a default", parameter.name);
        };
        let Some(text) = self.get(parameter) else { return Ok(default) };
        let count = text.parse().ok().filter(|count| (minimum..=maximum).contains(count));
        let why = || format!("{text:?} is not a whole number from {minimum} to {maximum}");
        count.ok_or_else(|| Problem::bad_parameter(name, why()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TO: Parameter = Parameter::text("to", "");
    const LABEL: Parameter = Parameter::text("label", "").repeatable(2);
    const DECLARED: &[Parameter] = &[
        TO,
        Parameter::hidden("rollups"),
        Parameter::table(|| vec![LABEL]),
        Parameter::text("If-None-Match", "").in_header(),
    ];

    fn query(text: &str) -> QueryString {
        QueryString { declared: DECLARED, uri: format!("/?{text}").parse().unwrap() }
    }

    #[test]
    fn a_parameter_without_a_value_is_not_given() {
        let given = query("to=&label=a&label=b").read().unwrap();
        assert_eq!(given.get(&TO), None);
        assert_eq!(given.owned_or_empty(&TO).as_deref(), Some(""));
        assert_eq!(Vec::from_iter(given.all(&LABEL)), ["a", "b"]);
    }

    #[test]
    fn the_first_unknown_or_repeated_parameter_is_reported() {
        for (text, name, reason) in [
            ("x=1&to=now&to=now", "x", "unknown parameter; the valid ones are label, rollups, to"),
            ("to=&to=now&x=1", "to", "must not be repeated"),
            ("x=1&label=a&label=b&label=", "label", "can be given at most 2 times"),
        ] {
            let cause = (name == "x").then_some(ErrorCause::UnknownParameter);
            let expected = Problem { cause, ..Problem::bad_parameter(name, reason) };
            assert_eq!(query(text).read().err(), Some(expected), "{text}");
        }
    }

    #[test]
    fn a_count_is_within_its_limits() {
        const LIMIT: Parameter = Parameter::int32("limit", "").between(1, 9).by_default(7);
        let count = |text: &str| QueryString { declared: &[LIMIT], ..query(text) }.read().unwrap().count(&LIMIT);
        assert_eq!([count(""), count("limit="), count("limit=9")], [Ok(7), Ok(7), Ok(9)]);
        for text in ["0", "10", "-1", "1.0", "many"] {
            let why = format!("{text:?} is not a whole number from 1 to 9");
            assert_eq!(count(&format!("limit={text}")), Err(Problem::bad_parameter("limit", why)));
        }
    }

    #[test]
    fn a_route_that_ignores_unknown_parameters_still_rejects_a_repeated_one() {
        assert_eq!(query("x=1&x=2&to=now").read_known().unwrap().get(&TO), Some("now"));
        assert_eq!(query("to=now&to=now").read_known().err(), Some(repeated("to")));
    }
}
