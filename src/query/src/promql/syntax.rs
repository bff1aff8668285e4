//! Hands a query to the parser, after checking what the parser takes for granted.
//!
//! It limits neither the depth of a query nor its regular expressions. It panics at a duration of `1e30` or `inf` seconds, and takes
//! a part of a duration that does not fit 32 bits for zero.

use super::limits::{OPERATORS_MAX, PromqlError, QUERY_BYTES_MAX, SELECTORS_MAX, bad};
use promql_parser::parser::Expr;

/// Any number of so many digits fits 32 bits.
const DURATION_DIGITS_MAX: usize = 9;

/// Reads a query.
pub fn parse(text: &str) -> Result<Expr, PromqlError> {
    check(text)?;
    let parsed = std::panic::catch_unwind(|| promql_parser::parser::parse(text));
    parsed.unwrap_or_else(|_| Err("invalid query".to_owned())).or_else(|why| bad(format!("parse error: {why}")))
}

/// Refuses what the parser must not see.
pub fn check(text: &str) -> Result<(), PromqlError> {
    if text.len() > QUERY_BYTES_MAX {
        return bad(format!(
            "the query is longer than {QUERY_BYTES_MAX} bytes: select apps by prefix, as in app_id=~\"shop-.*\""
        ));
    }
    let code = without_texts(text).to_ascii_lowercase();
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

/// A query with a space for each string and comment, which end where the parser takes them to.
fn without_texts(text: &str) -> String {
    let (mut code, mut letters) = (String::new(), text.chars());
    while let Some(letter) = letters.next() {
        match letter {
            '#' => drop(letters.find(|letter| ['\r', '\n'].contains(letter))),
            '"' | '\'' | '`' => {
                while letters.find(|within| [letter, '\\'].contains(within)) == Some('\\') {
                    letters.next();
                }
            }
            _ => {
                code.push(letter);
                continue;
            }
        }
        code.push(' ');
    }
    code
}
