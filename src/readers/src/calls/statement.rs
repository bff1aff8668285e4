//! Finds the verb and the first table of an SQL statement, without ever mistaking a value for either.
//!
//! Dialects disagree about where strings and comments end. So reading stops at anything that two dialects read differently, and the
//! statement then has no table. That is also why this uses no parser, which needs a dialect and a complete statement.

/// The verbs that name a table, each with the word that precedes the table.
const VERBS_WITH_TABLES: [(&str, &str); 11] = [
    ("SELECT", "FROM"),
    ("INSERT", "INTO"),
    ("UPDATE", ""),
    ("DELETE", "FROM"),
    ("MERGE", "INTO"),
    ("REPLACE", "INTO"),
    ("UPSERT", "INTO"),
    ("CALL", ""),
    ("EXEC", ""),
    ("TRUNCATE", ""),
    ("COPY", ""),
];

const OTHER_VERBS: [&str; 19] = [
    "BEGIN",
    "START",
    "COMMIT",
    "ROLLBACK",
    "SAVEPOINT",
    "RELEASE",
    "SET",
    "SHOW",
    "USE",
    "CREATE",
    "ALTER",
    "DROP",
    "LOCK",
    "EXPLAIN",
    "PREPARE",
    "EXECUTE",
    "DEALLOCATE",
    "PRAGMA",
    "VACUUM",
];

/// The words that can stand between a verb and its table.
const MODIFIERS: [&str; 5] = ["ONLY", "TABLE", "IGNORE", "LOW_PRIORITY", "LATERAL"];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Token<'a> {
    Word(&'a str),
    /// An identifier or, in MySQL, a string. It is used only where a string cannot stand.
    Quoted(&'a str),
    Dot,
    Open,
    Close,
    Other,
}

/// The rest of a statement.
#[derive(Clone)]
struct Tokens<'a>(&'a str);

/// Appends a summary such as `SELECT orders`, or nothing if the text is not SQL. A query without a table names its function.
pub fn push_summary(statement: &str, name: &mut String) {
    let mut tokens = Tokens(statement);
    let Some(Token::Word(mut verb)) = tokens.find(|token| !matches!(token, Token::Open | Token::Other)) else { return };
    let mut first_query = None;
    if verb.eq_ignore_ascii_case("WITH") {
        first_query = Some(tokens.clone());
        verb = tokens.main_verb().unwrap_or("SELECT");
    }
    let Some((verb, marker)) = VERBS_WITH_TABLES.into_iter().find(|(known, _)| known.eq_ignore_ascii_case(verb)) else {
        return name.extend(OTHER_VERBS.into_iter().find(|known| known.eq_ignore_ascii_case(verb)));
    };
    name.push_str(verb);
    let table = match (verb, marker) {
        // The main query of `WITH` reads from a name that is no table.
        ("SELECT", _) => first_query
            .and_then(|query| query.after_from(true))
            .or_else(|| tokens.clone().after_from(false).or_else(|| Some(tokens).filter(Tokens::is_at_function))),
        (_, "") => Some(tokens),
        _ => tokens.any(|token| token.is(marker)).then_some(tokens),
    };
    if let Some(table) = table {
        table.push_table(name);
    }
}

impl<'a> Tokens<'a> {
    /// Skips the common table expressions after `WITH`.
    fn main_verb(&mut self) -> Option<&'a str> {
        let mut depth = 0;
        self.find_map(|token| {
            depth += token.nesting();
            let is_verb = depth == 0 && VERBS_WITH_TABLES.iter().any(|(verb, _)| token.is(verb));
            token.identifier().filter(|_| is_verb)
        })
    }

    /// Returns the position of the table that a query reads. That of a subquery counts if there is no other, or with `takes_first`.
    fn after_from(mut self, takes_first: bool) -> Option<Tokens<'a>> {
        // A bit for each level of parentheses, the innermost one lowest. `EXTRACT(YEAR FROM born)` has no query.
        let mut queries: u64 = 1;
        let mut depth = 0;
        let mut previous = Token::Other;
        let mut of_subquery = None;
        while let Some(token) = self.next() {
            depth += token.nesting();
            match token {
                Token::Open => queries <<= 1,
                Token::Close => queries >>= 1,
                _ if token.is("SELECT") => queries |= 1,
                _ if token.is("FROM") && queries & 1 == 1 && !previous.is("DISTINCT") && self.is_at_identifier() => {
                    if depth <= 0 || takes_first {
                        return Some(self);
                    }
                    of_subquery.get_or_insert_with(|| self.clone());
                }
                _ => {}
            }
            previous = token;
        }
        of_subquery
    }

    fn is_at_identifier(&self) -> bool {
        self.clone().next().and_then(Token::identifier).is_some()
    }

    fn is_at_function(&self) -> bool {
        let mut rest = self.clone();
        matches!(rest.next(), Some(Token::Word(_)))
            && rest.find(|token| !matches!(token, Token::Dot)).is_some_and(|token| match token {
                Token::Word(_) => self.clone().nth(1) == Some(Token::Dot) && rest.next() == Some(Token::Open),
                token => token == Token::Open,
            })
    }

    /// Appends a space and a name such as `shop.orders`.
    fn push_table(self, name: &mut String) {
        let mut tokens = self.skip_while(|token| MODIFIERS.iter().any(|word| token.is(word)));
        let mut separator = ' ';
        while let Some(part) = tokens.next().and_then(Token::identifier) {
            name.push(separator);
            name.push_str(part);
            separator = '.';
            if tokens.next() != Some(Token::Dot) {
                break;
            }
        }
    }

    /// Skips spaces and comments. Returns `None` if the end of a comment depends on the dialect.
    fn skip_blank(&mut self) -> Option<()> {
        loop {
            self.0 = self.0.trim_ascii_start();
            self.0 = match self.0.as_bytes() {
                [b'-', b'-', next, ..] if next.is_ascii_whitespace() => self.0.split_once('\n')?.1,
                [b'/', b'*', ..] => self.0[2..].split_once("*/").filter(|(comment, _)| !comment.contains("/*"))?.1,
                [b'-', b'-', ..] | [b'/', b'/', ..] | [b'#', ..] => return None,
                _ => return Some(()),
            };
        }
    }

    /// Returns the next token and its length.
    fn read(&self) -> Option<(Token<'a>, usize)> {
        let word_at = |start: usize| {
            let rest = &self.0[start..];
            &rest[..rest.bytes().position(|byte| !is_of_word(byte)).unwrap_or(rest.len())]
        };
        Some(match *self.0.as_bytes() {
            [] | [b'\'', b'\'', b'\'', ..] | [b'"', b'"', b'"', ..] => return None,
            [quote @ (b'\'' | b'"' | b'`'), ..] => {
                let text = quoted(self.0, char::from(quote)).filter(|text| !text.contains('\\'))?;
                (if quote == b'\'' { Token::Other } else { Token::Quoted(text) }, text.len() + 2)
            }
            [b'[', ..] if self.0[1 + word_at(1).len()..].starts_with(']') => {
                (Token::Quoted(word_at(1)), word_at(1).len() + 2)
            }
            [b'$', b'0'..=b'9', ..] | [b'0'..=b'9', ..] => (Token::Other, word_at(0).len()),
            // PostgreSQL's `$tag$…$tag$`, and Oracle's `q'[…]'`.
            [b'$', ..] | [b'q' | b'Q', b'\'', ..] | [b'n' | b'N', b'q' | b'Q', b'\'', ..] => return None,
            [b'.', ..] => (Token::Dot, 1),
            [b'(', ..] => (Token::Open, 1),
            [b')', ..] => (Token::Close, 1),
            [first, ..] if is_of_word(first) => {
                let word = word_at(0);
                (Token::Word(word), word.len())
            }
            _ => (Token::Other, 1),
        })
    }
}

impl<'a> Iterator for Tokens<'a> {
    type Item = Token<'a>;

    fn next(&mut self) -> Option<Token<'a>> {
        let read = self.skip_blank().and_then(|()| self.read());
        self.0 = read.map_or("", |(_, length)| &self.0[length..]);
        read.map(|(token, _)| token)
    }
}

impl<'a> Token<'a> {
    fn is(self, keyword: &str) -> bool {
        matches!(self, Token::Word(word) if word.eq_ignore_ascii_case(keyword))
    }

    fn identifier(self) -> Option<&'a str> {
        match self {
            Token::Word(word) => Some(word),
            Token::Quoted(text) if !text.is_empty() && text.bytes().all(|byte| is_of_word(byte) || byte == b'-') => {
                Some(text)
            }
            _ => None,
        }
    }

    fn nesting(self) -> i32 {
        i32::from(self == Token::Open) - i32::from(self == Token::Close)
    }
}

/// Returns what stands between the quote at the start and its end. A doubled quote is a part of it.
fn quoted(text: &str, quote: char) -> Option<&str> {
    let mut end = 1;
    loop {
        end += text[end..].find(quote)?;
        if !text[end + 1..].starts_with(quote) {
            return Some(&text[1..end]);
        }
        end += 2;
    }
}

fn is_of_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | 0x80..)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::sample::select;

    fn summary(statement: &str) -> String {
        let mut name = String::new();
        push_summary(statement, &mut name);
        name
    }

    #[test]
    fn a_statement_is_named_by_its_verb_and_its_first_table() {
        for (statement, expected) in [
            ("select o.id from orders o join users u on u.id = $1", "SELECT orders"),
            ("/* app='a' */ -- name: Get\n(SELECT \"a\".\"id\" FROM \"shop\".\"orders\")", "SELECT shop.orders"),
            ("SELECT TOP 1 [id] FROM [dbo].[Orders]", "SELECT dbo.Orders"),
            ("SELECT 'it''s', EXTRACT(YEAR FROM born), a IS DISTINCT FROM b FROM `users`", "SELECT users"),
            ("SELECT (SELECT 1 FROM items), 2 FROM größen", "SELECT größen"),
            ("SELECT count(*) FROM (SELECT 1 FROM items) AS all_items", "SELECT items"),
            ("WITH new AS (SELECT * FROM orders) SELECT * FROM new", "SELECT orders"),
            ("WITH old AS (SELECT * FROM orders) DELETE FROM ONLY items USING old", "DELETE items"),
            ("INSERT IGNORE INTO orders(id) VALUES (1)", "INSERT orders"),
            ("UPDATE orders SET paid = true", "UPDATE orders"),
            ("{? = call charge(?)}", "CALL charge"),
            ("SELECT pg_sleep(%s)", "SELECT pg_sleep"),
            ("SELECT pg_catalog.now()", "SELECT pg_catalog.now"),
            ("SELECT 1", "SELECT"),
            ("SELECT \"secret\"", "SELECT"),
            ("SELECT * FROM 'secret.csv'", "SELECT"),
            ("SELECT 'cut FROM secret", "SELECT"),
            ("commit;", "COMMIT"),
            ("SET PASSWORD = secret", "SET"),
            ("{\"find\": \"orders\"}", ""),
            ("secret", ""),
        ] {
            assert_eq!(summary(statement), expected, "{statement}");
        }
    }

    #[test]
    fn no_string_or_comment_of_any_dialect_is_taken_for_a_table() {
        for value in [
            r"'a\' FROM secret'",
            r"'a\', ' FROM secret'",
            r#""a\" FROM secret""#,
            "$$ FROM secret $$",
            "$a$ ' $a$, ' FROM secret'",
            "q'[' FROM secret]'",
            "'''a' FROM secret'''",
            "ARRAY['a]', ' FROM secret']",
            "1 /* /* */ FROM secret */",
            "1 # it's\n, ' FROM secret'",
            "1 // it's\n, ' FROM secret'",
            "1--'\n FROM secret'",
            "a IS DISTINCT FROM \"secret\"",
            "TRIM(a FROM \"secret\")",
        ] {
            let name = summary(&format!("SELECT {value} FROM orders"));
            assert!(name.starts_with("SELECT") && !name.contains("secret"), "{value}: {name}");
        }
    }

    proptest! {
        #[test]
        fn the_content_of_a_string_never_changes_the_summary(
            parts in prop::collection::vec(select(&["''", "\"", "`", "[", "]", "(", ")", "--", "/*", "*/", "$$", "\n", "é", " FROM x"]), 0..12),
        ) {
            prop_assert_eq!(summary(&format!("SELECT 'a{}a' FROM orders", parts.concat())), "SELECT orders");
            // Any text can be read.
            summary(&format!("SELECT {}", parts.concat()));
        }
    }
}
