//! Checks the values that several of these routes accept, and hides those that a key may not see.

use axum::http::StatusCode;
use axum::http::uri::Authority;
use hourmark_admin_api::ObjectiveDefinition;
use hourmark_auth::Pattern;
use hourmark_incidents::Apps;
use hourmark_model::domain::AppId;
use hourmark_server::access::{Caller, hashed_name};
use hourmark_server::http::Problem;
use std::collections::BTreeSet;
use std::fmt::Display;

/// Every change of a receiver's queue writes its apps again.
const RECEIVER_APPS_MAX: usize = 100;

/// Enough for a URL that has a whole query of Grafana.
const URL_BYTES_MAX: usize = 2048;

/// Why a receiver, an objective or a link is invalid. Unlike a [`Problem`], it keeps the reason apart from the field's name.
#[derive(Debug, PartialEq, Eq)]
pub enum Invalid {
    /// One field is invalid.
    Field { name: &'static str, why: String },
    /// The item as a whole is invalid.
    Item { why: String },
}

impl Invalid {
    /// Returns the error for the field `name`.
    pub fn field(name: &'static str, why: impl Display) -> Invalid {
        Invalid::Field { name, why: why.to_string() }
    }

    /// Returns the response for an item of a list. `place` is the item's path, such as `receivers.0`.
    pub fn at(self, place: &str) -> Problem {
        match self {
            Invalid::Field { name, why } => Problem::bad_parameter(&format!("{place}.{name}"), why),
            Invalid::Item { why } => Problem::bad_parameter(place, why),
        }
    }
}

impl From<Invalid> for Problem {
    fn from(invalid: Invalid) -> Problem {
        match invalid {
            Invalid::Field { name, why } => Problem::bad_parameter(name, why),
            Invalid::Item { why } => Problem::new(StatusCode::BAD_REQUEST, "bad_parameter", why),
        }
    }
}

/// Reads `app_id` and `prefix`, of which exactly one is required.
pub fn apps(app_id: Option<String>, prefix: Option<String>) -> Result<Apps, Invalid> {
    match (app_id, prefix) {
        (Some(text), None) => {
            AppId::check(&text).map_err(|error| Invalid::field("app_id", error))?;
            Ok(Apps { text, is_prefix: false })
        }
        (None, Some(text)) => Ok(Apps { text: checked_prefix(text)?, is_prefix: true }),
        _ => Err(Invalid::field("app_id", "exactly one of `app_id` and `prefix` is required")),
    }
}

/// Reads the `prefix` or the `apps` of a receiver. Without either, it has all apps.
pub fn receiver_apps(prefix: Option<String>, patterns: Option<Vec<String>>) -> Result<Vec<Apps>, Invalid> {
    let Some(patterns) = patterns else {
        return Ok(vec![Apps::with_prefix(&checked_prefix(prefix.unwrap_or_default())?)]);
    };
    if prefix.is_some() {
        return Err(Invalid::field("apps", "cannot be combined with `prefix`; add the prefix with a * at its end"));
    }
    if !(1..=RECEIVER_APPS_MAX).contains(&patterns.len()) {
        let why = format!("must have 1 to {RECEIVER_APPS_MAX} app names or prefixes, such as checkout*");
        return Err(Invalid::field("apps", why));
    }
    let parse = |text: &String| Pattern::parse(text).map(|Pattern { text, is_prefix }| Apps { text, is_prefix });
    let apps: BTreeSet<Apps> =
        patterns.iter().map(parse).collect::<Result<_, _>>().map_err(|why| Invalid::field("apps", why))?;
    Ok(apps.into_iter().collect())
}

/// Fails unless the key covers all of some apps.
pub fn check_scope(caller: &Caller, apps: &Apps) -> Result<(), Problem> {
    match apps.is_prefix {
        true => caller.0.check_prefix(&apps.text)?,
        false => caller.0.check_app(&apps.text)?,
    }
    Ok(())
}

/// Hides the route or the environment of a mute or an objective, if its prefix also covers apps outside the key.
///
/// The name may be one of another app. Without any name, the item would seem to cover whole apps.
pub fn conceal(name: &mut Option<String>, prefix: Option<&str>, caller: &Caller) {
    if let Some(name) = name
        && prefix.is_some_and(|prefix| caller.0.check_prefix(prefix).is_err())
    {
        ObjectiveDefinition::HIDDEN_NAME.clone_into(name);
    }
}

/// Describes apps for the audit log.
pub fn audited(apps: &Apps) -> String {
    match (apps.is_prefix, apps.text.as_str()) {
        (true, "") => apps.to_string(),
        (true, prefix) => format!("apps with prefix {}", hashed_name(prefix)),
        (false, app) => format!("app {}", hashed_name(app)),
    }
}

/// An empty prefix selects all apps.
pub fn checked_prefix(prefix: String) -> Result<String, Invalid> {
    if !prefix.is_empty() {
        AppId::check(&prefix).map_err(|error| Invalid::field("prefix", error))?;
    }
    Ok(prefix)
}

/// Checks the address of a page that people open. Events must not be able to choose its host, so that has no placeholder.
pub fn check_page_url(parameter: &'static str, url: &str) -> Result<(), Invalid> {
    let rest = url.strip_prefix("https://").or(url.strip_prefix("http://")).unwrap_or_default();
    let host = rest.split(['/', '?', '#']).next().unwrap_or_default();
    if host.contains(['@', '{']) || !host.parse::<Authority>().is_ok_and(|authority| !authority.host().is_empty()) {
        let why = "must start with http:// or https:// and a host, without a login or a placeholder in the host";
        return Err(Invalid::field(parameter, why));
    }
    if url.len() > URL_BYTES_MAX || url.contains(char::is_control) {
        return Err(Invalid::field(
            parameter,
            format!("must have at most {URL_BYTES_MAX} bytes, and no control characters"),
        ));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_page_has_a_fixed_http_host() {
        for url in ["http://[::1]:3600", r#"https://logs.example/?q={"app": "{app}"}"#] {
            assert_eq!(check_page_url("url", url), Ok(()));
        }
        for url in ["", "ftp://logs.example", "https://{app}.example", "https:///{app}", "https://me:pw@logs.example"] {
            assert!(check_page_url("url", url).is_err(), "{url}");
        }
    }
}
