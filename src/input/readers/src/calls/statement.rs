//! Finds the verb and the first table of an SQL statement, without ever mistaking a value for either.
//!
//! Dialects disagree about where strings and comments end. So reading stops at anything that two dialects read differently, and the
//! statement then has no table. For the same reason this module uses no SQL parser, which would need a dialect and a complete statement.

/// The verbs that name a table or a procedure.
const VERBS_WITH_TABLES: &[&str] = &[
    "SELECT", "INSERT", "UPDATE", "DELETE", "MERGE", "REPLACE", "UPSERT", "CALL", "EXEC", "EXECUTE", "TRUNCATE", "COPY",
];

/// The verbs with which a batch prepares its actual statement.
const PREPARING_VERBS: &[&str] = &["SET", "BEGIN", "START", "DECLARE", "USE", "SAVEPOINT"];

const OTHER_VERBS: &[&str] = &[
    "COMMIT",
    "ROLLBACK",
    "RELEASE",
    "SHOW",
    "CREATE",
    "ALTER",
    "DROP",
    "LOCK",
    "EXPLAIN",
    "PREPARE",
    "DEALLOCATE",
    "PRAGMA",
    "VACUUM",
];

/// The words that can stand between a verb and its table.
const MODIFIERS: &[&str] = &[
    "INTO",
    "FROM",
    "ONLY",
    "TABLE",
    "IGNORE",
    "LOW_PRIORITY",
    "LATERAL",
    "OR",
    "REPLACE",
    "ABORT",
    "ROLLBACK",
    "FAIL",
];

/// The schemas that a database has from the start. Any other schema may be named after a tenant.
const BUILT_IN_SCHEMAS: &[&str] = &["dbo", "public", "sys", "pg_catalog", "information_schema"];

#[derive(Clone, Copy, PartialEq, Eq)]
enum Token<'a> {
    Word(&'a str),
    /// An identifier or, in MySQL, a string. It is used only where a string cannot stand.
    Quoted(&'a str),
    Dot,
    Open,
    Close,
    Semicolon,
    Other,
}

/// The rest of a statement.
#[derive(Clone)]
struct Tokens<'a>(&'a str);

/// Appends a summary such as `SELECT orders`, or nothing if the text is not SQL. A query without a table names its function.
pub fn push_summary(statement: &str, name: &mut String) {
    let mut tokens = Tokens(after_leading_comments(statement));
    if let Some((verb, procedure)) = tokens.procedure_without_verb() {
        name.push_str(verb);
        return procedure.push_table(name);
    }
    let Some(mut first) = tokens.first_word() else { return };
    if let Some(inner) = tokens.inner_statement(first) {
        tokens = inner;
        first = tokens.first_word().unwrap_or(first);
    }
    let preparation = first.among(PREPARING_VERBS);
    while first.among(PREPARING_VERBS).is_some() && tokens.any(|token| token == Token::Semicolon) {
        first = tokens.first_word().unwrap_or(Token::Other);
    }
    let first_query = first.is("WITH").then(|| tokens.clone());
    let verb =
        if first_query.is_some() { tokens.main_verb().or(Some("SELECT")) } else { first.among(VERBS_WITH_TABLES) };
    let Some(verb) = verb else { return name.extend(preparation.or_else(|| first.among(OTHER_VERBS))) };
    name.push_str(verb);
    let table = match verb {
        // The main query of `WITH` reads from a common table expression, so the real table is looked for in the first query.
        "SELECT" => first_query
            .and_then(|query| query.after_from(true))
            .or_else(|| tokens.clone().after_from(false).or_else(|| Some(tokens).filter(Tokens::is_at_function))),
        "UPDATE" | "DELETE" => Some(tokens.after_modifiers()).map(|table| table.behind_alias().unwrap_or(table)),
        "EXEC" | "EXECUTE" => Some(tokens.after_assignment().unwrap_or(tokens)),
        _ => Some(tokens),
    };
    if let Some(table) = table {
        table.after_modifiers().push_table(name);
    }
}

/// Normalizes a summary, so that all spellings of one query are equal. The verb becomes upper case, a name that is all upper case becomes
/// lower case, and a tenant's schema is removed. For example, `select acme.ORDERS` becomes `SELECT orders`.
pub fn normalize(name: &mut String) {
    let (verb, tables) = name.split_at(name.bytes().position(|byte| byte == b' ').unwrap_or(name.len()));
    let has_lower_case = |text: &str| text.bytes().any(|byte| byte.is_ascii_lowercase());
    if !has_lower_case(verb) && !tables.bytes().any(|byte| byte == b'.' || byte.is_ascii_uppercase()) {
        return;
    }
    let as_verb = |word| {
        [VERBS_WITH_TABLES, PREPARING_VERBS, OTHER_VERBS].iter().find_map(|verbs| Token::Word(word).among(verbs))
    };
    let Some(verb) = as_verb(verb) else { return };
    // What precedes the name of a procedure is often its package.
    let is_procedure = matches!(verb, "CALL" | "EXEC" | "EXECUTE");
    let mut normal = verb.to_owned();
    for word in tables.split_ascii_whitespace() {
        let table = if is_procedure { word } else { without_tenant(word) };
        normal.push(' ');
        let start = normal.len();
        normal.push_str(table);
        // A library's summary can have further keywords, as in `INSERT a SELECT b` and `CREATE TABLE a`.
        if !has_lower_case(table) && as_verb(table).is_none() && VERBS_WITH_TABLES.contains(&verb) {
            normal[start..].make_ascii_lowercase();
        }
    }
    *name = normal;
}

fn without_tenant(name: &str) -> &str {
    let Some((prefix, table)) = name.rsplit_once('.').filter(|(_, table)| !table.is_empty()) else { return name };
    let start = prefix.rfind('.').map_or(0, |dot| dot + 1);
    if Token::Word(&prefix[start..]).among(BUILT_IN_SCHEMAS).is_some() { &name[start..] } else { table }
}

/// Skips leading comments. No statement begins with a minus sign, so a leading `--` starts a comment in every dialect.
fn after_leading_comments(statement: &str) -> &str {
    let mut rest = statement.trim_ascii_start();
    while rest.starts_with("--") {
        rest = rest.split_once('\n').map_or("", |(_, next)| next.trim_ascii_start());
    }
    rest
}

impl<'a> Tokens<'a> {
    /// Skips the parentheses of a union, JDBC's `{? =`, and empty statements.
    fn first_word(&mut self) -> Option<Token<'a>> {
        self.find(|token| !matches!(token, Token::Open | Token::Other | Token::Semicolon))
    }

    /// Returns a verb and the position of the procedure in Oracle's `BEGIN a.b(…); END;`, and in ADO.NET's `a.b`.
    fn procedure_without_verb(&self) -> Option<(&'static str, Tokens<'a>)> {
        let mut rest = self.clone();
        let first = rest.next()?;
        if first.is("BEGIN") {
            return rest.is_at_function().then_some(("CALL", rest));
        }
        let is_name = first.identifier().is_some() && rest.0.starts_with('.') && rest.nth(1)?.identifier().is_some();
        (is_name && rest.0.trim_ascii().is_empty()).then(|| ("EXEC", self.clone()))
    }

    /// Returns the position of a statement within another: the query of a cursor, or a change whose result `WITH` only selects. `first` is
    /// the outer statement's first word, which has already been read.
    fn inner_statement(&self, first: Token<'a>) -> Option<Tokens<'a>> {
        let mut rest = self.clone();
        if first.is("DECLARE") {
            let mut declaration = rest.by_ref().take_while(|token| *token != Token::Semicolon);
            let is_cursor = declaration.any(|token| token.is("CURSOR")) && declaration.any(|token| token.is("FOR"));
            return is_cursor.then_some(rest);
        }
        if first.is("WITH") && self.clone().main_verb() == Some("SELECT") {
            while rest.any(|token| token == Token::Open) {
                if rest.clone().next()?.among(&["INSERT", "UPDATE", "DELETE"]).is_some() && !rest.is_at_function() {
                    return Some(rest);
                }
            }
        }
        None
    }

    /// Skips `@result =`.
    fn after_assignment(&self) -> Option<Tokens<'a>> {
        let mut rest = Tokens(self.0.trim_ascii_start().strip_prefix('@')?);
        rest.next()?;
        rest.0.trim_ascii_start().strip_prefix('=').map(Tokens)
    }

    /// Skips the common table expressions after `WITH`.
    fn main_verb(&mut self) -> Option<&'static str> {
        let mut depth = 0;
        self.find_map(|token| {
            depth += token.nesting();
            token.among(VERBS_WITH_TABLES).filter(|_| depth == 0)
        })
    }

    fn after_modifiers(mut self) -> Tokens<'a> {
        loop {
            let mut rest = self.clone();
            match rest.next() {
                Some(token) if token.among(MODIFIERS).is_some() => {}
                Some(token) if token.is("TOP") && rest.any(|token| token == Token::Close) => {}
                _ => return self,
            }
            self = rest;
        }
    }

    /// Returns the position of the real table in `UPDATE o SET … FROM orders AS o`, if the next token is the alias.
    fn behind_alias(&self) -> Option<Tokens<'a>> {
        let alias = self.clone().next()?.identifier()?;
        let table = self.clone().after_from(false)?;
        let mut rest = table.clone();
        rest.next();
        let mut next = rest.next();
        while next == Some(Token::Dot) {
            next = rest.nth(1);
        }
        let named = if next?.is("AS") { rest.next() } else { next };
        (named?.identifier()? == alias).then_some(table)
    }

    /// Returns the position of the table that a query reads. The table of a subquery is used if the query has no table of its own. With
    /// `takes_first`, the first table is used in any case.
    fn after_from(mut self, takes_first: bool) -> Option<Tokens<'a>> {
        // Each level of parentheses has a bit that says whether it holds a query, with the innermost level in the lowest bit. This rules
        // out the `FROM` in `EXTRACT(YEAR FROM born)`.
        let mut queries: u64 = 1;
        let mut depth = 0;
        let mut previous = Token::Other;
        let [mut of_subquery, mut earlier] = [None, None];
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
                // A subquery after `FROM` describes the statement better than a subquery among the columns.
                _ if token.is("FROM") && depth == 0 && self.clone().next() == Some(Token::Open) => {
                    earlier = earlier.or(of_subquery.take());
                }
                _ => {}
            }
            previous = token;
        }
        of_subquery.or(earlier)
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
    fn push_table(mut self, name: &mut String) {
        let mut separator = ' ';
        while let Some(part) = self.next().and_then(Token::identifier) {
            name.push(separator);
            name.push_str(part);
            separator = '.';
            if self.next() != Some(Token::Dot) {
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
                [b'#', b'>', ..] => return Some(()),
                [b'-', b'-', ..] | [b'/', b'/', ..] | [b'#', ..] => return None,
                _ => return Some(()),
            };
        }
    }

    /// Returns the next token and its length.
    fn read(&self) -> Option<(Token<'a>, usize)> {
        let word = || &self.0[..self.0.bytes().take_while(|byte| is_of_word(*byte)).count()];
        Some(match *self.0.as_bytes() {
            [] | [b'\'', b'\'', b'\'', ..] | [b'"', b'"', b'"', ..] => return None,
            [quote @ (b'\'' | b'"' | b'`'), ..] => {
                let text = quoted(self.0, char::from(quote)).filter(|text| !text.contains('\\'))?;
                (if quote == b'\'' { Token::Other } else { Token::Quoted(text) }, text.len() + 2)
            }
            [b'[', ..] => {
                let length = self.0[1..].bytes().take_while(|byte| is_of_quoted_name(*byte)).count();
                if self.0[1 + length..].starts_with(']') {
                    (Token::Quoted(&self.0[1..=length]), length + 2)
                } else {
                    (Token::Other, 1)
                }
            }
            [b'$', b'0'..=b'9', ..] | [b'0'..=b'9', ..] => (Token::Other, word().len()),
            // PostgreSQL's `$tag$…$tag$`, and Oracle's `q'[…]'`.
            [b'$', ..] | [b'q' | b'Q', b'\'', ..] | [b'n' | b'N', b'q' | b'Q', b'\'', ..] => return None,
            [b'.', ..] => (Token::Dot, 1),
            [b';', ..] => (Token::Semicolon, 1),
            [b'(', ..] => (Token::Open, 1),
            [b')', ..] => (Token::Close, 1),
            [first, ..] if is_of_word(first) => {
                let word = word();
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

    /// Returns the keyword from `keywords` that this token matches.
    fn among(self, keywords: &[&'static str]) -> Option<&'static str> {
        keywords.iter().copied().find(|keyword| self.is(keyword))
    }

    fn identifier(self) -> Option<&'a str> {
        match self {
            Token::Word(word) => Some(word),
            Token::Quoted(text) if !text.is_empty() && text.bytes().all(is_of_quoted_name) => Some(text),
            _ => None,
        }
    }

    fn nesting(self) -> i32 {
        i32::from(self == Token::Open) - i32::from(self == Token::Close)
    }
}

/// Returns the text between the opening quote and its closing quote. A doubled quote does not end the text.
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

fn is_of_quoted_name(byte: u8) -> bool {
    is_of_word(byte) || matches!(byte, b'-' | b' ')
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
            (
                "SET IMPLICIT_TRANSACTIONS OFF; SET NOCOUNT ON; INSERT INTO [Orders] ([Id]) VALUES (@p0)",
                "INSERT Orders",
            ),
            ("BEGIN; UPDATE OR REPLACE stock SET count = 1; COMMIT", "UPDATE stock"),
            ("BEGIN;", "BEGIN"),
            ("WITH moved AS (UPDATE jobs SET a = 1 RETURNING *) SELECT * FROM moved", "UPDATE jobs"),
            ("SELECT t.Id, (SELECT COUNT(*) FROM Items) FROM (SELECT Id FROM Orders) AS t", "SELECT Orders"),
            ("BEGIN billing.close_day(:1); END;", "CALL billing.close_day"),
            ("EXEC @rc = dbo.GetOpenOrders", "EXEC dbo.GetOpenOrders"),
            ("dbo.GetOpenOrders", "EXEC dbo.GetOpenOrders"),
            ("DECLARE c NO SCROLL CURSOR WITH HOLD FOR SELECT * FROM books", "SELECT books"),
            (";WITH c AS (SELECT * FROM books) SELECT * FROM c", "SELECT books"),
            ("--get book\nSELECT * FROM books", "SELECT books"),
            ("UPDATE TOP (10) [o] SET [o].[Paid] = 1 FROM [dbo].[Order Details] AS [o]", "UPDATE dbo.Order Details"),
            ("DELETE FROM [o] FROM [Orders] AS [o]", "DELETE Orders"),
            ("UPDATE orders SET paid = true FROM payments p", "UPDATE orders"),
            ("MERGE [Orders] USING (VALUES (@p0)) AS i ON 1=0", "MERGE Orders"),
            ("SELECT data #>> '{a}' FROM docs", "SELECT docs"),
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
