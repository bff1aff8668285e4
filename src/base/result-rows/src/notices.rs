//! Says when the routes of an app look as if its instrumentation reported something else than requests.

use crate::Numbers;

/// The share of an app's requests from which one path has nearly all of them.
const DOMINANT_PERCENT: u128 = 90;

/// With fewer requests, a path without a wildcard may dominate by chance.
const PREFIX_COUNT_MIN: u64 = 10;

/// Proxies end a request after a minute or two by default, so a longer one is rarely a request.
const LONG_MS: f64 = 300_000.0;

/// An app with a higher median runs jobs, which may well take minutes.
const SHORT_MEDIAN_MS: f64 = 5000.0;

/// Returns a sentence with advice for each sign that an app shows. `routes` need not be all of the app's routes.
pub fn notices(app: &str, total: &Numbers, routes: &[(&str, &Numbers)]) -> Vec<String> {
    catch_all_route(app, total, routes).into_iter().chain(long_requests(app, total, routes)).collect()
}

/// Kong, APISIX and nginx report their routing rule as the route, such as `/api/*` or `/api`.
fn catch_all_route(app: &str, total: &Numbers, routes: &[(&str, &Numbers)]) -> Option<String> {
    let (busiest, _) = routes.iter().max_by_key(|(_, numbers)| numbers.count)?;
    let path = path_of(busiest)?;
    let methods = routes.iter().filter(|(route, _)| path_of(route) == Some(path));
    let count: u128 = methods.clone().map(|(_, numbers)| u128::from(numbers.count)).sum();
    // The app of an access log is the first segment of its paths. `OPTIONS *` and `PRI *` are requests for a server as a whole.
    if path == app || matches!(*busiest, "OPTIONS *" | "PRI *") {
        return None;
    }
    let is_prefix = total.count >= PREFIX_COUNT_MIN
        && if path == "/" { methods.count() > 1 } else { path.split('/').all(is_prefix_segment) };
    let is_dominant = 100 * count >= DOMINANT_PERCENT * u128::from(total.count);
    (is_dominant && (path.contains('*') || is_prefix)).then(|| {
        format!(
            "Nearly all requests of {app} are on {path}, which looks like the routing rule of a gateway. To get routes from the \
             paths, delete the attribute http.route in a Collector. See \"Gateways\" in docs/guides/opentelemetry.md."
        )
    })
}

fn long_requests(app: &str, total: &Numbers, routes: &[(&str, &Numbers)]) -> Option<String> {
    let max_ms = total.known_max_ms()?.as_f64();
    if max_ms < LONG_MS || total.median_ms.as_f64() > SHORT_MEDIAN_MS {
        return None;
    }
    let route = routes.iter().find(|(_, numbers)| numbers.max_ms == total.max_ms).map(|(route, _)| *route);
    let place = route.map_or(String::new(), |route| format!(" on {route}"));
    Some(format!(
        "Most requests of {app} are short, but one{place} took {:.0} minutes. If it is a stream, a connection or a worker process, \
         it distorts the average and the maximum. Leave its route out with `hourmark otlp exclude --route`, or in a file with \
         `--exclude`.",
        max_ms / 60_000.0
    ))
}

/// Returns the path in the name of a route, such as `/cart` in `GET /cart`.
fn path_of(route: &str) -> Option<&str> {
    route.rsplit(' ').next().filter(|path| path.starts_with(['/', '*', '~']))
}

fn is_prefix_segment(segment: &str) -> bool {
    matches!(segment.as_bytes(), b"" | b"api" | [b'v', b'0'..=b'9'])
}
