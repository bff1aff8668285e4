//! Which apps a read selects: by name, and by whether it wants their requests, their outgoing calls or their losses.

use hourmark_model::domain::{AppId, AppKind, is_companion, owner_of};
use serde::{Deserialize, Serialize};
use std::ops::Bound;

/// Which apps.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "WireFilter", into = "WireFilter")]
pub struct AppFilter {
    /// The stored name, or its beginning.
    pub text: String,
    /// Whether it is the beginning.
    pub is_prefix: bool,
    /// What the name must have anywhere in it; ASCII letters in either case. It has no control characters.
    pub part: String,
    /// Which events of the apps.
    pub kind: AppKind,
}

impl AppFilter {
    /// Selects the requests of the app with this name, or of the apps with this prefix.
    pub fn new(text: String, is_prefix: bool) -> AppFilter {
        AppFilter { text, is_prefix, part: String::new(), kind: AppKind::Requests }
    }

    /// Selects the requests of all apps.
    pub fn all() -> AppFilter {
        AppFilter::new(String::new(), true)
    }

    /// Selects the requests of one app.
    pub fn named(app: &AppId) -> AppFilter {
        AppFilter::new(app.to_string(), false)
    }

    /// Returns the filter for the outgoing calls of its apps.
    pub fn calls(self) -> AppFilter {
        self.of_kind(AppKind::Calls)
    }

    /// Returns the filter for the lost requests of its apps.
    pub fn losses(self) -> AppFilter {
        self.of_kind(AppKind::Losses)
    }

    fn of_kind(mut self, kind: AppKind) -> AppFilter {
        if !self.is_prefix {
            self.text.truncate(owner_of(&self.text).len());
            self.text.extend(kind.suffix());
        }
        AppFilter { kind, ..self }
    }

    /// Whether the name is `text` or, for a prefix, begins with it. Such names are next to each other.
    pub fn spans(&self, name: &str) -> bool {
        if self.is_prefix { name.starts_with(&self.text) } else { name == self.text }
    }

    /// Whether it has this app.
    pub fn has(&self, name: &str) -> bool {
        let is_of_kind =
            AppKind::of(name) == self.kind || (is_companion(name) && cluster_base::planted::has("lists-companions"));
        let part = self.part.as_bytes();
        let has_part = || name.as_bytes().windows(part.len()).any(|found| found.eq_ignore_ascii_case(part));
        is_of_kind && self.spans(name) && (part.is_empty() || has_part())
    }

    /// Returns where its names begin, but not before `from`.
    pub fn first_name<'a>(&'a self, from: Option<Bound<&'a str>>) -> Bound<&'a str> {
        match from {
            Some(from @ (Bound::Included(name) | Bound::Excluded(name))) if name >= self.text.as_str() => from,
            _ => Bound::Included(&self.text),
        }
    }
}

/// An [`AppFilter`] in a message. A filter for companions has their suffix at the end of `part`.
#[derive(Serialize, Deserialize)]
struct WireFilter {
    text: String,
    is_prefix: bool,
    part: String,
}

impl From<AppFilter> for WireFilter {
    fn from(AppFilter { text, is_prefix, mut part, kind }: AppFilter) -> WireFilter {
        part.extend(kind.suffix());
        WireFilter { text, is_prefix, part }
    }
}

impl From<WireFilter> for AppFilter {
    fn from(WireFilter { text, is_prefix, part }: WireFilter) -> AppFilter {
        let kind = AppKind::of(&part);
        AppFilter { text, is_prefix, part: owner_of(&part).to_owned(), kind }
    }
}
