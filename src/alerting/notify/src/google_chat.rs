//! Cards for the incoming webhooks of Google Chat, which rejects any unknown field.
//!
//! Names stay out of `text`, where `<users/all>` is a mention and has no escape. A card's text is HTML, and mentions nobody.

use crate::chat::{Section, escape_html, sections};
use crate::notification::Entry;
use serde_json::{Value, json};

pub fn message(entries: &[Entry], dashboard_url: &str) -> Value {
    let sections = sections(entries, dashboard_url);
    // Notifications on a phone show this instead of the card.
    let preview = sections.first().map(|first| first.paragraphs[0].replace('<', "<\u{200b}"));
    let sections: Value = sections.iter().map(widgets).collect();
    json!({"fallbackText": preview, "cardsV2": [{"cardId": "incidents", "card": {"sections": sections}}]})
}

fn widgets(section: &Section) -> Value {
    let paragraph = |text: &String| json!({"textParagraph": {"text": escape_html(text)}});
    let buttons: Vec<Value> = section
        .links
        .iter()
        .map(|(title, url)| json!({"text": title, "onClick": {"openLink": {"url": url}}}))
        .collect();
    let buttons = (!buttons.is_empty()).then(|| json!({"buttonList": {"buttons": buttons}}));
    json!({"widgets": section.paragraphs.iter().map(paragraph).chain(buttons).collect::<Value>()})
}
