//! Flags of the commands that talk to a cluster.

use super::failure::{Exit, Failure};
use super::process::{quoted, tell, unless_empty};
use cluster::Secret;
use hourmark_client::{Client, Credentials, without_secret};
use hourmark_model::domain::parse_duration;
use std::convert::Infallible;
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
    /// The key for a cluster that has keys. Other users of this machine can see flags, but not the variable
    #[arg(long, value_name = "SECRET", env = unless_empty("HOURMARK_KEY"), hide_env_values = true, value_parser = secret)]
    key: Option<Secret>,
    /// For a server that asks for one: a file with this client's certificate
    #[arg(long, value_name = "FILE", env = unless_empty("HOURMARK_CERT"), hide_env_values = true, value_hint = clap::ValueHint::FilePath)]
    cert: Option<PathBuf>,
    /// A file with the private key of --cert [default: that file with .key at its end, or else that file itself]
    #[arg(long, value_name = "FILE", env = unless_empty("HOURMARK_CERT_KEY"), hide_env_values = true, value_hint = clap::ValueHint::FilePath)]
    cert_key: Option<PathBuf>,
}

/// It refuses nothing, because clap would print the value.
fn secret(text: &str) -> Result<Secret, Infallible> {
    Ok(Secret::new(text.trim()))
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
        let files = [("ca", &self.ca), ("cert", &self.cert), ("cert-key", &self.cert_key)].into_iter();
        let files =
            files.filter_map(|(flag, file)| Some(format!(" --{flag} {}", quoted(&file.as_ref()?.to_string_lossy()))));
        servers.into_iter().chain(files).collect()
    }

    /// Reads the files that the flags name.
    pub fn credentials(&self) -> Result<Credentials, Failure> {
        let mut credentials = Credentials::default();
        let usage =
            |flag: &str, file: &PathBuf, why| Failure::new(Exit::Usage, format!("{flag} {}: {why}", file.display()));
        if let Some(ca) = &self.ca {
            credentials.trust(ca).map_err(|why| usage("--ca", ca, why))?;
        }
        if let Some(cert) = &self.cert {
            let beside = || Some(cert.with_extension("key")).filter(|beside| beside.exists());
            let key = self.cert_key.clone().or_else(beside).unwrap_or_else(|| cert.clone());
            credentials.show(cert, &key).map_err(|why| usage("--cert", cert, why))?;
        }
        let is_plain =
            |key: &Secret| !key.reveal().is_empty() && key.reveal().bytes().all(|byte| byte.is_ascii_graphic());
        if !self.key.as_ref().is_none_or(is_plain) {
            return Err(Failure::new(
                Exit::Usage,
                "--key or HOURMARK_KEY is empty, or has blanks or other characters that no key has",
            ));
        }
        credentials.key.clone_from(&self.key);
        Ok(credentials)
    }

    /// Creates a client of these servers. It prints a line to stderr when an answer takes long.
    pub fn client(&self) -> Result<Client, Failure> {
        Ok(Client::with(&self.servers, &self.credentials()?)?.notifying(|line| tell(line)))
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
