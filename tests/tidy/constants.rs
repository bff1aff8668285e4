//! Generates the manual's limits and lists of names from the constants that `constants.txt` names.
//!
//! The constants are read from the source text, because most of them are private to their crates.

use super::sources;
use std::path::Path;

/// The words after a number that say in which unit the manual gives it.
const UNITS: [(&str, u64); 3] = [(" KiB", 1 << 10), (" MiB", 1 << 20), (" million", 1_000_000)];

#[test]
fn the_manual_has_the_values_of_the_constants() {
    let sources = sources();
    let is_updating = std::env::var_os("UPDATE").is_some();
    let mut stale = Vec::new();
    for line in include_str!("constants.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
        let (page, phrase) = line.split_once(": ").unwrap();
        let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("docs").join(page);
        let written = std::fs::read_to_string(&path).unwrap();
        let generated = fill(&written, phrase, &sources);
        if generated == written {
            continue;
        }
        if is_updating {
            std::fs::write(&path, generated).unwrap();
        } else {
            stale.push(line);
        }
    }
    assert!(stale.is_empty(), "run the tests with UPDATE=1 to rewrite {stale:#?}");
}

/// Returns the page with the current values where `phrase` has its constants.
fn fill(page: &str, phrase: &str, sources: &[(String, String)]) -> String {
    let mut parts = phrase.split(['{', '}']);
    let start = parts.next().unwrap();
    assert_eq!(page.matches(start).count(), 1, "the start of this phrase must be on its page once: {phrase}");
    let (before, mut rest) = page.split_once(start).unwrap();
    let mut filled = format!("{before}{start}");
    while let (Some(constant), Some(words)) = (parts.next(), parts.next()) {
        let (old, after) = rest.split_once(words).unwrap_or_default();
        assert!(!old.is_empty() && !old.contains(['\n', '|']), "the page has other words than this phrase: {phrase}");
        let expression = expression(constant, sources);
        filled += &if expression.contains('"') { names(expression) } else { number(expression, words) };
        filled += words;
        rest = after;
    }
    filled + rest
}

/// The source text of the value of a constant, which is named by the end of its file's path and its own name.
fn expression<'a>(constant: &str, sources: &'a [(String, String)]) -> &'a str {
    let (file, name) = constant.split_once(' ').unwrap();
    let declaration = format!("const {name}: ");
    let texts = sources.iter().filter(|(path, _)| path.ends_with(&format!("/{file}")));
    let found: Vec<&str> = texts.filter_map(|(_, text)| Some(text.split_once(&declaration)?.1)).collect();
    assert_eq!(found.len(), 1, "one file must define {constant}");
    let (_, value) = found[0].split_once('=').unwrap();
    value.split_once(';').unwrap().0.trim()
}

/// Writes an array of strings as "`a`, `b` or `c`".
fn names(expression: &str) -> String {
    let names: Vec<String> = expression.split('"').skip(1).step_by(2).map(|name| format!("`{name}`")).collect();
    let (last, others) = names.split_last().unwrap();
    format!("{} or {last}", others.join(", "))
}

/// Writes a value such as `16 * 1024` or `4 << 20` in the unit with which `words` begin, and with commas.
fn number(expression: &str, words: &str) -> String {
    let integer =
        |text: &str| text.replace('_', "").parse::<u64>().unwrap_or_else(|_| panic!("cannot evaluate {expression}"));
    let value: u64 = match expression.split_once(" << ") {
        Some((base, bits)) => integer(base) << integer(bits),
        None => expression.split(" * ").map(integer).product(),
    };
    let unit = UNITS.iter().find(|(name, _)| words.starts_with(name)).map_or(1, |(_, unit)| *unit);
    assert!(value.is_multiple_of(unit), "give {expression} in a smaller unit than that of {words:?}");
    with_commas(value / unit)
}

fn with_commas(value: u64) -> String {
    if value < 1000 { value.to_string() } else { format!("{},{:03}", with_commas(value / 1000), value % 1000) }
}
