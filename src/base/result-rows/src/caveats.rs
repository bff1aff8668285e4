//! What a result says about itself, and the notes that tell it to people. Every reader prints the notes of this file.

use crate::coverage::Coverage;
use crate::gap::Gap;
use crate::times::{Cut, Incomplete, SelectedTime, Times};
use serde::ser::SerializeMap;
use serde::{Deserialize, Serialize, Serializer};
use std::fmt;
use utoipa::ToSchema;

/// The fields that limit the meaning of a result. A response has them among its own fields, and only if they are set.
///
/// A response marks them with `#[schema(ignore)]`, because most responses can have only some. `hourmark-query-routes` describes those.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize, ToSchema)]
pub struct Caveats {
    /// Why something may be missing from the result. Present only if there is a reason.
    #[serde(default)]
    pub gaps: Vec<Gap>,
    /// The earlier time range that `compare` selected, in UTC.
    #[schema(nullable = false)]
    pub compared: Option<Times>,
    /// Present if the earlier range begins before the first data, or before what the retention keeps.
    #[schema(nullable = false)]
    pub compared_incomplete: Option<Incomplete>,
    /// Present if the query has `hours` or `days`.
    #[schema(nullable = false)]
    pub selected: Option<SelectedTime>,
    /// Present if the time range was rounded to whole windows.
    #[schema(nullable = false)]
    pub cut: Option<Cut>,
    /// Present if the result lacks requests, or their outcomes.
    #[schema(nullable = false)]
    pub coverage: Option<Coverage>,
    /// The same for the earlier range of a comparison.
    #[schema(nullable = false)]
    pub compared_coverage: Option<Coverage>,
}

/// Words the notes that depend on their reader, such as those with times in its time zone.
pub trait Wording {
    /// Says how the time range was rounded, if that matters.
    fn cut(&self, cut: &Cut) -> Option<String>;

    /// Says that only some hours count, unless the reader shows that elsewhere.
    fn selected(&self, selected: &SelectedTime) -> Option<String>;

    /// Says that the earlier range of a comparison begins before the data.
    fn incomplete(&self, incomplete: &Incomplete) -> String;

    /// Quotes the name of an app, which any sender can choose.
    fn name(&self, app: &str) -> String {
        format!("{app:?}")
    }
}

/// The notes of a result. A reader takes those that it shows in a special place, and then shows the rest.
pub struct Notes(Vec<Note>);

/// A remark about a result. It is displayed as a line for stderr.
pub struct Note {
    topic: Topic,
    /// The remark, without a prefix.
    pub text: String,
}

/// What a [`Note`] is about.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Topic {
    /// The rounding of the time range.
    Range,
    /// The selected hours and days.
    Hours,
    /// The earlier range of a comparison.
    Comparison,
    /// Something that the result lacks. Readers show these notes even for an empty result.
    Gap,
}

impl Caveats {
    /// Returns caveats that have only these gaps.
    pub fn of_gaps(gaps: impl IntoIterator<Item = Gap>) -> Caveats {
        Caveats { gaps: Vec::from_iter(gaps), ..Caveats::default() }
    }

    /// Returns all that a reader must be told.
    pub fn notes(&self, wording: &dyn Wording) -> Notes {
        let Caveats { gaps, compared: _, compared_incomplete, selected, cut, coverage, compared_coverage } = self;
        let own = [
            (Topic::Range, cut.as_ref().and_then(|cut| wording.cut(cut))),
            (Topic::Hours, selected.as_ref().and_then(|selected| wording.selected(selected))),
            (Topic::Hours, selected.as_ref().and_then(|selected| selected.rounding.clone())),
            (Topic::Comparison, compared_incomplete.as_ref().map(|incomplete| wording.incomplete(incomplete))),
        ];
        let own = own.into_iter().filter_map(|(topic, text)| Some(Note { topic, text: text? }));
        let earlier = compared_coverage.iter().flat_map(|coverage| coverage.sentences_in(" in the earlier range"));
        let earlier = earlier.map(|text| Note { topic: Topic::Comparison, text });
        let mut lacking = Vec::from_iter(gaps.iter().map(|gap| gap.detail.clone()));
        if let Some(coverage) = coverage {
            lacking.extend(coverage.sentences());
            lacking.extend(coverage.sentence_of_apps(|app| wording.name(app)));
        }
        Notes(own.chain(earlier).chain(lacking.into_iter().map(|text| Note { topic: Topic::Gap, text })).collect())
    }

    /// Adds the fields that are set to a JSON object. The order is released, so a new field comes last.
    pub fn write<M: SerializeMap>(&self, object: &mut M) -> Result<(), M::Error> {
        let Caveats { gaps, compared, compared_incomplete, selected, cut, coverage, compared_coverage } = self;
        write_some(object, "gaps", (!gaps.is_empty()).then_some(gaps))?;
        write_some(object, "compared", compared.as_ref())?;
        write_some(object, "compared_incomplete", compared_incomplete.as_ref())?;
        write_some(object, "selected", selected.as_ref())?;
        write_some(object, "cut", cut.as_ref())?;
        write_some(object, "coverage", coverage.as_ref())?;
        write_some(object, "compared_coverage", compared_coverage.as_ref())
    }

    /// Serializes them for the results that were released with `cut` before the other fields.
    pub fn serialize_cut_first<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut object = serializer.serialize_map(None)?;
        write_some(&mut object, "cut", self.cut.as_ref())?;
        Caveats { cut: None, ..self.clone() }.write(&mut object)?;
        object.end()
    }
}

/// Adds a field to a JSON object if it has a value.
pub fn write_some<M: SerializeMap>(object: &mut M, name: &str, value: Option<&impl Serialize>) -> Result<(), M::Error> {
    value.map_or(Ok(()), |value| object.serialize_entry(name, value))
}

impl Serialize for Caveats {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let mut object = serializer.serialize_map(None)?;
        self.write(&mut object)?;
        object.end()
    }
}

impl Notes {
    /// Removes the notes about a topic, and returns them.
    pub fn take(&mut self, topic: Topic) -> std::vec::IntoIter<Note> {
        Vec::from_iter(self.0.extract_if(.., |note| note.topic == topic)).into_iter()
    }

    /// Returns the notes that have not been taken.
    pub fn rest(self) -> std::vec::IntoIter<Note> {
        self.0.into_iter()
    }
}

impl fmt::Display for Note {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "note: {}", self.text)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ALL: &str = concat!(
        r#"{"gaps":[{"reason":"scope","detail":"Some apps."}],"compared":{"from":"a","to":"b"},"#,
        r#""compared_incomplete":{"reason":"retention","data_from":"c"},"selected":{"seconds":1,"rounding":"rounded"},"#,
        r#""cut":{"asked":{"from":"d","to":"e"},"answered":{"from":"f","to":"g"},"window":"1h"},"#,
        r#""coverage":{"without_outcome":2},"compared_coverage":{"lost":1,"lost_by_reason":{"later":1}}}"#
    );

    struct Names;

    impl Wording for Names {
        fn cut(&self, _: &Cut) -> Option<String> {
            Some("cut".to_owned())
        }

        fn selected(&self, _: &SelectedTime) -> Option<String> {
            Some("selected".to_owned())
        }

        fn incomplete(&self, _: &Incomplete) -> String {
            "incomplete".to_owned()
        }
    }

    #[test]
    fn only_the_fields_that_are_set_are_written_in_the_released_order() {
        for json in [ALL, "{}"] {
            assert_eq!(serde_json::to_string(&serde_json::from_str::<Caveats>(json).unwrap()).unwrap(), json);
        }
    }

    #[test]
    fn each_note_is_told_once() {
        let mut notes = serde_json::from_str::<Caveats>(ALL).unwrap().notes(&Names);
        assert_eq!(Vec::from_iter(notes.take(Topic::Hours).map(|note| note.text)), ["selected", "rounded"]);
        let rest = Vec::from_iter(notes.rest().map(|note| note.to_string()));
        let expected = [
            "note: cut",
            "note: incomplete",
            "note: Hourmark could not count 1 request in the earlier range (later).",
            "note: Some apps.",
            "note: The outcome of 2 requests is unknown, so errors may be missing.",
        ];
        assert_eq!(rest, expected);
    }

    #[test]
    fn the_notes_name_the_apps_that_have_lost_requests() {
        let json = r#"{"coverage":{"lost":9,"lost_by_reason":{"skipped":9},"lost_by_app":{"shop":7}}}"#;
        let mut notes = serde_json::from_str::<Caveats>(json).unwrap().notes(&Names);
        let expected = [
            "Hourmark could not count 9 requests that a source has skipped. See `hourmark source list`.",
            r#"The uncounted requests belong to "shop" (7), other apps (2)."#,
        ];
        assert_eq!(Vec::from_iter(notes.take(Topic::Gap).map(|note| note.text)), expected);
    }
}
