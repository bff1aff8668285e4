//! Iterates over the hours of a selection, app by app. The rows may change between two steps.

use crate::error::Error;
use hourmark_model::domain::{AppId, AppKind, Hour, Selection};
use std::ops::{Bound, Range};

/// The position of an iteration.
#[derive(Debug, Default)]
pub struct Walk {
    app: Option<AppId>,
    /// The app's hours before this hour have been processed.
    from: Hour,
}

impl Walk {
    /// Returns an app and its next range of selected hours, which may be empty; `None` at the end. The caller reports its progress within
    /// the range through [`Walk::reach`].
    ///
    /// `next_stored(prefix, after)` must return the first app that has rollups and whose name starts with `prefix`. If `after` is given,
    /// the name must also sort after `after`.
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

        // The current app is finished, so choose the next app. Selecting an app by name also selects its companions.
        let after = self.app.as_ref().map(AppId::as_str);
        let kind = after.map(AppKind::of);
        let next = match selection {
            Selection::Named(_) if kind == Some(AppKind::Requests) => self.app.as_ref().map(AppId::losses),
            Selection::Named(_) if kind == Some(AppKind::Losses) => self.app.as_ref().map(AppId::calls),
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

    /// Records that the app's hours before `hour` have been processed.
    pub fn reach(&mut self, hour: Hour) {
        self.from = hour;
    }
}
