//! Which environments page: the flag `settings --environment`, and their list in `status`.

use hourmark_client::{Client, Error};
use hourmark_cluster_settings::table::{ENVIRONMENTS, SEVERITY_BY_HARM};
use hourmark_cluster_settings::{Document, Value, Values};
use hourmark_model::domain::{Environments, Tier};
use hourmark_query::response::labels::LabelValuesResponse;
use serde::Serialize;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A fleet can have hundreds of previews. JSON lists them all.
const NAMES_SHOWN_MAX: usize = 8;

/// One use of the flag.
#[derive(Debug, Clone)]
pub struct Rule {
    name: String,
    /// `None` to guess the tier from the name again.
    tier: Option<Tier>,
}

/// How the cluster treats an environment.
#[derive(Debug, Serialize)]
pub struct Treatment {
    name: String,
    /// Whether its incidents can be critical.
    pages: bool,
    /// Whether that is guessed from its name.
    guessed: bool,
}

/// Parses a value of the flag, such as `sandbox=staging`.
pub fn parse_rule(text: &str) -> Result<Rule, &'static str> {
    let (name, tier) = match text.rsplit_once('=') {
        Some((name, "production")) => (name, Some(Tier::Production)),
        Some((name, "staging")) => (name, Some(Tier::Staging)),
        Some((name, "auto")) => (name, None),
        _ => return Err("expected NAME=production, NAME=staging or NAME=auto"),
    };
    Ok(Rule { name: name.to_owned(), tier })
}

impl Rule {
    pub fn apply(&self, tiers: &mut BTreeMap<String, Tier>) {
        match self.tier {
            Some(tier) => tiers.insert(self.name.clone(), tier),
            None => tiers.remove(&self.name),
        };
    }
}

/// Returns the tiers that the settings assign.
pub fn assigned(values: &Values) -> BTreeMap<String, Tier> {
    match values.get(&ENVIRONMENTS) {
        Some(Value::Environments(tiers)) => tiers.clone(),
        _ => BTreeMap::new(),
    }
}

/// Returns the environments of the last day's events and of the setting. The list is empty if all environments page alike.
pub async fn fetch(client: &Client, timeout: Duration) -> Result<Vec<Treatment>, Error> {
    let Document { values, .. } = client.ask("/v1/settings?incidents=true&environments=true", timeout).await?;
    if values.switch(&SEVERITY_BY_HARM) != Some(true) {
        return Ok(Vec::new());
    }
    let set = Environments(assigned(&values));
    let seen: LabelValuesResponse =
        client.ask("/v1/labels/values?name=environment&last=24h&limit=1000", timeout).await?;
    let seen = seen.values.iter().map(|entry| entry.value.as_str());
    let names: BTreeSet<&str> = seen.chain(set.0.keys().map(String::as_str)).collect();
    let treatment = |name: &str| Treatment {
        name: name.to_owned(),
        pages: !set.is_staging(name),
        guessed: !set.0.contains_key(name),
    };
    Ok(names.into_iter().map(treatment).collect())
}

/// Returns a line for the environments that page, and one for the others. Each begins with a line break.
pub fn notes(environments: &[Treatment]) -> String {
    let line = |(pages, heading): (bool, &str)| {
        let alike = environments.iter().filter(|environment| environment.pages == pages);
        let mut names: Vec<String> =
            alike.map(|one| format!("{}{}", one.name, if one.guessed { "" } else { " (set)" })).collect();
        if names.len() > NAMES_SHOWN_MAX {
            let more = names.split_off(NAMES_SHOWN_MAX).len();
            names.push(format!("and {more} more"));
        }
        (!names.is_empty()).then(|| format!("\nenvironments that {heading}: {}", names.join(", ")))
    };
    [(true, "page"), (false, "only warn")].into_iter().filter_map(line).collect()
}
