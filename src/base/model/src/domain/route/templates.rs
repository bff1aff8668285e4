//! Users' own templates, such as `/shop/{slug}/reviews`, for the parameters that no rule can tell from words.

use super::ids;
use super::url::{ID, Url};
use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// The largest public APIs have about 1,000 paths. All templates are one entry of the metadata log.
const TEMPLATES_MAX: usize = 5000;

/// Leaves room for a method within the name of a route.
const TEMPLATE_BYTES_MAX: usize = 235;

/// A set of templates. Cheap to clone.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "BTreeSet<String>", into = "BTreeSet<String>")]
pub struct RouteTemplates(Option<Arc<Compiled>>);

#[derive(Debug, PartialEq, Eq)]
struct Compiled {
    texts: BTreeSet<String>,
    root: Node,
}

/// A node of a trie of segments.
#[derive(Debug, Default, PartialEq, Eq)]
struct Node {
    /// The template that ends here.
    template: Option<String>,
    literals: BTreeMap<String, Node>,
    /// Segments with parameters, each as the texts around them. Those with the most text come first.
    patterns: Vec<(Vec<String>, Node)>,
    /// The template that continues with `{*name}`.
    catch_all: Option<String>,
}

impl RouteTemplates {
    /// Checks and compiles templates. The error is a message for the user.
    pub fn new(texts: BTreeSet<String>) -> Result<RouteTemplates, String> {
        if texts.len() > TEMPLATES_MAX {
            return Err(format!("there are {} route templates, and the limit is {TEMPLATES_MAX}", texts.len()));
        }
        let mut root = Node::default();
        for text in &texts {
            root.insert(text).map_err(|why| format!("the route template {text:?} {why}"))?;
        }
        Ok(RouteTemplates((!texts.is_empty()).then(|| Arc::new(Compiled { texts, root }))))
    }

    /// Returns whether there are none.
    pub fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Returns the template of a path. From left to right, a literal segment wins over a parameter. Extra slashes make no difference.
    #[inline]
    pub(super) fn find(&self, url: &Url<'_>) -> Option<&str> {
        let root = &self.0.as_ref()?.root;
        let is_absolute = !url.path.is_empty() && (url.head.is_empty() || url.head.ends_with(' '));

        is_absolute.then(|| root.find(url.segments().filter(|segment| !segment.is_empty())))?
    }
}

impl Node {
    fn insert(&mut self, text: &str) -> Result<(), &'static str> {
        const _: () = assert!(TEMPLATE_BYTES_MAX == 235);
        if !text.starts_with('/')
            || text.contains(['?', '#', ';'])
            || text.contains(char::is_control)
            || ["/:", "/<", "/*"].iter().any(|other| text.contains(other))
        {
            return Err(
                "must be a path without a method or a query, with its parameters in braces: /shop/{slug}/reviews",
            );
        }
        if text.len() > TEMPLATE_BYTES_MAX {
            return Err("is longer than 235 bytes");
        }
        let segments: Vec<&str> = text.split('/').filter(|segment| !segment.is_empty()).collect();
        self.insert_segments(&segments, text, |_| false)?;
        // `hourmark send` replaces IDs before a node sees the path, so `/api/3/{name}` arrives as `/api/{id}/…`.
        let is_id = |segment: &str| ids::find(segment) == Some(0..segment.len());
        let replaced: Vec<&str> = text.split('/').map(|segment| if is_id(segment) { ID } else { segment }).collect();
        match segments.iter().position(|segment| is_id(segment)) {
            Some(place) if place + 1 < segments.len() => self.insert_segments(&segments, &replaced.join("/"), is_id),
            _ => Ok(()),
        }
    }

    /// Of templates that match the same paths, the first one stays.
    fn insert_segments(
        &mut self,
        segments: &[&str],
        template: &str,
        is_replaced: fn(&str) -> bool,
    ) -> Result<(), &'static str> {
        let Some((segment, rest)) = segments.split_first() else {
            self.template.get_or_insert_with(|| template.to_owned());
            return Ok(());
        };
        let around =
            texts_around_parameters(segment).ok_or("has a brace without its partner, or a parameter without a name")?;
        if segment.contains("{*") {
            if !rest.is_empty() || around != ["", ""] {
                return Err("may have {*name} only as its last segment");
            }
            self.catch_all.get_or_insert_with(|| template.to_owned());
            return Ok(());
        }
        let child = match around.len() {
            1 => self.literals.entry(if is_replaced(segment) { ID } else { segment }.to_owned()).or_default(),
            _ => self.pattern(around),
        };
        child.insert_segments(rest, template, is_replaced)
    }

    fn pattern(&mut self, around: Vec<String>) -> &mut Node {
        let bytes = |around: &[String]| around.iter().map(String::len).sum::<usize>();
        let place = self.patterns.iter().position(|(known, _)| *known == around).unwrap_or_else(|| {
            let place = self.patterns.partition_point(|(known, _)| bytes(known) >= bytes(&around));
            self.patterns.insert(place, (around, Node::default()));
            place
        });
        &mut self.patterns[place].1
    }

    /// Visits each node at most once.
    fn find<'s>(&self, mut segments: impl Iterator<Item = &'s str> + Clone) -> Option<&str> {
        let Some(segment) = segments.next() else { return self.template.as_deref() };
        // A route that is a template already keeps its text.
        if ids::is_placeholder(segment) && !segment.contains(ID) && ids::find(segment).is_none() {
            return None;
        }
        let patterns = self.patterns.iter().filter(|(around, _)| matches(around, segment)).map(|(_, node)| node);
        let literal =
            self.literals.get(segment).or_else(|| self.literals.get(&*percent_decode_str(segment).decode_utf8_lossy()));
        let mut children = literal.into_iter().chain(patterns);
        children.find_map(|child| child.find(segments.clone())).or(self.catch_all.as_deref())
    }
}

/// Returns `["v", ".", ""]` for `v{major}.{minor}`.
fn texts_around_parameters(segment: &str) -> Option<Vec<String>> {
    let mut pieces = segment.split('{');
    let mut around = vec![pieces.next()?.to_owned()];
    for piece in pieces {
        around.push(piece.split_once('}').filter(|(name, _)| !name.is_empty())?.1.to_owned());
    }
    around.iter().all(|text| !text.contains('}')).then_some(around)
}

fn matches(around: &[String], segment: &str) -> bool {
    let [first, between @ .., last] = around else { return false };
    let inner = segment.strip_prefix(first).and_then(|rest| rest.strip_suffix(last));
    let rest = inner.and_then(|inner| between.iter().try_fold(inner, |rest, text| Some(rest.split_once(text)?.1)));
    rest.is_some_and(|rest| !rest.is_empty())
}

impl TryFrom<BTreeSet<String>> for RouteTemplates {
    type Error = String;
    fn try_from(texts: BTreeSet<String>) -> Result<RouteTemplates, String> {
        RouteTemplates::new(texts)
    }
}

impl From<RouteTemplates> for BTreeSet<String> {
    fn from(templates: RouteTemplates) -> BTreeSet<String> {
        templates.0.map(|compiled| compiled.texts.clone()).unwrap_or_default()
    }
}
