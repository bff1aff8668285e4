//! `hourmark join-token`: makes a token that lets a new node in.

use crate::confirm::new_key;
use hourmark_admin_api::{JoinTokenRequest, JoinTokenResponse, TokensRevoked};
use hourmark_client::Method;
use hourmark_console::connection::{Connection, Timeout};
use hourmark_console::failure::Outcome;
use hourmark_console::output;
use hourmark_console::output::json;
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;

/// Create a token for adding a node to a TLS cluster
///
/// If a cluster uses TLS between nodes, a new node needs a join token in addition to its certificate. The node needs
/// the token only for its first start. Pass it to `hourmark start` with HOURMARK_JOIN_TOKEN or --join-token.
///
/// The token is printed to stdout and cannot be shown again.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  # Create a token for one node, valid for one hour
  hourmark join-token

  # Create a token for three nodes, valid for one day
  hourmark join-token --uses 3 --expires 1d

  # Revoke all join tokens
  hourmark join-token --revoke")]
pub struct Arguments {
    /// Time until the token expires
    #[arg(long, value_name = "DURATION", default_value = "1h")]
    expires: String,
    /// Number of nodes that can join with the token
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    uses: u32,
    /// Revoke all join tokens instead of creating one
    #[arg(long, conflicts_with_all = ["expires", "uses"])]
    revoke: bool,
    #[command(flatten)]
    connection: Connection,
    /// Maximum time to wait for a response
    #[arg(long, value_name = "DURATION", default_value = "30s")]
    timeout: Timeout,
}

/// Makes a token, or revokes all.
pub fn run(arguments: &Arguments) -> Outcome {
    block_on(execute(arguments))
}

async fn execute(arguments: &Arguments) -> Outcome {
    let (client, path) = (arguments.connection.client_with(arguments.timeout)?, "/v1/join-tokens");
    if arguments.revoke {
        let TokensRevoked { revoked } = client.change(Method::Delete, path, arguments.timeout.duration).await?;
        tell(format_args!("revoked {revoked} join token{}", if revoked == 1 { "" } else { "s" }));
        return Ok(());
    }
    // If a response is lost, its token does no harm, because nobody knows the token.
    let request = json(&JoinTokenRequest { expires: arguments.expires.clone(), uses: arguments.uses });
    let JoinTokenResponse { token, id, expires } =
        client.change_once(Method::Post, path, &request, &new_key(), arguments.timeout.duration).await?;
    tell(format_args!(
        "created join token {id}, valid until {expires}\n\
         Pass it to the new node with HOURMARK_JOIN_TOKEN or --join-token."
    ));
    output::print(&format!("{token}\n"))
}
