//! Joins the sources in `page/` into one document.
//!
//! One, because a closed cluster gives a browser nothing but its refusal of `/` until the page has asked for a key.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cluster::SecretHash;

const FRAME: &str = include_str!("page/index.html");

const STYLES: &[&str] = &[
    include_str!("page/frame.css"),
    include_str!("page/parts.css"),
    include_str!("page/chart.css"),
    include_str!("page/screens.css"),
];

/// Each after those that it imports. They become one module: an import takes one line, and no two top-level names are equal.
const MODULES: &[&str] = &[
    include_str!("page/dom.js"),
    include_str!("page/place.js"),
    include_str!("page/format.js"),
    include_str!("page/api.js"),
    include_str!("page/figures.js"),
    include_str!("page/parts.js"),
    include_str!("page/controls.js"),
    include_str!("page/chart.js"),
    include_str!("page/nothing.js"),
    include_str!("page/apps.js"),
    include_str!("page/changes.js"),
    include_str!("page/app.js"),
    include_str!("page/cluster.js"),
    include_str!("page/login.js"),
    include_str!("page/frame.js"),
    include_str!("page/main.js"),
];

/// The page, and what a browser may let it do.
pub struct Document {
    pub html: String,
    /// Its Content-Security-Policy: no script or style but its own, no text as markup, and requests only to where it came from.
    pub policy: String,
}

impl Document {
    pub fn assemble() -> Document {
        let (style, script) = (joined(STYLES, |_| true), joined(MODULES, |line| !line.starts_with("import ")));
        let policy = format!(
            "default-src 'none'; script-src '{}'; style-src '{}'; img-src data:; connect-src 'self'; base-uri 'none'; \
             form-action 'none'; frame-ancestors 'self'; require-trusted-types-for 'script'",
            hash_source(&script),
            hash_source(&style)
        );
        let html =
            FRAME.replacen("</style>", &(style + "</style>"), 1).replacen("</script>", &(script + "</script>"), 1);
        Document { html, policy }
    }
}

/// By lines, which drops the carriage returns of a checkout on Windows: a browser would drop them before it hashes.
fn joined(files: &[&str], keeps: fn(&str) -> bool) -> String {
    files.iter().flat_map(|file| file.lines()).filter(|line| keeps(line)).flat_map(|line| [line, "\n"]).collect()
}

/// How a policy names a text.
fn hash_source(text: &str) -> String {
    let digits = SecretHash::of(text.as_bytes()).to_string();
    let byte = |at| u8::from_str_radix(&digits[at..at + 2], 16).expect("a hash is written in hexadecimal");
    format!("sha256-{}", STANDARD.encode((0..digits.len()).step_by(2).map(byte).collect::<Vec<u8>>()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_named_by_its_sha256() {
        assert_eq!(hash_source("abc"), "sha256-ungWv48Bz+pBQUDeXa4iI7ADYaOWF3qctBD/YfIAFa0=");
    }

    #[test]
    fn the_policy_names_the_one_script_and_the_one_style_of_the_page() {
        let Document { html, policy } = Document::assemble();
        for (start, end) in [("<style>", "</style>"), ("<script type=\"module\">", "</script>")] {
            assert_eq!(html.matches(end).count(), 1);
            let text = html.split_once(start).unwrap().1.split_once(end).unwrap().0;
            assert!(text.len() > 1000 && policy.contains(&hash_source(text)), "{start}");
        }
    }

    #[test]
    fn every_source_is_in_the_page() {
        for entry in std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/src/dashboard/page")).unwrap() {
            let path = entry.unwrap().path();
            let text = std::fs::read_to_string(&path).unwrap();
            let is_served = path.extension().is_some_and(|extension| extension == "js" || extension == "css");
            assert_eq!(MODULES.iter().chain(STYLES).any(|source| *source == text), is_served, "{}", path.display());
        }
    }
}
