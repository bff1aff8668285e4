//! Messages for Discord's webhooks. Each link is the title of an embed, because URLs in a text would count towards its limit.

use crate::chat::{Section, sections};
use crate::notification::Entry;
use serde_json::{Value, json};
use url::Url;

/// Without `wait`, Discord reports success before it has saved the message.
pub fn complete(url: &mut Url) {
    if !url.query_pairs().any(|(name, _)| name == "wait") {
        url.query_pairs_mut().append_pair("wait", "true");
    }
}

pub fn message(entries: &[Entry], dashboard_url: &str) -> Value {
    let embeds: Value = sections(entries, dashboard_url).iter().flat_map(embeds).collect();
    json!({"embeds": embeds, "allowed_mentions": {"parse": []}})
}

fn embeds(section: &Section) -> Vec<Value> {
    // Discord rejects the whole message for a link to a host without a dot.
    let is_accepted = |url: &Url| url.host_str().is_some_and(|host| host.contains('.'));
    let links =
        section.links.iter().filter_map(|(title, url)| Some((title, Url::parse(url).ok().filter(is_accepted)?)));
    let mut embeds: Vec<Value> = links.map(|(title, url)| json!({"title": title, "url": url.as_str()})).collect();
    embeds.resize(embeds.len().max(1), json!({}));
    embeds[0]["description"] = json!(escape(&section.paragraphs.join("\n")));
    embeds
}

/// Keeps Markdown, links and mentions as text.
fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for letter in text.chars() {
        escaped.extend(r"\*_~`|<>[]#@:-".contains(letter).then_some('\\'));
        escaped.push(letter);
    }
    escaped
}
