//! Checks the requests of Kafka producers by the rules for `POST /v1/events`.

use super::gate::{Arrival, KeyGate};
use super::remote::Remote;
use crate::api::Requirement;
use crate::http::Problem;
use cluster::SecretHash;
use hourmark_auth::Permission;
use hourmark_kafka::broker::{Gate, Pass, Peer, Refusal};

const WRITE: Requirement = Requirement::ForItsApps(Permission::Write);

impl Gate for KeyGate {
    fn admit_producer(&self, secret: Option<SecretHash>, peer: &Peer) -> Result<Pass, Refusal> {
        let admitted = self.admit(secret, WRITE, arrival(peer)).and_then(|account| {
            if account.is_none() {
                self.note_keyless_write(&peer.address);
            }
            let in_progress = account.as_ref().map(|account| self.begin_request(account)).transpose()?;
            Ok(Pass { account, in_progress })
        });
        admitted.map_err(|problem| {
            let refusal = refusal(&problem);
            if refusal != Refusal::Busy {
                self.metrics().refused.inc();
            }
            refusal
        })
    }

    fn knows_producer(&self, secret: Option<SecretHash>, peer: &Peer) -> bool {
        match self.authorize(secret, WRITE) {
            Ok(Some(_)) if self.is_closed() => true,
            Ok(_) => self.is_open_to(arrival(peer)),
            Err(_) => false,
        }
    }
}

fn arrival(peer: &Peer) -> Arrival {
    Arrival { remote: (!peer.is_local).then_some(Remote::Machine), is_encrypted: peer.is_encrypted }
}

/// Replaces the advice that applies only to HTTP.
fn refusal(problem: &Problem) -> Refusal {
    let reason: &str = match &*problem.code {
        _ if matches!(problem.status, 429 | 503) => return Refusal::Busy,
        "tls_required" => "this port requires TLS: set security.protocol to SSL or SASL_SSL",
        "key_required" => "an API key is required: send it as the password of SASL PLAIN, with any user name",
        _ => &problem.detail,
    };
    Refusal::Denied(reason.to_owned())
}
