//! Reads the query string of a URL.

use super::error::Problem;
use axum::http::Uri;
use percent_encoding::percent_decode_str;
use serde::de::DeserializeOwned;
use serde::de::value::MapDeserializer;
use serde_json::Value;
use std::borrow::Cow;

/// Reads the parameters of a URL into a struct of optional strings. A parameter without a value counts as not given.
///
/// Errors: `bad_parameter`, with its name, for one that is unknown, given twice, or not percent-encoded UTF-8.
pub fn read_parameters<T: DeserializeOwned>(uri: &Uri) -> Result<T, Problem> {
    let pairs = uri.query().unwrap_or_default().split('&').filter(|pair| !pair.is_empty());
    let parameters: Vec<(String, Value)> = pairs.map(parameter).collect::<Result<_, _>>()?;
    let parameters = MapDeserializer::<_, serde_json::Error>::new(parameters.into_iter());
    T::deserialize(parameters).map_err(|error| Problem::unreadable_query(&error))
}

/// Reads a parameter that is `true` or `false`.
pub fn flag(name: &str, value: Option<&str>) -> Result<bool, Problem> {
    let Some(text) = value else { return Ok(false) };
    text.parse().map_err(|_| Problem::bad_parameter(name, format!("must be true or false, not {text:?}")))
}

fn parameter(pair: &str) -> Result<(String, Value), Problem> {
    let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
    let (Some(name), Some(value)) = (decode(name), decode(value)) else {
        return Err(Problem::bad_parameter(name, "is not percent-encoded UTF-8"));
    };
    Ok((name, if value.is_empty() { Value::Null } else { Value::String(value) }))
}

/// Decodes the encoding of forms; `None` if the result is not UTF-8.
fn decode(text: &str) -> Option<String> {
    let text = text.replace('+', " ");
    percent_decode_str(&text).decode_utf8().ok().map(Cow::into_owned)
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
