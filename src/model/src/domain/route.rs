//! The name of a route within an app, and the rules that turn a request's method and path into one.
//!
//! The rules are fixed instead of learned from traffic, so that all nodes, and all attempts of a request, agree on the name.

use serde::{Deserialize, Serialize};
use std::fmt;
use std::sync::Arc;

/// The longest name of a route, in bytes of UTF-8.
pub const ROUTE_BYTES_MAX: usize = 256;

/// The most routes that an app has on one UTC day and the day before it, together. Events of further routes count in
/// [`Route::OTHER`]. Large APIs have a few hundred.
pub const ROUTES_MAX: usize = 1000;

/// Longer methods are ignored. The longest registered one, `UPDATEREDIRECTREF`, has 17 letters.
const METHOD_BYTES_MAX: usize = 20;

/// A hexadecimal segment of at least this length is an ID. Shorter ones may be words, such as `b2b`.
const HEX_BYTES_MIN: usize = 8;

/// Any segment of at least this length is an ID if it contains a digit and is not mostly words. This covers UUIDs, ULIDs and most tokens.
const TOKEN_BYTES_MIN: usize = 20;

/// The longest extension that is kept after an ID, without its dot.
const EXTENSION_BYTES_MAX: usize = 5;

/// The classes of the bytes in a path, as bits. A letter is any byte that is in no other class.
const LETTER: u8 = 1;
const DIGIT: u8 = 2;
const DOT: u8 = 4;
/// May be removed or replaced.
const SPECIAL: u8 = 8;
/// Ends a segment.
const END: u8 = 16;

static CLASSES: [u8; 256] = {
    let mut classes = [LETTER; 256];
    let mut byte = 0;
    while byte < classes.len() {
        classes[byte] = match byte as u8 {
            b'0'..=b'9' => DIGIT,
            b'.' => DOT,
            0..=b' ' | 0x7f | b';' => SPECIAL,
            b'/' | b'?' | b'#' => END,
            _ => LETTER,
        };
        byte += 1;
    }
    classes
};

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
        name.clear();
        let path = path.trim_ascii();
        if path.is_empty() {
            return;
        }
        push_method(method, name);
        let may_change =
            |byte: u8| byte.is_ascii_digit() | byte.is_ascii_control() | matches!(byte, b'?' | b'#' | b':' | b';');
        if let Some(segments) = path.strip_prefix('/') {
            push_segments(segments, name);
        } else if let Some(segments) = after_origin(path) {
            push_segments(segments, name);
        } else if path.bytes().fold(false, |any, byte| any | may_change(byte)) {
            push_template(path, name);
        } else {
            name.push_str(path);
        }
        if name.len() > ROUTE_BYTES_MAX {
            // At a slash if there is one: the rest of a segment could look like an ID.
            let end = name.floor_char_boundary(ROUTE_BYTES_MAX);
            name.truncate(name[..end].rfind('/').map_or(end, |slash| slash + 1));
        }
        name.truncate(name.trim_ascii_end().len());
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

/// Returns what follows the first slash after the host of a usual URL. [`push_template`] gives the same result, but takes much longer.
#[inline]
fn after_origin(url: &str) -> Option<&str> {
    let rest = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"))?;
    let end = rest.bytes().position(|byte| CLASSES[usize::from(byte)] == END)?;
    rest[end..].strip_prefix('/')
}

/// Appends `path` with its IDs replaced. Text without a slash, such as the name of an RPC, is not a path and only loses a query.
fn push_template(path: &str, name: &mut String) {
    let path = path.split_once('?').filter(|(_, query)| query.contains('=')).map_or(path, |(path, _)| path);
    let Some((head, segments)) = path.split_once('/') else { return push_printable(path, name) };
    let (head, segments) = without_origin(head, &segments[..segments.find(['?', '#']).unwrap_or(segments.len())]);
    push_printable(head, name);
    push_segments(segments, name);
}

/// Appends the segments up to a query or a fragment, each after a slash. One pass classifies them, and most need nothing more.
#[inline]
fn push_segments(segments: &str, name: &mut String) {
    let bytes = segments.as_bytes();
    name.push('/');
    // The text before `copied` is in the name. Runs of unchanged segments are copied together.
    let (mut copied, mut start) = (0, 0);
    loop {
        let (mut end, mut classes) = (start, 0);
        while let Some(class) = bytes.get(end).map(|byte| CLASSES[usize::from(*byte)]).filter(|class| *class != END) {
            classes |= class;
            end += 1;
        }
        let is_last = bytes.get(end) != Some(&b'/');
        // A short segment with a letter is an ID only if the letter is in its extension.
        let is_word = classes == LETTER | DIGIT && end - start < HEX_BYTES_MIN;
        if classes & (DIGIT | SPECIAL) != 0 && !is_word {
            name.push_str(&segments[copied..start]);
            copied = end;
            match classes {
                DIGIT => name.push_str("{id}"),
                _ if is_last => push_segment(segments[start..end].trim_ascii_end(), name),
                _ => push_segment(&segments[start..end], name),
            }
        }
        if is_last {
            return name.push_str(&segments[copied..end]);
        }
        start = end + 1;
    }
}

fn push_segment(segment: &str, name: &mut String) {
    let segment = segment.split_once(';').map_or(segment, |(segment, _)| segment.trim_ascii_end());
    let (stem, extension) = split_extension(segment);
    push_printable(if is_id(stem) { "{id}" } else { stem }, name);
    name.push_str(extension);
}

/// Removes the scheme and the host from the text before and after the first slash. A method may precede the scheme.
fn without_origin<'a>(head: &'a str, segments: &'a str) -> (&'a str, &'a str) {
    let (method, scheme) = head.split_at(head.rfind(' ').map_or(0, |space| space + 1));
    if !scheme.eq_ignore_ascii_case("http:") && !scheme.eq_ignore_ascii_case("https:") {
        return (head, segments);
    }
    (method, segments.strip_prefix('/').unwrap_or(segments).split_once('/').map_or("", |(_, segments)| segments))
}

/// Splits a segment before its extension, such as `.json` or `.mp4`.
fn split_extension(segment: &str) -> (&str, &str) {
    let is_extension = |text: &str| {
        text.len() <= EXTENSION_BYTES_MAX
            && text.starts_with(|first: char| first.is_ascii_alphabetic())
            && text.bytes().all(|byte| byte.is_ascii_alphanumeric())
    };
    segment.split_at(segment.rfind('.').filter(|dot| is_extension(&segment[dot + 1..])).unwrap_or(segment.len()))
}

fn is_id(segment: &str) -> bool {
    let digits = segment.bytes().filter(u8::is_ascii_digit).count();
    let is_placeholder = segment.starts_with(['{', ':', '<', '[', '(']);
    let is_hex = || segment.len() >= HEX_BYTES_MIN && segment.bytes().all(|byte| byte.is_ascii_hexdigit());
    let is_token = || segment.len() >= TOKEN_BYTES_MIN && !is_mostly_words(segment);
    digits > 0 && !is_placeholder && (digits == segment.len() || is_hex() || is_token())
}

/// Returns whether words make up more than half of a segment. Counting bytes instead of parts keeps `cs_test_<token>` an ID.
fn is_mostly_words(segment: &str) -> bool {
    // Control characters become underscores in the name.
    let parts = segment.as_bytes().split(|byte| matches!(byte, b'-' | b'_') || byte.is_ascii_control());
    let is_word = |part: &&[u8]| match part {
        [first, rest @ ..] => first.is_ascii_alphabetic() && rest.iter().all(u8::is_ascii_lowercase),
        [] => false,
    };
    2 * parts.filter(is_word).map(<[u8]>::len).sum::<usize>() > segment.len()
}

fn push_printable(text: &str, name: &mut String) {
    if !text.bytes().any(|byte| byte.is_ascii_control()) {
        return name.push_str(text);
    }
    // One byte for one, so that no segment grows into an ID.
    name.extend(text.chars().map(|letter| if letter.is_ascii_control() { '_' } else { letter }));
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

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn name(method: &str, path: &str) -> String {
        let mut name = "left over".to_owned();
        Route::write_name(method, path, &mut name);
        name
    }

    #[test]
    fn ids_become_placeholders_and_templates_stay() {
        for (method, path, expected) in [
            ("GET", "/cart", "GET /cart"),
            ("get", "/cart/77/items/3", "GET /cart/{id}/items/{id}"),
            ("", "/cart/77?coupon=5#top", "/cart/{id}"),
            ("", "/users/123e4567-e89b-12d3-a456-426614174000/", "/users/{id}/"),
            ("", "/commits/7cac122f", "/commits/{id}"),
            ("", "/orders/01ARZ3NDEKTSV4RRFFQ69G5FAV", "/orders/{id}"),
            ("", "/api/v2/b2b/oauth2/recommendation-settings", "/api/v2/b2b/oauth2/recommendation-settings"),
            ("", "/users/:id/{shipping_address_line_2}/<int:page>", "/users/:id/{shipping_address_line_2}/<int:page>"),
            ("POST", "https://shop.example:8443/cart/7?x=/y", "POST /cart/{id}"),
            ("", "http://shop.example?x=/y", "/"),
            ("", "GET /cart/7", "GET /cart/{id}"),
            ("", "shop.v1.Cart/AddItem", "shop.v1.Cart/AddItem"),
            ("", "job 7?", "job 7?"),
            ("", "search?q=a/b", "search"),
            ("", "GET HTTPS://Shop.example/cart/7", "GET /cart/{id}"),
            ("", "/cart;jsessionid=abc/7;v=2", "/cart/{id}"),
            ("", "/users/1.json/7.mp4/v1.2", "/users/{id}.json/{id}.mp4/v1.2"),
            (
                "",
                "/oauth2-authorization-server/3ds_authentication_callback",
                "/oauth2-authorization-server/3ds_authentication_callback",
            ),
            ("", "/sessions/cs_test_a1B2c3D4e5F6g7H8", "/sessions/{id}"),
            ("not a method", " /a\nb ", "/a_b"),
            ("-", "/cart", "/cart"),
            ("GET", "  ", ""),
        ] {
            assert_eq!(name(method, path), expected, "{method} {path}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn one_pass_gives_what_each_segment_gives_alone(path in "(/?([a-g{ ;.\u{1}\u{e9}-]|[0-9]{1,4}|[.]js)){0,40}([?#].{0,5})?") {
            let mut expected = String::new();
            for segment in path.split(['?', '#']).next().unwrap().trim_ascii_end().split('/') {
                expected.push('/');
                push_segment(segment, &mut expected);
            }
            let mut name = String::new();
            push_segments(&path, &mut name);
            prop_assert_eq!(name, expected);
        }
    }

    proptest! {
        #[test]
        fn every_name_is_valid_and_stays_as_it_is(method in "[a-zA-Z ]{0,4}", path in "([/a-g0-9?#{ =;._\u{1}\u{e9}-]|http:/|words){0,300}") {
            let first = name(&method, &path);
            prop_assert!(first.is_empty() || Route::is_valid(&first), "{first:?}");
            prop_assert_eq!(name("", &first), first);
        }
    }
}
