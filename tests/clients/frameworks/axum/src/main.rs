//! The shop with axum. docs/guides/opentelemetry.md links to this file and the manifest as its example.

mod shop;

use axum_tracing_opentelemetry::middleware::OtelAxumLayer;
use opentelemetry::trace::TracerProvider;
use opentelemetry_sdk::{propagation::TraceContextPropagator, trace::SdkTracerProvider};
use tower_http::catch_panic::CatchPanicLayer;
use tracing_subscriber::{filter::LevelFilter, prelude::*};

#[tokio::main]
async fn main() -> Result<(), Box<dyn std::error::Error>> {
    let exporter = opentelemetry_otlp::SpanExporter::builder().with_http().build()?;
    let provider = SdkTracerProvider::builder().with_batch_exporter(exporter).build();
    let spans = tracing_opentelemetry::layer().with_tracer(provider.tracer("shop"));
    tracing_subscriber::registry().with(spans.with_filter(LevelFilter::INFO)).init();
    opentelemetry::global::set_text_map_propagator(TraceContextPropagator::new());

    let app = shop::router().layer(CatchPanicLayer::new()).layer(OtelAxumLayer::default());
    let listener = tokio::net::TcpListener::bind(shop::address()).await?;
    Ok(axum::serve(listener, app).await?)
}
