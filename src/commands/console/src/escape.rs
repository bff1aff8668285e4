//! Makes characters visible that would control the terminal or reorder the text around them.
//!
//! Whoever sends events chooses the app names, and messages quote log lines, file names and server responses. Tables and messages
//! therefore escape all their text. JSON and CSV keep the exact text.

/// Returns whether a character is a control character, a line or paragraph separator, or a Unicode `Bidi_Control`.
pub fn needs_escape(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Writes these characters as in `\u{202e}`. Escaping the result again does not change it.
pub fn escaped(text: &str) -> String {
    let mut result = String::with_capacity(text.len());
    for character in text.chars() {
        if needs_escape(character) {
            result.extend(character.escape_unicode());
        } else {
            result.push(character);
        }
    }
    result
}

/// Like [`escaped`], but keeps line feeds.
pub fn escaped_lines(text: &str) -> String {
    text.split('\n').map(escaped).collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn control_and_bidirectional_characters_become_visible() {
        assert_eq!(escaped("a\u{1b}[2J\r\n\u{9b}\u{202e}\u{2066}"), r"a\u{1b}[2J\u{d}\u{a}\u{9b}\u{202e}\u{2066}");
        assert_eq!(escaped_lines("a\u{7}\n  b\n"), "a\\u{7}\n  b\n");
    }

    #[test]
    fn text_of_any_script_is_unchanged() {
        let text = "決済 שלום e\u{301} 👩\u{200d}💻 C:\\logs \\u{202e}";
        assert_eq!(escaped(text), text);
    }
}
