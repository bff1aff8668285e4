//! Calls as JSON: native events with a `target`, and with the route that has made the call, in an array or one on each line.

use super::peer::Peer;
use crate::json::scalar;
use crate::json_members::elements;
use crate::ndjson::{Neighbors, accept_untimed_failure, exact_line};
use crate::sink::Sink;
use crate::spans::json::fields;
use serde::de::IgnoredAny;

/// Passes each call to `sink`. An error rejects the whole body, because the sender may have meant its records as requests.
pub fn read_json(body: &[u8], sink: &mut Sink<'_>) -> Result<(), String> {
    let text = str::from_utf8(body).map_err(|_| "the body is not UTF-8")?.trim_start_matches('\u{feff}');
    let mut number = 0;
    let mut result = Ok(());
    let mut each = |record: &str| {
        number += 1;
        if result.is_ok() {
            result = read_call(number, record, sink);
        }
    };
    match (text.trim_start().starts_with('['), serde_json::from_str::<IgnoredAny>(text)) {
        (true, Ok(_)) => elements(text.trim(), &mut each),
        (true, Err(error)) => return Err(format!("the array of calls is not valid JSON: {error}")),
        (false, Ok(_)) => each(text),
        (false, Err(_)) => text.lines().for_each(each),
    }
    result
}

fn read_call(number: u64, text: &str, sink: &mut Sink<'_>) -> Result<(), String> {
    let mut read = exact_line(text.as_bytes(), &sink.limits(), None);
    accept_untimed_failure(&mut read, text.as_bytes(), None, &Neighbors::default(), sink);
    let Ok(Some(line)) = read.inspect_err(|reason| sink.reject(number, *reason, "")) else { return Ok(()) };
    let [target, operation] = fields(text.trim(), ["target", "operation"]);
    if !target.starts_with('"') || target == r#""""# {
        return Err(format!("call {number} needs the string `target`; to send requests, use /v1/events"));
    }
    let target = scalar(target);
    let operation = if operation.starts_with('"') { scalar(operation) } else { Default::default() };
    let peer = Peer::named(&target, &operation);
    let [mut target_name, mut operation_name] = [String::new(), String::new()];
    peer.write_target(&mut target_name);
    peer.write_operation(&mut operation_name);
    let mut call = line.event(number);
    call.labels = sink.label_set(&line.optional.labels);
    let request = sink.attribution(&call.details);
    call.details.route = &target_name;
    call.details.method = &operation_name;
    if let Err(reason) = sink.push_call(&call, request) {
        sink.reject(number, reason, call.app_id);
    }
    Ok(())
}
