//! Reads the query string of a URL.

use super::error::Problem;
use axum::http::Uri;
use hourmark_admin_api::ErrorCause;
use percent_encoding::percent_decode;
use serde::de::value::MapDeserializer;
use serde::de::{self, DeserializeOwned, Deserializer, IntoDeserializer, Visitor};

/// Why [`decode`] rejects a parameter.
pub const NOT_UTF8: &str = "is not percent-encoded UTF-8";

/// Reads the parameters of a URL into a struct of optional strings. A parameter without a value counts as not given.
///
/// Errors: `bad_parameter`, with its name, for one that is unknown, given twice, or not percent-encoded UTF-8.
pub fn read_parameters<T: DeserializeOwned>(uri: &Uri) -> Result<T, Problem> {
    deserialize(pairs(uri)?, &[])
}

/// The name of a parameter, and its value unless that is empty.
pub type Pair = (String, Option<String>);

/// Decodes the parameters of a URL, in their order.
pub fn pairs(uri: &Uri) -> Result<Vec<Pair>, Problem> {
    decode(uri.query().unwrap_or_default().as_bytes()).map_err(|name| Problem::bad_parameter(&name, NOT_UTF8))
}

/// Decodes a query string or a posted form. The error is the name of a parameter that is not UTF-8.
pub fn decode(text: &[u8]) -> Result<Vec<Pair>, String> {
    let mut pairs = form_urlencoded::parse(text);
    // The library replaces invalid bytes, which would turn different names into the same one.
    if percent_decode(text).decode_utf8().is_err() {
        let replaced =
            pairs.find(|(name, value)| [name, value].iter().any(|text| text.contains(char::REPLACEMENT_CHARACTER)));
        return Err(replaced.unwrap_or_default().0.into_owned());
    }
    Ok(pairs.map(|(name, value)| (name.into_owned(), (!value.is_empty()).then(|| value.into_owned()))).collect())
}

/// Removes a parameter that may be repeated, and returns its values. It may be given up to `count_max` times.
pub fn take_all(pairs: &mut Vec<Pair>, name: &str, count_max: usize) -> Result<Vec<String>, Problem> {
    let taken = Vec::from_iter(pairs.extract_if(.., |(other, _)| other == name));
    if taken.len() > count_max {
        return Err(Problem::bad_parameter(name, format!("can be given at most {count_max} times")));
    }
    Ok(taken.into_iter().filter_map(|(_, value)| value).collect())
}

/// Like [`read_parameters`], for a route that also accepts `other_names`, which the caller has removed.
pub fn deserialize<T: DeserializeOwned>(pairs: Vec<Pair>, other_names: &[&str]) -> Result<T, Problem> {
    let map = MapDeserializer::new(pairs.into_iter().map(|(name, value)| (name, Value(value))));
    T::deserialize(map).map_err(|error| match error {
        Error::Unknown(name, valid) => unknown(&name, [valid, other_names].concat()),
        Error::Invalid(problem) => problem,
    })
}

/// Returns the error for a parameter that is given twice.
pub fn repeated(name: &str) -> Problem {
    Problem::bad_parameter(name, "must not be repeated")
}

fn unknown(name: &str, mut valid: Vec<&str>) -> Problem {
    if valid.is_empty() {
        return Problem::bad_parameter(name, "unknown parameter; this endpoint has none")
            .caused_by(ErrorCause::UnknownParameter);
    }
    valid.sort_unstable();
    let advice =
        if name == "format" { ". `format=csv` works only in queries of statistics, such as /v1/top" } else { "" };
    Problem::bad_parameter(name, format!("unknown parameter; the valid ones are {}{advice}", valid.join(", ")))
        .caused_by(ErrorCause::UnknownParameter)
}

/// Reads a parameter that is `true` or `false`.
pub fn flag(name: &str, value: Option<&str>) -> Result<bool, Problem> {
    let Some(text) = value else { return Ok(false) };
    text.parse().map_err(|_| Problem::bad_parameter(name, format!("must be true or false, not {text:?}")))
}

/// Keeps the names that serde reports, which other deserializers only put into a message.
#[derive(Debug, thiserror::Error)]
#[error("invalid query string")]
enum Error {
    Unknown(String, &'static [&'static str]),
    Invalid(Problem),
}

impl de::Error for Error {
    fn custom<T: std::fmt::Display>(message: T) -> Error {
        Error::Invalid(Problem::bad_parameter("query", format!("the query string is malformed: {message}")))
    }

    fn unknown_field(name: &str, valid: &'static [&'static str]) -> Error {
        Error::Unknown(name.to_owned(), valid)
    }

    fn missing_field(name: &'static str) -> Error {
        Error::Invalid(Problem::bad_parameter(name, "is missing"))
    }

    fn duplicate_field(name: &'static str) -> Error {
        Error::Invalid(repeated(name))
    }
}

struct Value(Option<String>);

impl<'de> Deserializer<'de> for Value {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Some(text) => visitor.visit_string(text),
            None => visitor.visit_unit(),
        }
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        match self.0 {
            Some(text) => visitor.visit_some(text.into_deserializer()),
            None => visitor.visit_none(),
        }
    }

    serde::forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf unit unit_struct newtype_struct seq tuple
        tuple_struct map struct enum identifier ignored_any
    }
}

impl IntoDeserializer<'_, Error> for Value {
    type Deserializer = Value;

    fn into_deserializer(self) -> Value {
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::extract::Query;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn what_is_utf8_is_read_as_forms_are(query in "(a|=|&|[+]|%|%4|%4a|%C3%A4|%E4|%3D){0,12}") {
            let uri: Uri = format!("/?{query}").parse().unwrap();
            let Query(expected) = Query::<Vec<(String, String)>>::try_from_uri(&uri).unwrap();
            let read = read_parameters::<Vec<(String, Option<String>)>>(&uri);
            if expected.iter().any(|(name, value)| [name, value].iter().any(|text| text.contains('\u{FFFD}'))) {
                prop_assert_eq!(read.unwrap_err().code, "bad_parameter");
            } else {
                let given = |(name, value): (String, String)| (name, Some(value).filter(|value| !value.is_empty()));
                prop_assert_eq!(read, Ok(expected.into_iter().map(given).collect()));
            }
        }
    }
}
