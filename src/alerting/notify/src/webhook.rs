//! Hourmark's own JSON, signed as in the [Standard Webhooks](https://www.standardwebhooks.com) specification.

use crate::notification::{Entry, headline};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cluster_base::environment::Environment;
use hourmark_model::domain::EventTime;
use hourmark_outbound_http::Request;
use ring::hmac;
use serde_json::json;

const SECRET_PREFIX: &str = "whsec_";

/// Generates a signing secret of 256 bits.
pub fn new_secret(environment: &Environment) -> String {
    let key: Vec<u8> = (0..4).flat_map(|_| environment.entropy.next_u64().to_le_bytes()).collect();
    format!("{SECRET_PREFIX}{}", STANDARD.encode(key))
}

pub fn signing_key(secret: &str) -> Result<hmac::Key, String> {
    match secret.strip_prefix(SECRET_PREFIX).map(|encoded| STANDARD.decode(encoded)) {
        Some(Ok(key)) if (24..=64).contains(&key.len()) => Ok(hmac::Key::new(hmac::HMAC_SHA256, &key)),
        _ => Err(format!("the secret must be {SECRET_PREFIX} and 24 to 64 bytes in Base64; omit it to generate one")),
    }
}

pub fn request(key: &hmac::Key, entries: &[Entry], now: EventTime) -> Request {
    let body = json!({"summary": headline(entries), "incidents": entries}).to_string();
    let id = message_id(entries);
    let timestamp = (now.0 / 1000).to_string();
    let signature = sign(key, &id, &timestamp, &body);
    let headers = vec![("webhook-id", id), ("webhook-timestamp", timestamp), ("webhook-signature", signature)];
    Request { headers, json: Some(body) }
}

/// A retry must have the same ID. A hash of the body would not, because links depend on the time and on the sending node.
fn message_id(entries: &[Entry]) -> String {
    let identity = |entry: &Entry| {
        json!([entry.event, entry.view.id, entry.incident.announced_excess]).to_string()
            + &entry.reminder.map(|number| number.to_string()).unwrap_or_default()
    };
    let identities: String = entries.iter().map(identity).collect();
    format!("msg_{:032x}", xxhash_rust::xxh3::xxh3_128(identities.as_bytes()))
}

fn sign(key: &hmac::Key, id: &str, timestamp: &str, body: &str) -> String {
    format!("v1,{}", STANDARD.encode(hmac::sign(key, format!("{id}.{timestamp}.{body}").as_bytes())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_signature_matches_the_test_vector_of_the_reference_libraries() {
        let key = signing_key("whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw").unwrap();
        let signature = sign(&key, "msg_p5jXN8AQM9LWM0D4loKWxJek", "1614265330", r#"{"test": 2432232314}"#);
        assert_eq!(signature, "v1,g0hM9SsE+OTPJTGt/tmIKtSyZlE3uFJELVlNIOLJ1OE=");
    }
}
