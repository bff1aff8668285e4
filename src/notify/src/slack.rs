//! Messages for Slack's incoming webhooks.
//!
//! Names go into `plain_text` objects, because `mrkdwn` has no escape for `*`, `_` and `~`.

use crate::notification::{Entry, Event, headline, truncate};
use serde_json::{Value, json};

/// Each incident takes two of the 50 blocks that a message may have. More than this would fill the screen.
const LISTED_MAX: usize = 10;
/// A text object may have 3,000 characters, and escaping turns one character into at most five.
const TEXT_BYTES_MAX: usize = 600;

/// Lists the most severe incidents, open ones first, and counts the rest.
pub fn message(entries: &[Entry], dashboard_url: &str) -> Value {
    let mut sorted: Vec<&Entry> = entries.iter().collect();
    sorted.sort_by(|left, right| left.incident.finding.by_severity(&right.incident.finding));
    sorted.sort_by_key(|entry| entry.event == Event::Closed);
    let headline = headline(entries);
    let mut blocks = Vec::new();
    if entries.len() > 1 {
        blocks.push(paragraph(&headline));
    }
    for entry in sorted.into_iter().take(LISTED_MAX) {
        blocks.push(paragraph(&entry.text()));
        blocks.push(link(&entry.url, &format!("Incident {}", entry.view.id)));
    }
    if entries.len() > LISTED_MAX {
        blocks.push(link(dashboard_url, &format!("and {} more", entries.len() - LISTED_MAX)));
    }
    // Push notifications show `text` instead of the blocks.
    json!({"text": escape(&headline), "mrkdwn": false, "parse": "none", "unfurl_links": false, "blocks": blocks})
}

fn paragraph(text: &str) -> Value {
    let text = escape(&truncate(text, TEXT_BYTES_MAX));
    json!({"type": "section", "text": {"type": "plain_text", "text": text, "emoji": false}})
}

fn link(url: &str, title: &str) -> Value {
    let text = format!("<{}|{title}>", escape(url).replace('|', "%7C"));
    json!({"type": "context", "elements": [{"type": "mrkdwn", "text": text, "verbatim": true}]})
}

/// Keeps Slack from reading `<!channel>` as a mention, or `<url|title>` as a link.
fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}
