//! Selects and groups events by their labels. A group is reported as an app of its own, so all outputs and conditions apply to it.

use super::recorder::Sample;
use hourmark_model::domain::{Label, LabelName};
use hourmark_model::format::{Batch, Detail};

/// The flags for labels.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct LabelFlags {
    /// Split each app by the values of this label, such as version
    #[arg(long, value_name = "NAME")]
    pub group_by: Option<LabelName>,
    /// Include only events with this label, such as version:1.5.0. Can be repeated: all must match
    #[arg(long, value_name = "NAME:VALUE")]
    pub where_label: Vec<Label>,
}

impl LabelFlags {
    /// Returns whether labels can be ignored, which is faster.
    pub fn is_empty(&self) -> bool {
        self.group_by.is_none() && self.where_label.is_empty()
    }

    /// Calls `each` with the app, the route, the value of `group_by`, the sample and the index of each selected event.
    pub fn for_each(&self, batch: &Batch<'_>, mut each: impl FnMut(&str, &str, Option<&str>, Sample, usize)) {
        let mut first = 0;
        batch.for_each_app_with_labels(|app, events, details, sets| {
            for (index, &(time, value)) in events.iter().enumerate() {
                let set = sets.get(index).copied().unwrap_or_default();
                let value_of = |wanted: &LabelName| {
                    batch.labels().of(set).find(|(name, _)| *name == wanted.as_str()).map(|(_, value)| value)
                };
                if self.where_label.iter().all(|label| value_of(&label.name) == Some(label.value.as_str())) {
                    let Detail { route, outcome, weight } = details.get(index).copied().unwrap_or_default();
                    let route = route.checked_sub(1).map_or("", |number| batch.routes()[number as usize]);
                    each(
                        app,
                        route,
                        self.group_by.as_ref().and_then(value_of),
                        Sample { time, value, outcome, weight },
                        first + index,
                    );
                }
            }
            first += events.len();
        });
    }

    /// Returns the name of a group, such as `shop [version:1.5.0]`, or without `group_by` that of the app.
    pub fn name<'a>(&self, app: &'a str, value: Option<&str>, buffer: &'a mut String) -> &'a str {
        let Some(name) = &self.group_by else { return app };
        buffer.clear();
        match value {
            Some(value) => buffer.extend([app, " [", name.as_str(), ":", value, "]"]),
            None => buffer.extend([app, " [no ", name.as_str(), "]"]),
        }
        buffer
    }
}
