//! The released signatures of `hourmark::http`.

use super::Implementor;
use axum::Router;
use axum::body::Body;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderName, HeaderValue, Request, Response, StatusCode, Uri};
use cluster::environment::Environment;
use cluster::tls::Tls;
use futures::future::BoxFuture;
use hourmark::http;
use hourmark::http::{
    BoundServer, Endpoints, Gate, Guard, Limits, Origins, Peer, Problem, Routes, Server, Shortcut, description,
};
use hourmark::metrics::HttpMetrics;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::borrow::Cow;
use std::fmt::Display;
use std::io;
use std::sync::Arc;
use std::time::Duration;
use utoipa::openapi::path::Operation;
use utoipa::openapi::schema::Type;
use utoipa::openapi::{Header, OpenApi, RefOr};

const _: &str = http::EVENTS_PATH;
const _: &str = http::PROBLEM_MEDIA_TYPE;
const _: Duration = http::REQUEST_TIMEOUT;
const _: fn(&mut OpenApi) = description::complete;
const _: fn(Type, &str) -> RefOr<Header> = description::header;
const _: fn(&str, Option<&str>) -> Result<bool, Problem> = http::flag;
const _: fn(&HeaderMap, &HeaderName, &str) -> f32 = http::weight;
fn assemble(a: impl IntoIterator<Item = Endpoints>) -> Routes {
    http::assemble(a)
}
fn answers<'a>(a: &'a mut Operation, b: &'a [&str]) -> impl Iterator<Item = &'a mut utoipa::openapi::Response> {
    description::answers(a, b)
}
fn operations(a: &mut OpenApi) -> impl Iterator<Item = &mut Operation> {
    description::operations(a)
}
async fn read_json<T: DeserializeOwned>(a: &HeaderMap, b: Body) -> Result<T, Problem> {
    http::read_json(a, b).await
}
fn read_parameters<T: DeserializeOwned>(a: &Uri) -> Result<T, Problem> {
    http::read_parameters(a)
}

const _: fn(BoundServer, HttpMetrics) -> BoundServer = BoundServer::reporting_to;
const _: fn(&BoundServer) -> &str = BoundServer::address;
async fn bound_server_listen(a: &Environment, b: &str) -> io::Result<BoundServer> {
    BoundServer::listen(a, b).await
}
async fn bound_server_listen_for_otlp(a: &mut BoundServer, b: &str) -> io::Result<()> {
    BoundServer::listen_for_otlp(a, b).await
}
fn bound_server_serve(a: BoundServer, b: impl Into<Routes>, c: Limits, d: Guard) -> Server {
    BoundServer::serve(a, b, c, d)
}

impl Gate for Implementor {
    fn pass(&self, _: Request<Body>, _: &Peer, _: &Routes) -> BoxFuture<'static, Response<Body>> {
        unreachable!()
    }
}

const _: fn(Limits, usize) -> Limits = Limits::within;

const _: fn(&Origins, &Parts) -> Option<HeaderValue> = Origins::allowed;
const _: fn(&Origins, &Parts) -> Option<axum::response::Response> = Origins::intercept;
const _: fn(&Origins, &mut HeaderMap, Option<HeaderValue>) = Origins::mark;

const _: fn(&str) -> Problem = Problem::unreadable_path;
const _: fn(Problem, Duration) -> Problem = Problem::retry_after;
fn problem_new(a: StatusCode, b: &'static str, c: impl Into<String>) -> Problem {
    Problem::new(a, b, c)
}
fn problem_bad_parameter(a: &str, b: impl Display) -> Problem {
    Problem::bad_parameter(a, b)
}
fn problem_unavailable(a: impl Into<String>, b: Duration) -> Problem {
    Problem::unavailable(a, b)
}
fn problem_with_more(a: StatusCode, b: &impl Serialize) -> axum::response::Response {
    Problem::with_more(a, b)
}

const _: fn(Router, Vec<Arc<dyn Shortcut>>) -> Routes = Routes::new;
const _: fn(&Routes, Request<Body>) -> BoxFuture<'static, Response<Body>> = Routes::answer;
const _: fn(&Routes, Request<Body>) -> BoxFuture<'static, Response<Body>> = Routes::route;

const _: fn(&Server) -> &str = Server::address;
const _: fn(&Server, Routes) = Server::switch;
async fn server_shutdown(a: &Server, b: Duration) -> bool {
    Server::shutdown(a, b).await
}

impl Shortcut for Implementor {
    fn answer(&self, _: &mut Request<Body>) -> Option<BoxFuture<'static, Response<Body>>> {
        unreachable!()
    }
}

fields! {
    Endpoints { routes: Router, openapi: OpenApi, shortcut: Option<Arc<dyn Shortcut>> }
    Guard { tls: Option<Tls>, origins: Origins, gate: Arc<dyn Gate> }
    Limits {
        connections_max: usize, refusals_max: usize, header_bytes_max: usize, header_timeout: Duration,
        handshake_timeout: Duration, request_timeout: Duration, drain_bytes_max: u64, drain_timeout: Duration,
        write_stall_timeout: Duration,
    }
    Origins { 0: Vec<String> }
    Peer { address: String, is_encrypted: bool }
    Problem {
        kind: Cow<'static, str>, title: Cow<'static, str>, status: u16, detail: Box<str>, code: Cow<'static, str>,
        parameter: Option<Box<str>>, retry_after: Option<u32>,
    }
}
