//! A cluster of node processes on this machine: starts, watches and stops them.

use super::banner;
use super::child::{Child, Plan, Share};
use cluster::environment::{Tasks, ThreadPool};
use futures::future::join_all;
use hourmark_cli::cluster_view::{self, ClusterView};
use hourmark_client::{Client, Credentials, Error};
use hourmark_console::failure::{Exit, Failure};
use hourmark_console::process::{cores, tell};
use hourmark_console::signals::Signals;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long a node may take to shut down before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(10);

/// How often to check whether the cluster is complete.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// How long to wait for a response from a node that the user may have restarted.
const RESPONSE_TIMEOUT: Duration = Duration::from_millis(300);

/// How often to print what the cluster still lacks.
const EXPLAIN_INTERVAL: Duration = Duration::from_secs(10);

/// How long to wait until leaders are spread over the nodes; the product moves them every two seconds.
const EVEN_MAX: Duration = Duration::from_secs(15);

/// A cluster of node processes.
pub struct Fleet {
    signals: Signals,
    tasks: Tasks,
    children: Vec<Child>,
    client: Client,
    share: Share,
}

/// What interrupts the wait for a cluster.
#[derive(Debug)]
pub enum Event {
    /// The user wants the command to end.
    Signal,
    /// The child process with this index has ended.
    Death(usize),
}

impl Fleet {
    /// Prepares a cluster without starting it. Fails if a port is in use.
    pub fn new(plans: &[Plan]) -> Result<Fleet, Failure> {
        for plan in plans {
            plan.check_ports()?;
        }
        Ok(Fleet {
            signals: Signals::with_hangup()?,
            tasks: Tasks::new(Arc::new(ThreadPool::default())),
            children: Vec::new(),
            client: Client::new(&plans.iter().map(Plan::url).collect::<Vec<_>>(), &Credentials::default())?,
            share: Share::of(cores(), plans.len()),
        })
    }

    /// Gives a new cluster the default number of partitions, however few cores the machine has.
    pub fn keep_default_partitions(&mut self) {
        self.share.partitions = None;
    }

    /// Kills the node with this name; returns false if it is not among the running children.
    pub fn kill_one(&mut self, name: &str) -> bool {
        self.children.iter_mut().find(|child| child.plan.name == name).map(Child::kill).is_some()
    }

    /// Starts a node that has ended, without waiting for it. Fails if it is running.
    pub async fn restart(&mut self, plan: &Plan) -> Result<(), Failure> {
        if self.children.iter().any(|child| child.plan.name == plan.name) || responds(plan).await {
            return Err(Failure::new(Exit::Usage, format!("{} is already running", plan.name)));
        }
        self.children.push(Child::spawn(plan, self.share, &self.tasks)?);
        Ok(())
    }

    /// How many nodes have been started and not removed.
    pub fn running(&self) -> usize {
        self.children.len()
    }

    /// How many of the planned nodes run, including those that the user started again by hand.
    pub async fn present(&self, plans: &[Plan]) -> usize {
        let is_there = plans.iter().map(|plan| async move {
            let is_ours = self.children.iter().any(|child| child.plan.name == plan.name && child.is_running());
            is_ours || responds(plan).await
        });
        join_all(is_there).await.into_iter().filter(|is_there| *is_there).count()
    }

    /// Process ids of the nodes, in the order of their plans.
    pub fn process_ids(&self) -> Vec<u32> {
        self.children.iter().map(Child::process_id).collect()
    }

    /// Removes a node that has ended.
    pub fn remove(&mut self, dead: usize) -> Child {
        self.children.remove(dead)
    }

    /// Starts the nodes and waits until the cluster is complete; returns false if a signal came first.
    pub async fn start(&mut self, plans: &[Plan], is_fresh: bool) -> Result<bool, Failure> {
        let nodes = plans.len();
        let is_whole = self.start_nodes(plans, is_fresh).await?
            && self.wait_until("ready", Duration::MAX, |view| cluster_view::missing(view, nodes)).await?;
        if !is_whole {
            return Ok(false);
        }
        // The leader counts a new node as a voter slightly before that node accepts requests.
        for index in 0..nodes {
            if !self.wait_ready(index).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Waits up to [`EVEN_MAX`] until leaders are spread over the nodes; returns false if a signal came first.
    pub async fn become_even(&mut self) -> Result<bool, Failure> {
        self.wait_until("balanced", EVEN_MAX, cluster_view::uneven).await
    }

    /// Starts the nodes; returns false if a signal came first. In a new directory the others can join only when the first
    /// one serves; in a used one no node serves before a majority runs.
    async fn start_nodes(&mut self, plans: &[Plan], is_fresh: bool) -> Result<bool, Failure> {
        for (index, plan) in plans.iter().enumerate() {
            self.children.push(Child::spawn(plan, self.share, &self.tasks)?);
            if index == 0 && is_fresh && !self.wait_ready(index).await? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Waits until a node has announced that it accepts requests; returns false if a signal came first.
    async fn wait_ready(&mut self, index: usize) -> Result<bool, Failure> {
        let mut ready = self.children[index].ready();
        let event = tokio::select! {
            Ok(_) = ready.wait_for(|is_ready| *is_ready) => return Ok(true),
            event = self.event() => event,
        };
        self.early_end(event)
    }

    /// Waits until `missing` returns `None`, for up to `timeout`; returns false if a signal came first.
    async fn wait_until(
        &mut self,
        wanted: &str,
        timeout: Duration,
        missing: impl Fn(&ClusterView) -> Option<String>,
    ) -> Result<bool, Failure> {
        let begun = Instant::now();
        let mut explain_after = EXPLAIN_INTERVAL;
        loop {
            let view = tokio::select! {
                view = cluster_view::fetch(&self.client, Duration::from_secs(2)) => view,
                event = next_event(&mut self.signals, &self.children) => return self.early_end(event),
            };
            let missing = match view {
                Ok(view) => match missing(&view) {
                    None => return Ok(true),
                    Some(missing) => missing,
                },
                Err(error) => error.to_string(),
            };
            if begun.elapsed() >= timeout {
                return Ok(true);
            }
            if begun.elapsed() >= explain_after {
                tell(format_args!("still waiting for the cluster to become {wanted}: {missing}"));
                explain_after += EXPLAIN_INTERVAL;
            }
            tokio::select! {
                () = tokio::time::sleep(POLL_INTERVAL) => {}
                event = self.event() => return self.early_end(event),
            }
        }
    }

    /// What it means if a signal comes or a node ends before the cluster is complete.
    fn early_end(&self, event: Event) -> Result<bool, Failure> {
        let Event::Death(dead) = event else { return Ok(false) };
        let child = &self.children[dead];
        let (name, status) = (&child.plan.name, child.ended());
        let exit = if Exit::Usage.is_of(status) { Exit::Usage } else { Exit::Failed };
        let message = if Exit::Removed.is_of(status) {
            banner::removal(&child.plan)
        } else {
            format!("{name} exited before the cluster was ready ({status}); see its log messages above")
        };
        Err(Failure::new(exit, message))
    }

    /// Waits until a signal comes or a node ends.
    pub async fn event(&mut self) -> Event {
        next_event(&mut self.signals, &self.children).await
    }

    /// Shuts all nodes down. Kills those that take too long, or all when a second signal comes.
    pub async fn stop(&mut self) {
        self.children.retain(Child::is_running);
        if self.children.is_empty() {
            return;
        }
        tell("stopping the nodes; press Ctrl-C again to kill them");
        for child in &mut self.children {
            child.request_stop();
        }
        let all_ended = join_all(self.children.iter().map(Child::wait));
        tokio::select! {
            _ = all_ended => return,
            () = tokio::time::sleep(STOP_TIMEOUT) => tell(format_args!("killing the nodes that are still running after {} s", STOP_TIMEOUT.as_secs())),
            () = self.signals.next() => {}
        }
        self.kill().await;
    }

    /// Kills all nodes, for a cluster whose data is not needed.
    pub async fn kill(&mut self) {
        for child in &mut self.children {
            child.kill();
        }
        join_all(self.children.iter().map(Child::wait)).await;
    }
}

/// Whether a server responds at this node's address.
async fn responds(plan: &Plan) -> bool {
    let Ok(client) = Client::new(&[plan.url()], &Credentials::default()) else { return false };
    match cluster_view::fetch(&client, RESPONSE_TIMEOUT).await {
        Err(Error::Unavailable { was_reached, .. }) => was_reached,
        _ => true,
    }
}

async fn next_event(signals: &mut Signals, children: &[Child]) -> Event {
    if children.is_empty() {
        signals.next().await;
        return Event::Signal;
    }
    let deaths = children.iter().enumerate().map(|(index, child)| {
        Box::pin(async move {
            child.wait().await;
            index
        })
    });
    tokio::select! {
        () = signals.next() => Event::Signal,
        (dead, _, _) = futures::future::select_all(deaths) => Event::Death(dead),
    }
}
