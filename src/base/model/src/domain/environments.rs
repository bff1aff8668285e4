//! Tells the environments of production, whose incidents can page and whose requests count for objectives, from staging.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt;
use utoipa::ToSchema;

const STAGING_WORDS: &str = "staging stage stg preview review pr dev development test testing qa uat preprod nonprod";
const PRODUCTION_WORDS: &str = "prod prd live";

/// The environments that an operator has classified. The tier of any other one is guessed from its name.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Environments(pub BTreeMap<String, Tier>);

/// Whether the incidents of an environment can be critical.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "lowercase")]
#[schema(as = EnvironmentTier)]
pub enum Tier {
    /// Its incidents can page.
    Production,
    /// Its incidents are at most warnings.
    Staging,
}

impl Environments {
    /// Returns the tier of a value of the label `environment`. An unknown name counts as production.
    pub fn tier(&self, name: &str) -> Tier {
        self.0.get(name).copied().unwrap_or_else(|| {
            let words = words(name);
            let has_any = |list: &str| words.iter().any(|word| is_in(list, word));
            if has_any(STAGING_WORDS) && !has_any(PRODUCTION_WORDS) { Tier::Staging } else { Tier::Production }
        })
    }

    /// Returns whether the tier of an environment is staging.
    pub fn is_staging(&self, name: &str) -> bool {
        self.tier(name) == Tier::Staging
    }

    /// Like [`Environments::is_staging`], for the part of an app's name before a slash. That part can also be a product, such as
    /// `dev-portal`, so a guess needs all its words.
    pub fn is_staging_prefix(&self, prefix: &str) -> bool {
        self.is_staging(prefix)
            && (self.0.contains_key(prefix) || words(prefix).iter().all(|word| is_in(STAGING_WORDS, word)))
    }
}

impl fmt::Display for Tier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Tier::Production => "production",
            Tier::Staging => "staging",
        })
    }
}

fn words(name: &str) -> Vec<String> {
    let spaced = name.to_ascii_lowercase().replace(|letter: char| !letter.is_ascii_alphabetic(), " ");
    let joined = spaced.replace("production", "prod").replace("pre prod", "preprod").replace("non prod", "nonprod");
    joined.split_whitespace().map(str::to_owned).collect()
}

fn is_in(list: &str, word: &str) -> bool {
    list.split(' ').any(|listed| listed == word)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_doubtful_environment_is_production() {
        let guessed = Environments::default();
        let is_staging = |name: &str| guessed.is_staging(name);
        assert!(["Staging", "eu-stage2", "pr-1234", "review/login", "pre-production"].into_iter().all(is_staging));
        assert_eq!(["pr-1234", "dev-portal", ""].map(|name| guessed.is_staging_prefix(name)), [true, false, false]);
        assert!(!["", "blue", "latest", "prod-test", "devices", "(other)"].into_iter().any(is_staging));
    }

    #[test]
    fn the_setting_overrules_the_guess() {
        let set = Environments([("pr-eu1".to_owned(), Tier::Production), ("sandbox".to_owned(), Tier::Staging)].into());
        assert_eq!(["pr-eu1", "pr-eu2", "sandbox"].map(|name| set.is_staging(name)), [false, true, true]);
        assert_eq!(["pr-eu1", "sandbox"].map(|name| set.is_staging_prefix(name)), [false, true]);
    }
}
