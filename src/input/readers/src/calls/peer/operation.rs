//! Names what a database call or a remote procedure call asks for, without any of its values.

use super::Peer;
use crate::calls::statement::{normalize, push_summary};
use hourmark_model::domain::{LabelValue, ROUTE_BYTES_MAX};

/// The statements of these databases are a command and its arguments.
const COMMAND_DATABASES: [&str; 3] = ["redis", "valkey", "memcached"];

/// The statements of these databases are not SQL, even if they begin with one of its verbs.
const DOCUMENT_DATABASES: [&str; 3] = ["mongodb", "elasticsearch", "opensearch"];

/// A part of a name with at least this many digits stands for a tenant, a shard or a date. For example, `orders_17` has an ID, but `oauth2`
/// does not.
const ID_DIGITS_MIN: usize = 2;

impl Peer<'_> {
    /// Overwrites `name` with the name of the operation, which is a valid label value or empty.
    pub fn write_operation(&self, name: &mut String) {
        name.clear();
        if self.is_model() {
            name.push_str(self.model.join(" ").trim_ascii());
        } else if self.is_database() || !self.summary.is_empty() || !self.data_source.is_empty() {
            self.push_query(name);
            if name.bytes().filter(u8::is_ascii_digit).count() >= ID_DIGITS_MIN {
                *name = without_ids(name);
            }
        }
        let (service, method) = self.rpc();
        if name.is_empty() && is_name(method) && !self.is_queue() {
            if is_name(service) {
                name.extend([service.rsplit('.').next().unwrap_or(service), "/"]);
            }
            name.push_str(method);
        }
        name.truncate(name.floor_char_boundary(ROUTE_BYTES_MAX));
        if !LabelValue::is_valid(name) {
            name.clear();
        }
    }

    fn push_query(&self, name: &mut String) {
        let [operation, statement] = self.commands;
        // A call from JSON has only the name of its target.
        let kind =
            if self.is_database() { self.database } else { self.service.split([' ', ':']).next().unwrap_or_default() };
        if COMMAND_DATABASES.contains(&kind) {
            let command =
                [self.summary, operation, statement].into_iter().find_map(|text| text.split_ascii_whitespace().next());
            name.extend(command.filter(|word| word.bytes().all(|byte| byte.is_ascii_alphabetic() || byte == b'.')));
            return name.make_ascii_uppercase();
        }
        let is_sql = !DOCUMENT_DATABASES.contains(&kind);
        // PyMongo's statement begins with the command, which may be followed by values.
        let command = || statement.split(' ').next().filter(|word| kind == "mongodb" && is_word(word));
        // Nothing stops a client from putting a whole statement where a name belongs.
        let is_plain = |text: &&str| is_name(text) && !has_clause(text);
        let operation = Some(operation).filter(is_plain).or_else(command);
        if is_plain(&self.summary) {
            name.push_str(self.summary);
            // A name that a client has chosen in JSON stays as it is.
            if !self.is_database() {
                return;
            }
        } else if let Some(operation) = operation.filter(|_| is_name(self.collection)) {
            name.extend([operation, " ", self.collection]);
        } else if is_sql {
            push_summary(if statement.is_empty() { self.summary } else { statement }, name);
        }
        if name.is_empty() {
            name.extend(operation);
        }
        if is_sql {
            normalize(name);
        }
    }
}

/// Returns whether a text has only the characters of identifiers, so neither quotes nor operators.
fn is_name(text: &str) -> bool {
    let is_allowed = |letter: char| letter.is_alphanumeric() || matches!(letter, ' ' | '_' | '.' | '-' | '/' | '$');
    !text.is_empty() && text.chars().all(is_allowed)
}

fn is_word(text: &str) -> bool {
    !text.is_empty() && text.bytes().all(|byte| byte.is_ascii_alphabetic())
}

fn has_clause(text: &str) -> bool {
    text.split(' ').skip(1).any(|word| ["FROM", "INTO", "WHERE"].iter().any(|clause| clause.eq_ignore_ascii_case(word)))
}

/// Turns `orders_2026_11` into `orders_{id}_{id}`.
fn without_ids(name: &str) -> String {
    let is_hex = |part: &str| part.bytes().all(|byte| byte.is_ascii_hexdigit());
    let is_of_uuid = |part: &str| matches!(part.len(), 4 | 8 | 12) && is_hex(part);
    let has_uuid = name.split(|letter: char| !letter.is_alphanumeric()).filter(|part| is_of_uuid(part)).count() >= 5;
    let mut result = String::new();
    for piece in name.split_inclusive(|letter: char| !letter.is_alphanumeric()) {
        let part = piece.trim_end_matches(|letter: char| !letter.is_alphanumeric());
        match part.find(|letter: char| letter.is_ascii_digit()) {
            _ if has_uuid && is_of_uuid(part) => result.extend(["{id}", &piece[part.len()..]]),
            _ if matches!(part, "i18n" | "l10n" | "a11y") => result.push_str(piece),
            Some(first) if part.bytes().filter(u8::is_ascii_digit).count() >= ID_DIGITS_MIN => {
                result.extend([if is_hex(part) { "" } else { &part[..first] }, "{id}", &piece[part.len()..]]);
            }
            _ => result.push_str(piece),
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spans::{AttributeSink, Key};

    #[test]
    fn operations_come_from_the_best_attribute_and_have_no_values() {
        let mut name = String::new();
        for (attributes, operation) in [
            ("db.system=mysql|db.query.summary=SELECT a b|db.operation=SELECT|db.sql.table=a", "SELECT a b"),
            ("db.system=mysql|db.query.summary=SELECT a FROM b WHERE c IS true", "SELECT b"),
            ("db.system=mysql|db.query.summary=UPDATE a SET b = 'secret'", "UPDATE a"),
            ("db.system.name=mongodb|db.operation.name=find|db.collection.name=users|db.query.text={}", "find users"),
            ("db.system=mongodb|db.operation=ping|db.statement={\"ping\": \"secret\"}", "ping"),
            ("db.system=mongodb|db.statement={\"find\": \"secret\"}", ""),
            ("db.system=postgresql|db.operation=SELECT|db.statement=SELECT * FROM orders", "SELECT orders"),
            ("db.system=postgresql|db.statement=DELETE FROM t_4821.oauth2_2026_a3f9", "DELETE oauth2_{id}_{id}"),
            (
                "db.system=mysql|db.statement=SELECT * FROM a_5642ef87_2d3b_48b5_acce_c8fd4b0c69c0",
                "SELECT a_{id}_{id}_{id}_{id}_{id}",
            ),
            ("db.system=mysql|db.statement=SELECT * FROM i18n_texts", "SELECT i18n_texts"),
            ("db.system=mysql|db.operation=select|db.sql.table=redfox.books", "SELECT books"),
            ("db.system=mysql|db.query.summary=Select redfox.BOOKS", "SELECT books"),
            ("db.system=mssql|db.statement=SELECT * FROM redfox.dbo.Orders", "SELECT dbo.Orders"),
            ("db.system=oracle|db.statement=CALL billing.close_day()", "CALL billing.close_day"),
            ("db.system=mongodb|db.statement=update {'a': 'secret'}|db.mongodb.collection=fs.files", "update fs.files"),
            ("peer.service=cart|db.query.summary=update cart.items", "update cart.items"),
            ("gen_ai.system=openai|gen_ai.operation.name=chat|gen_ai.request.model=large-2026", "chat large-2026"),
            ("db.system=postgresql|db.statement=SELECT * FROM shard017", "SELECT shard{id}"),
            ("db.system=redis|db.statement=set session secret", "SET"),
            ("db.system=redis|db.operation=GET secret", "GET"),
            ("peer.service=redis cache|db.query.summary=AUTH secret", "AUTH"),
            ("db.system=elasticsearch|db.statement=update secret", ""),
            ("db.system=redis|db.statement=user:secret", ""),
            ("db.system=dynamodb|rpc.service=DynamoDB|rpc.method=GetItem", "DynamoDB/GetItem"),
            ("rpc.service=shop.v1.Cart|rpc.method=Add", "Cart/Add"),
            ("grpc.path=/shop.Cart/Add", "Cart/Add"),
            ("rpc.service=Sqs|rpc.method=SendMessage|messaging.system=aws_sqs", ""),
            ("http.url=http://cart/add|http.method=POST", ""),
        ] {
            let mut peer = Peer::default();
            for (key, value) in attributes.split('|').filter_map(|pair| pair.split_once('=')) {
                peer.text(Key::of(key.as_bytes()).expect(key), value);
            }
            peer.write_operation(&mut name);
            assert_eq!(name, operation, "{attributes}");
        }
    }
}
