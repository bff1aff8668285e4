//! The name of a route within an app, and the rules that turn a request's method and path into one.
//!
//! The rules are fixed instead of learned from traffic, so that all nodes, and all attempts of a request, agree on the name.

mod ids;
mod randomness;
mod redaction;
mod templates;
#[cfg(test)]
mod tests;
mod url;

pub use redaction::{CAUSED_BY, MESSAGE_BYTES_MAX, error_group, innermost_cause, redact};
pub use templates::RouteTemplates;
pub use url::Url;

use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::Arc;

/// The longest name of a route, in bytes of UTF-8.
pub const ROUTE_BYTES_MAX: usize = 256;

/// Ends a name that was cut. Without it, a long path would count in a route that really exists, such as `GET /`.
const CUT: &str = "{…}";

/// The most routes that an app has on one UTC day and the day before it, together. Events of further routes count in
/// [`Route::OTHER`]. Large APIs have a few hundred.
pub const ROUTES_MAX: usize = 1000;

/// Longer methods are ignored. The longest registered one, `UPDATEREDIRECTREF`, has 17 letters.
const METHOD_BYTES_MAX: usize = 20;

/// The most routes of an app that may begin with a 404 response. Scanners probe thousands of paths that do not exist.
pub const NOT_FOUND_ROUTES_MAX: usize = 100;

/// The name under which 404 responses count if they have no route, or get no place for it.
pub const UNMATCHED: &str = "(unmatched)";

/// What the text of a request's route is.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum RouteKind {
    /// A raw path or URL, or text of unknown origin.
    #[default]
    Raw,
    /// The framework's own name for the route, which keeps its text.
    Template,
    /// A name that a client has made by these rules. Only users' templates still apply.
    Named,
}

/// `GET /cart/{id}`, or the route alone if the method is unknown: 1 to [`ROUTE_BYTES_MAX`] bytes without control characters.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub struct Route(Arc<str>);

impl Route {
    /// The name under which the events of routes beyond [`ROUTES_MAX`] count.
    pub const OTHER: &'static str = "(other)";

    /// Returns the route with exactly this name, or `None` if the name is not valid.
    pub fn new(name: &str) -> Option<Route> {
        Route::is_valid(name).then(|| Route(name.into()))
    }

    /// Returns the route named [`Route::OTHER`].
    pub fn other() -> Route {
        Route(Route::OTHER.into())
    }

    /// Returns whether `name` can be the name of a route.
    pub fn is_valid(name: &str) -> bool {
        (1..=ROUTE_BYTES_MAX).contains(&name.len()) && !name.bytes().any(|byte| byte.is_ascii_control())
    }

    /// Returns the name.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Replaces `name` by the name of a request's route. It is valid, or empty if `path` is blank.
    ///
    /// `path` is a template, a path or a URL. The origin, the query, the fragment and `;parameters` are removed, and each segment that
    /// looks like an ID becomes `{id}`. An empty or malformed `method` is left out. Applying the rules to a name leaves it unchanged.
    pub fn write_name(method: &str, path: &str, name: &mut String) {
        RouteTemplates::default().write_name(RouteKind::Raw, method, path, name);
    }

    /// Returns the name with its IDs replaced, if it has any.
    ///
    /// A route that a user has written means this name, unless a route of exactly the written name has events. Templates, and the names
    /// that earlier releases have stored, can have what looks like an ID.
    pub fn without_ids(&self) -> Option<Route> {
        let mut name = String::new();
        Route::write_name("", self.as_str(), &mut name);
        Route::new(&name).filter(|replaced| replaced != self)
    }
}

impl RouteTemplates {
    /// Like [`Route::write_name`] for any kind of text, and with these templates. All formats and protocols name their routes here.
    pub fn write_name(&self, kind: RouteKind, method: &str, text: &str, name: &mut String) {
        name.clear();
        let text = text.trim_ascii();
        if text.is_empty() {
            return;
        }
        if text.bytes().fold(false, |any, byte| any | byte.is_ascii_control()) {
            return self.write_name(kind, method, &text.replace(|letter: char| letter.is_ascii_control(), "_"), name);
        }
        push_method(method, name);
        if kind == RouteKind::Template && !url::is_raw(text) {
            name.push_str(text);
        } else {
            let url = Url::parse(text);
            match self.find(&url) {
                None if kind == RouteKind::Named => name.push_str(text),
                None => {
                    url.push_route_start(name);
                    url.push_path_without_ids(name);
                }
                Some(template) => {
                    url.push_route_start(name);
                    name.push_str(template);
                }
            }
        }
        name.truncate(name.trim_ascii_end().len());
        if name.len() > ROUTE_BYTES_MAX {
            // At a slash if there is one: the rest of a segment could look like an ID.
            let end = name.floor_char_boundary(ROUTE_BYTES_MAX - CUT.len());
            name.truncate(name[..end].rfind('/').map_or(end, |slash| slash + 1));
            name.push_str(CUT);
        }
    }
}

/// Appends a valid method in upper case, and a space. `name` is empty.
#[inline]
fn push_method(method: &str, name: &mut String) {
    // Access logs write `-` for a missing value.
    let is_method = || {
        (1..=METHOD_BYTES_MAX).contains(&method.len())
            && !method.starts_with('-')
            && method.bytes().all(|byte| byte.is_ascii_alphabetic() || byte == b'-' || byte == b'_')
    };
    match method {
        // Copying a constant takes no call.
        "GET" => name.push_str("GET "),
        "POST" => name.push_str("POST "),
        _ if is_method() => {
            name.push_str(method);
            name.make_ascii_uppercase();
            name.push(' ');
        }
        _ => {}
    }
}

impl fmt::Display for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl TryFrom<String> for Route {
    type Error = &'static str;
    fn try_from(name: String) -> Result<Route, &'static str> {
        Route::new(&name).ok_or("the route is empty, too long or contains a control character")
    }
}

impl From<Route> for String {
    fn from(route: Route) -> String {
        route.0.as_ref().to_owned()
    }
}
