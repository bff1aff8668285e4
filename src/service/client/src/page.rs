//! Describes in one line an answer that is not a node's, such as the error page of a proxy.

/// Characters of an answer that are quoted at most.
const QUOTED_MAX: usize = 100;

/// The title of a page, or else the beginning of a text, in quotes and without what could move a terminal's cursor.
pub fn quote(body: &[u8]) -> String {
    let text = String::from_utf8_lossy(&body[..body.len().min(16 << 10)]);
    let lower = text.to_ascii_lowercase();
    let title = lower.find("<title").and_then(|tag| {
        let start = tag + lower[tag..].find('>')? + 1;
        Some(&text[start..start + lower[start..].find('<')?])
    });
    let is_page = title.is_some() || text.trim_start().starts_with('<');
    let words = title.unwrap_or(if is_page { "" } else { &text }).split(|c: char| c.is_whitespace() || c.is_control());
    let words: Vec<&str> = words.filter(|word| !word.is_empty()).collect();
    let quoted: String = words.join(" ").chars().take(QUOTED_MAX).collect();
    match (is_page, quoted.is_empty()) {
        (true, true) => "an HTML page".to_owned(),
        (true, false) => format!("the page \"{quoted}\""),
        (false, true) => "an empty body".to_owned(),
        (false, false) => format!("the text \"{quoted}\""),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_answer_becomes_a_short_line() {
        assert_eq!(quote(b"<html>\r\n<head><TITLE lang=en>502 Bad\n Gateway</TITLE>"), "the page \"502 Bad Gateway\"");
        assert_eq!(quote(b" <h1>no</h1>"), "an HTML page");
        assert_eq!(quote(b"no \x1b[2J\nupstream"), "the text \"no [2J upstream\"");
        assert_eq!(quote(b""), "an empty body");
        assert_eq!(quote("ä".repeat(99_999).as_bytes()).chars().count(), QUOTED_MAX + 11);
    }
}
