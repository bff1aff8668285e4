//! Derives the shop's outgoing calls from its requests.

use super::shop::{TASK, WORKER};
use hourmark_model::domain::{Event, ms_from_ns};
use serde_json::{Value, json};

/// The system and the name of the worker's queue.
const QUEUE: [&str; 2] = ["rabbitmq", "receipts"];

/// An app and one of its routes.
type Caller = (&'static str, &'static str);

const HOME: Caller = ("storefront", "GET /");
const PRODUCT: Caller = ("storefront", "GET /products/{id}");
const ORDER: Caller = ("checkout", "POST /orders");

/// Each service but the storefront, with its callers, the target on which it spends up to half of its time, and its operations there.
const DEPENDENCIES: [(&str, &[Caller], &str, &[&str]); 9] = [
    ("search", &[HOME], "elasticsearch", &["search products"]),
    ("catalog", &[PRODUCT, ("search", "GET /search")], "postgresql products", &["SELECT items", "SELECT prices"]),
    ("cart", &[PRODUCT, ORDER], "redis", &["GET", "GET", "HSET"]),
    (
        "checkout",
        &[("storefront", "POST /buy")],
        "postgresql orders",
        &["SELECT orders", "INSERT orders", "INSERT order_lines"],
    ),
    ("payments", &[ORDER], "bank.example", &[""]),
    ("accounts", &[PRODUCT], "postgresql accounts", &["SELECT users", "SELECT users", "UPDATE sessions"]),
    (
        "inventory",
        &[("catalog", "GET /items/{id}"), ORDER],
        "postgresql products",
        &["SELECT stock", "SELECT stock", "UPDATE stock"],
    ),
    ("shipping", &[ORDER], "parcels.example", &[""]),
    (WORKER, &[ORDER], "postgresql orders", &["SELECT orders"]),
];

/// This route loads the author of each review with a query of its own.
const LOOPING_ROUTE: &str = "/items/{id}/reviews";
const LOOP_QUERIES: u16 = 35;

/// A slow service is slow by itself, and not because of its target.
const TARGET_MS_MAX: f64 = 60.0;
const NETWORK_MS: f64 = 0.6;
/// Sending a message does not wait for the worker.
const SEND_MS: f64 = 2.0;

/// Returns the lines for the call that has caused a request, and for the call that it makes.
pub fn lines(request: &Event<'_>) -> Option<String> {
    let (service, callers, target, operations) =
        DEPENDENCIES.iter().find(|(service, ..)| *service == request.app_id)?;
    let (time, ms) = (request.time.0, ms_from_ns(request.response_time.0.into()));
    let (caller, route) = callers[time as usize % callers.len()];
    let status = request.details.outcome.status();
    let mut incoming = match *service {
        WORKER => {
            json!({"app_id": caller, "target": QUEUE.join(" "), "timestamp": time, "response_time_ms": SEND_MS, "error": false})
        }
        _ => {
            json!({"app_id": caller, "target": service, "timestamp": time, "response_time_ms": ms + NETWORK_MS, "status": status})
        }
    };
    incoming["route"] = json!(route);
    // The limit varies, or all quantiles of a target would be equal.
    let limit_ms = TARGET_MS_MAX * f64::midpoint(1.0, ms.fract());
    let outgoing = json!({
        "app_id": service, "target": target, "timestamp": time, "response_time_ms": (ms / 2.0).min(limit_ms), "error": false,
        "operation": operations[time as usize % operations.len()], "method": request.details.method, "route": request.details.route,
    });
    let outgoing =
        if request.details.route == LOOPING_ROUTE { repeated_query(outgoing) } else { format!("{outgoing}\n") };
    // Browsers request searches directly, so the storefront does not become slower with them.
    let is_direct = request.details.route == "/search";
    Some(if is_direct { outgoing } else { format!("{incoming}\n{outgoing}") })
}

/// Returns the lines of many small queries, which together take as long as `call`.
fn repeated_query(mut call: Value) -> String {
    let ms = call["response_time_ms"].as_f64().expect("a call has a duration");
    call["response_time_ms"] = json!(ms / f64::from(LOOP_QUERIES));
    call["operation"] = json!("SELECT authors");
    format!("{call}\n").repeat(LOOP_QUERIES.into())
}

/// Returns an OTLP export with one more message and its task. Only spans can show that the queue leads to the worker.
pub fn traced_message(second: u64) -> Value {
    let text = |key: &str, value: &str| json!({"key": key, "value": {"stringValue": value}});
    let resource = |app: &str, kind: u64, ms: f64| {
        let start_ns = second * 1_000_000_000;
        let attributes = [
            text("messaging.system", QUEUE[0]),
            text("messaging.destination.name", QUEUE[1]),
            text("celery.task_name", TASK),
        ];
        // The ID of each span is its kind, so the producer is the parent of the consumer.
        let span = json!({
            "traceId": format!("{second:032x}"), "spanId": format!("{kind:016x}"), "parentSpanId": format!("{:016x}", kind - 1),
            "kind": kind, "name": TASK, "attributes": attributes,
            "startTimeUnixNano": start_ns.to_string(), "endTimeUnixNano": (start_ns + (ms * 1e6) as u64).to_string(),
        });
        json!({"resource": {"attributes": [text("service.name", app)]}, "scopeSpans": [{"spans": [span]}]})
    };
    json!({"resourceSpans": [resource("checkout", 4, SEND_MS), resource(WORKER, 5, 140.0)]})
}

#[cfg(test)]
mod tests {
    use super::super::traffic::{HOUR, Traffic};
    use super::*;
    use std::collections::BTreeMap;

    #[test]
    fn the_calls_of_each_app_fit_into_its_requests_before_and_during_the_faults() {
        let now = 1_795_316_400;
        let traffic = Traffic::starting_at(now);
        for start in [now - HOUR, now] {
            let mut own_ms = BTreeMap::<String, f64>::new();
            for (request, _) in (start..start + HOUR / 4).flat_map(|second| traffic.events(second)) {
                *own_ms.entry(request.app_id.into()).or_default() += request.response_time.as_ms();
                for line in lines(&request).unwrap_or_default().lines() {
                    let call: Value = serde_json::from_str(line).unwrap();
                    *own_ms.entry(call["app_id"].as_str().unwrap().into()).or_default() -=
                        call["response_time_ms"].as_f64().unwrap();
                }
            }
            assert!(own_ms.values().all(|ms| *ms > 0.0), "{own_ms:?}");
        }
    }
}
