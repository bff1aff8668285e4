//! What users can configure: the name of a span's app, its labels, the routes to leave out, further failures, and whether spans have weights.

use hourmark_model::domain::{APP_ID_BYTES_MAX, AppId, OtlpSettings, RouteKind, RouteTemplates, TrustedWeights};
use hourmark_readers::spans::{
    Attributes, Request, SWITCHING_PROTOCOLS, UNKNOWN_SERVICE, is_excluded_as, is_excluded_by,
};
use hourmark_readers::{ErrorStatuses, LabelField, RoutePattern};
use std::borrow::Cow;
use std::fmt;
use std::str::FromStr;
use std::sync::Arc;

const SERVICE_NAME: &str = "service.name";

/// Stands for any other attribute that a resource lacks.
const UNKNOWN: &str = "unknown";

/// Bounds the work for each resource and each span, because any client can send a template.
const ATTRIBUTES_MAX: usize = 8;

/// How spans become events.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Rules {
    /// The app of a span.
    pub app: AppTemplate,
    /// The routes whose spans are ignored.
    pub exclude: Vec<RoutePattern>,
    /// Whether the sampling threshold in `tracestate` becomes a weight. If nobody has decided, it does if a root vouches for it.
    pub weights: Option<bool>,
    /// What the roots of earlier exports vouch for.
    pub trusted_weights: TrustedWeights,
    /// Further HTTP statuses that are failures.
    pub error_statuses: ErrorStatuses,
    /// The attributes of spans or resources that become labels. They take precedence over the standard ones.
    pub labels: Vec<LabelField>,
    /// The cluster's exclusions, sampling rates and apps with histograms.
    pub cluster: Arc<OtlpSettings>,
    /// Whether the cluster names apps `ENVIRONMENT/APP`. Its sampling rates apply to that name.
    pub splits_environments: bool,
    /// Whether all nodes can store the points of cumulative histograms.
    pub stores_points: bool,
    /// Whether the sender pauses between its exports, so that a later response does not slow it down.
    pub is_periodic: bool,
}

impl Rules {
    /// Returns whether a request does not count. `route` is its joined route, and `name` is a buffer.
    #[inline(always)]
    pub(crate) fn excludes(
        &self,
        request: &Request<'_>,
        (kind, route): (RouteKind, &str),
        attributes: &Attributes<'_>,
        name: &mut String,
    ) -> bool {
        request.status == Some(SWITCHING_PROTOCOLS)
            || is_excluded_as(kind, &self.exclude, request.method, route, name)
            || is_excluded_by(&self.cluster, attributes, || {
                RouteTemplates::default().write_name(kind, request.method, route, name);
                name
            })
    }
}

/// A text in which each `{key}` stands for an attribute of the span's resource, such as `{service.namespace}/{service.name}`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AppTemplate {
    /// Each key, after the text that precedes it.
    parts: Vec<(String, String)>,
    suffix: String,
}

impl AppTemplate {
    /// Begins the app of one resource.
    pub(crate) fn begin<'a>(&self) -> AppBuilder<'_, 'a> {
        AppBuilder { template: self, values: vec![Cow::Borrowed(""); self.parts.len()] }
    }
}

impl Default for AppTemplate {
    fn default() -> AppTemplate {
        AppTemplate { parts: vec![(String::new(), SERVICE_NAME.to_owned())], suffix: String::new() }
    }
}

impl FromStr for AppTemplate {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<AppTemplate, Self::Err> {
        const EXPECTED: &str = "expected 1 to 256 bytes with up to 8 attributes in braces, such as {service.name}";
        AppId::check(text).map_err(|_| EXPECTED)?;
        let mut parts = Vec::new();
        let mut rest = text;
        while let Some((prefix, after)) = rest.split_once('{') {
            let (key, after) = after.split_once('}').ok_or(EXPECTED)?;
            if prefix.contains('}') || key.is_empty() || key.contains(['{', ' ']) || parts.len() == ATTRIBUTES_MAX {
                return Err(EXPECTED);
            }
            parts.push((prefix.to_owned(), key.to_owned()));
            rest = after;
        }
        if rest.contains('}') { Err(EXPECTED) } else { Ok(AppTemplate { parts, suffix: rest.to_owned() }) }
    }
}

impl fmt::Display for AppTemplate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.parts.iter().try_for_each(|(prefix, key)| write!(f, "{prefix}{{{key}}}"))?;
        f.write_str(&self.suffix)
    }
}

/// Collects the attributes of one resource that a template names.
pub(crate) struct AppBuilder<'t, 'a> {
    template: &'t AppTemplate,
    values: Vec<Cow<'a, str>>,
}

impl<'a> AppBuilder<'_, 'a> {
    pub(crate) fn needs(&self, key: &[u8]) -> bool {
        self.template.parts.iter().any(|(_, wanted)| wanted.as_bytes() == key)
    }

    pub(crate) fn set(&mut self, key: &[u8], value: Cow<'a, str>) {
        let value = match value.len() {
            0..=APP_ID_BYTES_MAX => value,
            _ => Cow::Owned(too_long()),
        };
        for ((_, wanted), slot) in self.template.parts.iter().zip(&mut self.values) {
            if wanted.as_bytes() == key {
                slot.clone_from(&value);
            }
        }
    }

    /// Returns the app, which may be invalid.
    pub(crate) fn finish(self) -> String {
        let mut app = String::new();
        for ((prefix, key), value) in self.template.parts.iter().zip(&self.values) {
            app.push_str(prefix);
            app.push_str(match &**value {
                "" if key == SERVICE_NAME => UNKNOWN_SERVICE,
                "" => UNKNOWN,
                value => value,
            });
        }
        app.push_str(&self.template.suffix);
        if app.len() > APP_ID_BYTES_MAX { too_long() } else { app }
    }
}

/// One byte too many is enough to have an app rejected, and bounds the work for each of its spans.
fn too_long() -> String {
    "_".repeat(APP_ID_BYTES_MAX + 1)
}
