//! Takes a raw path or URL apart, and writes it without its credentials, query and IDs.

use super::ids;

/// What stands for an ID in a name.
pub const ID: &str = "{id}";

/// With these schemes, the host is that of the app, and says nothing about the route.
const WEB_SCHEMES: [&str; 4] = ["http", "https", "ws", "wss"];

/// A number of up to this many digits is neither a secret nor a phone number.
pub const SHORT_NUMBER_DIGITS_MAX: usize = 6;

/// A URL, a path or any other text, without credentials, query and fragment.
#[derive(Debug, Clone, Copy, Default)]
pub struct Url<'a> {
    /// The text before the scheme or the first slash: a method, the start of a relative path, or a name that is no path at all.
    pub(super) head: &'a str,
    /// The scheme and the host.
    origin: Option<(&'a str, &'a str)>,
    /// Empty, or begins with a slash.
    pub(super) path: &'a str,
}

impl<'a> Url<'a> {
    /// Reads any text.
    #[inline]
    pub fn parse(text: &'a str) -> Url<'a> {
        if text.starts_with('/') {
            return Url { path: before_query(text), ..Url::default() };
        }
        let (head, rest) = text.split_at(text.find('/').unwrap_or(text.len()));
        if let (Some(head), Some(rest)) =
            (head.strip_suffix(':').filter(|head| !head.contains('?')), after_slashes(head, rest))
        {
            let (head, scheme) = split_last_word(head);
            let rest = after_credentials(rest);
            let (host, path) = rest.split_at(rest.find(['/', '?', '#', ';']).unwrap_or(rest.len()));
            return Url {
                head,
                origin: Some((scheme, host)),
                path: if path.starts_with('/') { before_query(path) } else { "" },
            };
        }
        // Names such as `users#show` and `ready?` have neither a fragment nor a query.
        match head.find(['?', '#', ';']).filter(|at| text[*at..].contains('=') && !is_in_template(text, *at)) {
            Some(query) => Url { head: &head[..query], ..Url::default() },
            None => Url { head, origin: None, path: before_query(rest) },
        }
    }

    /// Returns whether its path has an ID that is more than a short number.
    pub fn has_sensitive_id(&self) -> bool {
        let is_harmless =
            |id: &str| id.len() <= SHORT_NUMBER_DIGITS_MAX && id.bytes().all(|byte| byte.is_ascii_digit());
        self.segments().any(|segment| ids::find(segment).is_some_and(|id| !is_harmless(&segment[id])))
    }

    /// Appends what precedes the path, with the scheme and the host.
    pub fn push_origin(&self, name: &mut String) {
        self.push_head(name);
        if let Some((scheme, host)) = self.origin {
            name.extend([scheme, "://", host]);
        }
    }

    /// Appends the path with its IDs.
    pub fn push_path(&self, name: &mut String) {
        name.extend(self.segments().flat_map(|segment| ["/", segment]));
    }

    /// Appends the path with `{id}` for each ID.
    #[inline]
    pub fn push_path_without_ids(&self, name: &mut String) {
        for segment in self.segments() {
            name.push('/');
            match ids::find(segment) {
                Some(id) if id.len() == segment.len() => name.push_str(ID),
                Some(id) => name.extend([&segment[..id.start], ID, &segment[id.end..]]),
                None => name.push_str(segment),
            }
        }
    }

    /// Appends what precedes the path in the name of a route.
    #[inline]
    pub(super) fn push_route_start(&self, name: &mut String) {
        match self.origin {
            None if self.head.is_empty() => {}
            Some((scheme, _)) if is_web(scheme) => {
                self.push_head(name);
                if self.path.is_empty() {
                    name.push('/');
                }
            }
            _ => self.push_origin(name),
        }
    }

    /// Returns the segments of the path, without their `;parameters`.
    #[inline]
    pub(super) fn segments(&self) -> impl Iterator<Item = &'a str> + Clone {
        let mut rest = self.path;
        std::iter::from_fn(
            #[inline(always)]
            move || {
                let text = rest.get(1..)?;
                let (segment, after) =
                    text.split_at(text.bytes().position(|byte| byte == b'/' || byte == b';').unwrap_or(text.len()));
                if !after.starts_with(';') {
                    rest = after;
                    return Some(segment);
                }
                rest = &after[after.find('/').unwrap_or(after.len())..];
                Some(segment.trim_ascii_end())
            },
        )
    }

    fn push_head(&self, name: &mut String) {
        for word in self.head.split_inclusive(' ') {
            let (word, space) = word.split_at(word.trim_end_matches(' ').len());
            name.extend([if ids::is_address(word.as_bytes()) { ID } else { word }, space]);
        }
    }
}

/// Returns whether a text that should be a template has a scheme, or a query with a value. Some instrumentations report the URL.
pub fn is_raw(text: &str) -> bool {
    let is_word = |text: &str| text.starts_with(|first: char| first.is_ascii_alphanumeric());
    let pair = text.rsplit_once('?').and_then(|(_, query)| query.split_once('='));
    text.contains("://") || pair.is_some_and(|(key, value)| is_word(key) && !key.contains('<') && is_word(value))
}

fn is_web(scheme: &str) -> bool {
    WEB_SCHEMES.iter().any(|web| scheme.eq_ignore_ascii_case(web))
}

/// Skips the slashes after a scheme. Proxies that merge slashes leave only one after `http:`.
fn after_slashes<'a>(head: &str, rest: &'a str) -> Option<&'a str> {
    rest.strip_prefix("//")
        .or_else(|| rest.strip_prefix('/').filter(|_| split_last_word(head).1.strip_suffix(':').is_some_and(is_web)))
}

fn split_last_word(text: &str) -> (&str, &str) {
    text.split_at(text.rfind(' ').map_or(0, |space| space + 1))
}

/// Skips `user:password@` after a scheme. A password may have a slash or a question mark that was not encoded.
fn after_credentials(text: &str) -> &str {
    let authority = &text[..text.bytes().position(|byte| matches!(byte, b'/' | b'?' | b'#')).unwrap_or(text.len())];
    if let Some(at) = authority.rfind('@') {
        return &text[at + 1..];
    }
    let is_password = |(user, rest): (&str, &str)| !user.starts_with('[') && rest.parse::<u16>().is_err();
    match authority.split_once(':').is_some_and(is_password) {
        true => text.split_once('@').map_or(text, |(_, rest)| rest),
        false => text,
    }
}

#[inline]
fn before_query(path: &str) -> &str {
    let is_end = |(at, byte): (usize, u8)| byte == b'#' || (byte == b'?' && !is_in_template(path, at));
    path[..path.bytes().enumerate().position(is_end).unwrap_or(path.len())].trim_ascii_end()
}

/// Returns whether a question mark is a framework's syntax, as in `(?P<pk>…)`, `{id?}`, `:id?/posts` or `/?$`.
///
/// Fields that are not known to hold a template, such as `route` in the native format, often do.
fn is_in_template(text: &str, at: usize) -> bool {
    let (before, after) = text.as_bytes().split_at(at);
    let segment = || before.rsplit(|byte| *byte == b'/').next().unwrap_or_default();
    match (before.last(), &after[1..]) {
        (Some(b'('), [b'P', b'<', ..] | [b'<' | b':' | b'!', ..]) | (_, [b'}' | b')' | b'>', ..] | [b'$']) => true,
        (Some(b')' | b']'), [] | [b'/' | b'(' | b'[' | b'\\', ..]) => true,
        (_, [] | [b'/', ..]) => segment().starts_with(b":"),
        _ => false,
    }
}
