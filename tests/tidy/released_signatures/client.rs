//! The released signatures of `hourmark::client`.

use bytes::Bytes;
use cluster::Secret;
use cluster::environment::Stream;
use hourmark::admin::SecurityResponse;
use hourmark::client;
use hourmark::client::{
    Client, Credentials, Download, Encrypter, Error, ErrorResponse, Events, LineError, Method, Receipt, Rejection,
};
use hourmark::domain::Event;
use serde::de::DeserializeOwned;
use std::io;
use std::path::Path;
use std::time::Duration;
use tokio::time::Instant;

const _: fn(&[u8]) -> &'static str = client::batch_media_type;
const _: fn(&str) -> String = client::encode;
const _: fn(&str) -> String = client::without_secret;
fn join_tokens<'a>(a: impl Iterator<Item = &'a str>) -> String {
    client::join_tokens(a)
}

const _: fn(&[String]) -> Result<Client, Error> = Client::new;
const _: fn(&[String], &Credentials) -> Result<Client, Error> = Client::with;
const _: fn(&Client, &str, &SecurityResponse) -> Result<Client, Error> = Client::of_node;
const _: fn(Client, fn(&str)) -> Client = Client::notifying;
const _: fn(Client) -> Client = Client::failing_fast;
async fn client_retrying(a: &Client) {
    Client::retrying(a).await
}
async fn client_ask<T: DeserializeOwned>(a: &Client, b: &str, c: Duration) -> Result<T, Error> {
    Client::ask(a, b, c).await
}
async fn client_download(a: &Client, b: &str, c: Duration) -> Result<Download, Error> {
    Client::download(a, b, c).await
}
async fn client_change<T: DeserializeOwned>(a: &Client, b: Method, c: &str, d: Duration) -> Result<T, Error> {
    Client::change(a, b, c, d).await
}
async fn client_change_once<T: DeserializeOwned>(
    a: &Client,
    b: Method,
    c: &str,
    d: &str,
    e: &str,
    f: Duration,
) -> Result<T, Error> {
    Client::change_once(a, b, c, d, e, f).await
}
async fn client_post_bytes(a: &Client, b: &str, c: &str, d: Bytes, e: Duration) -> Result<Bytes, Error> {
    Client::post_bytes(a, b, c, d, e).await
}
async fn client_send(a: &Client, b: &Events<'_>, c: impl Fn() -> Instant) -> Result<Receipt, Error> {
    Client::send(a, b, c).await
}
async fn client_offer(
    a: &Client,
    b: &Events<'_>,
    c: impl Fn() -> Instant,
) -> Result<Result<Receipt, Rejection>, Error> {
    Client::offer(a, b, c).await
}

const _: fn(&mut Credentials, &Path) -> Result<(), String> = Credentials::trust;
const _: fn(&mut Credentials, &Path, &Path) -> Result<(), String> = Credentials::show;
const _: fn(&Credentials) -> Encrypter = Credentials::encrypter;

fn download_header<T: DeserializeOwned>(a: &Download, b: &str) -> Option<T> {
    Download::header(a, b)
}
fn download_required_header<T: DeserializeOwned>(a: &Download, b: &str) -> Result<T, Error> {
    Download::required_header(a, b)
}
async fn download_next(a: &mut Download) -> Result<Option<Bytes>, Error> {
    Download::next(a).await
}

async fn encrypter_encrypt(a: &Encrypter, b: &str, c: Box<dyn Stream>) -> io::Result<Box<dyn Stream>> {
    Encrypter::encrypt(a, b, c).await
}

fn events_batch<'a, 'e>(a: &'a str, b: u64, c: impl IntoIterator<Item = Event<'e>>) -> Events<'a> {
    Events::batch(a, b, c)
}

fields! {
    Credentials { key: Option<Secret> }
    ErrorResponse { server: String, status: u16, code: String, detail: String }
    Events<'static> {
        body: Bytes, media_type: &'static str, encoding: Option<&'static str>, producer: &'static str, sequence: u64,
        errors_max: usize,
    }
    LineError { line: u64, code: String, message: String }
    Receipt {
        accepted: u64, duplicate: u64, rejected: u64, errors: Vec<LineError>, token: Option<String>,
        warnings: Vec<String>,
    }
    Rejection { response: Box<ErrorResponse>, scope: Option<Vec<String>> }
}

variant_fields! {
    Error => Address { address: String, why: String }
    Error => Refused { 0: Box<ErrorResponse> }
    Error => Unavailable { servers: String, waited: Duration, last: String, was_reached: bool }
    Error => Unreachable { server: String, why: String }
    Error => BrokenOff { server: String, why: String }
    Error => Foreign { server: String, why: String }
}
