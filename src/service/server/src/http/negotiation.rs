//! Reads how much a client wants a media type or an encoding, from `Accept` or `Accept-Encoding`.

use axum::http::{HeaderMap, HeaderName};

/// The weight from 0 to 1 that a header gives to a name; 0 if it does not list it.
pub fn weight(headers: &HeaderMap, header: &HeaderName, name: &str) -> f32 {
    let lists = headers.get_all(header).into_iter().filter_map(|list| list.to_str().ok());
    let given = lists.flat_map(|list| list.split(',')).find_map(|item| {
        let mut parts = item.split(';').map(str::trim);
        let is_named = parts.next()?.eq_ignore_ascii_case(name);
        is_named.then(|| parts.find_map(|part| part.strip_prefix(['q', 'Q'])?.strip_prefix('=')?.parse().ok()))
    });
    given.map_or(0.0, |weight| weight.unwrap_or(1.0))
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::header::ACCEPT;

    #[test]
    fn a_listed_name_weighs_one_unless_it_says_otherwise() {
        let csv =
            |accept: &str| weight(&HeaderMap::from_iter([(ACCEPT, accept.parse().unwrap())]), &ACCEPT, "text/csv");
        assert_eq!(csv("Text/CSV; charset=utf-8"), 1.0);
        assert_eq!(csv("*/*;q=0.8, text/csv ; Q=0.5"), 0.5);
        assert_eq!(csv("text/csvs, */*,;"), 0.0);
    }
}
