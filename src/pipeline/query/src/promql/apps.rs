//! Decides which apps a selector matches, and narrows its scan to the names and prefixes that can match.
//!
//! Narrowing may read too many apps, because [`Apps::has`] checks each one afterwards. It must never read too few: the missing
//! series would not be reported as an error.

use crate::scan::filters;
use hourmark_auth::Scope;
use hourmark_model::domain::{APP_ID_BYTES_MAX, AppId, owner_of};
use hourmark_scan::AppFilter;
use promql_parser::label::{MatchOp, Matcher};
use regex_syntax::hir::literal::{Extractor, Literal};
use regex_syntax::hir::{Dot, Hir, HirKind, Look};

/// Each pattern costs a separate request to the leaders. With more patterns than this, one scan of all apps is used instead.
const PATTERNS_MAX: usize = 200;

/// The matchers of the label `app_id`.
#[derive(Debug, Clone, Default)]
pub struct Apps(pub Vec<Matcher>);

/// The apps that a scan has to read.
#[derive(Debug, Clone, PartialEq)]
pub struct Narrowed {
    /// Every matching app passes exactly one of these filters.
    pub filters: Vec<AppFilter>,
    /// Whether every app that passes a filter also matches, so that leaders can merge the apps.
    pub is_exact: bool,
}

/// An app name, or a prefix of app names. A prefix sorts directly before the patterns that it covers.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Pattern {
    text: String,
    /// Whether `text` is a whole name.
    is_whole: bool,
    /// Whether the matcher accepts every app that this pattern covers.
    is_exact: bool,
}

impl Apps {
    /// Returns whether this app matches.
    pub fn has(&self, app: &str) -> bool {
        self.0.iter().all(|matcher| matcher.is_match(owner_of(app)))
    }

    /// Returns the apps to read for a key with this scope.
    pub fn narrow(&self, scope: Option<&Scope>) -> Narrowed {
        let selectivity = |patterns: &Vec<Pattern>| patterns.iter().map(|one| (one.is_whole, one.text.len())).min();
        let narrowest = self.0.iter().filter_map(matcher_patterns).max_by_key(selectivity);
        let all_apps = Pattern { text: String::new(), is_whole: false, is_exact: self.0.is_empty() };
        let mut patterns = narrowest.unwrap_or_else(|| vec![all_apps]);
        let is_exact = self.0.len() <= 1 && patterns.iter().all(|pattern| pattern.is_exact);
        patterns.sort();
        patterns.dedup_by(|later, earlier| match earlier.is_whole {
            true => later.text == earlier.text,
            false => later.text.starts_with(&earlier.text),
        });
        let filters = patterns.iter().flat_map(|pattern| pattern.filters(scope)).collect();
        Narrowed { filters, is_exact }
    }
}

impl Pattern {
    /// Returns the filters for the apps of `scope` that this pattern covers.
    fn filters(&self, scope: Option<&Scope>) -> Vec<AppFilter> {
        match (AppId::new(&self.text), self.is_whole) {
            (Ok(app), true) if scope.is_none_or(|scope| scope.has(&self.text)) => vec![AppFilter::named(&app)],
            (app, false) if app.is_ok() || self.text.is_empty() => filters(scope, &self.text, ""),
            _ => Vec::new(),
        }
    }
}

/// Returns patterns that cover every app that `matcher` accepts, or `None` if there is no short list of them.
fn matcher_patterns(matcher: &Matcher) -> Option<Vec<Pattern>> {
    match &matcher.op {
        MatchOp::Equal => Some(vec![Pattern { text: matcher.value.clone(), is_whole: true, is_exact: true }]),
        MatchOp::Re(regex) => regex_patterns(&between_anchors(regex.as_str())?),
        MatchOp::NotEqual | MatchOp::NotRe(_) => None,
    }
}

/// Parses a regular expression of the form `^...$`, and returns the part between the anchors.
///
/// The PromQL parser adds the anchors as text, so a value such as `a)|(b` escapes from them. The result is then `None`.
fn between_anchors(regex: &str) -> Option<Hir> {
    let parsed = regex_syntax::parse(regex).ok()?;
    let HirKind::Concat(parts) = parsed.kind() else { return None };
    let inner = parts.strip_prefix(&[Hir::look(Look::Start)])?.strip_suffix(&[Hir::look(Look::End)])?;
    Some(Hir::concat(inner.to_vec()))
}

/// Returns patterns that cover every name that `regex` matches as a whole.
///
/// The extractor cannot tell `shop-.*`, which matches every name with its prefix, from `shop-.*x`. So a final `.*` is recognized
/// here, in each alternative. A dot matches any character of an app id, because app ids contain no line breaks.
fn regex_patterns(regex: &Hir) -> Option<Vec<Pattern>> {
    match regex.kind() {
        HirKind::Capture(group) => regex_patterns(&group.sub),
        HirKind::Alternation(alternatives) => {
            let mut patterns = Vec::new();
            for alternative in alternatives {
                patterns.extend(regex_patterns(alternative)?);
                if patterns.len() > PATTERNS_MAX {
                    return None;
                }
            }
            Some(patterns)
        }
        // App ids are never empty, so `.+` matches all of them too.
        _ if matches!(wildcard_length_min(regex), Some(0 | 1)) => {
            Some(vec![Pattern { text: String::new(), is_whole: false, is_exact: true }])
        }
        HirKind::Concat(parts)
            if let [head @ .., last] = parts.as_slice()
                && wildcard_length_min(last) == Some(0) =>
        {
            let heads = literal_patterns(&Hir::concat(head.to_vec()))?;
            Some(heads.into_iter().map(|head| Pattern { is_whole: false, ..head }).collect())
        }
        _ => literal_patterns(regex),
    }
}

/// Returns `n` if `regex` is `.{n,}`: 0 for `.*` and 1 for `.+`.
fn wildcard_length_min(regex: &Hir) -> Option<u32> {
    let HirKind::Repetition(repetition) = regex.kind() else { return None };
    let is_wildcard = repetition.max.is_none() && repetition.sub.kind() == Hir::dot(Dot::AnyCharExceptLF).kind();
    is_wildcard.then_some(repetition.min)
}

/// Extracts the literals that every match of `regex` starts with.
fn literal_patterns(regex: &Hir) -> Option<Vec<Pattern>> {
    let extracted = Extractor::new().limit_total(PATTERNS_MAX).limit_literal_len(APP_ID_BYTES_MAX).extract(regex);
    // The extractor assumes that assertions such as `\b` always hold.
    let has_assertions = !regex.properties().look_set().is_empty();
    let to_pattern = |literal: &Literal| {
        // The extractor shortens literals by bytes, and may stop in the middle of a character.
        let text = literal.as_bytes().utf8_chunks().next().map_or("", |chunk| chunk.valid());
        let is_whole = literal.is_exact() && text.len() == literal.len();
        Pattern { text: text.to_owned(), is_whole, is_exact: is_whole && !has_assertions }
    };
    Some(extracted.literals()?.iter().map(to_pattern).collect())
}
