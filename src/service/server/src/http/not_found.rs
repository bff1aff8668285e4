//! The response for an unknown path, which suggests the nearest route.

use super::error::Problem;
use axum::http::StatusCode;

/// A longer path is no typing error, and would be costly to compare.
const PATH_BYTES_MAX: usize = 300;

/// Where Prometheus, Mimir and Thanos receive samples.
const REMOTE_WRITE_PATHS: [&str; 3] = ["/api/v1/write", "/api/v1/push", "/api/v1/receive"];

/// Returns the error for `path`. `routes` are templates such as `/v1/hours/{hour}`.
pub fn problem(path: &str, routes: &[String]) -> Problem {
    if REMOTE_WRITE_PATHS.contains(&path) {
        let detail = "Hourmark does not accept remote write, but reads Prometheus itself: remove this remote_write, and run \
                      `hourmark source add NAME --prometheus URL`";
        return Problem::new(StatusCode::NOT_FOUND, "not_found", detail);
    }
    let suggestion = nearest(path, routes).map(|route| format!("; the nearest one is {route}")).unwrap_or_default();
    let slash = if path.starts_with("/v1/apps/") { " Encode a slash in an app name as %2F." } else { "" };
    let detail = format!(
        "no endpoint at {path}{suggestion}.{slash} For the statistics of an app, use \
         /v1/hours?app_id=NAME&date=YYYY-MM-DD&hour=H. /openapi.json lists all endpoints"
    );
    Problem::new(StatusCode::NOT_FOUND, "not_found", detail)
}

fn nearest<'a>(path: &str, routes: &'a [String]) -> Option<&'a str> {
    let path = (path.len() <= PATH_BYTES_MAX).then(|| path.to_ascii_lowercase())?;
    let given = segments(&path);
    let scored = routes.iter().filter_map(|route| Some((distance(&given, &segments(route))?, route.as_str())));
    scored.min().map(|(_, route)| route)
}

/// Splits a path, without the prefixes that people guess or forget.
fn segments(path: &str) -> Vec<&str> {
    path.split('/').filter(|part| !part.is_empty()).skip_while(|part| ["api", "v1", "v2"].contains(part)).collect()
}

/// Counts the missing or surplus segments, and then the wrong letters. `None` if not even the first segment is similar.
fn distance(given: &[&str], route: &[&str]) -> Option<(usize, usize)> {
    let mut words = given.iter().zip(route).filter(|(_, word)| !word.starts_with('{'));
    let (first, word) = words.next()?;
    let first_slips = strsim::osa_distance(first, word);
    let slips: usize = words.map(|(part, word)| strsim::osa_distance(part, word)).sum();
    (3 * first_slips <= word.len()).then(|| (given.len().abs_diff(route.len()), first_slips + slips))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn usual_guesses_get_the_route_that_was_meant() {
        let routes = ["/readyz", "/v1/apps", "/v1/apps/{app_id}/hours", "/v1/apps/{app_id}/summary", "/v1/hours"]
            .map(String::from);
        for (path, meant) in [
            ("/v1/hour", Some("/v1/hours")),
            ("/api/v1/Hours/", Some("/v1/hours")),
            ("/ready", Some("/readyz")),
            ("/app/checkout/sumary", Some("/v1/apps/{app_id}/summary")),
            ("/v1/apps/checkout/hourly", Some("/v1/apps/{app_id}/hours")),
            ("/favicon.ico", None),
            ("/v1", None),
        ] {
            assert_eq!(nearest(path, &routes), meant, "{path}");
        }
    }
}
