//! Decides which peers may use the port for nodes. The gate checks every connection and every request, both incoming and outgoing.

use super::handshake::Acceptance;
use super::message::Identity;
use crate::listener::Encryption;
use crate::tls::{Certificate, Tls};
use std::sync::Arc;

/// The cluster's TLS requirements for its nodes. The requirements may change while a connection is open.
pub trait Roster: Send + Sync + 'static {
    /// Whether plain text is still accepted, because not all members have a certificate yet.
    fn allows_plain(&self) -> bool;

    /// Whether a peer may act as the node `identity`, given its certificate from the cluster's CA.
    fn may_speak_as(&self, identity: Identity, certificate: &Certificate) -> bool;
}

/// Checks peers against the cluster's TLS requirements. The default gate has no certificate, and accepts every peer. Cheap to clone.
#[derive(Clone, Default)]
pub struct Gate(Option<(Tls, Arc<dyn Roster>)>);

impl Gate {
    /// Creates the gate of a node that has a certificate.
    pub fn new(tls: Tls, roster: Arc<dyn Roster>) -> Gate {
        Gate(Some((tls, roster)))
    }

    pub(super) fn tls(&self) -> Option<&Tls> {
        self.0.as_ref().map(|(tls, _)| tls)
    }

    pub(super) fn allows_plain(&self) -> bool {
        self.0.as_ref().is_none_or(|(_, roster)| roster.allows_plain())
    }

    /// Checks whether a peer may use a connection. `claim` is the identity that the peer claims, or `None` for an unknown peer.
    pub(super) fn check(&self, claim: Option<Identity>, encryption: &Encryption) -> Result<(), Acceptance> {
        let Some((_, roster)) = &self.0 else { return Ok(()) };
        match encryption {
            Encryption::Plain if roster.allows_plain() => Ok(()),
            Encryption::Plain => Err(Acceptance::NeedsTls),
            // A certificate without a name belongs to a client, and not to a node.
            Encryption::Tls(Some(certificate))
                if certificate.name.is_some() && claim.is_none_or(|claim| roster.may_speak_as(claim, certificate)) =>
            {
                Ok(())
            }
            Encryption::Tls(_) => Err(Acceptance::WrongCertificate),
        }
    }
}
