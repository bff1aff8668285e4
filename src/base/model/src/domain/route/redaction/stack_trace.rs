//! Finds the exceptions in the stack traces of Java, .NET, Node.js and Python, and the frames in those of PHP and Ruby too.

use std::borrow::Cow;

/// Precedes the exception that has caused another one, as in Java.
pub const CAUSED_BY: &str = "Caused by: ";

const PYTHON_TRACEBACK: &str = "Traceback (most recent call last):";

/// The starts of the lines between two tracebacks of Python.
const PYTHON_LINKS: [&str; 2] = ["\n\nThe above exception was the direct cause", "\n\nDuring handling of the above"];

/// Returns the type and the message of the innermost exception in a stack trace, if the trace has several exceptions.
pub fn innermost_cause(trace: &str) -> Option<&str> {
    // Python begins with the innermost exception.
    if let Some(end) = PYTHON_LINKS.iter().filter_map(|link| trace.find(link)).min() {
        return Some(python_exception(&trace[..end]));
    }
    // The causes of Java's suppressed exceptions are indented.
    let (_, cause) = ["\nCaused by: ", " ---> ", " [cause]: "].iter().find_map(|start| trace.rsplit_once(start))?;
    let length = cause.split_inclusive('\n').take_while(|line| !is_frame(line)).map(str::len).sum();
    Some(cause[..length].trim())
}

/// Returns only the outermost and the innermost exception of a message that is a stack trace.
pub fn without_frames(message: &str) -> Cow<'_, str> {
    let outermost = if message.starts_with(PYTHON_TRACEBACK) {
        python_exception(message.rsplit(PYTHON_TRACEBACK).next().unwrap_or_default())
    } else {
        let mut lines = message.split_inclusive('\n');
        let first = lines.next().unwrap_or_default();
        let length = first.len() + lines.take_while(|line| !is_frame(line)).map(str::len).sum::<usize>();
        if length == message.len() {
            return message.into();
        }
        message[..length].split(" ---> ").next().unwrap_or_default()
    };
    match innermost_cause(message) {
        _ if outermost.is_empty() => message.into(),
        Some(cause) if !outermost.ends_with(cause) => format!("{outermost}\n{CAUSED_BY}{cause}").into(),
        _ => outermost.into(),
    }
}

/// Returns what follows the frames of one traceback, which are indented.
fn python_exception(traceback: &str) -> &str {
    let is_skipped = |line: &&str| line.starts_with([' ', '\r', '\n']) || line.starts_with(PYTHON_TRACEBACK);
    traceback[traceback.split_inclusive('\n').take_while(is_skipped).map(str::len).sum()..].trim()
}

fn is_frame(line: &str) -> bool {
    let text = line.trim_ascii_start();
    // Jackson writes the position in its input as ` at [Source: …`.
    let is_call = text.starts_with("at ") && !text.starts_with("at [");
    let is_indented = text.len() < line.len();
    (is_indented && (is_call || text.starts_with("... ") || text.starts_with("--- End of")))
        || ["Stack trace:", "#0 ", "\tfrom "].iter().any(|start| line.starts_with(start))
}
