//! Joins the sources in `page/` into one document: the dashboard, or the page of `hourmark report`.
//!
//! With authentication, a browser gets nothing but the 401 response to `/` until the user has signed in, so that response must hold the
//! whole page.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use cluster::SecretHash;

const FRAME: &str = include_str!("page/index.html");

const STYLES: &[&str] = &[
    include_str!("page/vendor/uPlot.min.css"),
    include_str!("page/styles/layout.css"),
    include_str!("page/styles/widgets.css"),
    include_str!("page/styles/charts.css"),
    include_str!("page/styles/panels.css"),
    include_str!("page/styles/labels.css"),
    include_str!("page/styles/map.css"),
    include_str!("page/styles/incident.css"),
    include_str!("page/styles/screens.css"),
];

/// The scripts of both pages, each after those that it imports. With a page's own scripts they become one module, so an import must fit
/// on one line, and top-level names must be unique across files.
const COMPONENTS: &[&str] = &[
    include_str!("page/vendor/uPlot.iife.min.js"),
    include_str!("page/components/dom.js"),
    include_str!("page/components/format.js"),
    include_str!("page/components/timeline.js"),
    include_str!("page/components/widgets.js"),
    include_str!("page/components/statuses.js"),
    include_str!("page/components/statistics.js"),
    include_str!("page/components/bands.js"),
    include_str!("page/components/deploys.js"),
    include_str!("page/components/plot.js"),
    include_str!("page/components/charts.js"),
    include_str!("page/components/distribution.js"),
    include_str!("page/components/outcomes.js"),
    include_str!("page/components/attention.js"),
    include_str!("page/components/ranking.js"),
    include_str!("page/components/requests.js"),
];

const MODULES: &[&str] = &[
    include_str!("page/vendor/dagre.min.js"),
    include_str!("page/components/graph.js"),
    include_str!("page/components/graph-picture.js"),
    include_str!("page/components/split.js"),
    include_str!("page/state.js"),
    include_str!("page/api.js"),
    include_str!("page/extent.js"),
    include_str!("page/sources.js"),
    include_str!("page/label-sources.js"),
    include_str!("page/notices.js"),
    include_str!("page/lacks.js"),
    include_str!("page/health.js"),
    include_str!("page/actions.js"),
    include_str!("page/download.js"),
    include_str!("page/upload.js"),
    include_str!("page/controls.js"),
    include_str!("page/table.js"),
    include_str!("page/hours.js"),
    include_str!("page/labels.js"),
    include_str!("page/versions.js"),
    include_str!("page/incidents.js"),
    include_str!("page/objectives.js"),
    include_str!("page/months.js"),
    include_str!("page/links.js"),
    include_str!("page/exemplars.js"),
    include_str!("page/calls.js"),
    include_str!("page/present.js"),
    include_str!("page/route-search.js"),
    include_str!("page/fault/members.js"),
    include_str!("page/fault/source.js"),
    include_str!("page/fault/story.js"),
    include_str!("page/fault/history.js"),
    include_str!("page/views/empty.js"),
    include_str!("page/views/overview.js"),
    include_str!("page/views/detail.js"),
    include_str!("page/views/routes.js"),
    include_str!("page/views/budgets.js"),
    include_str!("page/views/calls.js"),
    include_str!("page/views/cluster.js"),
    include_str!("page/views/map.js"),
    include_str!("page/views/incident.js"),
    include_str!("page/views/login.js"),
    include_str!("page/header.js"),
    include_str!("page/main.js"),
];

const REPORT_FRAME: &str = include_str!("page/report/index.html");
const REPORT_STYLES: &[&str] = &[include_str!("page/report/report.css")];
const REPORT_MODULES: &[&str] = &[include_str!("page/report/verdicts.js"), include_str!("page/report/main.js")];

/// The page, and what a browser may let it do.
pub struct Document {
    pub html: String,
    /// Its Content-Security-Policy: no script or style but its own, no text as markup, and requests only to where it came from.
    pub policy: String,
}

impl Document {
    pub fn assemble() -> Document {
        Document::of(FRAME, &[], MODULES, "connect-src 'self'; frame-ancestors 'self'; ")
    }

    /// `directives` are added to a policy that allows no requests.
    fn of(frame: &str, styles: &[&str], modules: &[&str], directives: &str) -> Document {
        let style = joined(&[STYLES, styles].concat(), |_| true);
        let script = joined(&[COMPONENTS, modules].concat(), |line| !line.starts_with("import "));
        let policy = format!(
            "default-src 'none'; script-src '{}'; style-src '{}'; img-src data:; {directives}base-uri 'none'; \
             form-action 'none'; require-trusted-types-for 'script'",
            hash_source(&script),
            hash_source(&style)
        );
        let html =
            frame.replacen("</style>", &(style + "</style>"), 1).replacen("</script>", &(script + "</script>"), 1);
        Document { html, policy }
    }
}

/// Returns the self-contained page of `hourmark report`. `json` has the type `ReportData` of `page/report/types.d.ts`.
pub fn report_page(json: &str) -> String {
    let Document { html, policy } = Document::of(REPORT_FRAME, REPORT_STYLES, REPORT_MODULES, "");
    let html = html.replacen("POLICY", &policy, 1);
    let (before, after) = html.rsplit_once("DATA").expect("the frame ends with the place for the data");
    // JSON has `<` only in strings. Without it, no name can end the element or open a comment.
    [before, &json.replace('<', "\\u003c"), after].concat()
}

/// By lines, which drops the carriage returns of a checkout on Windows: a browser would drop them before it hashes.
fn joined(files: &[&str], keeps: fn(&str) -> bool) -> String {
    files.iter().flat_map(|file| file.lines()).filter(|line| keeps(line)).flat_map(|line| [line, "\n"]).collect()
}

/// How a policy names a text.
fn hash_source(text: &str) -> String {
    format!("sha256-{}", STANDARD.encode(SecretHash::of(text.as_bytes()).bytes()))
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
        let mut paths = vec![std::path::PathBuf::from(concat!(env!("CARGO_MANIFEST_DIR"), "/src/dashboard/page"))];
        while let Some(path) = paths.pop() {
            if path.is_dir() {
                paths.extend(std::fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
                continue;
            }
            let text = std::fs::read_to_string(&path).unwrap();
            let is_served = path.extension().is_some_and(|extension| extension == "js" || extension == "css");
            let sources = [COMPONENTS, MODULES, STYLES, REPORT_MODULES, REPORT_STYLES].concat();
            assert_eq!(sources.contains(&text.as_str()), is_served, "{}", path.display());
        }
    }
}
