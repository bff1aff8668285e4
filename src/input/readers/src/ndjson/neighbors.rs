//! Decides what status 0 means in a native event that shows no [protocol](crate::outcome::Protocol).
//!
//! As in other formats, it means that no response was sent if the app has HTTP statuses in the same text. Otherwise it is gRPC's `OK`.

use super::exact::app_and_status;
use crate::json_members::elements;
use crate::optional::Optional;
use crate::outcome::{HTTP_STATUSES, NO_RESPONSE};
use crate::rejections::Rejections;
use crate::syntax::BYTE_ORDER_MARK;
use std::cell::OnceCell;
use std::collections::BTreeSet;

/// The other events of a text, which has lines or an array.
#[derive(Default)]
pub struct Neighbors<'t> {
    text: &'t [u8],
    /// The apps that have an HTTP status, as their JSON. They are found when they are first needed.
    http_apps: OnceCell<BTreeSet<Vec<u8>>>,
}

impl<'t> Neighbors<'t> {
    pub fn new(text: &'t [u8]) -> Neighbors<'t> {
        Neighbors { text, http_apps: OnceCell::new() }
    }

    /// Completes the optional fields of `line`. Returns whether its outcome depends on its neighbors.
    #[inline]
    pub fn complete(&self, optional: &mut Optional<'_>, line: &[u8], warnings: &mut Rejections) -> bool {
        let depends = optional.status() == Some(NO_RESPONSE)
            && optional.evidence.has_only_status()
            && optional.protocol().is_none();
        if depends && self.has_http_statuses(line) {
            optional.evidence.add_fault(Some(true));
            warnings.warn("events with status 0 count as failures", || {
                "their app also has HTTP statuses. If 0 is gRPC's OK, add \"error\": false, or a route such as shop.Cart/Pay."
                    .to_owned()
            });
        }
        depends
    }

    #[cold]
    fn has_http_statuses(&self, line: &[u8]) -> bool {
        let http_apps = self.http_apps.get_or_init(|| {
            let mut apps = BTreeSet::new();
            let mut add = |event: &[u8]| {
                let (app, status) = app_and_status(event);
                if status.is_some_and(|status| HTTP_STATUSES.contains(&status)) && !apps.contains(app) {
                    apps.insert(app.to_vec());
                }
            };
            let text = self.text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(self.text).trim_ascii();
            match text.starts_with(b"[").then(|| str::from_utf8(text)) {
                Some(Ok(array)) => elements(array, &mut |element| add(element.as_bytes())),
                _ => text.split(|byte| *byte == b'\n').for_each(add),
            }
            apps
        });
        !http_apps.is_empty() && http_apps.contains(app_and_status(line).0)
    }
}
