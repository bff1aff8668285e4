//! Records requests that change the cluster or erase: before they are carried out, and again with their outcome.

use super::gate::{DECISION_TIMEOUT, KeyGate, RETRY_AFTER, written};
use crate::api::{Access, BAD_PARAMETER, Endpoint, Incoming, Parameter, Reply, Requirement, Tag, Verb, boxed};
use crate::http::{Peer, Problem};
use axum::Json;
use axum::extract::Request;
use axum::http::{HeaderMap, StatusCode};
use axum::response::Response;
use cluster::environment::lock;
use cluster::{AUDIT_RECORDS_MAX, AppendError, AuditRecord, LOST_MAJORITY_ADVICE, SecretHash};
use hourmark_admin_api::{AuditEntry, AuditResponse};
use hourmark_auth::account::Account;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::time::Instant;

/// How long an answer waits for its outcome to be recorded. Without that the record says that it is not known.
const OUTCOME_TIMEOUT: Duration = Duration::from_secs(2);

const FULL_DISK_ADVICE: &str = "enlarge the disk, or delete files that do not belong to the node";

/// Characters of a description that are kept.
const WHAT_MAX: usize = 400;

/// Characters of a user's name that are kept.
const USER_MAX: usize = 64;
const RECORDS_DEFAULT: usize = 100;

/// The place of a request in the audit. A handler that changes something calls [`Audit::begin`] first. If it does not and succeeds,
/// the gate records method and path afterwards.
#[derive(Clone, Default)]
pub struct Audit(Option<Arc<Entry>>);

struct Entry {
    gate: KeyGate,
    secret: Option<SecretHash>,
    need: Requirement,
    draft: Mutex<(Stage, AuditRecord)>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Stage {
    Unmentioned,
    DryRun,
    Begun,
    /// The first record could not be stored, so the request has changed nothing.
    Abandoned,
}

impl Audit {
    pub(super) fn open(
        gate: &KeyGate,
        request: &Request,
        peer: &Peer,
        account: Option<&Account>,
        secret: Option<SecretHash>,
        need: Requirement,
    ) -> Audit {
        // A node that is starting changes nothing.
        let Ok(cluster) = gate.cluster() else { return Audit(None) };
        let record = AuditRecord {
            id: gate.environment().entropy.next_u128(),
            at_ms: gate.environment().clock.now_ms(),
            who: who(request.headers(), account.map(|account| account.name.as_str())),
            from: peer.address.clone(),
            node: cluster.node_id(),
            what: bounded(&format!("{} {}", request.method(), request.uri().path())),
            outcome: None,
        };
        let draft = Mutex::new((Stage::Unmentioned, record));
        Audit(Some(Arc::new(Entry { gate: gate.clone(), secret, need, draft })))
    }

    /// Records what is about to be done, unless it is a `dry_run`. After an error it must not be done.
    ///
    /// Once the record is stored, this node has all metadata that the cluster had decided before the call.
    pub async fn begin(&self, what: &str, dry_run: bool) -> Result<(), Problem> {
        let Some(entry) = &self.0 else { return Ok(()) };
        let record = {
            let (stage, record) = &mut *lock(&entry.draft);
            (*stage, record.what) = (if dry_run { Stage::DryRun } else { Stage::Begun }, bounded(what));
            record.clone()
        };
        if dry_run {
            return Ok(());
        }
        entry.store(record, DECISION_TIMEOUT).await.map_err(|error| {
            lock(&entry.draft).0 = Stage::Abandoned;
            let advice = if error == AppendError::DiskFull { FULL_DISK_ADVICE } else { LOST_MAJORITY_ADVICE };
            Problem::unavailable(
                format!("nothing was changed, because the audit log cannot be written: {error}; {advice}"),
                RETRY_AFTER,
            )
        })?;
        // This node has caught up with the keys by now, however far behind it was at the gate.
        entry.gate.authorize(entry.secret, entry.need).map(drop)
    }

    pub(super) async fn close(self, response: Response) -> Response {
        let Some(entry) = self.0 else { return response };
        let (stage, record) = lock(&entry.draft).clone();
        let outcome = stage.outcome(response.status());
        if outcome.is_some() {
            // The change is made, so its answer must not turn into a failure.
            let _ = entry.store(AuditRecord { outcome, ..record }, OUTCOME_TIMEOUT).await;
        }
        response
    }
}

impl Stage {
    /// The outcome to record for a request that ends at this stage with `status`; `None` if the request gets no record.
    fn outcome(self, status: StatusCode) -> Option<String> {
        let is_recorded =
            matches!(self, Stage::Begun | Stage::Abandoned) || (self == Stage::Unmentioned && status.is_success());
        is_recorded.then(|| match status.as_u16() {
            ..400 => "done".to_owned(),
            400..500 => format!("refused: {status}"),
            _ if self == Stage::Abandoned => format!("refused: {status}"),
            _ => format!("not known: {status}"),
        })
    }
}

impl Entry {
    /// While this node starts, the line in this node's log is all there is.
    async fn store(&self, record: AuditRecord, within: Duration) -> Result<(), AppendError> {
        let AuditRecord { who, from, what, outcome, .. } = &record;
        tracing::info!(who, from, what, outcome, "audit");
        let Ok(cluster) = self.gate.cluster() else { return Ok(()) };
        cluster.access().record(record, Instant::now() + within).await
    }
}

const LIMIT: Parameter = Parameter::number("limit", "The number of records to return. Default: 100").between(1, 4096);

pub(super) const ROUTES: &[Endpoint<KeyGate>] = &[Endpoint {
    verb: Verb::Get,
    path: "/v1/audit",
    access: Access::ADMIN,
    tag: Tag::Access,
    id: "read_audit",
    summary: "Lists the newest records of the audit log.",
    description: "The audit log records who changed the cluster or erased data, and when.",
    parameters: &[LIMIT],
    payload: None,
    replies: &[Reply::json::<AuditResponse>(200, "The records that this node knows"), BAD_PARAMETER],
    handler: |gate, request| boxed(read_audit(gate, request.into())),
}];

/// Returns how a record refers to a name that can be erased. The audit log outlives erasures, so it must not have the name itself.
pub fn hashed_name(name: &str) -> String {
    format!("sha256:{}", SecretHash::of(name.as_bytes()).short())
}

/// Names the sender of a request. Anybody can claim to be any user, so the key is named too.
pub fn who(headers: &HeaderMap, key_name: Option<&str>) -> String {
    let claimed = headers.get("hourmark-user").map(|user| String::from_utf8_lossy(user.as_bytes())).unwrap_or_default();
    let is_shown = |letter: &char| !letter.is_control() && !"()".contains(*letter);
    let user: String = claimed.chars().filter(is_shown).take(USER_MAX).collect();
    match (user.trim(), key_name) {
        ("", None) => "anybody".to_owned(),
        ("", Some(key)) => format!("key {key}"),
        (user, None) => format!("{user} (no key)"),
        (user, Some(key)) => format!("{user} (key {key})"),
    }
}

fn bounded(what: &str) -> String {
    let mut kept: String = what.chars().filter(|letter| !letter.is_control()).take(WHAT_MAX).collect();
    kept.extend(what.chars().nth(WHAT_MAX).map(|_| '…'));
    kept
}

async fn read_audit(gate: KeyGate, Incoming { parameters, .. }: Incoming) -> Result<Json<AuditResponse>, Problem> {
    let limit = parameters.read()?.get(&LIMIT).map_or(Some(RECORDS_DEFAULT), |text| text.parse().ok());
    let refusal = || Problem::bad_parameter("limit", format!("must be a whole number from 1 to {AUDIT_RECORDS_MAX}"));
    let limit = limit.filter(|limit| (1..=AUDIT_RECORDS_MAX).contains(limit)).ok_or_else(refusal)?;
    let records = gate.cluster()?.access().audit(limit).into_iter().map(|record| {
        let AuditRecord { at_ms, who, from, node, what, outcome, .. } = record;
        AuditEntry { time: written(at_ms), who, from, node: node.0, what, outcome }
    });
    Ok(Json(AuditResponse { records: records.collect() }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_503_is_recorded_as_refused_only_if_the_change_never_began() {
        for (stage, expected) in [
            (Stage::Abandoned, Some("refused: 503 Service Unavailable")),
            (Stage::Begun, Some("not known: 503 Service Unavailable")),
            (Stage::DryRun, None),
            (Stage::Unmentioned, None),
        ] {
            assert_eq!(stage.outcome(StatusCode::SERVICE_UNAVAILABLE).as_deref(), expected, "{stage:?}");
        }
    }
}
