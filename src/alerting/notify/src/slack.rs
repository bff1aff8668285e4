//! Messages for Slack's incoming webhooks.
//!
//! Names go into `plain_text` objects, because `mrkdwn` has no escape for `*`, `_` and `~`.

use crate::chat::escape_html;
use crate::example::Example;
use crate::notification::{Entry, counts, truncate, worst_first};
use serde_json::{Value, json};

/// Each incident takes up to four of the 50 blocks that a message may have. More than this would fill the screen.
const LISTED_MAX: usize = 10;
/// A text object may have 3,000 characters, and escaping turns one character into at most five.
const TEXT_BYTES_MAX: usize = 600;
/// A longer link could get the whole message rejected.
const URL_BYTES_MAX: usize = 2000;

/// Lists the most severe incidents, open ones first, and counts the rest.
pub fn message(entries: &[Entry], dashboard_url: &str) -> Value {
    let sorted = worst_first(entries);
    let mut lines = Vec::new();
    let mut blocks = Vec::new();
    for entry in sorted.iter().take(LISTED_MAX) {
        lines.push(format!("{} {}", truncate(&entry.text(), TEXT_BYTES_MAX), entry.url));
        blocks.push(paragraph(&entry.text()));
        blocks.extend(entry.example.iter().flat_map(example_blocks));
        blocks.push(link(&entry.url, &format!("Incident {}", entry.view.id)));
    }
    if sorted.len() > LISTED_MAX {
        blocks.push(link(dashboard_url, &format!("and {} more", sorted.len() - LISTED_MAX)));
    }
    if sorted.len() > 1 {
        lines.push(counts(&sorted));
        blocks.push(paragraph(&counts(&sorted)));
    }
    // Push notifications and Mattermost show `text` instead of the blocks. Mattermost would read `@channel` in a name as a mention.
    let text = escape_html(&lines.join("\n")).replace('@', "@\u{200b}");
    json!({"text": text, "mrkdwn": false, "parse": "none", "unfurl_links": false, "blocks": blocks})
}

/// Anybody who can make a request fail may choose its message. So it stays out of `text`, which some chats read as Markdown.
fn example_blocks(example: &Example) -> impl Iterator<Item = Value> {
    let quote = example.error_message.as_ref().map(|message| paragraph(&format!("For example: {message}")));
    let url = example.trace_url.as_ref().filter(|url| escape_html(url).len() <= URL_BYTES_MAX);
    let trace =
        url.map(|url| link(url, "Trace")).or_else(|| Some(paragraph(&format!("Trace {}", example.trace_id.as_ref()?))));
    quote.into_iter().chain(trace)
}

fn paragraph(text: &str) -> Value {
    let text = escape_html(&truncate(text, TEXT_BYTES_MAX));
    json!({"type": "section", "text": {"type": "plain_text", "text": text, "emoji": false}})
}

fn link(url: &str, title: &str) -> Value {
    let text = format!("<{}|{title}>", escape_html(url).replace('|', "%7C"));
    json!({"type": "context", "elements": [{"type": "mrkdwn", "text": text, "verbatim": true}]})
}
