//! Decodes query strings and posted forms.

use super::error::Problem;
use axum::http::Uri;
use percent_encoding::percent_decode;

/// Why [`decode`] rejects a parameter.
pub const NOT_UTF8: &str = "is not percent-encoded UTF-8";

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

/// Returns the error for a parameter that is given twice.
pub fn repeated(name: &str) -> Problem {
    Problem::bad_parameter(name, "must not be repeated")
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
            let read = pairs(&uri);
            if expected.iter().any(|(name, value)| [name, value].iter().any(|text| text.contains('\u{FFFD}'))) {
                prop_assert_eq!(read.unwrap_err().code, "bad_parameter");
            } else {
                let given = |(name, value): (String, String)| (name, Some(value).filter(|value| !value.is_empty()));
                prop_assert_eq!(read, Ok(expected.into_iter().map(given).collect()));
            }
        }
    }
}
