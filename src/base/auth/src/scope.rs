//! The apps that a key is for.

use hourmark_model::domain::AppId;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Each app of a request is compared with each of them.
const PATTERNS_MAX: usize = 32;

/// One app, or all whose names begin so.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pattern {
    /// The name, or its beginning.
    pub text: String,
    /// Whether it was written with a `*` at its end.
    pub is_prefix: bool,
}

/// Patterns in the order of their apps' names; no app fits two of them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scope(Vec<Pattern>);

impl Pattern {
    /// Reads a name, or a prefix that ends with `*`.
    pub fn parse(text: &str) -> Result<Pattern, String> {
        let prefix = text.strip_suffix('*');
        let name = prefix.unwrap_or(text);
        if name.contains('*') {
            return Err(format!("{text:?}: * is only allowed at the end"));
        }
        if text != "*" {
            AppId::check(name).map_err(|error| format!("{text:?}: {error}"))?;
        }
        Ok(Pattern { text: name.to_owned(), is_prefix: prefix.is_some() })
    }

    /// Whether it stands for this app.
    pub fn fits(&self, app: &str) -> bool {
        if self.is_prefix { app.starts_with(&self.text) } else { app == self.text }
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}", self.text, if self.is_prefix { "*" } else { "" })
    }
}

impl Scope {
    /// All apps.
    pub fn all() -> Scope {
        Scope(vec![Pattern { text: String::new(), is_prefix: true }])
    }

    /// Reads patterns like `checkout` and `checkout*`.
    pub fn parse(texts: &[String]) -> Result<Scope, String> {
        if !(1..=PATTERNS_MAX).contains(&texts.len()) {
            return Err(format!("must have 1 to {PATTERNS_MAX} app names or prefixes, such as checkout*"));
        }
        let mut patterns = texts.iter().map(|text| Pattern::parse(text)).collect::<Result<Vec<_>, _>>()?;
        // A prefix comes right before all that it covers.
        patterns.sort_by(|one, other| (&one.text, !one.is_prefix).cmp(&(&other.text, !other.is_prefix)));
        patterns.dedup_by(|later, earlier| earlier.fits(&later.text));
        Ok(Scope(patterns))
    }

    /// Whether it has all apps.
    pub fn is_all(&self) -> bool {
        self.has_all_with("")
    }

    /// Whether it has this app.
    pub fn has(&self, app: &str) -> bool {
        self.0.iter().any(|pattern| pattern.fits(app))
    }

    /// Whether it has every app whose name begins so.
    pub fn has_all_with(&self, prefix: &str) -> bool {
        self.0.iter().any(|pattern| pattern.is_prefix && pattern.fits(prefix))
    }

    /// Those of its apps whose names begin so, in order.
    pub fn within(&self, prefix: &str) -> Vec<Pattern> {
        match self.has_all_with(prefix) {
            true => vec![Pattern { text: prefix.to_owned(), is_prefix: true }],
            false => self.0.iter().filter(|pattern| pattern.text.starts_with(prefix)).cloned().collect(),
        }
    }

    /// Its patterns, as people write them.
    pub fn texts(&self) -> Vec<String> {
        self.0.iter().map(Pattern::to_string).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn what_is_no_pattern_is_refused() {
        for texts in [&[][..], &[""], &["*a"], &["a**"], &["a\n*"]] {
            let texts: Vec<String> = texts.iter().map(|text| (*text).to_owned()).collect();
            assert!(Scope::parse(&texts).is_err(), "{texts:?}");
        }
    }

    proptest! {
        #[test]
        fn an_app_is_listed_once_and_in_order_if_a_pattern_fits_it(
            texts in prop::collection::vec("[ab]{1,3}\\*?|\\*", 1..6),
            apps in prop::collection::btree_set("[ab]{1,4}", 0..20),
            prefix in "[ab]{0,2}",
        ) {
            let scope = Scope::parse(&texts).unwrap();
            let fits = |app: &String| texts.iter().any(|text| text.strip_suffix('*').map_or(app == text, |start| app.starts_with(start)));
            prop_assert!(apps.iter().all(|app| scope.has(app) == fits(app)));
            let parts = scope.within(&prefix);
            let listed: Vec<_> = parts.iter().flat_map(|part| apps.iter().filter(|app| part.fits(app))).collect();
            prop_assert_eq!(listed, apps.iter().filter(|app| fits(app) && app.starts_with(&prefix)).collect::<Vec<_>>());
        }
    }
}
