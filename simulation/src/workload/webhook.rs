//! A webhook receiver that is sometimes slow, failing or down, until the faults are over. It runs on the machine of the clients, so it
//! shares its links and their faults.

use super::shared::Shared;
use crate::invariants::Notification;
use crate::listener::listen;
use crate::{coverage, trace};
use bytes::Bytes;
use http_body_util::{BodyExt, Empty};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde::Deserialize;
use serde_json::Value;
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;
use turmoil::net::TcpStream;

const PORT: u16 = 8080;

/// The path of the on-call client's own receiver. Any other path stands for a further receiver.
pub(super) const ON_CALL_PATH: &str = "/incidents";

/// How the receiver treats a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Behavior {
    Healthy,
    /// Waits before it accepts the notifications, and drops them if the sender disconnects meanwhile.
    AcceptsLate,
    /// Accepts the notifications, and then waits before it responds.
    RespondsLate,
    /// Responds with 503.
    Failing,
    /// Closes the connection without reading.
    Down,
}

/// Long enough for another node to become the leader meanwhile.
const DELAY: Duration = Duration::from_secs(4);

#[derive(Deserialize)]
struct Message {
    incidents: Vec<Entry>,
}

#[derive(Deserialize)]
struct Entry {
    #[serde(flatten)]
    notification: Notification,
    app_id: String,
    notice: Option<String>,
}

/// The receiver.
pub(super) struct Webhook {
    shared: Rc<Shared>,
    /// The notifications about apps that it has accepted.
    pub(super) received: RefCell<BTreeSet<Notification>>,
    /// The apps and the kinds of notices of all messages that it has read, even if it has not accepted them.
    pub(super) announced: RefCell<BTreeSet<String>>,
    /// The path and the body of each message that a further receiver has accepted, in order.
    pub(super) further: RefCell<Vec<(String, Value)>>,
}

impl Webhook {
    pub(super) fn new(shared: &Rc<Shared>) -> Webhook {
        Webhook {
            shared: shared.clone(),
            received: RefCell::default(),
            announced: RefCell::default(),
            further: RefCell::default(),
        }
    }

    pub(super) fn url(path: &str) -> String {
        format!("http://clients:{PORT}{path}")
    }

    /// Serves until it is dropped.
    pub(super) async fn serve(&self) -> Infallible {
        let mut random = StdRng::seed_from_u64(self.shared.plan.seed ^ u64::from(PORT));
        listen(PORT, |stream| self.serve_connection(stream, self.draw_behavior(&mut random))).await
    }

    fn draw_behavior(&self, random: &mut StdRng) -> Behavior {
        match random.random_range(0..8_u32) {
            _ if self.shared.faults_are_over.get() => Behavior::Healthy,
            0 | 1 => Behavior::AcceptsLate,
            2 | 3 => Behavior::RespondsLate,
            4 => Behavior::Failing,
            5 => Behavior::Down,
            _ => Behavior::Healthy,
        }
    }

    async fn serve_connection(&self, stream: TcpStream, behavior: Behavior) -> hyper::Result<()> {
        trace::line(format_args!("webhook: {behavior:?}"));
        if behavior == Behavior::Down {
            return Ok(());
        }
        let service = service_fn(move |request| self.respond(request, behavior));
        let mut builder = http1::Builder::new();
        // The date would come from the real clock.
        builder.auto_date_header(false).keep_alive(false);
        builder.serve_connection(TokioIo::new(stream), service).await
    }

    async fn respond(&self, request: Request<Incoming>, behavior: Behavior) -> hyper::Result<Response<Empty<Bytes>>> {
        let path = request.uri().path().to_owned();
        let body = request.into_body().collect().await?.to_bytes();
        let body: Value = serde_json::from_slice(&body).expect("nodes send JSON");
        let message =
            (path == ON_CALL_PATH).then(|| Message::deserialize(&body).expect("nodes send the documented JSON"));
        let entries = message.iter().flat_map(|message| &message.incidents);
        self.announced
            .borrow_mut()
            .extend(entries.map(|entry| entry.notice.as_ref().unwrap_or(&entry.app_id)).cloned());
        self.shared.has_delivery_arrived.set(true);
        let mut response = Response::new(Empty::new());
        if behavior == Behavior::Failing {
            coverage::reached("delivery_failed");
            *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
            return Ok(response);
        }
        if behavior == Behavior::AcceptsLate {
            sleep(DELAY).await;
        }
        match message {
            Some(message) => self.accept(message),
            None => self.further.borrow_mut().push((path, body)),
        }
        if behavior == Behavior::RespondsLate {
            sleep(DELAY).await;
        }
        Ok(response)
    }

    fn accept(&self, message: Message) {
        for Entry { notification, notice, .. } in message.incidents {
            if notice.is_some() {
                coverage::reached("notice_delivered");
                continue;
            }
            trace::line(format_args!("webhook: incident {} was {}", notification.id, notification.event));
            if !self.received.borrow_mut().insert(notification) {
                coverage::reached("delivery_repeated");
            }
        }
    }
}
