//! The certificates of the simulated nodes, and the faults that change them.

use super::World;
use super::follow_up::FollowUp;
use crate::kernel::time;
use crate::node_start::node_name;
use crate::schedule::Flaw;
use cluster::environment::lock;
use cluster::tls::{Algorithm, Authority, Pem};
use std::ops::Range;
use std::time::Duration;

/// Far more than a run takes, or than its clocks are wrong.
const YEAR: Duration = Duration::from_hours(365 * 24);

/// After how long a node is started again with other files.
const DOWN_MS: u64 = 300;

/// A CA. Its keys differ from run to run, but no length does.
pub struct Issuer {
    authority: Authority,
    trusted: String,
    valid: Range<Duration>,
}

impl Issuer {
    /// One whose certificates are valid around this Unix time, in ms.
    pub fn new(around_ms: u64) -> Issuer {
        let now = Duration::from_millis(around_ms);
        let valid = now - YEAR..now + YEAR;
        let (authority, own) = Authority::create(Algorithm::Ed25519, valid.clone()).expect("the system has entropy");
        Issuer { authority, trusted: own.certificate, valid }
    }

    fn files(&self, node: u64, valid: Range<Duration>) -> Pem {
        let issued = self.authority.for_node(&node_name(node), &[], valid).expect("a node's name is a host's");
        let (certificate, key) = (issued.certificate.into(), issued.key.reveal().into());
        Pem { certificate, key, authority: Some(self.trusted.clone().into()) }
    }
}

impl World {
    /// Gives a node good files. If it runs with others, it takes them by itself.
    pub(super) fn certify(&mut self, node: u64) {
        let files = self.issuer.files(node, self.issuer.valid.clone());
        *lock(&self.node(node).certificates) = Some(files);
        self.shared.shut_out.borrow_mut().remove(&node_name(node));
    }

    /// Restarts a node with files that the others must refuse, and repairs them after `ms`.
    pub(super) fn spoil_certificate(&mut self, node: u64, flaw: Flaw, ms: u64) {
        let start = self.issuer.valid.start;
        let files = match flaw {
            Flaw::Expired => self.issuer.files(node, start..start + YEAR / 2),
            Flaw::Stranger => Issuer::new(self.plan.began_ms).files(node, self.issuer.valid.clone()),
        };
        *lock(&self.node(node).certificates) = Some(files);
        self.kill(node, DOWN_MS);
        self.shared.shut_out.borrow_mut().insert(node_name(node), time::now());
        self.later(ms, FollowUp::MendCertificate(node));
    }
}
