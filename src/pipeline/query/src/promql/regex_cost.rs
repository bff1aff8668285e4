//! Estimates what compiling a regular expression costs, from its syntax alone.
//!
//! The PromQL parser compiles regular expressions as it reads them, and cannot be interrupted. Their cost does not follow from their
//! length: `\w{200}` takes 0.2 s and 15 MiB, and every `(?i)[\S]` takes 7 ms. The weights below are rough times in microseconds,
//! for regex 1.13.

use regex_syntax::ast::parse::Parser;
use regex_syntax::ast::{Ast, ClassPerlKind, ClassSet, ClassSetItem, Flag, Flags, RepetitionKind, RepetitionRange};

/// A literal character, a small class or an assertion.
const SIMPLE: u64 = 2;
/// `.`, or a negated small class: a few ranges of UTF-8 sequences.
const WIDE: u64 = 20;
/// `\d` and `\s`.
const SMALL_TABLE: u64 = 100;
/// `\w` and `\p{...}`.
const LARGE_TABLE: u64 = 1000;
/// Adding the other case of each character to a class that may span all of Unicode. It is not repeated with the class.
const CASE_FOLDING: u64 = 8000;

/// Returns the estimated cost in microseconds, or `None` if `regex` is invalid.
pub fn estimate(regex: &str) -> Option<u64> {
    // The PromQL parser compiles these two variants.
    let anchored = format!("^(?:{regex})$");
    let ast = Parser::new().parse(&anchored).ok().or_else(|| Parser::new().parse(&escape_braces(&anchored)).ok())?;
    let mut found = Found::default();
    let automaton = found.automaton(&ast);
    let folding = if found.ignores_case { found.unicode_classes * CASE_FOLDING } else { 0 };
    Some(automaton.saturating_add(folding))
}

/// What decides the cost of case folding.
#[derive(Default)]
struct Found {
    /// Whether the flag `i` appears anywhere.
    ignores_case: bool,
    /// Classes that reach beyond ASCII and are folded separately.
    unicode_classes: u64,
}

impl Found {
    /// The cost of building the automaton. The parser limits the depth of `ast` to 250.
    fn automaton(&mut self, ast: &Ast) -> u64 {
        match ast {
            Ast::Empty(_) | Ast::Literal(_) | Ast::Assertion(_) => SIMPLE,
            Ast::Dot(_) => WIDE,
            Ast::Flags(set) => self.note_flags(&set.flags),
            Ast::ClassPerl(class) => table_cost(&class.kind),
            Ast::ClassUnicode(_) => {
                self.unicode_classes += 1;
                LARGE_TABLE
            }
            Ast::ClassBracketed(class) => self.bracketed(&class.kind) + if class.negated { WIDE } else { 0 },
            Ast::Repetition(repetition) => {
                let copies = match repetition.op.kind {
                    RepetitionKind::Range(
                        RepetitionRange::Exactly(count)
                        | RepetitionRange::AtLeast(count)
                        | RepetitionRange::Bounded(_, count),
                    ) => count.max(1),
                    _ => 1,
                };
                self.automaton(&repetition.ast).saturating_mul(copies.into())
            }
            Ast::Group(group) => {
                let own = group.flags().map_or(SIMPLE, |flags| self.note_flags(flags));
                self.automaton(&group.ast).saturating_add(own)
            }
            Ast::Alternation(alternation) => self.sum(&alternation.asts),
            Ast::Concat(concatenation) => self.sum(&concatenation.asts),
        }
    }

    fn sum(&mut self, parts: &[Ast]) -> u64 {
        parts.iter().map(|part| self.automaton(part)).fold(0, u64::saturating_add)
    }

    fn note_flags(&mut self, flags: &Flags) -> u64 {
        self.ignores_case |= flags.flag_state(Flag::CaseInsensitive) == Some(true);
        SIMPLE
    }

    /// The cost of a set that is folded as a whole: the content of brackets, or one side of a set operation.
    fn bracketed(&mut self, set: &ClassSet) -> u64 {
        let (cost, is_ascii) = match set {
            ClassSet::Item(item) => self.item(item),
            ClassSet::BinaryOp(operation) => (self.bracketed(&operation.lhs) + self.bracketed(&operation.rhs), false),
        };
        self.unicode_classes += u64::from(!is_ascii);
        cost
    }

    /// The cost of a part of a set, and whether it is certain to contain only ASCII or single characters.
    fn item(&mut self, item: &ClassSetItem) -> (u64, bool) {
        match item {
            ClassSetItem::Empty(_) | ClassSetItem::Literal(_) => (SIMPLE, true),
            ClassSetItem::Range(range) if range.end.c.is_ascii() => (SIMPLE, true),
            ClassSetItem::Range(_) => (WIDE, false),
            ClassSetItem::Ascii(class) => (WIDE, !class.negated),
            ClassSetItem::Perl(class) => (table_cost(&class.kind), false),
            ClassSetItem::Unicode(_) => {
                self.unicode_classes += 1;
                (LARGE_TABLE, false)
            }
            ClassSetItem::Bracketed(class) => (self.bracketed(&class.kind) + WIDE, false),
            ClassSetItem::Union(union) => {
                let items = union.items.iter().map(|item| self.item(item));
                items.fold((0, true), |(sum, are_ascii), (cost, is_ascii)| (sum + cost, are_ascii && is_ascii))
            }
        }
    }
}

fn table_cost(kind: &ClassPerlKind) -> u64 {
    if *kind == ClassPerlKind::Word { LARGE_TABLE } else { SMALL_TABLE }
}

/// Escapes each `{` that does not begin a repetition. Go, and therefore PromQL, reads such a brace as a literal.
fn escape_braces(regex: &str) -> String {
    let mut escaped = String::with_capacity(regex.len());
    let mut letters = regex.chars();
    while let Some(letter) = letters.next() {
        if letter == '{' && !begins_with_counts(letters.as_str()) {
            escaped.push('\\');
        }
        escaped.push(letter);
        if letter == '\\' {
            escaped.extend(letters.next());
        }
    }
    escaped
}

/// Whether `text` begins with `4}`, `4,}` or `4,6}`.
fn begins_with_counts(text: &str) -> bool {
    let is_digit = |letter: char| letter.is_ascii_digit();
    let rest = text.trim_start_matches(is_digit);
    let has_minimum = rest.len() < text.len();
    has_minimum && rest.strip_prefix(',').unwrap_or(rest).trim_start_matches(is_digit).starts_with('}')
}
