//! `hourmark join-token`: makes a token that lets a new node in.

use crate::confirm::new_key;
use crate::connection::{Connection, timeout};
use crate::failure::Outcome;
use crate::output;
use crate::output::json;
use crate::process::tell;
use hourmark_api::{JoinTokenRequest, JoinTokenResponse, TokensRevoked};
use hourmark_client::Method;
use std::time::Duration;

/// Make a token that lets a new node into a cluster whose nodes have certificates
///
/// The token is printed once, alone on stdout. The new node needs it besides its certificate, at its first start only.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  hourmark join-token                             then: hourmark start … --join-token TOKEN
  hourmark join-token --uses 3 --expires 1d
  hourmark join-token --revoke                    none lets a node in any more")]
pub struct Arguments {
    /// After how long it ends
    #[arg(long, value_name = "DURATION", default_value = "1h")]
    expires: String,
    /// How many nodes it lets in
    #[arg(long, value_name = "NUMBER", default_value_t = 1)]
    uses: u32,
    /// Revoke all join tokens instead
    #[arg(long, conflicts_with_all = ["expires", "uses"])]
    revoke: bool,
    #[command(flatten)]
    connection: Connection,
    /// Give up after this long
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = timeout)]
    timeout: Duration,
}

/// Makes a token, or revokes all.
pub async fn run(arguments: &Arguments) -> Outcome {
    let (client, path) = (arguments.connection.client()?, "/v1/join-tokens");
    if arguments.revoke {
        let TokensRevoked { revoked } = client.change(Method::Delete, path, arguments.timeout).await?;
        tell(format_args!("join tokens revoked: {revoked}"));
        return Ok(());
    }
    // A token whose answer is lost does no harm: nobody knows it.
    let request = json(&JoinTokenRequest { expires: arguments.expires.clone(), uses: arguments.uses });
    let JoinTokenResponse { token, id, expires } =
        client.change_once(Method::Post, path, &request, &new_key(), arguments.timeout).await?;
    tell(format_args!(
        "join token {id} is valid until {expires}; give it to the new node in HOURMARK_JOIN_TOKEN or --join-token"
    ));
    output::print(&format!("{token}\n"))
}
