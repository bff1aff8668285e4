//! Reads a body of JSON.

use super::error::Problem;
use axum::body::Body;
use axum::http::{HeaderMap, StatusCode, header};
use serde::de::DeserializeOwned;

/// Enough for the most ranges of an erasure, with the longest names.
const BODY_BYTES_MAX: usize = 8 << 20;

/// Reads a body. It must say that it is JSON, which a form on a foreign page cannot.
pub async fn read_json<T: DeserializeOwned>(headers: &HeaderMap, body: Body) -> Result<T, Problem> {
    read_json_within(headers, body, BODY_BYTES_MAX).await
}

/// Like [`read_json`] with another limit, which must be whole KiB.
pub async fn read_json_within<T: DeserializeOwned>(
    headers: &HeaderMap,
    body: Body,
    bytes_max: usize,
) -> Result<T, Problem> {
    let media_type = headers.get(header::CONTENT_TYPE).and_then(|value| value.to_str().ok()?.split(';').next());
    if !media_type.is_some_and(|media_type| media_type.trim().eq_ignore_ascii_case("application/json")) {
        let detail = "the body must be JSON: send it with Content-Type: application/json";
        return Err(Problem::new(StatusCode::UNSUPPORTED_MEDIA_TYPE, "unsupported_media_type", detail));
    }
    let bytes = axum::body::to_bytes(body, bytes_max).await;
    let limit =
        || if bytes_max >= 1 << 20 { format!("{} MiB", bytes_max >> 20) } else { format!("{} KiB", bytes_max >> 10) };
    let bytes =
        bytes.map_err(|_| Problem::bad_parameter("body", format!("is incomplete, or larger than {}", limit())))?;
    let bytes = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes);
    serde_json::from_slice(bytes).map_err(|error| Problem::bad_parameter("body", without_value(&error.to_string())))
}

/// Removes the string that an error of serde quotes. It may be or contain a password.
fn without_value(message: &str) -> String {
    let Some((kind, rest)) = message.split_once(": string \"").filter(|(kind, _)| kind.starts_with("invalid ")) else {
        return message.to_owned();
    };
    let expected = rest.rsplit_once("\", expected").map_or("", |(_, expected)| expected);
    format!("{kind}: string, expected{expected}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn an_error_does_not_repeat_a_misplaced_string() {
        let error = serde_json::from_str::<BTreeMap<String, String>>(r#""{\"password\": \"hunter2\", expected\"}""#)
            .unwrap_err();
        assert!(without_value(&error.to_string()).starts_with("invalid type: string, expected a map at line 1"));
    }
}
