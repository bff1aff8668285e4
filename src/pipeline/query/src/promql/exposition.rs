//! The metrics of apps as the text of a scrape. It has no counters and units, so it is the same in both formats.

use super::catalog::METRICS;
use hourmark_model::domain::SketchConfig;
use hourmark_scan::SeriesRollups;

/// The usual series of these apps in their first period.
pub fn exposition(apps: &[SeriesRollups], sketch: &SketchConfig) -> String {
    let mut text = String::new();
    for metric in &METRICS {
        let (name, help, kind) = (metric.name, metric.help, metric.type_name());
        text += &format!("# HELP {name} {help}\n# TYPE {name} {kind}\n");
        for (app, rollup) in apps.iter().filter_map(|app| Some((app.app.as_str(), app.of(0)?))) {
            // Names of apps have no line ends.
            let app = app.replace('\\', r"\\").replace('"', r#"\""#);
            for (value, kind) in metric.default_choices().iter().filter_map(|value| Some((value, metric.kind(value)?)))
            {
                let choice = metric.choice.map(|(label, _)| format!(r#",{label}="{value}""#)).unwrap_or_default();
                text.extend(
                    kind.of(rollup, sketch).map(|sample| format!("{name}{{app_id=\"{app}\"{choice}}} {sample}\n")),
                );
            }
        }
    }
    text
}
