//! The handlers of the contract in tests/data/spans/frameworks/README.md.

use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::{get, post};
use sqlx::MySqlPool;
use tracing::Instrument;

const QUERY: &str = "SELECT SLEEP(0.05) FROM stock WHERE slug = ?";

/// Returns the address to listen on.
pub fn address() -> String {
    format!("127.0.0.1:{}", setting("PORT"))
}

/// Returns the routes, without instrumentation.
pub fn router() -> Router {
    let url = format!("mysql://root@127.0.0.1:{}/shop", setting("DATABASE_PORT"));
    Router::new()
        .route("/items/{slug}", get(|| respond(20, StatusCode::OK)))
        .route("/slow", get(|| respond(400, StatusCode::OK)))
        .route("/orders", post(|| respond(60, StatusCode::INTERNAL_SERVER_ERROR)))
        .route("/crash", get(crash))
        .route("/stock", get(stock))
        .with_state(MySqlPool::connect_lazy(&url).expect("the URL is valid"))
}

async fn respond(sleep_ms: u64, status: StatusCode) -> StatusCode {
    tokio::time::sleep(Duration::from_millis(sleep_ms)).await;
    status
}

async fn crash() {
    tokio::time::sleep(Duration::from_millis(40)).await;
    panic!("out of order");
}

async fn stock(State(pool): State<MySqlPool>) {
    // sqlx creates no spans.
    let span = tracing::info_span!(
        "query",
        otel.kind = "client",
        db.system.name = "mysql",
        db.namespace = "shop",
        db.query.text = QUERY
    );
    sqlx::query(QUERY).bind("apple").fetch_one(&pool).instrument(span).await.expect("the driver has created the row");
}

fn setting(name: &str) -> String {
    std::env::var(name).expect("the driver sets the variable")
}
