//! Flags of the commands that talk to a cluster.

use super::DEFAULT_SERVER;
use super::failure::{Exit, Failure};
use super::process::{quoted, tell, unless_empty};
use cluster_base::Secret;
use hourmark_client::{Client, Credentials, without_secret};
use hourmark_model::domain::parse_duration;
use std::convert::Infallible;
use std::io::{self, IsTerminal as _};
use std::path::PathBuf;
use std::time::Duration;

/// The servers to connect to, and the credentials for them.
#[derive(Debug, clap::Args)]
pub struct Connection {
    /// HTTP address of a node or proxy. Give several, separated by commas, for failover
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
    /// CA certificate for verifying an https server [default: the system's CAs]
    #[arg(long, value_name = "FILE", env = unless_empty("HOURMARK_CA"), hide_env_values = true, value_hint = clap::ValueHint::FilePath)]
    ca: Option<PathBuf>,
    /// API key. Prefer the environment variable, because other users of this machine can see flags
    #[arg(long, value_name = "SECRET", env = unless_empty("HOURMARK_KEY"), hide_env_values = true, value_parser = secret)]
    key: Option<Secret>,
    /// Client certificate, if the server requires one
    #[arg(long, value_name = "FILE", env = unless_empty("HOURMARK_CERT"), hide_env_values = true, value_hint = clap::ValueHint::FilePath)]
    cert: Option<PathBuf>,
    /// Private key for --cert [default: the .key file next to the certificate, or the certificate file]
    #[arg(long, value_name = "FILE", env = unless_empty("HOURMARK_CERT_KEY"), hide_env_values = true, value_hint = clap::ValueHint::FilePath)]
    cert_key: Option<PathBuf>,
}

/// Parses a flag with a secret. Accepts any text, because clap would print a rejected secret.
pub fn secret(text: &str) -> Result<Secret, Infallible> {
    Ok(Secret::new(text.trim()))
}

impl Connection {
    /// The servers' addresses.
    pub fn servers(&self) -> &[String] {
        &self.servers
    }

    /// Returns the flags that connect another command to the same servers, with a leading space.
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
                "the API key in --key or HOURMARK_KEY is empty, or contains spaces or other invalid characters",
            ));
        }
        credentials.key.clone_from(&self.key);
        Ok(credentials)
    }

    /// Creates a client for these servers, which reports long waits on stderr.
    ///
    /// In a terminal, a closed default port means that the user has not started a node, so the client fails immediately. A script may
    /// have started a node just now, and so may a user who passes `--timeout`, so they get a [`Connection::patient_client`].
    pub fn client(&self) -> Result<Client, Failure> {
        let client = self.patient_client()?;
        let is_interactive = io::stdout().is_terminal() && io::stderr().is_terminal();
        // Each command declares its own `--timeout` with a default, so the parsed value does not show whether the flag was given.
        let has_timeout = std::env::args_os().any(|argument| argument.as_encoded_bytes().starts_with(b"--timeout"));
        Ok(if self.is_default() && is_interactive && !has_timeout { client.failing_fast() } else { client })
    }

    /// Creates a client that retries until the timeout, also if it has never reached a server.
    pub fn patient_client(&self) -> Result<Client, Failure> {
        Ok(Client::with(&self.servers, &self.credentials()?)?.notifying(|line| tell(line)))
    }

    fn is_default(&self) -> bool {
        self.servers == [DEFAULT_SERVER]
    }
}

/// The timeout of the commands without `--timeout`. It is longer than an election and the wait for all nodes.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// Limit for `--timeout`: with more, a deadline could overflow.
const TIMEOUT_MAX: Duration = Duration::from_hours(24 * 365);

/// Parses the value of a `--timeout`: a duration with a unit, or a number of seconds.
pub fn timeout(text: &str) -> Result<Duration, String> {
    let seconds = text.parse().ok().map(Duration::from_secs);
    let duration = seconds.or_else(|| parse_duration(text)).ok_or("expected a duration such as 60s, 2m or 500ms")?;
    if duration > TIMEOUT_MAX { Err("the maximum is one year".into()) } else { Ok(duration) }
}
