//! The answers of a node that is still starting: it is alive, and what it waits for.

use super::health;
use super::metrics::metrics_answer;
use super::state::RETRY_AFTER;
use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use axum::routing::get;
use cluster::environment::lock;
use hourmark_metrics::Metrics;
use hourmark_server::dashboard;
use hourmark_server::http::{Problem, Routes};
use std::future::ready;
use std::sync::{Arc, Mutex};

/// What a starting node waits for. Clones are the same one.
#[derive(Debug, Clone)]
pub struct Starting(Arc<Mutex<String>>);

impl Default for Starting {
    fn default() -> Starting {
        Starting(Arc::new(Mutex::new("opening its files".to_owned())))
    }
}

impl Starting {
    /// Sets what the node waits for, in words that continue "the node is starting: ".
    pub fn waits_for(&self, what: &str) {
        what.clone_into(&mut lock(&self.0));
    }

    fn problem(&self) -> Problem {
        let what = lock(&self.0).clone();
        let detail = format!("the node is starting: {what}");
        Problem::new(StatusCode::SERVICE_UNAVAILABLE, "not_ready", detail).retry_after(RETRY_AFTER)
    }

    /// The routes until the node is ready: `/`, `/healthz` and `/metrics` answer. All others, also `/readyz`, answer what
    /// the node waits for.
    pub fn routes(self, metrics: Metrics) -> Routes {
        let figures = move |headers: HeaderMap| ready(metrics_answer(&headers, &metrics, ""));
        let not_ready = move || ready(self.problem());
        let router = Router::new()
            .route("/", get(|| ready(dashboard::page())))
            .route("/healthz", get(health))
            .route("/metrics", get(figures))
            .fallback(not_ready.clone())
            .method_not_allowed_fallback(not_ready);
        // A key gets the same errors as it will when the node is ready.
        Routes::from(router).with_rules(crate::rules())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::body::Body;
    use axum::http::{Request, header};
    use hourmark_server_testing::{ask, send};

    #[tokio::test]
    async fn a_node_that_starts_lives_and_says_what_it_waits_for() {
        let starting = Starting::default();
        let router = starting.clone().routes(Metrics::new());
        starting.waits_for("no answer from 10.0.0.1:3601");
        assert_eq!(ask(&router, "/healthz").await.json()["status"], "ok");
        assert_eq!(ask(&router, "/").await.status, StatusCode::OK);
        assert_eq!(ask(&router, "/metrics").await.status, StatusCode::OK);
        for path in ["/readyz", "/v1/cluster", "/v1/apps", "/nowhere"] {
            let seen = ask(&router, path).await;
            assert_eq!(seen.refusal(), (503, "not_ready".to_owned()), "{path}");
            assert_eq!(seen.json()["detail"], "the node is starting: no answer from 10.0.0.1:3601");
            assert_eq!(seen.headers[header::RETRY_AFTER], "1");
        }
        let ordered = send(&router, Request::post("/metrics").body(Body::empty()).unwrap()).await;
        assert_eq!(ordered.refusal(), (503, "not_ready".to_owned()));
    }
}
