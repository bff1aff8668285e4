//! What a message for people says. Each service only escapes and arranges these sections.

use crate::notification::{Entry, counts, truncate, worst_first};

/// With the other limits, this keeps a message below the 28 kB of Teams and the 6,000 characters of Discord.
const LISTED_MAX: usize = 4;
const TEXT_BYTES_MAX: usize = 450;
const QUOTE_BYTES_MAX: usize = 200;
const URL_BYTES_MAX: usize = 1500;

/// One incident, or the count of the others.
pub struct Section {
    /// Plain text, which has names that anybody may have chosen.
    pub paragraphs: Vec<String>,
    /// Titles and URLs.
    pub links: Vec<(&'static str, String)>,
}

impl Section {
    pub fn of(entry: &Entry) -> Section {
        let mut section =
            Section { paragraphs: vec![entry.text()], links: vec![("Open in Hourmark", entry.url.clone())] };
        if let Some(example) = &entry.example {
            let quote = example.error_message.as_ref().map(|message| format!("For example: {message}"));
            let trace =
                example.trace_id.as_ref().filter(|_| example.trace_url.is_none()).map(|id| format!("(trace {id})"));
            section.paragraphs.extend(quote.into_iter().chain(trace).reduce(|quote, trace| format!("{quote} {trace}")));
            section.links.extend(example.trace_url.clone().map(|url| ("Trace", url)));
        }
        section
    }
}

/// Lists the most severe incidents, open ones first, and counts the rest.
pub fn sections(entries: &[Entry], dashboard_url: &str) -> Vec<Section> {
    let sorted = worst_first(entries);
    let mut sections: Vec<Section> = sorted.iter().copied().take(LISTED_MAX).map(Section::of).collect();
    if sorted.len() > LISTED_MAX {
        let links = vec![("Show all", dashboard_url.to_owned())];
        sections.push(Section { paragraphs: vec![format!("In all, {}", counts(&sorted))], links });
    }
    for Section { paragraphs, links } in &mut sections {
        for (text, bytes_max) in paragraphs.iter_mut().zip([TEXT_BYTES_MAX, QUOTE_BYTES_MAX]) {
            *text = truncate(text, bytes_max);
        }
        links.retain(|(_, url)| url.len() <= URL_BYTES_MAX);
    }
    sections
}

/// Keeps a service from reading `<!channel>` as a mention, or a tag as a link.
pub fn escape_html(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;")
}
