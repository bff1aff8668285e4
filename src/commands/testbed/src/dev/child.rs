//! A node process: how it is started, observed and stopped.

use super::directory::Directory;
use cluster::environment::Tasks;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::process::tell_verbatim;
use hourmark_node_config::Config;
use hourmark_node_config::telemetry::FILTER_QUIET;
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::{ExitStatus, Stdio};
use tokio::io::{AsyncBufReadExt as _, BufReader};
use tokio::process::{ChildStderr, ChildStdin, Command};
use tokio::sync::{oneshot, watch};

/// How to start a node.
#[derive(Debug, Clone)]
pub struct Plan {
    /// Its name.
    pub name: String,
    /// Port for clients; the port for other nodes is the next one.
    pub http_port: u16,
    /// Cluster port of the node to join; `None` for the first node.
    pub join_port: Option<u16>,
    /// Its own directory.
    pub data_dir: PathBuf,
    /// Further flags from the user.
    pub flags: Vec<String>,
    /// Whether to show all its log lines.
    pub is_verbose: bool,
}

impl Plan {
    /// Plans node `number`, counted from 1, with its own ports and directory. Each node joins the one before it, which
    /// accepts it only once it is a member itself: so the ids of nodes that start together match their names.
    pub fn numbered(number: u16, base_port: u16, directory: &Directory) -> Plan {
        let http_port = base_port + 10 * (number - 1);
        Plan {
            name: format!("node-{number}"),
            http_port,
            join_port: (number > 1).then(|| http_port - 9),
            data_dir: directory.of_node(number),
            flags: Vec::new(),
            is_verbose: false,
        }
    }

    /// The address for clients.
    pub fn url(&self) -> String {
        format!("http://127.0.0.1:{}", self.http_port)
    }

    /// The arguments for a start by hand; without the flag that ends the node with this process.
    pub fn arguments(&self) -> Vec<String> {
        let mut arguments = vec![
            "start".to_owned(),
            "--data-dir".to_owned(),
            self.data_dir.display().to_string(),
            "--http-addr".to_owned(),
            format!("127.0.0.1:{}", self.http_port),
            "--cluster-addr".to_owned(),
            format!("127.0.0.1:{}", self.http_port + 1),
            "--node-name".to_owned(),
            self.name.clone(),
        ];
        if let Some(port) = self.join_port {
            arguments.extend(["--join".to_owned(), format!("127.0.0.1:{port}")]);
        }
        arguments.extend(self.flags.iter().cloned());
        arguments
    }

    /// Fails if one of its ports is in use.
    pub fn check_ports(&self) -> Outcome {
        for port in [self.http_port, self.http_port + 1] {
            std::net::TcpListener::bind(("127.0.0.1", port)).map_err(|error| {
                let message =
                    format!("cannot use port {port} for {}: {error}; choose other ports with --base-port", self.name);
                Failure::new(Exit::Failed, message)
            })?;
        }
        Ok(())
    }
}

/// How much of the machine a node may use, as it shares that with the other nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Share {
    /// Threads for its requests.
    pub threads: usize,
    /// Number of partitions for a new cluster, if the default is too many.
    pub partitions: Option<u16>,
}

impl Share {
    /// Divides `cores` among `nodes`.
    ///
    /// With several partitions, several nodes can lead at once. With fewer cores than leaders that gains nothing, and one
    /// partition is cheaper: all requests share its replication rounds, and a request with an identity needs one round
    /// instead of two.
    pub fn of(cores: usize, nodes: usize) -> Share {
        let leaders = nodes.min(Config::default().partitions.into());
        Share { threads: (cores / nodes.max(1)).max(1), partitions: (cores < leaders).then_some(1) }
    }

    /// Environment variables that pass this on to the node. They never replace what the user has set.
    fn variables(
        self,
        flags: &[String],
        environment: impl Fn(&str) -> Option<OsString>,
    ) -> Vec<(&'static str, String)> {
        let is_said = |name| environment(name).is_some_and(|value| !value.is_empty());
        // The file may set the partitions, and a variable would take precedence.
        let has_file = is_said("HOURMARK_CONFIG") || flags.iter().any(|flag| flag.starts_with("--config"));
        let partitions =
            self.partitions.filter(|_| !has_file).map(|partitions| ("HOURMARK_PARTITIONS", partitions.to_string()));
        let threads = ("HOURMARK_THREADS", self.threads.to_string());
        [Some(threads), partitions].into_iter().flatten().filter(|(name, _)| !is_said(name)).collect()
    }
}

/// A node process.
pub struct Child {
    /// How it was started.
    pub plan: Plan,
    process_id: u32,
    /// When it is dropped, the node shuts down.
    stdin: Option<ChildStdin>,
    kill: Option<oneshot::Sender<()>>,
    ready: watch::Receiver<bool>,
    end: watch::Receiver<Option<ExitStatus>>,
}

impl Child {
    /// Starts the process. It is killed with the runtime of `tasks`, and shuts down by itself if this process dies.
    pub fn spawn(plan: &Plan, share: Share, tasks: &Tasks) -> Result<Child, Failure> {
        let failed = |error| Failure::io(format!("starting {}", plan.name), &error);
        let mut command = Command::new(std::env::current_exe().map_err(failed)?);
        command.args(plan.arguments()).arg("--exit-with-parent").env_remove("HOURMARK_JOIN");
        // Nodes that start and end together cannot be left over from another cluster.
        command.env("HOURMARK_FOUNDING_WAIT", "off");
        if !plan.is_verbose && std::env::var_os("HOURMARK_LOG_FILTER").is_none_or(|filter| filter.is_empty()) {
            command.env("HOURMARK_LOG_FILTER", FILTER_QUIET);
        }
        command.envs(share.variables(&plan.flags, |name| std::env::var_os(name)));
        command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::piped());
        let mut process = command.process_group(0).kill_on_drop(true).spawn().map_err(failed)?;
        let process_id = process.id().expect("it has not been waited for");
        let stdin = process.stdin.take();
        let stderr = process.stderr.take().expect("stderr was asked for as a pipe");
        let (ready_sender, ready) = watch::channel(false);
        let (end_sender, end) = watch::channel(None);
        let (kill, killed) = oneshot::channel();
        let lines = tasks.spawn("node lines", relay(plan.name.clone(), stderr, ready_sender));
        tasks.spawn("node process", async move {
            let ended = tokio::select! {
                ended = process.wait() => ended,
                Ok(()) = killed => {
                    // An error means that it has ended already.
                    let _ = process.start_kill();
                    process.wait().await
                }
            };
            // Prints all its lines before reporting its end.
            let _ = lines.await;
            end_sender.send_replace(Some(ended.unwrap_or_default()));
        });
        Ok(Child { plan: plan.clone(), process_id, stdin, kill: Some(kill), ready, end })
    }

    /// The process id.
    pub fn process_id(&self) -> u32 {
        self.process_id
    }

    /// Becomes true when the node serves.
    pub fn ready(&self) -> watch::Receiver<bool> {
        self.ready.clone()
    }

    /// Whether the process still runs.
    pub fn is_running(&self) -> bool {
        self.end.borrow().is_none()
    }

    /// Waits until the process has ended.
    pub async fn wait(&self) {
        // An error means that the task which waits for the process is gone, and the process with it.
        let _ = self.end.clone().wait_for(Option::is_some).await;
    }

    /// How the process ended. Only valid after [`Child::wait`].
    pub fn ended(&self) -> ExitStatus {
        self.end.borrow().unwrap_or_default()
    }

    /// Tells the node to shut down.
    pub fn request_stop(&mut self) {
        self.stdin = None;
    }

    /// Kills the process.
    pub fn kill(&mut self) {
        if let Some(kill) = self.kill.take() {
            // An error means that it has ended already.
            let _ = kill.send(());
        }
    }
}

/// Prints a node's lines with its name in front, and notes when it reports that it serves.
async fn relay(name: String, stderr: ChildStderr, ready: watch::Sender<bool>) {
    let mut lines = BufReader::new(stderr).split(b'\n');
    while let Ok(Some(line)) = lines.next_segment().await {
        let line = String::from_utf8_lossy(&line);
        tell_verbatim(format_args!("{name} | {line}"));
        if line.starts_with("ready ") {
            ready.send_replace(true);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn leaders_that_outnumber_the_cores_become_one() {
        let share = |threads, partitions| Share { threads, partitions };
        assert_eq!(Share::of(2, 3), share(1, Some(1)));
        assert_eq!(Share::of(1, 2), share(1, Some(1)));
        assert_eq!(Share::of(3, 3), share(1, None));
        assert_eq!(Share::of(4, 9), share(1, None));
        assert_eq!(Share::of(12, 3), share(4, None));
        assert_eq!(Share::of(1, 1), share(1, None));
    }

    #[test]
    fn nothing_that_the_user_says_is_overruled() {
        let names = |flags: &[&str], said: &[(&str, &str)]| {
            let flags: Vec<String> = flags.iter().map(|flag| (*flag).to_owned()).collect();
            let environment = |name: &str| said.iter().find(|(known, _)| *known == name).map(|(_, value)| value.into());
            let variables = Share::of(2, 3).variables(&flags, environment);
            variables.into_iter().map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>()
        };
        let (threads, partitions) = ("HOURMARK_THREADS=1", "HOURMARK_PARTITIONS=1");
        assert_eq!(names(&[], &[]), [threads, partitions]);
        assert_eq!(names(&[], &[("HOURMARK_THREADS", "2")]), [partitions]);
        assert_eq!(names(&[], &[("HOURMARK_PARTITIONS", "6")]), [threads]);
        assert_eq!(names(&[], &[("HOURMARK_PARTITIONS", "")]), [threads, partitions]);
        assert_eq!(names(&[], &[("HOURMARK_CONFIG", "h.toml")]), [threads]);
        assert_eq!(names(&["--config", "h.toml"], &[]), [threads]);
        assert_eq!(names(&["--config=h.toml"], &[]), [threads]);
    }
}
