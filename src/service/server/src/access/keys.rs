//! The routes that list, create and remove keys.

use super::gate::{DECISION_TIMEOUT, KeyGate, RETRY_AFTER, written};
use crate::api::{Access, BAD_PARAMETER, Endpoint, Incoming, Parameter, Payload, Reply, Tag, Verb, boxed};
use crate::http::{Problem, read_json};
use axum::Json;
use axum::http::StatusCode;
use cluster::{Secret, SecretHash};
use hourmark_admin_api::{KeyChange, KeyRequest, KeyResponse, KeysResponse};
use hourmark_auth::key::{self, KEY_PREFIX, KEYS_MAX, Key, Keys, Permission, check_name};
use hourmark_auth::quota::Quota;
use hourmark_auth::scope::Scope;
use hourmark_model::domain::parse_duration;
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long an answer waits for all nodes to have the change on their disks: several of their reports.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(3);

/// The pause in which this node learns of newer keys.
const CONFLICT_PAUSE: Duration = Duration::from_millis(100);

const NAME: Parameter = Parameter::text("name", "The key's name").in_path();
const OPEN: Parameter =
    Parameter::flag("open", "Remove the key even if it is the last admin key. This disables authentication");

pub(super) const ROUTES: &[Endpoint<KeyGate>] = &[
    Endpoint {
        verb: Verb::Get,
        path: "/v1/keys",
        access: Access::ADMIN,
        tag: Tag::Access,
        id: "list_keys",
        summary: "Lists the API keys, without their secrets.",
        description: "",
        parameters: &[],
        payload: None,
        replies: &[Reply::json::<KeysResponse>(200, "The keys that this node knows")],
        handler: |gate, _| boxed(list_keys(gate)),
    },
    Endpoint {
        verb: Verb::Post,
        path: "/v1/keys",
        access: Access::ADMIN,
        tag: Tag::Access,
        id: "create_key",
        summary: "Creates an API key.",
        description: "The first admin key enables authentication. From then on, requests require a key.",
        parameters: &[],
        payload: Some(Payload::json::<KeyRequest>()),
        replies: &[
            Reply::json::<KeyChange>(200, "The key was created"),
            BAD_PARAMETER,
            Reply::problem(409, "`key_exists`, `no_admin_key`, `too_many_keys`"),
            Reply::problem(503, "`unavailable`: the key may or may not have been created"),
        ],
        handler: |gate, request| boxed(create_key(gate, request.into())),
    },
    Endpoint {
        verb: Verb::Delete,
        path: "/v1/keys/{name}",
        access: Access::ADMIN,
        tag: Tag::Access,
        id: "remove_key",
        summary: "Removes an API key.",
        description: "",
        parameters: &[NAME, OPEN],
        payload: None,
        replies: &[
            Reply::json::<KeyChange>(200, "The key was removed"),
            BAD_PARAMETER,
            Reply::problem(404, "`no_such_key`"),
            Reply::problem(409, "`last_admin_key`"),
            Reply::problem(503, "`unavailable`: the key may or may not have been removed"),
        ],
        handler: |gate, request| boxed(remove_key(gate, request.into())),
    },
];

async fn list_keys(gate: KeyGate) -> Result<Json<KeysResponse>, Problem> {
    let table = gate.table()?;
    let keys = table.stored.iter().map(|(name, key)| KeyResponse {
        name: name.clone(),
        can: key.permissions.iter().copied().filter(|permission| *permission != Permission::Respond).collect(),
        apps: key.apps.texts(),
        created: written(key.created_ms),
        expires: key.expires_ms.map(written),
        events_per_second: key.quota.events_per_second,
        new_apps_per_hour: key.quota.new_apps_per_hour,
        bytes_in_flight: key.quota.bytes_in_flight,
    });
    let responders = table.stored.iter().filter(|(_, key)| key.permissions.contains(&Permission::Respond));
    Ok(Json(KeysResponse {
        keys: keys.collect(),
        responders: responders.map(|(name, _)| name.clone()).collect(),
        keyless_senders: gate.keyless_senders(),
    }))
}

async fn create_key(
    gate: KeyGate,
    Incoming { audit, headers, body, .. }: Incoming,
) -> Result<Json<KeyChange>, Problem> {
    let request: KeyRequest = read_json(&headers, body).await?;
    let (hash, secret) = match &request.secret_sha256 {
        Some(text) => {
            let refusal = || Problem::bad_parameter("secret_sha256", "must be 64 hexadecimal digits");
            (SecretHash::parse(text).ok_or_else(refusal)?, None)
        }
        None => {
            let secret = Secret::draw(KEY_PREFIX, &*gate.environment().entropy);
            (secret.hash(), Some(secret.reveal().to_owned()))
        }
    };
    let name = &request.name;
    let key = new_key(&request, hash, gate.environment().clock.now_ms())?;
    audit.begin(&format!("create key {name}: {}", described(&key)), false).await?;
    let changed = change(&gate, |keys| add(keys, name, &key)).await?;
    Ok(Json(KeyChange { secret, ..changed }))
}

async fn remove_key(
    gate: KeyGate,
    Incoming { audit, path, parameters, .. }: Incoming,
) -> Result<Json<KeyChange>, Problem> {
    let name = path.get(&NAME)?;
    check_name(&name).map_err(|why| Problem::bad_parameter("name", why))?;
    let opens = parameters.read()?.flag(&OPEN)?;
    audit.begin(&format!("remove key {name}"), false).await?;
    let now_ms = gate.environment().clock.now_ms();
    change(&gate, |keys| remove(keys, &name, opens, now_ms)).await.map(Json)
}

fn new_key(request: &KeyRequest, hash: SecretHash, now_ms: u64) -> Result<Key, Problem> {
    check_name(&request.name).map_err(|why| Problem::bad_parameter("name", why))?;
    let mut permissions: BTreeSet<Permission> = request.can.iter().copied().collect();
    if permissions.contains(&Permission::Respond) {
        permissions.insert(Permission::Read);
    }
    if permissions.is_empty() {
        return Err(Problem::bad_parameter("can", "must include at least one of write, read, respond and admin"));
    }
    let apps = request.apps.as_deref().map_or_else(|| Ok(Scope::all()), Scope::parse);
    let limit = |name, limit: Option<u64>| match limit {
        Some(0) => Err(Problem::bad_parameter(name, "must be at least 1; omit it for no limit")),
        limit => Ok(limit),
    };
    let quota = Quota {
        events_per_second: limit("events_per_second", request.events_per_second)?,
        new_apps_per_hour: limit("new_apps_per_hour", request.new_apps_per_hour)?,
        bytes_in_flight: limit("bytes_in_flight", request.bytes_in_flight)?,
    };
    let expires_ms = request.expires.as_deref().map(|text| expiry(text, now_ms)).transpose()?;
    let apps = apps.map_err(|why| Problem::bad_parameter("apps", why))?;
    Ok(Key { hash, permissions, apps, created_ms: now_ms, expires_ms, quota })
}

fn described(key: &Key) -> String {
    // `respond` comes before the `read` that it includes.
    let mut permissions = Vec::from_iter(&key.permissions);
    permissions.sort_by_key(|permission| **permission != Permission::Respond);
    let permissions: Vec<String> = permissions.into_iter().map(Permission::to_string).collect();
    let Quota { events_per_second, new_apps_per_hour, bytes_in_flight } = key.quota;
    let quotas = [
        (events_per_second, "events per second"),
        (new_apps_per_hour, "new apps per hour"),
        (bytes_in_flight, "bytes in flight"),
    ];
    let quotas = quotas.into_iter().filter_map(|(most, what)| Some(format!(", {} {what}", most?)));
    let limits: String =
        key.expires_ms.map(|end| format!(" until {}", written(end))).into_iter().chain(quotas).collect();
    format!("{} for {}{limits}", permissions.join(","), key.apps.texts().join(","))
}

/// The end of something that `expires` after this time, in ms since 1970.
pub(super) fn expiry(expires: &str, now_ms: u64) -> Result<u64, Problem> {
    let after = parse_duration(expires).filter(|after| *after >= Duration::from_secs(1));
    let after = after
        .ok_or_else(|| Problem::bad_parameter("expires", "must be a duration of at least 1s, such as 12h or 90d"))?;
    Ok(now_ms.saturating_add(u64::try_from(after.as_millis()).unwrap_or(u64::MAX)))
}

fn conflict(code: &'static str, detail: impl Into<String>) -> Result<(), Problem> {
    Err(Problem::new(StatusCode::CONFLICT, code, detail))
}

fn add(keys: &mut Keys, name: &str, key: &Key) -> Result<(), Problem> {
    match keys.iter().find(|(known, its)| *known == name || its.hash == key.hash) {
        // A repeat has other times.
        Some((known, its))
            if known == name
                && *its == (Key { created_ms: its.created_ms, expires_ms: its.expires_ms, ..key.clone() }) =>
        {
            return Ok(());
        }
        Some((known, _)) if known == name => {
            return conflict("key_exists", format!("API key {name} already exists: remove it, or choose another name"));
        }
        Some((known, _)) => return conflict("key_exists", format!("API key {known} already has this secret")),
        None => {}
    }
    if key.can(Permission::Admin) && !key.is_unlimited_admin() && !keys.values().any(Key::is_unlimited_admin) {
        return conflict("no_admin_key", "the first admin key must cover all apps, because it enables authentication");
    }
    if keys.len() >= KEYS_MAX {
        return conflict(
            "too_many_keys",
            format!("the cluster has reached its limit of {KEYS_MAX} API keys: remove unused keys"),
        );
    }
    keys.insert(name.to_owned(), key.clone());
    Ok(())
}

fn remove(keys: &mut Keys, name: &str, opens: bool, now_ms: u64) -> Result<(), Problem> {
    let unknown = || Problem::new(StatusCode::NOT_FOUND, "no_such_key", format!("API key {name} does not exist"));
    let removed = keys.remove(name).ok_or_else(unknown)?;
    let mut admins = keys.values().filter(|key| key.is_unlimited_admin()).peekable();
    match (removed.is_unlimited_admin(), admins.peek().is_some()) {
        (true, false) if !opens => conflict(
            "last_admin_key",
            format!(
                "removing the last admin key {name} would disable authentication: create another admin key first, or \
                 add --open (open=true)"
            ),
        ),
        (true, true) if !removed.has_expired(now_ms) && admins.all(|key| key.has_expired(now_ms)) => conflict(
            "last_admin_key",
            format!("all admin keys except {name} have expired: create another admin key first"),
        ),
        _ => Ok(()),
    }
}

/// Edits the newest keys, and waits a little for all nodes to have them.
async fn change(gate: &KeyGate, edit: impl Fn(&mut Keys) -> Result<(), Problem>) -> Result<KeyChange, Problem> {
    let (access, deadline) = (gate.cluster()?.access(), Instant::now() + DECISION_TIMEOUT);
    loop {
        let table = gate.table()?;
        let mut keys = table.stored.clone();
        edit(&mut keys)?;
        let changed = access.change_keys(table.revision, key::encode(&keys), deadline).await;
        let unknown =
            |error| Problem::unavailable(format!("{error}; the change may or may not have been applied"), RETRY_AFTER);
        if let Some(revision) = changed.map_err(unknown)? {
            let pending = access.pending_nodes(revision, Instant::now() + CONFIRMATION_TIMEOUT).await;
            let pending_nodes = pending.iter().map(|id| id.0).collect();
            // The table also has the admin key from this node's settings.
            let closed = gate.table().is_ok_and(|table| table.is_closed);
            return Ok(KeyChange { secret: None, closed, pending_nodes });
        }
        sleep(CONFLICT_PAUSE).await;
    }
}
