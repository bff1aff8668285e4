//! The request that a notification quotes.

use hourmark_model::domain::{EventTime, Exemplar, MS_PER_MINUTE};
use serde::Serialize;
use url::form_urlencoded::byte_serialize;

/// Some tools look for a trace only within a time range.
const MARGIN_MS: u64 = 15 * MS_PER_MINUTE;

/// One request of an incident. It is read at each delivery, and never stored.
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct Example {
    pub(crate) error_message: Option<String>,
    pub(crate) trace_id: Option<String>,
    pub(crate) trace_url: Option<String>,
}

impl Example {
    /// Describes an exemplar. Its trace gets the first of the `links` that has a place for it.
    pub fn new<'a>(
        app: &str,
        route: &str,
        exemplar: Exemplar<'_>,
        mut links: impl Iterator<Item = &'a String>,
    ) -> Example {
        let trace_id = (!exemplar.trace_id.is_none()).then(|| exemplar.trace_id.to_string());
        let from = EventTime(exemplar.time.0.saturating_sub(MARGIN_MS));
        let to = EventTime(exemplar.time.0 + MARGIN_MS);
        let trace_url = trace_id.as_deref().zip(links.find(|link| link.contains("{trace_id}"))).map(|(id, link)| {
            let values = [
                ("{trace_id}", id),
                ("{app}", app),
                ("{route}", route),
                ("{label}", ""),
                ("{value}", ""),
                ("{from}", &from.to_string()),
                ("{to}", &to.to_string()),
                ("{from_ms}", &from.0.to_string()),
                ("{to_ms}", &to.0.to_string()),
            ];
            // A plus sign would not be a space in a path.
            let encoded = |text: &str| byte_serialize(text.as_bytes()).collect::<String>().replace('+', "%20");
            values.iter().fold(link.clone(), |url, (name, value)| url.replace(name, &encoded(value)))
        });
        Example {
            error_message: (!exemplar.message.is_empty()).then(|| exemplar.message.to_owned()),
            trace_id,
            trace_url,
        }
    }
}
