//! Serves the most frequent query, for one hour of one app, without the router. For an hour in memory, finding the route costs more
//! than building the response.

use super::respond::respond_with_hour;
use axum::extract::Request;
use axum::http::Method;
use axum::response::Response;
use futures::FutureExt;
use futures::future::BoxFuture;
use hourmark_model::domain::{AppId, Hour};
use hourmark_model::format::Token;
use hourmark_query::Query;
use hourmark_query::cache::responses::HourKey;
use hourmark_query::request::{Consistency, parse_app};
use hourmark_server::access::Caller;
use hourmark_server::http::Shortcut;

/// Takes `/v1/apps/{app_id}/hours/{hour}` without escapes and with no other parameter than `consistency`.
pub struct HourShortcut(pub Query);

impl Shortcut for HourShortcut {
    fn answer(&self, request: &mut Request) -> Option<BoxFuture<'static, Response>> {
        let (path, parameters) = (request.uri().path(), request.uri().query());
        let (app, hour, consistency) = (request.method() == Method::GET).then(|| parse(path, parameters))??;
        // The router produces the error response.
        Caller::of(request.extensions()).0.check_app(app.as_str()).ok()?;
        let (query, headers) = (self.0.unmarked(), std::mem::take(request.headers_mut()));
        let key = HourKey { app, hour, quantiles: None, outcome: None };
        Some(async move { respond_with_hour(&query, &headers, key, &consistency).await }.boxed())
    }
}

fn parse(path: &str, parameters: Option<&str>) -> Option<(AppId, Hour, Consistency)> {
    let (app, hour) = path.strip_prefix("/v1/apps/")?.split_once("/hours/")?;
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._~".contains(&byte);
    let app = app.bytes().all(is_plain).then(|| parse_app(app).ok())??;
    let consistency = match parameters {
        None | Some("consistency=linearizable") => Consistency::Linearizable,
        Some("consistency=local") => Consistency::Local(Token::default()),
        Some(_) => return None,
    };
    Some((app, Hour::parse(hour)?, consistency))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::Router as _;
    use axum::http::Uri;
    use hourmark_query_testing::Fake;
    use hourmark_server_testing::{ask, ask_router};
    use proptest::prelude::*;

    #[test]
    fn only_what_is_plainly_written_is_taken() {
        let hour = Hour::parse("2026-11-22T20").unwrap();
        let app = |name| AppId::new(name).unwrap();
        let path = "/v1/apps/check-out.eu/hours/2026-11-22T20";
        assert_eq!(parse(path, None), Some((app("check-out.eu"), hour, Consistency::Linearizable)));
        let local = Some((app("check-out.eu"), hour, Consistency::Local(Token::default())));
        assert_eq!(parse(path, Some("consistency=local")), local);
        for (path, parameters) in [
            (path, Some("")),
            (path, Some("q=0.5")),
            (path, Some("outcome=error")),
            (path, Some("consistency=local&after=0.7")),
            (path, Some("consistency=loca%6C")),
            ("/v1/apps/check%20out/hours/2026-11-22T20", None),
            ("/v1/apps//hours/2026-11-22T20", None),
            ("/v1/apps/a/hours/2026-11-22T20/", None),
            ("/v1/apps/a/hours/2026-11-22T20:00:00Z", None),
            ("/v1/apps/a/b/hours/2026-11-22T20", None),
            ("/v1/apps/a/hours", None),
            ("/v1/hours/2026-11-22T20", None),
        ] {
            assert_eq!(parse(path, parameters), None, "{path} {parameters:?}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(if std::env::var_os("EXHAUSTIVE").is_some() { 512 } else { 64 }))]

        #[test]
        fn a_shortcut_responds_as_the_router_does(
            app in prop_oneof![Just("a".to_owned()), Just("b".to_owned()), Just("silent".to_owned()), "[a-b.%~+ -]{0,3}"],
            hour in prop_oneof![Just("2026-11-22T20".to_owned()), Just("2026-11-22T21".to_owned()), "20[0-9T:Z-]{5,12}"],
            parameters in prop_oneof![
                Just(String::new()),
                Just("?consistency=local".to_owned()),
                Just("?consistency=linearizable".to_owned()),
                "[?](consistency=(local|eventual)|q=0[.]5|&|after=0[.]1){0,3}",
            ],
        ) {
            let fake = Fake::new(1);
            let recorded = Hour::parse("2026-11-22T20").unwrap().0;
            fake.record("a", recorded, 7);
            fake.record("b", recorded, 8);
            fake.record("silent", recorded - 5, 9);
            let app = app.replace(' ', "%20");
            let path = format!("/v1/apps/{app}/hours/{hour}{parameters}");
            prop_assume!(path.parse::<Uri>().is_ok());
            let routes = fake.router();
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
            let (by_shortcut, by_router) = runtime.block_on(async {
                (ask(&routes, &path).await, ask_router(&routes, &path).await)
            });
            prop_assert_eq!(by_shortcut.visible(), by_router.visible(), "{}", path);
        }
    }
}
