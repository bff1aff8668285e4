//! Serves all sites over HTTP. During the load, they have an outage and return some incomplete results with a warning. They run on the
//! machine of the clients, so they share its links and faults.

use super::generator::server::Server;
use super::regions::{Regions, Site};
use crate::kernel::time;
use crate::listener::listen;
use crate::schedule::Plan;
use crate::{coverage, trace};
use bytes::Bytes;
use http_body_util::Full;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Response, Uri};
use hyper_util::rt::TokioIo;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use std::cell::RefCell;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::ops::Range;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::sleep;

const PORT: u16 = 9090;

/// Each site draws its limit on the samples of a query. The larger ranges of the history exceed most of these limits.
const SAMPLES_MAX: Range<usize> = 800..3000;

/// How long a query takes. A range needs several queries, so the import lasts into the faults.
const QUERY_MS: Range<u64> = 0..150;

const OUTAGE_MS: u64 = 2000;

struct Sites {
    regions: Rc<RefCell<Regions>>,
    /// The region and the server of each name.
    servers: BTreeMap<&'static str, (usize, Server)>,
    began_ms: u64,
    /// The end of their failures, in ms since the start of the run.
    healthy_from_ms: u64,
    /// When they respond with 503, likewise.
    outage_ms: Range<u64>,
    random: StdRng,
}

/// Returns the address of a site.
pub fn url(site: &Site) -> String {
    format!("http://clients:{PORT}/{}", site.name)
}

/// Serves the samples until the run ends.
pub async fn serve(regions: Rc<RefCell<Regions>>, plan: Plan) -> Infallible {
    let mut random = StdRng::seed_from_u64(plan.seed ^ u64::from(PORT));
    let outage_start_ms = random.random_range(0..plan.load_ms);
    let server = |site: &Site| {
        (site.name, (site.region, Server::new(site.view, random.random_range(SAMPLES_MAX), random.random())))
    };
    let servers = regions.borrow().sites.iter().map(server).collect();
    let sites = &RefCell::new(Sites {
        regions,
        servers,
        began_ms: plan.began_ms,
        healthy_from_ms: plan.load_ms,
        outage_ms: outage_start_ms..outage_start_ms + OUTAGE_MS,
        random,
    });
    let mut builder = http1::Builder::new();
    // The date would come from the real clock.
    builder.auto_date_header(false).keep_alive(false);
    let service = || service_fn(|request| respond(sites, request.uri().clone()));
    listen(PORT, |stream| builder.serve_connection(TokioIo::new(stream), service())).await
}

async fn respond(sites: &RefCell<Sites>, uri: Uri) -> hyper::http::Result<Response<Full<Bytes>>> {
    let (status, body) = sites.borrow_mut().result_or_failure(&uri);
    trace::line(format_args!("prometheus: {uri} {status}"));
    let duration_ms = sites.borrow_mut().random.random_range(QUERY_MS);
    sleep(Duration::from_millis(duration_ms)).await;
    Response::builder().status(status).header("content-type", "application/json").body(body.to_string().into())
}

impl Sites {
    fn result_or_failure(&mut self, uri: &Uri) -> (u16, Value) {
        let awake_ms = time::now().as_millis() as u64;
        if self.outage_ms.contains(&awake_ms) {
            coverage::reached("prometheus_down");
            return (503, json!({"status": "error", "errorType": "unavailable", "error": "the storage is not ready"}));
        }
        let (name, path) = uri.path()[1..].split_once("/api/v1/").expect("a source uses only the API");
        let (region, server) = self.servers.get_mut(name).expect("each source has a site");
        let mut regions = self.regions.borrow_mut();
        let now_ms = self.began_ms + time::on_wall().as_millis() as u64;
        let query = uri.query().unwrap_or_default();
        let (status, mut body) = server.respond(&regions.fleets()[*region].samples, path, query, now_ms);
        if status != 200 {
            coverage::reached("query_too_large");
        } else if awake_ms < self.healthy_from_ms && self.random.random_ratio(1, 40) {
            coverage::reached("result_incomplete");
            let rows = if body["data"].is_array() { &mut body["data"] } else { &mut body["data"]["result"] };
            rows.as_array_mut().into_iter().for_each(|rows| rows.truncate(rows.len() / 2));
            body["warnings"] = json!(["a store did not respond"]);
        }
        (status, body)
    }
}
