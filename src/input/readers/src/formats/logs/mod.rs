//! Text logs: access logs, logs with a given format string, logfmt and LTSV.
//!
//! Detection looks at the first lines once and builds a [`Log`]: a splitter that finds the `fields` of a line, and the position of each
//! value among them.
//!
//! | input | detection | splitter |
//! |---|---|---|
//! | access log of a known layout | `writers` | `words` |
//! | log with the server's format string, or Gin's | `log_format` | `template` |
//! | logfmt, LTSV | `labeled` | `pairs` |
//! | any other text with a request, a status and a duration | `free_text` | `sentence` |

mod extract;
mod fields;
pub mod free_text;
mod labeled;
mod log_format;
mod pairs;
mod select;
pub mod sentence;
mod template;
mod words;
mod writers;

pub use extract::{Log, Spelling};
pub use fields::{FIELDS_MAX, Fields, Part, Request, bare, closing_quote, is_seconds};
pub use pairs::Family;
pub use select::Recognised;
pub use words::Words;
pub use writers::is_timed_entry;

use crate::Options;
use crate::charset::text;
use crate::columns::is_usual_name;
use pairs::Syntax;

/// Detects a text log from its first lines. Returns `None` for other input, and the message for the user if the log is ambiguous.
pub fn recognise(lines: &[&[u8]], options: &Options) -> Option<Result<Recognised, String>> {
    if let Some(format) = &options.log_format {
        return Some(log_format::recognise(format, lines, options));
    }
    if lines.iter().any(|line| line.starts_with(b"#Fields:")) || lines.first().is_some_and(|line| is_header(line)) {
        return None;
    }
    labeled::recognise(if lines.iter().any(labeled::is_router) { Syntax::Logfmt } else { Syntax::Ltsv }, lines, options)
        .or_else(|| log_format::gin(lines, options))
        .or_else(|| writers::recognise(lines, options))
        .or_else(|| labeled::recognise(Syntax::Logfmt, lines, options))
}

/// Calls `each` with the fields of any line of text, and returns its syntax. The words of an access log have no names.
pub fn for_each_field(line: &[u8], mut each: impl FnMut(&[u8], &[u8])) -> Family {
    let mut fields = Fields::new(line);
    let is_entry = words::split_entry(&mut fields);
    if let Some(syntax) =
        [Syntax::Ltsv, Syntax::Logfmt].into_iter().find(|syntax| !is_entry && labeled::is_record(*syntax, line))
    {
        syntax.for_each(line, |key, value| {
            if !key.is_empty() {
                each(key, bare(&line[value]));
            }
        });
        return syntax.family();
    }
    (0..fields.count).for_each(|word| each(b"", fields.raw(word)));
    Family::Words
}

/// Whether a line is the header of a table, whose rows may contain log messages.
pub fn is_header(line: &[u8]) -> bool {
    let is_name = |cell: &&[u8]| {
        cell.len() < 40
            && !cell.iter().any(|byte| matches!(byte, b':' | b'=' | b'0'..=b'9'))
            && is_usual_name(&text(cell))
    };
    line.split(|byte| matches!(byte, b',' | b';' | b'\t' | b'|')).filter(is_name).count() >= 2
}
