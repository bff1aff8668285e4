//! Normalizes app names that are URLs, as in load tests and some logs. They are cleaned like routes, but keep their scheme and host.

use crate::formats::logs::Request;
use crate::optional::request_parts;
use hourmark_model::domain::Url;
use std::collections::BTreeSet;

/// Short numbers are replaced only if that reduces the number of apps by at least this many. A few URLs that differ in a number stay
/// separate.
const MERGED_APPS_MIN: usize = 10;

/// What is removed from an app name that is a URL. Each variant also removes everything that the earlier variants remove.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AppNames {
    /// Nothing: the sender has chosen the name, and queries by it.
    Verbatim,
    /// Credentials and the query.
    WithoutQuery,
    /// The IDs, if any of them is more than a short number.
    WithoutSensitiveIds,
    /// All IDs.
    WithoutIds,
    /// All but the first segment of the path.
    Section,
}

impl AppNames {
    /// Chooses the rule for a field that was detected, from its first values.
    pub fn learn(apps: &BTreeSet<&[u8]>) -> AppNames {
        let mut buffer = String::new();
        let names: BTreeSet<Vec<u8>> =
            apps.iter().map(|app| AppNames::WithoutIds.apply(app, &mut buffer).to_vec()).collect();
        if apps.len() - names.len() >= MERGED_APPS_MIN { AppNames::WithoutIds } else { AppNames::WithoutSensitiveIds }
    }

    /// Returns the name of an app, which may be written to `buffer`.
    #[inline]
    pub fn apply<'a>(self, app: &'a [u8], buffer: &'a mut String) -> &'a [u8] {
        if self == AppNames::Verbatim || !app.iter().any(|byte| matches!(byte, b'/' | b'@')) {
            return app;
        }
        let Ok(text) = str::from_utf8(app) else { return app };
        if self == AppNames::Section {
            let path = Request::of_target(request_parts(text).map_or(text, |(_, target)| target).as_bytes()).path;
            let end = path.iter().skip(1).position(|byte| *byte == b'/').map_or(path.len(), |end| end + 1);
            return AppNames::WithoutIds.apply(&path[..end], buffer);
        }
        // Other names with a slash, such as `team/service-10230`, are not URLs.
        let is_url = text.contains("://") || request_parts(text).is_some();
        // A label such as `Login ann@example.com` is cleaned too, but a systemd unit such as `getty@tty1.service` is not.
        let is_label = self != AppNames::WithoutQuery && text.contains('@') && text.contains(' ');
        if !is_url && !is_label && !text.split_once('?').is_some_and(|(_, query)| query.contains('=')) {
            return app;
        }
        let url = Url::parse(text);
        buffer.clear();
        url.push_origin(buffer);
        match self {
            AppNames::WithoutIds => url.push_path_without_ids(buffer),
            AppNames::WithoutSensitiveIds if url.has_sensitive_id() => url.push_path_without_ids(buffer),
            _ => url.push_path(buffer),
        }
        buffer.as_bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_detected_app_loses_its_secrets_and_nothing_else() {
        for (app, expected) in [
            ("GET https://bob:hunter2@shop.example/orders/7?key=1", "GET https://shop.example/orders/7"),
            ("/users/ann@example.com/orders/7", "/users/{id}/orders/{id}"),
            ("Login ann@example.com again", "Login {id} again"),
            ("getty@tty1.service", "getty@tty1.service"),
            ("team/service-10230", "team/service-10230"),
        ] {
            assert_eq!(
                AppNames::WithoutSensitiveIds.apply(app.as_bytes(), &mut String::new()),
                expected.as_bytes(),
                "{app}"
            );
        }
    }
}
