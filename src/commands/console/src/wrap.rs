//! Wraps text at word boundaries.

use unicode_width::UnicodeWidthStr as _;

/// Wraps each line of a message at word boundaries. Indented lines, and words that are longer than `width`, stay whole.
pub fn wrap_words(message: &str, width: usize) -> String {
    let wrap = |line: &str| if line.starts_with(' ') { line.to_owned() } else { wrap_line(line, width) };
    message.split('\n').map(wrap).collect::<Vec<_>>().join("\n")
}

/// Wraps one line. A word that is longer than `width` stays whole.
pub fn wrap_line(text: &str, width: usize) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in words(text, width) {
        match lines.last_mut().filter(|line| line.width() + 1 + word.width() <= width) {
            Some(line) => line.extend([" ", word]),
            None => lines.push(word.to_owned()),
        }
    }
    lines.join("\n")
}

/// Splits at spaces, except in a command in backticks that fits on one line.
fn words(text: &str, width: usize) -> Vec<&str> {
    let mut is_in_command = false;
    let is_break = |letter: char| {
        is_in_command ^= letter == '`';
        letter == ' ' && !is_in_command
    };
    let mut words = Vec::new();
    for word in text.split(is_break) {
        if word.width() <= width {
            words.push(word);
        } else {
            words.extend(word.split(' '));
        }
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_wraps_between_words_but_a_command_to_paste_does_not() {
        let message = "cannot open /a/path/that/is/too/long now\n  hourmark send events.ndjson --again";
        let wrapped = "cannot open\n/a/path/that/is/too/long\nnow\n  hourmark send events.ndjson --again";
        assert_eq!(wrap_words(message, 20), wrapped);
        assert_eq!(wrap_words("start it with `hourmark dev`.", 24), "start it with\n`hourmark dev`.");
    }
}
