//! What commands need of the process that they run in: stderr, variables, cores, and the shell that started it.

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
        Some((width, _)) => tell_verbatim(wrap_words(&message.to_string(), width.0.into())),
        None => tell_verbatim(message),
    }
}

/// Prints a line to stderr without wrapping it. Ignores errors, because stderr may be closed.
pub fn tell_verbatim(line: impl Display) {
    let _ = writeln!(std::io::stderr(), "{line}");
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
    } else {
        format!("'{}'", argument.replace('\'', r"'\''"))
    }
}
