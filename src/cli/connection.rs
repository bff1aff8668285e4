//! Flags of the commands that talk to a cluster.

use super::failure::Failure;
use super::process::{quoted, tell, unless_empty};
use hourmark::client::Client;
use hourmark::domain::parse_duration;
use std::time::Duration;

const DEFAULT_SERVER: &str = "http://127.0.0.1:3600";

/// Which servers to ask.
#[derive(Debug, clap::Args)]
pub struct Connection {
    /// A node's HTTP address; repeat it or use commas for several: the next is asked when one does not answer
    #[arg(
        short = 's',
        long = "server",
        value_name = "URL",
        env = unless_empty("HOURMARK_SERVER"),
        hide_env_values = true,
        value_delimiter = ',',
        default_value = DEFAULT_SERVER
    )]
    servers: Vec<String>,
}

impl Connection {
    /// The servers' addresses.
    pub fn servers(&self) -> &[String] {
        &self.servers
    }

    /// What another command needs to ask the same servers, with a blank before it.
    pub fn flags(&self) -> String {
        let usual = std::env::var("HOURMARK_SERVER").unwrap_or_else(|_| DEFAULT_SERVER.to_owned());
        let servers = self.servers.join(",");
        if servers == usual { String::new() } else { format!(" --server {}", quoted(&servers)) }
    }

    /// Creates a client of these servers. It prints a line to stderr when an answer takes long.
    pub fn client(&self) -> Result<Client, Failure> {
        Ok(Client::new(&self.servers)?.notifying(|line| tell(line)))
    }
}

/// Limit for `--timeout`: with more, a deadline could overflow.
const TIMEOUT_MAX: Duration = Duration::from_hours(24 * 365);

/// Parses the value of a `--timeout`: a duration with a unit, or a number of seconds.
pub fn timeout(text: &str) -> Result<Duration, String> {
    let seconds = text.parse().ok().map(Duration::from_secs);
    let duration = seconds.or_else(|| parse_duration(text)).ok_or("write it like 60s, 2m or 500ms")?;
    if duration > TIMEOUT_MAX { Err("takes a year at most".into()) } else { Ok(duration) }
}
