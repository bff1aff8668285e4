//! What commands need of the process that they run in: stderr, variables, cores, and the shell that started it.

use crate::escape::{escaped_lines, needs_escape};
use crate::wrap::wrap_words;
use std::fmt::Display;
use std::io::Write as _;

/// Names the variable for clap, unless it is set to an empty text, which counts as not set.
pub fn unless_empty(variable: &'static str) -> Option<&'static str> {
    std::env::var_os(variable).is_none_or(|value| !value.is_empty()).then_some(variable)
}

/// Prints a message to stderr. On a terminal, long lines are wrapped at word boundaries. Indented lines are commands to paste, and are
/// never wrapped.
pub fn tell(message: impl Display) {
    match terminal_size::terminal_size_of(std::io::stderr()) {
        Some((width, _)) => tell_verbatim(wrap_words(&escaped_lines(&message.to_string()), width.0.into())),
        None => tell_verbatim(message),
    }
}

/// Prints a line to stderr without wrapping it, with control characters escaped. Ignores errors, because stderr may be closed.
pub fn tell_verbatim(line: impl Display) {
    let _ = writeln!(std::io::stderr(), "{}", escaped_lines(&line.to_string()));
}

/// The command that started this program, so that printed commands can be pasted.
pub fn program() -> String {
    quoted(&std::env::args_os().next().map_or("hourmark".into(), |name| name.to_string_lossy().into_owned()))
}

/// Number of cores that this process may use.
pub fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

/// Quotes an argument for a shell if it needs that.
pub fn quoted(argument: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_./:=,+@%".contains(c);
    if !argument.is_empty() && argument.chars().all(is_plain) {
        argument.to_owned()
    } else if argument.contains(needs_escape) {
        // Messages escape these characters. The shell decodes this form, so the command still works when it is pasted.
        format!("$'{}'", argument.as_bytes().escape_ascii())
    } else {
        format!("'{}'", argument.replace('\'', r"'\''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_argument_with_control_characters_is_quoted_visibly() {
        assert_eq!(quoted("a b"), "'a b'");
        assert_eq!(quoted("it's\n\u{202e}.csv"), r"$'it\'s\n\xe2\x80\xae.csv'");
    }
}
