//! Renders a run as an HTML page: a lane for each node, with its leaderships, the faults, and what clients were answered.

use crate::coverage::SITUATIONS;
use crate::report::Report;
use crate::schedule::{Plan, file};
use crate::story::story;
use crate::timeline::Mark;
use serde::Serialize;
use std::collections::BTreeMap;

const PAGE: &str = include_str!("timeline.html");

#[derive(Serialize)]
struct Shown<'a> {
    report: &'a Report,
    marks: &'a [Mark],
    nodes: u64,
    partitions: u16,
    plan: String,
    story: String,
    /// What each situation means.
    situations: BTreeMap<&'static str, &'static str>,
}

/// Renders the page. It loads nothing from elsewhere.
pub fn page(plan: &Plan, report: &Report, marks: &[Mark]) -> String {
    let (nodes, partitions) = plan.backup.as_ref().map_or((0, 0), |backup| (backup.nodes, backup.partitions));
    let shown = Shown {
        report,
        marks,
        nodes: nodes.max(plan.nodes_in_the_end()),
        partitions: partitions.max(plan.partitions),
        plan: file::write(plan),
        story: story(plan, report, marks),
        situations: SITUATIONS.iter().map(|situation| (situation.name, situation.about)).collect(),
    };
    let data = serde_json::to_string(&shown).expect("reports hold nothing that JSON cannot");
    // `</script` would end the element that holds the data, and `<!--<script` would keep it from ending.
    PAGE.replace("/*DATA*/", &data.replace('<', "\\u003c"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_holds_the_run_and_no_way_out_of_its_script() {
        let report = Report {
            scenario: "mine".into(),
            seed: 7,
            violated: Some("fresh-reads".into()),
            detail: "<!--<script></script>".into(),
            trace: "0".into(),
            records: 1,
            simulated_s: 1.0,
            acked_events: 0,
            retried: 0,
            waits_ms: Vec::new(),
            faults: 0,
            situations: Default::default(),
            exceptions: Vec::new(),
            last_lines: Vec::new(),
        };
        let page = page(&Plan::new("mine", 7, 1000), &report, &[]);
        assert!(page.contains("fresh-reads") && page.contains(r"\u003c!--\u003cscript>\u003c/script>"));
        assert!(!page.contains("/*DATA*/") && !page.contains("https:") && !page.contains("src="));
    }
}
