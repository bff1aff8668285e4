//! Removes the input that databases, validators and parsers repeat in their errors.
//!
//! A value can be any text, so only what is around it shows what it is. Libraries also quote the names of columns, constraints and fields,
//! which a reader needs. A quoted text is therefore removed only where values stand: after a colon or a word such as `value`, before words
//! such as `is not valid`, or in a statement of SQL.

use super::quote::{QUOTES, Quote};
use super::secrets::{self, SECRET};
use super::{ends_with_any, is_any, is_word_byte, run, starts_with};

/// What stands for a value.
const VALUE: &str = "?";

/// The text before a value without quotes, and the texts that can end that value. If none of them follows, the rest is removed.
const FORMS: [(&str, &[&str]); 16] = [
    // PostgreSQL, SQL Server and MongoDB.
    ("row contains ", &[]),
    ("LINE 1: ", &["\n"]),
    ("key value is ", &[]),
    ("dup key: ", &[]),
    // MySQL and Doctrine.
    ("IDENTIFIED BY ", &[]),
    ("with params [", &["]:"]),
    // Ruby's JSON parser.
    ("token at ", &[]),
    // Pydantic, jsonschema and dateutil.
    ("input_value=", &[", input_type="]),
    ("On instance", &[]),
    ("string format: ", &["\n"]),
    // Spring, Jackson and Java's own parsers.
    ("rejected value [", &["]; "]),
    ("value [", &["]"]),
    ("Source: (", &["; line: "]),
    ("UUID string: ", &["\n"]),
    ("enum constant ", &["\n"]),
    // A private key, which may be cut off before its end marker.
    ("-----BEGIN", &[]),
];

/// What follows the values in PostgreSQL's `Key (name)=(value)`.
const AFTER_KEY: [&str; 3] = [") already exists", ") is ", ") conflicts with"];

/// The values of V8, which only the end of the message identifies.
const ENCLOSED: [(&str, &str); 2] = [("', ", " is not valid JSON"), ("Cannot convert ", " to a BigInt")];

/// A quoted text after one of these words is a value.
const BEFORE_VALUE: [&str; 18] = [
    "converting",
    "data",
    "entry",
    "found",
    "got",
    "input",
    "literal",
    "near",
    "parse",
    "parsing",
    "received",
    "string",
    "text",
    "time",
    "token",
    "value",
    "values",
    "was",
];

/// So is one before these texts.
const AFTER_VALUE: [&str; 9] = [
    " is not a valid",
    " is not valid",
    " is not one of",
    " is not of type",
    " is not a '",
    " is too ",
    " does not match",
    " value must ",
    " value has ",
];

/// A quoted text after a word with one of these endings is a name or a message, even after a colon or in a statement.
const BEFORE_NAME: [&str; 33] = [
    "argument",
    "arguments",
    "cause",
    "code",
    "column",
    "constraint",
    "desc",
    "description",
    "detail",
    "details",
    "error",
    "errors",
    "exception",
    "expected",
    "failed",
    "field",
    "fields",
    "host",
    "index",
    "message",
    "method",
    "module",
    "msg",
    "path",
    "property",
    "reading",
    "reason",
    "relation",
    "status",
    "table",
    "title",
    "type",
    "violation",
];

/// The longest text between a name and its value, as in `\": [`.
const SEPARATOR_BYTES_MAX: usize = 5;

/// Python quotes the types of operands.
const TYPE_NAMES: [&str; 8] = ["NoneType", "bool", "bytes", "dict", "float", "int", "list", "str"];

/// How much of a statement has been seen.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Sql {
    None,
    Verb,
    Statement,
    /// It follows `SQL: `, where Laravel inserts the values without quotes.
    Unquoted,
}

struct Scanner<'t, 'o> {
    text: &'t str,
    out: &'o mut String,
    /// The text before this position has been written or removed.
    written: usize,
    /// The last word, and its end.
    word: (&'t str, usize),
    /// For each kind of quote, the end of the last quoted text that has stayed.
    quoted_until: [usize; QUOTES.len()],
    sql: Sql,
    /// Such a command has its password right after `-p`.
    is_mysql_command: bool,
}

/// Appends a text without its values and secrets.
pub fn remove(text: &str, out: &mut String) {
    let enclosed = ENCLOSED.iter().find_map(|(before, after)| {
        let start = text.strip_suffix(after)?.find(before)? + before.len();
        Some((start, after))
    });
    let text = enclosed.map_or(text, |(start, _)| &text[..start]);
    let mut scanner = Scanner {
        text,
        out,
        written: 0,
        word: ("", 0),
        quoted_until: [0; QUOTES.len()],
        sql: Sql::None,
        is_mysql_command: false,
    };
    let mut at = 0;
    while let Some(byte) = text.as_bytes().get(at) {
        at = match byte {
            _ if is_word_byte(*byte) => scanner.after_word(at),
            b')' if text[at..].starts_with(")=(") => scanner.remove_until(at + ")=(".len(), &AFTER_KEY),
            // The last one is the first byte of a curly quote.
            b'"' | b'\'' | b'`' | b'\\' | 0xe2 => scanner.after_quote(at),
            _ => at + 1,
        };
    }
    scanner.out.push_str(&text[scanner.written..]);
    if let Some((_, after)) = enclosed {
        out.extend([VALUE, after]);
    }
}

/// Each method that takes the start of an item returns the position at which the scan continues.
impl Scanner<'_, '_> {
    fn after_word(&mut self, start: usize) -> usize {
        let rest = &self.text[start..];
        let word = run(rest, is_word_byte);
        let end = start + word.len();
        self.word = (word, end);
        // A shorter word is neither a keyword nor the name of a secret, apart from these two.
        if word.len() < "key".len() && !matches!(word, "On" | "-u") {
            return end;
        }
        if let Some((opening, endings)) = FORMS.iter().find(|(opening, _)| starts_with(rest, opening)) {
            return match *opening {
                "-----BEGIN" => self.replace(start, self.text.len(), SECRET),
                _ => self.remove_until(start + opening.len(), endings),
            };
        }
        if let Some((from, to)) = secrets::after(word, &self.text[end..]) {
            return self.replace(end + from, end + to, SECRET);
        }
        self.is_mysql_command |= word.starts_with("mysql");
        if self.is_mysql_command && word.starts_with("-p") {
            return self.replace(
                start + "-p".len(),
                start + run(rest, |byte| byte != b' ' && byte != b'\n').len(),
                SECRET,
            );
        }
        if self.ends_with_values(start, word) { self.replace(end + 1, self.text.len(), " ?") } else { end }
    }

    /// Follows a statement, and returns whether all that comes after this word and the next byte is its values.
    fn ends_with_values(&mut self, start: usize, word: &str) -> bool {
        let rest = &self.text[start + word.len()..];
        if rest.starts_with(": ") {
            let is_detail = self.sql >= Sql::Statement || self.text[..start].ends_with(['\n', '[']);
            if word == "SQL" {
                self.sql = Sql::Unquoted;
            }
            return is_detail && is_any(word, &["params", "parameters", "args", "bindings"]);
        }
        match self.sql {
            Sql::None if is_any(word, &["select", "insert", "update", "delete"]) => self.sql = Sql::Verb,
            Sql::Verb if is_any(word, &["from", "into", "set"]) => self.sql = Sql::Statement,
            Sql::Unquoted => return rest.starts_with(' ') && is_any(word, &["set", "values", "where"]),
            _ => {}
        }
        false
    }

    fn after_quote(&mut self, start: usize) -> usize {
        let rest = &self.text[start..];
        let Some(quote) = Quote::at(rest) else { return start + 1 };
        let (opening, closing) = QUOTES[quote.0];
        // An apostrophe follows a word. A single letter can be the prefix of a literal, as in `b'…'` and `N'…'`.
        let is_apostrophe = self.word.1 == start && !matches!(self.word.0, "" | "b" | "u" | "N" | "E");
        // Spring quotes the JSON of a response without escaping it.
        let is_document = rest[opening.len()..].starts_with("{\"");
        if is_apostrophe || is_document || start < self.quoted_until[quote.0] {
            return start + opening.len();
        }
        let (quoted, after) = rest.split_at(quote.length(rest));
        let content = &quoted[opening.len()..];
        if self.is_value(start, quote, content.strip_suffix(closing).unwrap_or(content), after) {
            return self.replace(start, start + quoted.len(), VALUE);
        }
        // It may be a message with values of its own.
        self.quoted_until[quote.0] = start + quoted.len();
        start + opening.len()
    }

    fn is_value(&self, start: usize, quote: Quote, content: &str, after: &str) -> bool {
        let (word, word_end) = self.word;
        // A word that is further away says nothing about the text.
        let (word, between) = match &self.text[word_end..start] {
            between if between.len() <= SEPARATOR_BYTES_MAX => (word, between),
            _ => ("", if self.text[..start].trim_end().ends_with([':', '=']) { ":" } else { " " }),
        };
        let is_location = content.starts_with('/') || is_url(content);
        let is_key = after.starts_with(':') && between.contains(['{', ',']);
        // Validators list the messages of each field, as in `'email': ['must be an address']`, and clients quote those of servers.
        let words_min = if between.ends_with('[') { 2 } else { 3 };
        let mut lower_case_words = content.split(' ').filter(|word| word.starts_with(char::is_lowercase));
        let is_message = self.sql < Sql::Statement
            && between.contains([':', '=', '['])
            && lower_case_words.nth(words_min - 1).is_some();
        let is_constant =
            content.contains('_') && content.bytes().all(|byte| byte.is_ascii_uppercase() || byte == b'_');
        if content.len() <= 1 || is_location || is_key || is_message || is_constant || TYPE_NAMES.contains(&content) {
            return false;
        }
        if AFTER_VALUE.iter().any(|text| starts_with(after, text)) {
            return true;
        }
        let is_adjacent = !between.contains([',', ';', ')']);
        if is_adjacent && (ends_with_any(word, &BEFORE_NAME) || (word.eq_ignore_ascii_case("key") && between == " ")) {
            return word.ends_with("KeyError") && is_personal_name(content);
        }
        (between.is_empty() && !word.is_empty())
            || between.contains([':', '='])
            // It follows a value in a list.
            || (word.is_empty() && between == ", ")
            || (is_adjacent && is_any(word, &BEFORE_VALUE))
            || (self.sql >= Sql::Statement && QUOTES[quote.0].0.ends_with('\''))
            // Mongoose has the value in parentheses after the name.
            || (self.sql < Sql::Statement && between == "` (")
            || is_personal_name(content)
    }

    /// Removes a value that ends before the first of some texts.
    fn remove_until(&mut self, start: usize, endings: &[&str]) -> usize {
        let rest = &self.text[start..];
        let Some(first) = endings.first().and_then(|ending| ending.chars().next()) else {
            return self.replace(start, self.text.len(), VALUE);
        };
        // The end of its line is lost once a message has been redacted.
        if first == '\n' && rest.starts_with("? ") {
            return start;
        }
        let mut candidates = rest.match_indices(first).map(|(at, _)| at);
        let length = candidates.find(|at| endings.iter().any(|ending| rest[*at..].starts_with(ending)));
        self.replace(start, start + length.unwrap_or(rest.len()), VALUE)
    }

    fn replace(&mut self, start: usize, end: usize, placeholder: &str) -> usize {
        self.out.push_str(&self.text[self.written..start]);
        self.out.push_str(if self.out.ends_with(' ') { placeholder.trim_start() } else { placeholder });
        self.written = end;
        self.word = ("", end);
        end
    }
}

/// The rules for URLs remove their credentials, queries and IDs.
fn is_url(text: &str) -> bool {
    text[run(text, |byte| byte.is_ascii_alphanumeric() || byte == b'+').len()..].starts_with("://")
}

/// Returns whether a text has two or three words that all begin with a capital.
fn is_personal_name(text: &str) -> bool {
    let is_capitalized = |word: &str| {
        let mut letters = word.chars();
        letters.next().is_some_and(char::is_uppercase)
            && letters.all(|letter| letter.is_alphabetic() || "'-.".contains(letter))
            && word.contains(char::is_lowercase)
    };
    let mut words = 0;
    text.split(' ').all(|word| {
        words += 1;
        words <= 3 && is_capitalized(word)
    }) && words >= 2
}
