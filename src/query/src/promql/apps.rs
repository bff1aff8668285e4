//! Which apps a selector means, and which of them a scan has to read for that.

use crate::scan::filters;
use hourmark_auth::Scope;
use hourmark_model::domain::AppId;
use hourmark_model::format::AppFilter;
use promql_parser::label::{MatchOp, Matcher};

/// Each name or prefix is a question of its own to a leader. For more of them, one scan of all apps is asked for.
const BEGINNINGS_MAX: usize = 200;

/// The matchers of the label `app_id`.
#[derive(Debug, Clone, Default)]
pub struct Apps(pub Vec<Matcher>);

/// What to read.
#[derive(Debug, Clone, PartialEq)]
pub struct Narrowed {
    /// All apps that match fit one of them, and none fits two.
    pub filters: Vec<AppFilter>,
    /// Whether all that fit match, so that leaders can merge them.
    pub is_exact: bool,
}

/// A name, or a prefix.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Prefix {
    text: String,
    is_whole: bool,
    is_exact: bool,
}

/// A character of a regular expression.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Sign {
    Plain(char),
    Special(char),
}

impl Apps {
    /// Whether this app matches.
    pub fn has(&self, app: &str) -> bool {
        self.0.iter().all(|matcher| matcher.is_match(app))
    }

    /// What to read for a key with this scope.
    pub fn narrow(&self, scope: Option<&Scope>) -> Narrowed {
        let shortest = |all: &Vec<Prefix>| all.iter().map(|one| (one.is_whole, one.text.len())).min();
        let narrowest = self.0.iter().filter_map(beginnings).max_by_key(shortest);
        let all = || vec![Prefix { text: String::new(), is_whole: false, is_exact: self.0.is_empty() }];
        let mut beginnings = narrowest.unwrap_or_else(all);
        let is_exact = self.0.len() <= 1 && beginnings.iter().all(|one| one.is_exact);
        // A prefix comes right before all that it covers.
        beginnings.sort();
        beginnings.dedup_by(|later, earlier| match earlier.is_whole {
            true => later.text == earlier.text,
            false => later.text.starts_with(&earlier.text),
        });
        let within = |one: &Prefix| match (AppId::new(&one.text), one.is_whole) {
            (Ok(app), true) if scope.is_none_or(|scope| scope.has(&one.text)) => vec![AppFilter::named(&app)],
            (app, false) if app.is_ok() || one.text.is_empty() => filters(scope, &one.text, ""),
            _ => Vec::new(),
        };
        Narrowed { filters: beginnings.iter().flat_map(within).collect(), is_exact }
    }
}

/// How all names begin that match; `None` if that is not plain to see.
fn beginnings(matcher: &Matcher) -> Option<Vec<Prefix>> {
    match matcher.op {
        MatchOp::Equal => Some(vec![Prefix { text: matcher.value.clone(), is_whole: true, is_exact: true }]),
        // Flags reach over alternatives.
        MatchOp::Re(_) if !matcher.value.contains("(?") => {
            let signs = signs(&matcher.value);
            // Grafana writes the values of a variable as `(a|b)`.
            let within = signs.strip_prefix(&[Sign::Special('(')]).and_then(|s| s.strip_suffix(&[Sign::Special(')')]));
            let all = within.and_then(alternatives).or_else(|| alternatives(&signs))?;
            (all.len() <= BEGINNINGS_MAX).then(|| all.into_iter().map(beginning).collect())
        }
        _ => None,
    }
}

fn signs(expression: &str) -> Vec<Sign> {
    let mut characters = expression.chars();
    let next = || {
        Some(match characters.next()? {
            '\\' => match characters.next()? {
                // Escaped, these two are borders of words.
                escaped if escaped.is_ascii_punctuation() && !"<>".contains(escaped) => Sign::Plain(escaped),
                _ => Sign::Special('\\'),
            },
            special if ".+*?()|[]{}^$".contains(special) => Sign::Special(special),
            plain => Sign::Plain(plain),
        })
    };
    std::iter::from_fn(next).collect()
}

/// Splits at each `|` outside of parentheses. `None` if they do not pair, or if a class may hide some of these signs.
fn alternatives(signs: &[Sign]) -> Option<Vec<&[Sign]>> {
    let has = |special| signs.contains(&Sign::Special(special));
    if has('[') && (has('|') || has(')')) {
        return None;
    }
    let (mut all, mut start, mut depth) = (Vec::new(), 0, 0_usize);
    for (place, sign) in signs.iter().enumerate() {
        match sign {
            Sign::Special('(') => depth += 1,
            Sign::Special(')') => depth = depth.checked_sub(1)?,
            Sign::Special('|') if depth == 0 => all.push(&signs[std::mem::replace(&mut start, place + 1)..place]),
            _ => {}
        }
    }
    all.push(&signs[start..]);
    Some(all)
}

fn beginning(signs: &[Sign]) -> Prefix {
    let plain = |sign: &Sign| if let Sign::Plain(plain) = sign { Some(*plain) } else { None };
    let mut text: String = signs.iter().map_while(plain).collect();
    let rest = &signs[text.chars().count()..];
    let is_exact = match rest {
        [] | [Sign::Special('.'), Sign::Special('*')] => true,
        [Sign::Special('.'), Sign::Special('+')] => text.is_empty(),
        _ => false,
    };
    // A repetition may leave out the character before it.
    if matches!(rest, [Sign::Special('*' | '?' | '{' | '+'), ..]) {
        text.pop();
    }
    Prefix { text, is_whole: rest.is_empty(), is_exact }
}
