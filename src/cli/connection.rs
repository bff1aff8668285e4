//! Flags of the commands that talk to a cluster.

use super::failure::{Exit, Failure};
use super::process::{quoted, tell, unless_empty};
use hourmark::client::{Client, Trust, without_secret};
use hourmark::domain::parse_duration;
use std::path::PathBuf;
use std::time::Duration;

const DEFAULT_SERVER: &str = "http://127.0.0.1:3600";

/// Which servers to ask.
#[derive(Debug, clap::Args)]
pub struct Connection {
    /// A node's HTTP address, or a proxy's URL; repeat it or use commas for several: the next is asked when one does not answer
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
    /// For https: a file with the certificate of the CA that has signed the server's [default: the system's CAs]
    #[arg(long, value_name = "FILE", env = unless_empty("HOURMARK_CA"), hide_env_values = true, value_hint = clap::ValueHint::FilePath)]
    ca: Option<PathBuf>,
}

impl Connection {
    /// The servers' addresses.
    pub fn servers(&self) -> &[String] {
        &self.servers
    }

    /// What another command needs to ask the same servers, with a blank before it.
    pub fn flags(&self) -> String {
        let usual = std::env::var("HOURMARK_SERVER").unwrap_or_else(|_| DEFAULT_SERVER.to_owned());
        let shown: Vec<_> = self.servers.iter().map(|server| without_secret(server)).collect();
        let servers = (self.servers.join(",") != usual).then(|| format!(" --server {}", quoted(&shown.join(","))));
        let ca = self.ca.as_ref().map(|ca| format!(" --ca {}", quoted(&ca.to_string_lossy())));
        servers.into_iter().chain(ca).collect()
    }

    /// Creates a client of these servers. It prints a line to stderr when an answer takes long.
    pub fn client(&self) -> Result<Client, Failure> {
        let read = |ca: &PathBuf| {
            Trust::read(ca).map_err(|why| Failure::new(Exit::Usage, format!("--ca {}: {why}", ca.display())))
        };
        let trust = self.ca.as_ref().map(read).transpose()?.unwrap_or_default();
        Ok(Client::trusting(&self.servers, &trust)?.notifying(|line| tell(line)))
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
