//! Hands a query to the parser, after checking what the parser takes for granted.
//!
//! It limits neither the depth of a query nor its regular expressions. It panics at a duration of `1e30` or `inf` seconds, and takes
//! a part of a duration that does not fit 32 bits for zero.

use super::limits::{OPERATORS_MAX, PromqlError, QUERY_BYTES_MAX, REGEX_COST_MAX, SELECTORS_MAX, bad};
use super::regex_cost;
use promql_parser::parser::Expr;
use promql_parser::util::unquote_string;

/// Any number of so many digits fits 32 bits.
const DURATION_DIGITS_MAX: usize = 9;

/// A compiled regular expression takes up to this much memory for each microsecond of its cost, and this much for its cache.
const REGEX_BYTES_PER_COST: usize = 80;
const REGEX_CACHE_BYTES: usize = 2 << 20;

/// Reads a query.
pub fn parse(text: &str) -> Result<Expr, PromqlError> {
    check(text)?;
    let parsed = std::panic::catch_unwind(|| promql_parser::parser::parse(text));
    parsed.unwrap_or_else(|_| Err("invalid query".to_owned())).or_else(|why| bad(format!("parse error: {why}")))
}

/// Rejects what the parser must not see.
pub fn check(text: &str) -> Result<(), PromqlError> {
    if text.len() > QUERY_BYTES_MAX {
        return bad(format!(
            "the query is longer than {QUERY_BYTES_MAX} bytes: select apps by prefix, as in app_id=~\"shop-.*\""
        ));
    }
    let code = split(text).code.to_ascii_lowercase();
    let words = code.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
    let operators = words.filter(|word| ["and", "or", "unless", "atan2"].contains(word)).count()
        + code.matches(['(', '[', '+', '-', '*', '/', '%', '^', '<', '>']).count()
        + code.matches("==").count()
        + code.matches("!=").count();
    if operators > OPERATORS_MAX {
        return bad(format!(
            "the query has more than {OPERATORS_MAX} operators and parentheses: split it into several queries"
        ));
    }
    if code.matches('~').count() > SELECTORS_MAX {
        return bad(format!(
            "the query has more than {SELECTORS_MAX} regular expressions: split it into several queries"
        ));
    }
    check_regexes([text])?;
    let mut durations = code.match_indices(['[', ':']).chain(code.match_indices("offset"));
    match durations.any(|(place, before)| is_too_long(&code[place + before.len()..])) {
        true => bad("a duration is too long or has an unsupported format: use a duration such as 90m or 30d"),
        false => Ok(()),
    }
}

/// Whether this begins with a duration that the parser cannot take.
fn is_too_long(code: &str) -> bool {
    let code = code.trim_start_matches(|letter: char| letter.is_whitespace() || letter == '+' || letter == '-');
    let word = code.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '.').next().unwrap_or_default();
    let has_exponent = !word.starts_with(|letter: char| letter.is_ascii_alphabetic()) && word.contains(['e', 'x']);
    let mut numbers = word.split(|letter: char| !letter.is_ascii_digit());
    has_exponent || ["inf", "nan"].contains(&word) || numbers.any(|digits| digits.len() > DURATION_DIGITS_MAX)
}

/// Checks that the regular expressions of all these queries or selectors are cheap enough to compile. Returns the memory that they
/// need.
pub fn check_regexes<'a>(texts: impl IntoIterator<Item = &'a str>) -> Result<usize, PromqlError> {
    let mut cost: u64 = 0;
    let mut count = 0;
    // The parser reports invalid strings, before it compiles them.
    for regex in texts.into_iter().flat_map(|text| split(text).regexes).flat_map(unquote_string) {
        let Some(own) = regex_cost::estimate(&regex) else {
            return bad(format!("parse error: illegal regex for {regex}"));
        };
        cost = cost.saturating_add(own);
        count += 1;
    }
    if cost > REGEX_COST_MAX {
        return bad(
            "the regular expressions are too expensive to compile: use smaller repetition counts, and ASCII classes \
             such as [a-zA-Z0-9_] instead of \\w, \\p{...} or Unicode classes with (?i)",
        );
    }
    Ok(cost as usize * REGEX_BYTES_PER_COST + count * REGEX_CACHE_BYTES)
}

/// A query, split where the parser would split it.
struct Parts<'a> {
    /// The query with a space for each string and comment.
    code: String,
    /// The strings after `=~` and `!~`, with their quotes.
    regexes: Vec<&'a str>,
}

fn split(text: &str) -> Parts<'_> {
    let mut parts = Parts { code: String::new(), regexes: Vec::new() };
    let mut letters = text.chars();
    let mut follows_tilde = false;
    loop {
        let rest = letters.as_str();
        let Some(letter) = letters.next() else { return parts };
        match letter {
            '#' => drop(letters.find(|letter| ['\r', '\n'].contains(letter))),
            '"' | '\'' | '`' => {
                while letters.find(|within| [letter, '\\'].contains(within)) == Some('\\') {
                    letters.next();
                }
                if std::mem::take(&mut follows_tilde) {
                    parts.regexes.push(&rest[..rest.len() - letters.as_str().len()]);
                }
            }
            _ => {
                follows_tilde |= letter == '~';
                parts.code.push(letter);
                continue;
            }
        }
        parts.code.push(' ');
    }
}
