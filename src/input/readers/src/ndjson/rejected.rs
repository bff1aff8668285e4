//! Explains why a line of the native format was rejected.

use super::exact::{app_and_time, explain_app};
use crate::reason::{Field, Reason};
use crate::rejections::{EXPLAINED_MAX, Rejections};
use crate::rules::explain_time;

impl Rejections {
    /// Adds a line of the native format that was rejected, and reads its `text` for the app and the cause. `what` names the text in the
    /// message.
    #[cold]
    pub fn add_text(&mut self, line: u64, reason: Reason, what: &str, text: &[u8]) {
        let [app, time] = if reason.field().is_some() { app_and_time(text) } else { Default::default() };
        let message = match reason {
            _ if self.explained.len() >= EXPLAINED_MAX => None,
            Reason::BadAppId => explain_app(text),
            _ if reason.field() == Some(Field::Timestamp) => explain_time(&time),
            _ => None,
        };
        match message {
            Some(message) => self.add_explained(line, reason, &app, message),
            None => self.add(line, reason, &app),
        }
        self.explain(what, text);
    }
}
