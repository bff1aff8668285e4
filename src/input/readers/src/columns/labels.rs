//! Finds the fields that the user selects as labels, and the fields to suggest as labels. No field becomes a label by its name alone.

use super::{Choice, Fields};
use crate::options::{LABEL_FIELDS_MAX, LabelField};
use hourmark_model::domain::LabelName;

/// Common names of the fields for each standard label, without case and separators, the likeliest first.
const LIKELY_NAMES: [(&str, &[&str]); 4] = [
    (LabelName::VERSION, &["version", "serviceversion", "appversion", "release", "revision", "build", "commit"]),
    (
        LabelName::INSTANCE,
        &["instance", "instanceid", "pod", "podname", "k8spodname", "kubernetespodname", "hostname", "dyno", "host"],
    ),
    (LabelName::REGION, &["region", "cloudregion", "awsregion", "datacenter", "dc"]),
    (LabelName::ENVIRONMENT, &["environment", "env", "deploymentenvironment", "serviceenvironment"]),
];

/// The objects in which these fields are looked for. In other objects, the same names mean something else, as in `http.version`.
const LIKELY_OBJECTS: [&str; 6] = ["", "labels", "tags", "datatags", "resource", "kuberneteslabels"];

impl Fields<'_> {
    /// Returns the column of each selected label. The error lists the available fields.
    pub(super) fn labels(&self, selected: &[LabelField]) -> Result<Vec<(LabelName, usize)>, String> {
        if selected.len() > LABEL_FIELDS_MAX {
            let option = self.options.voice.option("label", "NAME=FIELD");
            return Err(format!("{option} can be given at most {LABEL_FIELDS_MAX} times"));
        }
        let column_of = |label: &LabelField| match self.find(&label.field) {
            Some(column) => Ok((label.name.clone(), column)),
            None => Err(self.unknown(&label.to_string(), "label")),
        };
        selected.iter().map(column_of).collect()
    }

    /// Returns the likeliest unused field for each standard label that is not selected.
    pub(super) fn likely_labels(&self, choice: &Choice) -> Vec<LabelField> {
        let is_named = |column: usize, field: &str| {
            self.keys[column].whole.strip_suffix(field).is_some_and(|object| LIKELY_OBJECTS.contains(&object))
        };
        let likeliest = |(name, fields): (&str, &[&str])| {
            let column = fields.iter().find_map(|field| self.free(&choice.columns).find(|at| is_named(*at, field)))?;
            if choice.labels.iter().any(|(selected, at)| selected.as_str() == name || *at == column) {
                return None;
            }
            Some(LabelField { name: name.parse().ok()?, field: self.columns[column].name.clone() })
        };
        LIKELY_NAMES.into_iter().filter_map(likeliest).collect()
    }
}
