//! `hourmark key`: creates, lists and removes keys.

use crate::confirm::new_key;
use crate::connection::{Connection, timeout};
use crate::failure::{Exit, Failure, Outcome};
use crate::output;
use crate::output::{Format, Output, Table, json};
use crate::process::tell;
use cluster::Secret;
use cluster::environment::SystemEntropy;
use hourmark_api::{KeyChange, KeyRequest, KeysResponse};
use hourmark_auth::{KEY_PREFIX, Right, check_name};
use hourmark_client::{Client, Credentials, Error, Method};
use hourmark_model::domain::{format_bytes, parse_bytes};
use std::time::Duration;

/// Create, list and remove the keys that clients show
///
/// A cluster is open to everybody until it has an admin key. Keys that can write or read may be made before, so that clients have them
/// when it closes.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  hourmark key create ops --can admin             then: export HOURMARK_KEY=SECRET
  hourmark key create shop --can write --apps 'checkout*' --expires 90d
  hourmark key create grafana --can read
  hourmark key list
  hourmark key remove shop")]
pub struct Arguments {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    Create(Create),
    List(List),
    Remove(Remove),
}

/// Which cluster to ask, and for how long.
#[derive(Debug, clap::Args)]
struct ConnectionFlags {
    #[command(flatten)]
    connection: Connection,
    /// Give up after this long
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = timeout)]
    timeout: Duration,
}

/// Create a key, and print its secret
///
/// The secret is printed once, alone on stdout. The cluster gets only its hash. Quotas hold for each node; over them a request is refused
/// with 429 and Retry-After.
#[derive(Debug, clap::Args)]
struct Create {
    /// What lists, refusals and the audit call it
    name: String,
    /// write: send events; read: ask; admin: both, erase, and change the cluster and its keys. Several with commas
    #[arg(long, value_name = "RIGHTS", required = true, value_delimiter = ',', value_parser = right)]
    can: Vec<Right>,
    /// Only for these apps: names, or prefixes like 'checkout*'. Repeat it or use commas for several [default: all]
    #[arg(long, value_name = "APPS", value_delimiter = ',')]
    apps: Option<Vec<String>>,
    /// End it after this long, like 12h or 90d [default: never]
    #[arg(long, value_name = "DURATION")]
    expires: Option<String>,
    /// Events that it may send
    #[arg(long, value_name = "NUMBER", help_heading = "Quotas")]
    events_per_second: Option<u64>,
    /// Apps that it may send the first events of
    #[arg(long, value_name = "NUMBER", help_heading = "Quotas")]
    new_apps_per_hour: Option<u64>,
    /// Bodies of its requests in progress, like 32MiB
    #[arg(long, value_name = "SIZE", help_heading = "Quotas", value_parser = size)]
    bytes_in_flight: Option<u64>,
    #[command(flatten)]
    asking: ConnectionFlags,
}

/// List the keys, without their secrets
#[derive(Debug, clap::Args)]
struct List {
    #[command(flatten)]
    asking: ConnectionFlags,
    #[command(flatten)]
    output: Output,
}

/// Remove a key
#[derive(Debug, clap::Args)]
struct Remove {
    /// Its name
    name: String,
    /// Also if it is the last admin key, which opens the cluster to everybody
    #[arg(long)]
    open: bool,
    #[command(flatten)]
    asking: ConnectionFlags,
}

fn right(text: &str) -> Result<Right, &'static str> {
    let all = [Right::Write, Right::Read, Right::Admin];
    all.into_iter().find(|right| right.to_string() == text.trim()).ok_or("takes write, read and admin")
}

fn size(text: &str) -> Result<u64, &'static str> {
    parse_bytes(text).map(|bytes| bytes as u64).ok_or("write it like 512KiB or 32MiB")
}

/// Does what the subcommand says.
pub async fn run(arguments: &Arguments) -> Outcome {
    match &arguments.action {
        Action::Create(create) => create.run().await,
        Action::List(list) => list.run().await,
        Action::Remove(remove) => remove.run().await,
    }
}

impl Create {
    /// The secret is drawn here, so that a lost answer does not close the cluster with a key that nobody has.
    async fn run(&self) -> Outcome {
        let (secret, name) = (Secret::draw(KEY_PREFIX, &SystemEntropy), checked(&self.name)?);
        let created = self.send(&secret, self.asking.connection.credentials()?).await;
        let print = || output::print(&format!("{}\n", secret.reveal()));
        if let Err(Error::Unavailable { was_reached: true, .. }) = created {
            tell(format_args!("it is not known whether the key {name} was created; if it was, this is its secret"));
            print()?;
        }
        let change = created?;
        tell(format_args!("created the key {name}; its secret is shown only now"));
        tell_state(&change);
        print()
    }

    async fn send(&self, secret: &Secret, mut credentials: Credentials) -> Result<KeyChange, Error> {
        let request = json(&KeyRequest {
            name: self.name.clone(),
            can: self.can.clone(),
            apps: self.apps.clone(),
            expires: self.expires.clone(),
            events_per_second: self.events_per_second,
            new_apps_per_hour: self.new_apps_per_hour,
            bytes_in_flight: self.bytes_in_flight,
            secret_sha256: Some(secret.hash().to_string()),
        });
        let post = async |client: Client| {
            client.change_once(Method::Post, "/v1/keys", &request, &new_key(), self.asking.timeout).await
        };
        let servers = self.asking.connection.servers();
        match post(Client::with(servers, &credentials)?.notifying(|line| tell(line))).await {
            // An attempt without an answer may have closed the cluster, with this very key.
            Err(Error::Refused(refusal)) if refusal.status == 401 && self.can.contains(&Right::Admin) => {
                credentials.key = Some(secret.clone());
                post(Client::with(servers, &credentials)?).await.map_err(|_| Error::Refused(refusal))
            }
            created => created,
        }
    }
}

impl List {
    async fn run(&self) -> Outcome {
        let all: KeysResponse = self.asking.connection.client()?.ask("/v1/keys", self.asking.timeout).await?;
        let header =
            ["name", "can", "apps", "created", "expires", "events_per_second", "new_apps_per_hour", "bytes_in_flight"];
        let mut table = Table::new(header);
        table.rows.extend(all.keys.iter().map(|key| {
            let can: Vec<String> = key.can.iter().map(Right::to_string).collect();
            let number = |number: Option<u64>| number.map(|number| number.to_string()).unwrap_or_default();
            let bytes = key.bytes_in_flight.and_then(|bytes| usize::try_from(bytes).ok()).map(format_bytes);
            vec![
                key.name.clone(),
                can.join(","),
                key.apps.join(","),
                key.created.clone(),
                key.expires.clone().unwrap_or_default(),
                number(key.events_per_second),
                number(key.new_apps_per_hour),
                bytes.unwrap_or_default(),
            ]
        }));
        output::print(&match self.output.format() {
            Format::Table => table.fitted(1),
            Format::Csv => table.to_csv(),
            Format::Json => json(&all),
        })
    }
}

impl Remove {
    async fn run(&self) -> Outcome {
        let (client, name) = (self.asking.connection.client()?, checked(&self.name)?);
        let path = format!("/v1/keys/{name}?open={}", self.open);
        let change = client.change(Method::Delete, &path, self.asking.timeout).await?;
        tell(format_args!("removed the key {name}"));
        tell_state(&change);
        Ok(())
    }
}

fn checked(name: &str) -> Result<&str, Failure> {
    check_name(name).map(|()| name).map_err(|why| Failure::new(Exit::Usage, format!("NAME: {why}")))
}

fn tell_state(change: &KeyChange) {
    tell(match change.closed {
        true => "the cluster is closed: every request needs a key",
        false => "the cluster has no admin key, so it is open to requests without a key",
    });
    for node in &change.pending_nodes {
        tell(format_args!(
            "node {node} has not confirmed it yet, and goes by the keys of before until it has caught up"
        ));
    }
}
