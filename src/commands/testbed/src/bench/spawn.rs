//! Starts a cluster for a benchmark: separate processes on this machine, which end with it.

use crate::dev::{Directory, Event, Fleet, Plan};
use hourmark_cli::cluster_view;
use hourmark_client::{Client, Credentials, Error};
use hourmark_console::connection::Connection;
use hourmark_console::failure::{Exit, Failure};
use std::path::PathBuf;
use std::time::Duration;

/// How long to wait for the first response of a running cluster.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(60);

/// How to start it.
#[derive(Debug, Clone, clap::Args)]
#[command(next_help_heading = "Cluster")]
pub struct Spawn {
    /// Start a cluster of this many nodes on this machine instead of using --server, and stop it afterwards
    #[arg(long, value_name = "NODES", value_parser = clap::value_parser!(u16).range(1..=9))]
    pub spawn: Option<u16>,
    /// HTTP port of the first spawned node; each further node adds 10
    #[arg(long, value_name = "PORT", default_value_t = 3700, value_parser = clap::value_parser!(u16).range(1024..=65000), requires = "spawn")]
    pub base_port: u16,
    /// Data directory for the spawned nodes [default: a temporary directory that is deleted afterwards]
    #[arg(long, value_name = "DIR", value_hint = clap::ValueHint::DirPath, requires = "spawn")]
    pub data_dir: Option<PathBuf>,
    /// Additional `hourmark start` flags for the spawned nodes
    #[arg(last = true, value_name = "FLAGS", requires = "spawn")]
    pub node_flags: Vec<String>,
}

/// The cluster under test.
#[derive(Debug, Clone, Default)]
pub struct Cluster {
    /// URLs of the nodes.
    pub servers: Vec<String>,
    /// Process ids of the nodes, in the same order; empty if this command did not start them.
    pub processes: Vec<u32>,
    /// The nodes' data directory, if this command started them.
    pub directory: Option<PathBuf>,
    /// What to trust and show.
    pub credentials: Credentials,
}

impl Cluster {
    /// The cluster that the flags name. Fails like any other command if no node responds.
    pub async fn running(connection: &Connection) -> Result<Cluster, Failure> {
        // Any response will do: a key for the benchmark may not be allowed to read this.
        if let Err(error @ Error::Unavailable { .. }) =
            cluster_view::fetch(&connection.client()?, CONNECT_TIMEOUT).await
        {
            return Err(error.into());
        }
        Ok(Cluster {
            servers: connection.servers().to_vec(),
            credentials: connection.credentials()?,
            ..Cluster::default()
        })
    }

    /// A client for the few questions beside the measured ones.
    pub fn client(&self) -> Result<Client, Error> {
        Client::new(&self.servers, &self.credentials)
    }
}

impl Spawn {
    /// Runs `work` on a new cluster of `nodes` nodes, until it is done, a signal comes, or a node ends.
    pub async fn with<T, F>(&self, nodes: u16, work: impl FnOnce(Cluster) -> F) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        let directory = Directory::open(self.data_dir.as_deref(), nodes)?;
        let outcome = self.within(&directory, nodes, work).await;
        directory.close();
        outcome
    }

    async fn within<T, F>(
        &self,
        directory: &Directory,
        nodes: u16,
        work: impl FnOnce(Cluster) -> F,
    ) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        let plan =
            |number| Plan { flags: self.node_flags.clone(), ..Plan::numbered(number, self.base_port, directory) };
        let plans: Vec<Plan> = (1..=nodes).map(plan).collect();
        let mut fleet = Fleet::new(&plans)?;
        // Leaders are spread over the nodes first, so that none moves during the measurement.
        let is_ready = match fleet.start(&plans, directory.is_fresh()).await {
            Ok(true) => fleet.become_even().await,
            not_ready => not_ready,
        };
        let outcome = match is_ready {
            Ok(true) => {
                let cluster = Cluster {
                    servers: plans.iter().map(Plan::url).collect(),
                    processes: fleet.process_ids(),
                    directory: Some(directory.path().to_owned()),
                    credentials: Credentials::default(),
                };
                tokio::select! {
                    outcome = work(cluster) => outcome,
                    event = fleet.event() => Err(ended(&event, &plans)),
                }
            }
            Ok(false) => Err(ended(&Event::Signal, &plans)),
            Err(failure) => Err(failure),
        };
        if directory.is_temporary() {
            fleet.kill().await;
        } else {
            fleet.stop().await;
        }
        outcome
    }
}

fn ended(event: &Event, plans: &[Plan]) -> Failure {
    let message = match event {
        Event::Signal => "interrupted".to_owned(),
        Event::Death(dead) => format!("{} exited during the benchmark; see its log messages above", plans[*dead].name),
    };
    Failure::new(Exit::Failed, message)
}
