//! Gives the labels of a record their number in the batch of a [`Sink`].

use crate::labels::RawLabels;
use crate::sink::Sink;
use hourmark_model::domain::LABEL_NAME_BYTES_MAX;
use hourmark_model::format::LabelSet;

impl Sink<'_> {
    /// Returns the number of a record's labels, and warns if some are malformed.
    #[inline(always)]
    pub(crate) fn label_set(&mut self, labels: &RawLabels<'_>) -> LabelSet {
        if labels.is_empty() || !(self.keeps_details || self.splits_environments) {
            LabelSet::EMPTY
        } else {
            self.number_labels(labels)
        }
    }

    /// Returns the number of a rejected record's labels, if they can change the name of its app.
    pub(crate) fn environment_set(&mut self, labels: &RawLabels<'_>) -> LabelSet {
        let is_needed = self.splits_environments && !labels.is_empty();
        if is_needed { labels.number(self.builder.label_sets(), || {}) } else { LabelSet::EMPTY }
    }

    /// Not inlined, to keep the loops for events without labels small.
    #[inline(never)]
    fn number_labels(&mut self, labels: &RawLabels<'_>) -> LabelSet {
        let advice = || {
            format!(
                "`labels` must be an object of strings, numbers or booleans, with names of 1 to \
                 {LABEL_NAME_BYTES_MAX} bytes. The events still count."
            )
        };
        labels.number(self.builder.label_sets(), || self.rejections.warn("malformed labels are ignored", advice))
    }
}
