//! `hourmark key`: creates, lists and removes keys.

use crate::cluster_view::{self, NodeNames};
use crate::confirm::{new_key, require_yes};
use cluster::Secret;
use cluster::environment::SystemEntropy;
use futures::future::join_all;
use hourmark_admin_api::{KeyChange, KeyRequest, KeysResponse};
use hourmark_auth::{KEY_PREFIX, Permission, check_name};
use hourmark_client::{Client, Credentials, Error, Method};
use hourmark_console::connection::{Connection, Timeout};
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output;
use hourmark_console::output::{Format, Output, Table, json};
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use hourmark_model::domain::{format_bytes, parse_bytes};
use std::collections::BTreeSet;
use std::io::{self, IsTerminal as _};
use std::time::Duration;

/// How long to wait for what only causes a warning. A node that is down must not hold up the command.
const WARNINGS_TIMEOUT: Duration = Duration::from_secs(2);

/// Create, list and remove API keys
///
/// Creating the first admin key enables authentication. Until then, clients on a node's own machine have full access.
/// To secure a running cluster without downtime, give the clients their read and write keys first.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  # Create an admin key, then set HOURMARK_KEY to the printed secret
  hourmark key create ops --can admin

  # Create a key that can send events for some apps, valid for 90 days
  hourmark key create shop --can write --apps 'checkout*' --expires 90d

  # Create a read-only key
  hourmark key create grafana --can read

  # List all keys
  hourmark key list

  # Revoke a key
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
    /// Maximum time to wait for a response
    #[arg(long, value_name = "DURATION", default_value = "30s")]
    timeout: Timeout,
}

/// Create an API key and print its secret
///
/// The secret is printed to stdout and cannot be shown again, because the cluster stores only its hash.
///
/// Each node enforces quotas separately. A request that exceeds a quota is rejected with status 429 and a Retry-After
/// header.
#[derive(Debug, clap::Args)]
struct Create {
    /// Name of the key, as shown in key lists, errors and the audit log
    name: String,
    /// Comma-separated permissions: write (send events), read (run queries), respond (read, acknowledge and close incidents,
    /// mute apps, and set objectives) or admin (all of these, erase data, and
    /// manage the cluster and its keys)
    #[arg(long, value_name = "PERMISSIONS", required = true, value_delimiter = ',', value_parser = permission)]
    can: Vec<Permission>,
    /// Restrict the key to these app names or prefixes, such as 'checkout*'. Separate them with commas or repeat the
    /// flag [default: all apps]
    #[arg(long, value_name = "APPS", value_delimiter = ',')]
    apps: Option<Vec<String>>,
    /// Time until the key expires, such as 12h or 90d [default: never]
    #[arg(long, value_name = "DURATION")]
    expires: Option<String>,
    /// Maximum number of events per second
    #[arg(long, value_name = "NUMBER", help_heading = "Quotas")]
    events_per_second: Option<u64>,
    /// Maximum number of new apps per hour
    #[arg(long, value_name = "NUMBER", help_heading = "Quotas")]
    new_apps_per_hour: Option<u64>,
    /// Maximum total size of request bodies in flight, such as 32MiB
    #[arg(long, value_name = "SIZE", help_heading = "Quotas", value_parser = size)]
    bytes_in_flight: Option<u64>,
    /// Do not ask before enabling authentication while senders without a key are active
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    cluster: ConnectionFlags,
}

/// List API keys, without their secrets
#[derive(Debug, clap::Args)]
struct List {
    #[command(flatten)]
    cluster: ConnectionFlags,
    #[command(flatten)]
    output: Output,
}

/// Remove an API key
#[derive(Debug, clap::Args)]
struct Remove {
    /// Name of the key
    name: String,
    /// Allow removing the last admin key. This disables authentication and gives everyone full access
    #[arg(long)]
    open: bool,
    #[command(flatten)]
    cluster: ConnectionFlags,
}

fn permission(text: &str) -> Result<Permission, &'static str> {
    serde_json::from_value(text.trim().into()).map_err(|_| "expected write, read, respond or admin")
}

fn size(text: &str) -> Result<u64, &'static str> {
    parse_bytes(text).map(|bytes| bytes as u64).ok_or("expected a size such as 512KiB or 32MiB")
}

/// Does what the subcommand says.
pub fn run(arguments: &Arguments) -> Outcome {
    block_on(execute(arguments))
}

async fn execute(arguments: &Arguments) -> Outcome {
    match &arguments.action {
        Action::Create(create) => create.run().await,
        Action::List(list) => list.run().await,
        Action::Remove(remove) => remove.run().await,
    }
}

impl Create {
    /// The secret is generated here, so that a lost response does not lock the cluster with a key that nobody has.
    async fn run(&self) -> Outcome {
        let (secret, name) = (Secret::draw(KEY_PREFIX, &SystemEntropy), checked(&self.name)?);
        let mut credentials = self.cluster.connection.credentials()?;
        if self.can.contains(&Permission::Admin) {
            self.confirm_lockout().await?;
        }
        let created = self.send(&secret, credentials.clone()).await;
        let print = || output::print(&format!("{}\n", secret.reveal()));
        if let Err(Error::Unavailable { was_reached: true, .. }) = created {
            tell(format_args!("API key {name} may or may not have been created; if it was, this is its secret"));
            print()?;
        }
        let change = created?;
        tell(format_args!("created API key {name}; save its secret now, because it cannot be shown again"));
        tell_state(&change);
        print()?;
        // The first admin key is created without a key, but every later request needs one.
        if credentials.key.is_none() && self.can.contains(&Permission::Admin) {
            credentials.key = Some(secret.clone());
        }
        let client = Client::new(self.cluster.connection.servers(), &credentials)?;
        tell_pending(&client, &change).await;
        if change.closed {
            tell_exposure(&client).await;
        }
        Ok(())
    }

    /// Warns if this key will lock out active senders. On a terminal, the user has to agree.
    async fn confirm_lockout(&self) -> Outcome {
        let senders = keyless_senders(&self.cluster.connection.client()?).await;
        if senders.is_empty() {
            return Ok(());
        }
        tell(format_args!(
            "warning: events without an API key have just arrived from {}. This key enables authentication, so further ones will be \
             rejected. To lose none, first give each sender a key from `hourmark key create NAME --can write`",
            Vec::from_iter(senders).join(", ")
        ));
        if self.yes || !io::stdin().is_terminal() { Ok(()) } else { require_yes("Enable authentication now?") }
    }

    async fn send(&self, secret: &Secret, mut credentials: Credentials) -> Result<KeyChange, Error> {
        let request = KeyRequest {
            name: self.name.clone(),
            can: self.can.clone(),
            apps: self.apps.clone(),
            expires: self.expires.clone(),
            events_per_second: self.events_per_second,
            new_apps_per_hour: self.new_apps_per_hour,
            bytes_in_flight: self.bytes_in_flight,
            secret_sha256: Some(secret.hash().to_string()),
        };
        let request = json(&request);
        let post = async |client: Client| {
            client.change_once(Method::Post, "/v1/keys", &request, &new_key(), self.cluster.timeout.duration).await
        };
        let servers = self.cluster.connection.servers();
        match post(Client::new(servers, &credentials)?.notifying(|line| tell(line))).await {
            // An attempt whose response was lost may have created this key, and so enabled authentication.
            Err(Error::Refused(response)) if response.status == 401 && self.can.contains(&Permission::Admin) => {
                credentials.key = Some(secret.clone());
                post(Client::new(servers, &credentials)?).await.map_err(|_| Error::Refused(response))
            }
            created => created,
        }
    }
}

impl List {
    async fn run(&self) -> Outcome {
        let all: KeysResponse = self
            .cluster
            .connection
            .client_with(self.cluster.timeout)?
            .ask("/v1/keys", self.cluster.timeout.duration)
            .await?;
        let header =
            ["name", "can", "apps", "created", "expires", "events_per_second", "new_apps_per_hour", "bytes_in_flight"];
        let mut table = Table::new(header);
        table.rows.extend(all.keys.iter().map(|key| {
            let respond = all.responders.contains(&key.name).then_some(&Permission::Respond);
            let can: Vec<String> = key.can.iter().chain(respond).map(Permission::to_string).collect();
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
        let (client, name) = (self.cluster.connection.client_with(self.cluster.timeout)?, checked(&self.name)?);
        let path = format!("/v1/keys/{name}?open={}", self.open);
        let change: KeyChange = client.change(Method::Delete, &path, self.cluster.timeout.duration).await?;
        tell(format_args!("removed API key {name}"));
        tell_state(&change);
        tell_pending(&client, &change).await;
        Ok(())
    }
}

/// Returns the hosts that have recently written without a key, at the nodes that can be reached.
async fn keyless_senders(client: &Client) -> BTreeSet<String> {
    let list = async |client: &Client| client.ask::<KeysResponse>("/v1/keys", WARNINGS_TIMEOUT).await.ok();
    let Some(own) = list(client).await else { return BTreeSet::new() };
    let mut lists = vec![own];
    if let Ok(view) = cluster_view::fetch(client, WARNINGS_TIMEOUT).await
        && !view.security.needs_key
    {
        let others = view.nodes.iter().filter(|node| node.alive && node.id != view.node_id);
        let clients: Vec<Client> =
            others.filter_map(|node| client.of_node(&node.http_addr, &view.security).ok()).collect();
        lists.extend(join_all(clients.iter().map(list)).await.into_iter().flatten());
    }
    lists.into_iter().flat_map(|list| list.keyless_senders).collect()
}

fn checked(name: &str) -> Result<&str, Failure> {
    check_name(name).map(|()| name).map_err(|why| Failure::new(Exit::Usage, format!("invalid key name: {why}")))
}

fn tell_state(change: &KeyChange) {
    tell(match change.closed {
        true => "authentication is enabled: every request needs an API key",
        false => {
            "authentication is disabled until you create an admin key: requests without a key have full access \
                  from a node's own machine, or with --insecure from anywhere"
        }
    });
}

/// Repeats the node's security warnings: API keys do not protect the port for other nodes.
async fn tell_exposure(client: &Client) {
    let Ok(view) = cluster_view::fetch(client, WARNINGS_TIMEOUT).await else { return };
    view.security.warnings.iter().for_each(|warning| tell(format_args!("warning: {warning}")));
}

/// Names the nodes that have not confirmed the change.
async fn tell_pending(client: &Client, change: &KeyChange) {
    if change.pending_nodes.is_empty() {
        return;
    }
    let names = NodeNames::fetch(client).await;
    for node in change.pending_nodes.iter().map(|id| names.name(*id)) {
        tell(format_args!("{node} has not confirmed the change yet; it uses the previous keys until it catches up"));
    }
}
