//! Explains why a line of the native format was rejected, and finds out whose loss it is.

use super::exact::{Remains, explain_app, remains};
use crate::losses::Rejected;
use crate::reason::{Field, Reason};
use crate::rejections::EXPLAINED_MAX;
use crate::rules::explain_time;
use crate::sink::Sink;

impl Sink<'_> {
    /// Rejects a line of the native format, and reads its `text` for the app and the cause. `what` names the text in the message.
    #[cold]
    pub(crate) fn reject_text(&mut self, line: u64, reason: Reason, what: &str, text: &[u8]) {
        let Remains { app, time_text, time, labels } = remains(text);
        let message = match reason {
            _ if self.rejections.explained.len() >= EXPLAINED_MAX => None,
            Reason::BadAppId => explain_app(text),
            _ if reason.field() == Some(Field::Timestamp) => explain_time(&time_text),
            _ => None,
        };
        let blamed = if reason.field().is_some() { &app[..] } else { "" };
        match message {
            Some(message) => self.rejections.add_explained(line, reason, blamed, message),
            None => self.rejections.add(line, reason, blamed),
        }
        self.rejections.explain(what, text);
        let labels = self.environment_set(&labels);
        self.lose_record(reason, Rejected { app: &app, time, weight: None }, labels);
    }
}
