//! Goes through the hours of a selection, app by app, in steps between which the rows may change.

use crate::error::Error;
use hourmark_model::domain::{AppId, Hour, Selection, is_companion};
use std::ops::{Bound, Range};

/// How far it has come.
#[derive(Debug, Default)]
pub struct Walk {
    app: Option<AppId>,
    /// The app's hours before this one are done.
    from: Hour,
}

impl Walk {
    /// An app and its next selected hours, which may be none; `None` at the end. [`Walk::reach`] says how many of them are done.
    ///
    /// `next_stored`: the first app that has rollups and a prefix, after a name or of all.
    pub fn next(
        &mut self,
        selection: &Selection,
        next_stored: impl FnOnce(&str, Option<&str>) -> Result<Option<AppId>, Error>,
    ) -> Result<Option<(AppId, Range<Hour>)>, Error> {
        if let Some(app) = &self.app
            && let Some(hours) = selection.next_hours(app.as_str(), self.from)
        {
            return Ok(Some((app.clone(), hours)));
        }
        let after = self.app.as_ref().map(AppId::as_str);
        let next = match selection {
            Selection::Named(_) if after.is_some_and(|app| !is_companion(app)) => {
                self.app.as_ref().map(AppId::companion)
            }
            Selection::Named(apps) => {
                let later = (after.map_or(Bound::Unbounded, Bound::Excluded), Bound::Unbounded);
                apps.range::<str, _>(later).next().map(|(app, _)| app.clone())
            }
            Selection::Prefix(prefix, _) => next_stored(prefix, after)?,
            Selection::Expired(_) => next_stored("", after)?,
        };
        Ok(next.map(|app| {
            *self = Walk { app: Some(app.clone()), from: Hour(0) };
            let hours = selection.next_hours(app.as_str(), Hour(0)).unwrap_or_default();
            (app, hours)
        }))
    }

    /// Notes that the app's hours before `hour` are done.
    pub fn reach(&mut self, hour: Hour) {
        self.from = hour;
    }
}
