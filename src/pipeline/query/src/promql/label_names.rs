//! The names that the labels of events have in PromQL.
//!
//! A name that PromQL already uses gets the prefix `exported_`, as in Prometheus. So does a name that could be the result of this, so
//! that two labels never share a name. All other names are unchanged, and a query quotes those that are not identifiers.

use super::series::{BUCKET, LABELS, ROUTE};
use hourmark_model::domain::LabelName;

const PREFIX: &str = "exported_";

/// Returns the name in PromQL of a stored label.
pub fn exported_name(stored: &str) -> String {
    if collides(stored) { format!("{PREFIX}{stored}") } else { stored.to_owned() }
}

/// Returns the stored label that a name in PromQL means; `None` if the name is built in, or no event can have it.
pub fn stored_name(name: &str) -> Option<LabelName> {
    let stored = if collides(name) { name.strip_prefix(PREFIX)? } else { name };
    stored.parse().ok()
}

/// Decodes a name that Grafana has escaped for the path of a URL, such as `U__k8s_2e_pod` for `k8s.pod`; `None` if it is not one.
pub fn unescaped_name(escaped: &str) -> Option<String> {
    let mut rest = escaped.strip_prefix("U__")?;
    let mut name = String::new();
    while let Some((plain, after)) = rest.split_once('_') {
        let (code, after) = after.split_once('_')?;
        name.push_str(plain);
        name.push(if code.is_empty() { '_' } else { char::from_u32(u32::from_str_radix(code, 16).ok()?)? });
        rest = after;
    }
    Some(name + rest)
}

/// No series has `le`, but queries of histograms group by it out of habit. A label `route` was already renamed when it was ingested.
fn collides(name: &str) -> bool {
    let name = name.trim_start_matches(PREFIX);
    name == BUCKET || (name != ROUTE && LABELS.contains(&name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_label_has_a_name_of_its_own() {
        for (stored, name) in [
            ("k8s.pod", "k8s.pod"),
            ("le", "exported_le"),
            ("status", "exported_status"),
            ("exported_status", "exported_exported_status"),
            ("exported_route", "exported_route"),
        ] {
            assert_eq!(exported_name(stored), name);
            assert_eq!(stored_name(name).unwrap().as_str(), stored);
        }
        assert!(LABELS.into_iter().chain(["le", ""]).all(|name| stored_name(name).is_none()));
        assert_eq!(unescaped_name("U__k8s_2e_pod__name").as_deref(), Some("k8s.pod_name"));
    }
}
