//! Who may speak on the port for nodes. Every connection passes here in both directions, and so does every request.

use super::handshake::Acceptance;
use super::message::Identity;
use crate::listener::Encryption;
use crate::tls::{Certificate, Tls};
use std::sync::Arc;

/// Knows what a cluster demands of its nodes. The answers may change while a connection is open.
pub trait Roster: Send + Sync + 'static {
    /// Whether plain text is still accepted, because not all members have a certificate yet.
    fn allows_plain(&self) -> bool;

    /// Whether the holder of a certificate of the cluster's CA may speak as this node.
    fn may_speak_as(&self, identity: Identity, certificate: &Certificate) -> bool;
}

/// The default has no certificate, and lets everybody pass. Cheap to clone.
#[derive(Clone, Default)]
pub struct Gate(Option<(Tls, Arc<dyn Roster>)>);

impl Gate {
    /// The gate of a node with a certificate.
    pub fn new(tls: Tls, roster: Arc<dyn Roster>) -> Gate {
        Gate(Some((tls, roster)))
    }

    pub(super) fn tls(&self) -> Option<&Tls> {
        self.0.as_ref().map(|(tls, _)| tls)
    }

    pub(super) fn allows_plain(&self) -> bool {
        self.0.as_ref().is_none_or(|(_, roster)| roster.allows_plain())
    }

    /// `claim`: who the peer says it is; `None` for an unknown peer.
    pub(super) fn check(&self, claim: Option<Identity>, encryption: &Encryption) -> Result<(), Acceptance> {
        let Some((_, roster)) = &self.0 else { return Ok(()) };
        match encryption {
            Encryption::Plain if roster.allows_plain() => Ok(()),
            Encryption::Plain => Err(Acceptance::NeedsTls),
            // One without a name is a client's.
            Encryption::Tls(Some(certificate))
                if certificate.name.is_some() && claim.is_none_or(|claim| roster.may_speak_as(claim, certificate)) =>
            {
                Ok(())
            }
            Encryption::Tls(_) => Err(Acceptance::WrongCertificate),
        }
    }
}
