//! Decides what status 0 means in a native event that shows no [`Protocol`].
//!
//! As in other formats, it means that no response was sent if the app has HTTP statuses in the same text. Otherwise it is gRPC's `OK`
//! if the app has other gRPC codes there. Without either, the outcome is unknown: a text of only zeros can be a healthy service or an outage.

use super::exact::app_and_status;
use crate::json_members::elements;
use crate::optional::Optional;
use crate::outcome::{HTTP_STATUSES, NO_RESPONSE, Protocol};
use crate::rejections::Rejections;
use crate::syntax::BYTE_ORDER_MARK;
use hourmark_model::domain::GRPC_CODE_MAX;
use std::cell::OnceCell;
use std::collections::BTreeMap;

/// The other events of a text, which has lines or an array.
#[derive(Default)]
pub struct Neighbors<'t> {
    text: &'t [u8],
    /// What the statuses of each app show, by the JSON of its name. They are read when they are first needed.
    protocols: OnceCell<BTreeMap<Vec<u8>, Protocol>>,
}

impl<'t> Neighbors<'t> {
    pub fn new(text: &'t [u8]) -> Neighbors<'t> {
        Neighbors { text, protocols: OnceCell::new() }
    }

    /// Completes the optional fields of `line`. Returns whether its outcome depends on its neighbors.
    #[inline]
    pub fn complete(&self, optional: &mut Optional<'_>, line: &[u8], warnings: &mut Rejections) -> bool {
        let depends = optional.status() == Some(NO_RESPONSE)
            && optional.evidence.has_only_status()
            && optional.protocol().is_none();
        if depends {
            self.decide(optional, line, warnings);
        }
        depends
    }

    #[cold]
    fn decide(&self, optional: &mut Optional<'_>, line: &[u8], warnings: &mut Rejections) {
        const ADVICE: &str = "If 0 is gRPC's OK, add \"error\": false, or a route such as shop.Cart/Pay.";
        match self.protocol_of(line) {
            Some(Protocol::Http) => {
                optional.evidence.add_fault(Some(true));
                warnings.warn("events with status 0 count as failures", || {
                    format!("their app also has HTTP statuses. {ADVICE}")
                });
            }
            Some(Protocol::Grpc) => optional.evidence.add_fault(Some(false)),
            None if optional.evidence.is_error_empty => {}
            None => {
                warnings.warn("events with status 0 have no outcome", || {
                    format!("nothing shows what 0 means. {ADVICE} If it is no response, add \"error\": true.")
                });
            }
        }
    }

    fn protocol_of(&self, line: &[u8]) -> Option<Protocol> {
        let protocols = self.protocols.get_or_init(|| {
            let mut apps = BTreeMap::<Vec<u8>, Protocol>::new();
            let mut add = |event: &[u8]| {
                let (app, status) = app_and_status(event);
                let protocol = match status {
                    Some(status) if HTTP_STATUSES.contains(&status) => Protocol::Http,
                    Some(code @ 1..) if code <= u64::from(GRPC_CODE_MAX) => Protocol::Grpc,
                    _ => return,
                };
                if apps.get(app).is_none_or(|known| (*known, protocol) == (Protocol::Grpc, Protocol::Http)) {
                    apps.insert(app.to_vec(), protocol);
                }
            };
            let text = self.text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(self.text).trim_ascii();
            match text.starts_with(b"[").then(|| str::from_utf8(text)) {
                Some(Ok(array)) => elements(array, &mut |element| add(element.as_bytes())),
                _ => text.split(|byte| *byte == b'\n').for_each(add),
            }
            apps
        });
        if protocols.is_empty() { None } else { protocols.get(app_and_status(line).0).copied() }
    }
}
