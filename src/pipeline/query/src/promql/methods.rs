//! Warns of a selector that treats the HTTP method as a label of its own, as other systems do. Here, it is the first word of the route.
//!
//! Routes without a method exist too, and so can a label `method`, so only the stored routes and labels show whether a matcher is wrong.

use hourmark_model::domain::{LabelName, LabelValue, Route};
use promql_parser::label::{MatchOp, Matcher};
use std::collections::BTreeSet;

/// What instrumentations call the method.
const METHOD_LABELS: [&str; 3] = ["method", "http_method", "http_request_method"];

/// Compares a selector with the routes of its apps.
#[derive(Debug)]
pub struct MethodCheck {
    paths: Vec<PathMatcher>,
    /// A label for the method that the selector names.
    label: Option<LabelName>,
    /// A route that has a method.
    example: Option<Route>,
}

/// A matcher of the route with an alternative that begins with a slash.
#[derive(Debug)]
struct PathMatcher {
    matcher: Matcher,
    has_found_route: bool,
    /// A route that its pattern would find without the method.
    missed: Option<Route>,
}

impl MethodCheck {
    /// Returns `None` if neither the matchers of the route nor the named labels are suspect.
    pub(super) fn new<'a>(
        routes: impl Iterator<Item = Matcher>,
        mut labels: impl Iterator<Item = &'a LabelName>,
    ) -> Option<MethodCheck> {
        let paths = routes.filter(|matcher| matcher.value.split('|').any(is_path));
        let paths: Vec<_> =
            paths.map(|matcher| PathMatcher { matcher, has_found_route: false, missed: None }).collect();
        let label = labels.find(|label| METHOD_LABELS.contains(&label.as_str())).cloned();
        (!paths.is_empty() || label.is_some()).then_some(MethodCheck { paths, label, example: None })
    }

    /// Takes a route of a selected app.
    pub fn add(&mut self, route: &Route) {
        let parts = route.as_str().split_once(' ');
        let path =
            parts.filter(|(method, _)| method.bytes().all(|byte| byte.is_ascii_uppercase())).map(|parts| parts.1);
        if path.is_some() {
            self.example.get_or_insert_with(|| route.clone());
        }
        for one in &mut self.paths {
            if one.finds(route.as_str()) {
                one.has_found_route = true;
            } else if path.is_some_and(|path| one.finds(path)) {
                one.missed.get_or_insert_with(|| route.clone());
            }
        }
    }

    /// Returns whether [`MethodCheck::warnings`] needs the names of the apps' labels.
    pub fn needs_names(&self) -> bool {
        self.label.is_some() && self.example.is_some()
    }

    /// Returns the warnings, after all routes have been added.
    pub fn warnings(&self, names: &BTreeSet<LabelValue>) -> Vec<String> {
        let Some(example) = &self.example else { return Vec::new() };
        let of_paths = self.paths.iter().filter_map(|PathMatcher { matcher, has_found_route, missed }| {
            let route = missed.as_ref().or((!has_found_route && is_path(&matcher.value)).then_some(example))?;
            let (pattern, route) = (&matcher.value, route.as_str());
            Some(format!(
                "a route begins with its method, so {pattern:?} does not match {route:?}: add the method, or begin a \
                 regular expression with \".* \""
            ))
        });
        let absent = self.label.iter().filter(|label| names.iter().all(|name| name.as_str() != label.as_str()));
        let of_label = absent.map(|label| {
            format!(
                "no event has the label {label}, because a route begins with its method, as in {:?}: use a matcher such \
                 as route=~\"POST .*\" on a route metric",
                example.as_str()
            )
        });
        of_paths.chain(of_label).collect()
    }
}

impl PathMatcher {
    /// Returns whether the pattern fits, whether that selects or excludes the route.
    fn finds(&self, name: &str) -> bool {
        self.matcher.is_match(name) == matches!(self.matcher.op, MatchOp::Equal | MatchOp::Re(_))
    }
}

fn is_path(pattern: &str) -> bool {
    pattern.trim_start_matches("(?i)").trim_start_matches(['^', '(', '?', ':', '\\']).starts_with('/')
}
