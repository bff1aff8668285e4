//! What one line shows without any layout: its syntax, its fields, and whether it mentions a request.

use crate::cells::number::has_unit;
use crate::cells::time::looks_like_time;
use crate::charset::text;
use crate::columns::{Role, role_of};
use crate::formats::logs::sentence::{self, Form, METHODS};
use crate::formats::logs::{self, Family, Fields, bare, is_seconds};
use crate::formats::objects;
use crate::json::scalar;
use crate::optional::request_parts;
use std::net::IpAddr;

/// The fields of a line.
pub struct Outline<'a> {
    line: &'a [u8],
    pub family: Family,
    /// Names and values. In an access log, these are the words from the timestamp on, and have no names.
    fields: Vec<(String, String)>,
    /// Set for a request in free text.
    sentence: Option<(Form, Box<Fields<'a>>)>,
}

/// A request that a line mentions.
pub struct Mention {
    pub kind: Kind,
    /// Without the query.
    pub path: String,
    pub status: Option<u16>,
    pub service: Option<String>,
    /// The first field and the message of a structured line. They stay the same when a deploy renames other fields.
    pub statement: Option<[String; 2]>,
}

/// What the lines of one program have in common.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Kind {
    pub family: Family,
    /// The name of the field with the response time.
    pub duration: Option<String>,
    /// The number of words in an access log.
    words: usize,
    form: Option<Form>,
    /// Whether the field of the route has a whole URL.
    pub has_url: bool,
}

impl Mention {
    pub fn has_failed(&self) -> bool {
        self.status >= Some(500)
    }

    /// Returns whether two mentions can have the same path. Paths are compared from the end, because a proxy may remove the first segments.
    /// A parameter matches any segment, because an app may log the template of its route. For example, `/api/cart/7` matches `/cart/:id`.
    pub fn has_path_of(&self, other: &Mention) -> bool {
        let is_parameter = |segment: &str| segment.starts_with([':', '{', '<']);
        let [own, others] = [self, other].map(|mention| mention.path.strip_prefix('/').unwrap_or_default().rsplit('/'));
        own.zip(others).all(|(own, other)| own == other || is_parameter(own) || is_parameter(other))
    }
}

impl Kind {
    /// Returns false for free text without a duration.
    pub fn may_be_timed(&self) -> bool {
        self.family != Family::Words || self.duration.is_some() || self.words > 0
    }
}

impl<'a> Outline<'a> {
    /// Returns the outline of a line, or `None` if the line has no path. Such lines are ruled out quickly.
    pub fn of(line: &'a [u8]) -> Option<Outline<'a>> {
        let starts_path = |at: usize| line[..at].last().is_some_and(|before| b"\" \t=:\\".contains(before));
        let has = |word: &str| memchr::memmem::find(line, word.as_bytes()).is_some();
        if !memchr::memchr_iter(b'/', line).any(starts_path)
            && !["Completed ", "] Sent ", "] Chunked "].into_iter().any(has)
        {
            return None;
        }
        let mut fields = Vec::new();
        let family = if line.trim_ascii_start().starts_with(b"{") {
            let mut add = |name: &str, value: &str| fields.push((name.to_owned(), scalar(value).into_owned()));
            objects::for_each_field(line, &mut add).then_some(Family::Json)?
        } else {
            logs::for_each_field(line, |name, value| fields.push((text(name).into_owned(), text(value).into_owned())))
        };
        let has_request_field =
            || fields.iter().any(|(name, value)| value.starts_with('"') || role_of(name) == Some(Role::Route));
        let mut words = Fields::new(line);
        match (family != Family::Json && !has_request_field()).then(|| sentence::split(&mut words)).flatten() {
            // A Lambda function that logs its own requests also gets a `REPORT` line for each, which must not count as another request.
            Some(Form::Report) => None,
            Some(form) => Some(Outline {
                line,
                family: Family::Words,
                fields: Vec::new(),
                sentence: Some((form, Box::new(words))),
            }),
            None => Some(Outline { line, family, fields, sentence: None }),
        }
    }

    pub fn has(&self, name: &str) -> bool {
        !name.is_empty() && self.fields.iter().any(|(known, _)| known.eq_ignore_ascii_case(name))
    }

    /// Returns the request of a line that has a path, and a status or a response time.
    pub fn mention(&self) -> Option<Mention> {
        if let Some((form, words)) = &self.sentence {
            let kind = Kind {
                family: self.family,
                duration: Some("duration".to_owned()),
                words: 0,
                form: Some(*form),
                has_url: false,
            };
            let [path, code] = [sentence::PATH, sentence::STATUS].map(|number| text(words.get(number)));
            return Some(Mention { kind, path: path_of(&path), status: status(&code), service: None, statement: None });
        }
        if self.family == Family::Words {
            let (path, status) = request_in(&text(self.line))?;
            let kind =
                Kind { family: self.family, duration: None, words: self.fields.len(), form: None, has_url: false };
            return Some(Mention { kind, path, status: Some(status), service: None, statement: None });
        }
        let find = |role: Role, fits: fn(&str) -> bool| {
            self.fields.iter().find(|(name, value)| fits(value) && role_of(name) == Some(role))
        };
        let (_, request) = find(Role::Route, |value| request_parts(value).is_some())?;
        let status = find(Role::Status, |value| status(value).is_some()).and_then(|(_, value)| status(value));
        let duration = find(Role::Duration, is_duration).map(|(name, _)| name.clone());
        let message = find(Role::Message, |_| true).map(|(_, message)| message.clone()).unwrap_or_default();
        (status.is_some() || duration.is_some()).then_some(Mention {
            kind: Kind { family: self.family, duration, words: 0, form: None, has_url: request.starts_with("http") },
            path: path_of(request_parts(request)?.1),
            status,
            service: find(Role::Service, |_| true).map(|(_, name)| name.clone()),
            statement: Some([self.fields[0].0.clone(), message]),
        })
    }

    /// Returns the line's time as the second within its 15-minute window. That number is the same in all time zones.
    pub fn second(&self) -> Option<u64> {
        let is_clock = |text: &&[u8]| matches!(text, [b':', b'0'..=b'5', b'0'..=b'9', b':', b'0'..=b'5', b'0'..=b'9', after] if *after != b':');
        let number = |digits: &[u8]| text(digits).parse::<u64>().ok();
        let unix = self
            .fields
            .iter()
            .find_map(|(_, value)| number(value.as_bytes().get(..10)?).filter(|_| looks_like_time(value)));
        let clock = self
            .line
            .windows(7)
            .find(is_clock)
            .and_then(|clock| Some(60 * number(&clock[1..3])? + number(&clock[4..6])?));
        clock.or(unix).map(|second| second % QUARTER_SECONDS)
    }

    /// Returns the line with each value replaced by a fixed value of the same type.
    pub fn typical(&self) -> String {
        if let Some((form, words)) = &self.sentence {
            let request = match form {
                Form::Report | Form::Completed => "Completed",
                Form::Url => "GET http://a/ HTTP/2",
                Form::Path => "GET /",
            };
            return format!("{} {request} 200 1ms", typical(&text(words.get(sentence::TIME))));
        }
        let field = |(name, value): &(String, String)| match self.family {
            Family::Json => format!("{}:\"{}\"", serde_json::Value::from(name.as_str()), typical(value)),
            Family::Logfmt => format!("{name}=\"{}\"", typical(value)),
            Family::Ltsv => format!("{name}:{}", typical(value)),
            Family::Words => typical_word(value),
        };
        let fields: Vec<String> = self.fields.iter().map(field).collect();
        match self.family {
            Family::Json => format!("{{{}}}", fields.join(",")),
            Family::Ltsv => fields.join("\t"),
            Family::Logfmt | Family::Words => fields.join(" "),
        }
    }
}

/// The period of [`Outline::second`].
pub const QUARTER_SECONDS: u64 = 900;

fn status(text: &str) -> Option<u16> {
    text.parse().ok().filter(|status| text.len() == 3 && (100..600).contains(status))
}

fn is_duration(value: &str) -> bool {
    matches!(typical(value), "0" | "1" | "200" | "0.1" | "0.001" | "1ms")
}

fn path_of(target: &str) -> String {
    text(logs::Request::of_target(target.as_bytes()).path).into_owned()
}

/// Finds a method and a path that a status follows, or that end a line with a status.
fn request_in(line: &str) -> Option<(String, u16)> {
    let words: Vec<&str> = line.split([' ', '\t', '"', '|']).filter(|word| !matches!(*word, "" | "-")).collect();
    let at = words.windows(2).position(|pair| METHODS.contains(&pair[0]) && pair[1].starts_with('/'))?;
    let status = match words[at + 2..].iter().find(|word| !word.starts_with("HTTP/")) {
        // A failure must not pass as a message, however it is worded.
        Some(next) => status(next)
            .or_else(|| words[at + 2..].iter().take(3).find_map(|word| status(word)).filter(|status| *status >= 500)),
        None => words[..at].iter().find_map(|word| status(word)),
    };
    Some((path_of(words[at + 1]), status?))
}

/// Returns a fixed value that detection treats in the same way as `value`.
fn typical(value: &str) -> &'static str {
    if let Some((method, _)) = request_parts(value) {
        return match method {
            "" if value.starts_with("http") => "http://a/",
            "" => "/",
            _ => "GET /",
        };
    }
    let is_number = value.starts_with(|first: char| first.is_ascii_digit()) && value.parse::<f64>().is_ok();
    match value {
        "" => "",
        "-" => "-",
        "0" => "0",
        _ if status(value).is_some() => "200",
        // Only a Unix time or a duration in nanoseconds has so many digits.
        _ if is_number && value.bytes().take_while(u8::is_ascii_digit).count() >= 10 => "1795378503",
        _ if is_number && value.bytes().all(|byte| byte.is_ascii_digit()) => "1",
        _ if is_number && is_seconds(value) => "0.001",
        _ if is_number => "0.1",
        _ if value.parse::<IpAddr>().is_ok() => "192.0.2.1",
        _ if value.contains(':') && looks_like_time(value) => "2026-11-22T20:15:03Z",
        _ if value.starts_with(|first: char| first.is_ascii_digit()) && has_unit(value) => "1ms",
        _ => "a",
    }
}

fn typical_word(word: &str) -> String {
    let inner = |word: &str| typical(&text(bare(word.as_bytes())));
    match (word.as_bytes(), word.split_once('=')) {
        ([b'"', ..], _) if inner(word) == "GET /" => "\"GET /\"".to_owned(),
        // Clients choose the text of quoted headers.
        ([b'"', ..], _) => "\"a\"".to_owned(),
        ([b'[', ..], _) => format!("[{}]", inner(word)),
        (_, Some((key, value))) => format!("{key}={}", inner(value)),
        (b"ms" | b"s", _) => word.to_owned(),
        _ => inner(word).to_owned(),
    }
}
