//! Flags of the commands that talk to a cluster.

use super::DEFAULT_SERVER;
use super::failure::{Exit, Failure};
use super::process::{quoted, tell, unless_empty};
use clap::builder::{TypedValueParser, ValueParserFactory};
use clap::parser::ValueSource;
use clap::{Arg, Command};
use cluster_base::Secret;
use hourmark_client::{Client, Credentials, without_secret};
use hourmark_model::domain::parse_duration;
use std::convert::Infallible;
use std::ffi::OsStr;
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

    /// Creates a client for these servers, which reports long waits on stderr. A command with `--timeout` uses
    /// [`Connection::client_with`] instead.
    ///
    /// In a terminal, a closed default port means that the user has not started a node, so the client fails immediately. A script may
    /// have started a node just now, so it gets a [`Connection::patient_client`].
    pub fn client(&self) -> Result<Client, Failure> {
        let client = self.patient_client()?;
        let is_interactive = io::stdout().is_terminal() && io::stderr().is_terminal();
        Ok(if self.is_default() && is_interactive { client.failing_fast() } else { client })
    }

    /// Like [`Connection::client`], for a command with `--timeout`. A user who passes that flag wants to wait, even in a terminal.
    pub fn client_with(&self, timeout: Timeout) -> Result<Client, Failure> {
        if timeout.is_explicit { self.patient_client() } else { self.client() }
    }

    /// Creates a client that retries until the timeout, also if it has never reached a server.
    pub fn patient_client(&self) -> Result<Client, Failure> {
        Ok(Client::new(&self.servers, &self.credentials()?)?.notifying(|line| tell(line)))
    }

    fn is_default(&self) -> bool {
        self.servers == [DEFAULT_SERVER]
    }
}

/// The timeout of the commands without `--timeout`. It is longer than an election and the wait for all nodes.
pub const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);

/// Limit for `--timeout`: with more, a deadline could overflow.
const TIMEOUT_MAX: Duration = Duration::from_hours(24 * 365);

/// The value of a command's `--timeout`. Each command declares the flag itself, with its own default and help.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Timeout {
    /// How long to wait.
    pub duration: Duration,
    /// Whether the user chose the duration, even if it equals the default.
    is_explicit: bool,
}

impl ValueParserFactory for Timeout {
    type Parser = TimeoutParser;

    fn value_parser() -> TimeoutParser {
        TimeoutParser
    }
}

/// Parses a [`Timeout`]. It is a type and not a function, because clap tells only such a parser where a value comes from.
#[derive(Debug, Clone, Copy)]
pub struct TimeoutParser;

impl TypedValueParser for TimeoutParser {
    type Value = Timeout;

    fn parse_ref(&self, command: &Command, flag: Option<&Arg>, value: &OsStr) -> Result<Timeout, clap::Error> {
        self.parse_ref_(command, flag, value, ValueSource::CommandLine)
    }

    fn parse_ref_(
        &self,
        command: &Command,
        flag: Option<&Arg>,
        value: &OsStr,
        source: ValueSource,
    ) -> Result<Timeout, clap::Error> {
        let duration = parse_timeout.parse_ref(command, flag, value)?;
        Ok(Timeout { duration, is_explicit: source != ValueSource::DefaultValue })
    }
}

/// Parses the value of a `--timeout`: a duration with a unit, or a number of seconds.
fn parse_timeout(text: &str) -> Result<Duration, String> {
    let seconds = text.parse().ok().map(Duration::from_secs);
    let duration = seconds.or_else(|| parse_duration(text)).ok_or("expected a duration such as 60s, 2m or 500ms")?;
    if duration > TIMEOUT_MAX { Err("the maximum is one year".into()) } else { Ok(duration) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Debug, Parser)]
    struct Flags {
        #[arg(long, default_value = "10s")]
        timeout: Timeout,
        word: Option<String>,
    }

    fn parse(line: &str) -> Result<Timeout, clap::Error> {
        Flags::try_parse_from(line.split(' ')).map(|flags| flags.timeout)
    }

    #[test]
    fn a_timeout_is_explicit_only_if_the_flag_is_given() {
        let duration = Duration::from_secs(10);
        for line in ["status", "status -- --timeout"] {
            assert_eq!(parse(line).unwrap(), Timeout { duration, is_explicit: false }, "{line}");
        }
        for line in ["status --timeout 10s", "status --timeout=10"] {
            assert_eq!(parse(line).unwrap(), Timeout { duration, is_explicit: true }, "{line}");
        }
    }

    #[test]
    fn an_invalid_timeout_is_rejected_with_the_reason() {
        let message = parse("status --timeout soon").unwrap_err().to_string();
        assert!(message.contains("invalid value 'soon' for '--timeout <TIMEOUT>': expected a duration"), "{message}");
    }
}
