//! Numbers the labels of outgoing calls: their operation and their site. Most calls repeat both, so the text of a site seldom has to be
//! built.

use hourmark_model::domain::{Attribution, CALL_SITE_LABEL, CallSite, LabelName};
use hourmark_model::format::{BatchBuilder, LabelSet};

/// This byte does not occur in UTF-8, so a key never equals the text of any format's labels.
const SEPARATOR: u8 = 0xff;

/// Returns the labels of a call. `key` is scratch memory.
pub fn number(
    builder: &mut BatchBuilder,
    request: Option<Attribution>,
    target: &str,
    operation: &str,
    key: &mut Vec<u8>,
) -> LabelSet {
    key.clear();
    key.push(SEPARATOR);
    key.extend(operation.as_bytes());
    if let Some(Attribution { route, risk }) = request {
        key.extend([SEPARATOR, risk.class()]);
        key.extend(route.to_le_bytes());
        key.extend(target.as_bytes());
    }
    if let Some(known) = builder.label_sets().known_text(key) {
        return known;
    }
    let site = request.and_then(|Attribution { route, risk }| {
        let site = CallSite { route: builder.routes().name(route), target, operation, risk };
        // If the route's name does not fit, the site gets an empty route. Without any site, the call would be estimated for other routes.
        site.value().or_else(|| CallSite { route: "", ..site }.value())
    });
    let labels = [(LabelName::OPERATION, operation), (CALL_SITE_LABEL, site.as_deref().unwrap_or_default())];
    builder.label_sets().number_of_text(key, |sets| sets.number(labels))
}
