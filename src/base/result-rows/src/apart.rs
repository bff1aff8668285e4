//! The hours that a selection of labels lacks, and the notes that name them.

use crate::times::Times;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The periods of a label in a header. With twelve labels, that stays below the 4 KiB that proxies accept by default.
const HEADER_PERIODS_MAX: usize = 4;

/// The periods that a note names.
const NAMED_PERIODS_MAX: usize = 3;

/// A label by which some hours cannot be selected. Unless it is `dropped`, it is stored apart from the others, because the app had too many
/// combinations of labels, or because 0.8.0 or an earlier release has stored it. A query of this label alone has those hours.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct LabelApart {
    /// The name of the label.
    pub label: String,
    /// True if the hours lack the selected value, but have events that have lost the label or count in its `(other)`.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub dropped: bool,
    /// The hours, as ascending periods. In a header, the fourth period extends to the end of the last one.
    pub hours: Vec<Times>,
    /// If the query selects several apps, the number of those that lack any of these hours. The others are complete.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    pub app_count: Option<u64>,
    /// The first five of those apps. Headers omit them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub app_ids: Vec<String>,
}

impl LabelApart {
    /// Returns what a header has of it.
    pub(crate) fn shortened(&self) -> LabelApart {
        let mut hours = Vec::from_iter(self.hours.iter().take(HEADER_PERIODS_MAX).cloned());
        if let Some((kept, last)) = hours.last_mut().zip(self.hours.last()) {
            kept.to.clone_from(&last.to);
        }
        LabelApart { label: self.label.clone(), hours, app_ids: Vec::new(), ..*self }
    }
}

/// Returns a note for each group of labels with the same hours. `range` follows "hours", and names their time range.
pub(crate) fn sentences(all: &[LabelApart], range: &str) -> Vec<String> {
    let is_alike = |one: &LabelApart, next: &LabelApart| {
        (one.dropped, &one.hours, &one.app_ids) == (next.dropped, &next.hours, &next.app_ids)
    };
    let sentence = |labels: &[LabelApart]| {
        let LabelApart { dropped, hours, app_count, app_ids, .. } = &labels[0];
        let periods = hours.iter().take(NAMED_PERIODS_MAX).map(|Times { from, to }| format!("from {from} to {to}"));
        let periods = listed(periods.collect(), hours.len(), "later period");
        let apps = app_count
            .map(|count| listed(app_ids.iter().map(|app| format!("{app:?}")).collect(), count as usize, "app"));
        let apps = apps.map(|apps| format!(" of {apps}")).unwrap_or_default();
        let names = listed(labels.iter().map(|one| format!("{:?}", one.label)).collect(), 0, "");
        let (noun, them) = if labels.len() == 1 { ("label", "it") } else { ("labels", "them") };
        let why = match dropped {
            true => {
                format!("Some events have lost the {noun} {names} there, through a limit, an erasure or an expiry.")
            }
            false => format!(
                "The {noun} {names} cannot be combined with others there, because the app had too many combinations of labels, or \
                 because the data is from Hourmark 0.8.0 or earlier. A query without {them}, or of a single label, has these hours."
            ),
        };
        format!("The result leaves out the hours{range} {periods}{apps}. {why}")
    };
    all.chunk_by(is_alike).map(sentence).collect()
}

/// Joins the first of `count` items, and says how many more there are.
fn listed(mut items: Vec<String>, count: usize, noun: &str) -> String {
    let more = count.saturating_sub(items.len());
    items.extend((more > 0).then(|| format!("{more} {noun}{}", if more == 1 { "" } else { "s" })));
    match items.split_last() {
        Some((last, others)) if !others.is_empty() => format!("{} and {last}", others.join(", ")),
        _ => items.concat(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Coverage;

    fn apart(label: &str, periods: usize) -> LabelApart {
        let hours = (0..periods).map(|hour| Times { from: format!("{hour}:00"), to: format!("{hour}:59") });
        LabelApart {
            label: label.to_owned(),
            dropped: false,
            hours: hours.collect(),
            app_count: None,
            app_ids: Vec::new(),
        }
    }

    #[test]
    fn a_note_names_the_first_hours_and_apps_and_counts_the_others() {
        let of_apps = LabelApart { app_count: Some(2), app_ids: vec!["shop".to_owned()], ..apart("instance", 5) };
        let notes = sentences(&[of_apps, apart("region", 1), apart("tier", 1)], "");
        let expected = [
            r#"from 2:00 to 2:59 and 2 later periods of "shop" and 1 app. The label "instance" cannot"#,
            r#"the hours from 0:00 to 0:59. The labels "region" and "tier" cannot"#,
        ];
        assert!(notes.len() == 2 && notes.iter().zip(expected).all(|(note, part)| note.contains(part)), "{notes:?}");
    }

    #[test]
    fn a_header_is_short_and_ascii_and_covers_all_hours() {
        let header = Coverage { labels_apart: vec![apart("größe😀", 900)], ..Coverage::default() }.to_header();
        assert!(header.is_ascii() && header.len() < 300, "{header}");
        let found = serde_json::from_str::<Coverage>(&header).unwrap().labels_apart.remove(0);
        assert_eq!((found.label.as_str(), found.hours[3].to.as_str()), ("größe😀", "899:59"));
    }
}
