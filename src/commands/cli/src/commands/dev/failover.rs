//! Reports how the cluster recovers after a node has died. It says only what the running nodes have confirmed.

use super::child::Plan;
use crate::cluster_view::{self, ClusterView, NodeNames, NodeView, PartitionView};
use futures::future::join_all;
use hourmark_client::{Client, Credentials};
use hourmark_console::failure::Failure;
use hourmark_console::process::tell;
use std::cell::RefCell;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// The time between two looks at the cluster: while it recovers, which is the precision of a pause, and at other times.
const BUSY_INTERVAL: Duration = Duration::from_millis(50);
const IDLE_INTERVAL: Duration = Duration::from_millis(500);

/// How long a node may take to describe the cluster.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Follows the leaders of a cluster.
#[derive(Default)]
pub struct Failover {
    state: RefCell<State>,
    /// Notified when all partitions accept writes again, and when a node has caught up.
    pub recovered: Notify,
}

/// Pure.
#[derive(Default)]
struct State {
    /// The members of the cluster. A person may have added or removed some.
    members: Vec<NodeView>,
    /// The last known leader of each partition, with its name and term.
    leaders: BTreeMap<u16, (String, u64)>,
    /// The partitions that accept no writes.
    paused: BTreeMap<u16, Pause>,
    /// The nodes that have died and not caught up since.
    absent: BTreeSet<String>,
    last_death: Option<Instant>,
}

struct Pause {
    since: Instant,
    /// A survivor names the dead leader until it notices the death, so the pause ends only with a leader of this term or a later one.
    term_min: u64,
}

impl Failover {
    /// Notes that a node's process has ended.
    pub fn note_death(&self, name: &str, at: Instant) {
        self.state.borrow_mut().note_death(name, at);
    }

    /// Returns how many members run and how many there are, given how many of the planned nodes run.
    pub fn census(&self, plans: &[Plan], running: usize) -> (usize, usize) {
        let members = &self.state.borrow().members;
        let added = members.iter().filter(|node| node.alive && plans.iter().all(|plan| plan.name != node.name));
        (running + added.count(), if members.is_empty() { plans.len() } else { members.len() })
    }

    /// Prints each change. Returns only if it cannot go on.
    pub async fn run(&self, plans: &[Plan]) -> Result<(), Failure> {
        let mut clients: BTreeMap<String, Client> = BTreeMap::new();
        loop {
            let added = Vec::from_iter(self.state.borrow().members.iter().map(|node| node.http_addr.clone()));
            for address in plans.iter().map(|plan| format!("127.0.0.1:{}", plan.http_port)).chain(added) {
                if let Entry::Vacant(entry) = clients.entry(address) {
                    let client = Client::new(&[format!("http://{}", entry.key())], &Credentials::default())?;
                    entry.insert(client);
                }
            }
            let views = join_all(clients.iter().map(|(address, client)| own_view(address, client))).await;
            let views: Vec<ClusterView> = views.into_iter().flatten().collect();
            let lines = self.state.borrow_mut().follow(&views, Instant::now());
            let is_paused = !self.state.borrow().paused.is_empty();
            lines.iter().for_each(tell);
            if !is_paused && lines.iter().any(|line| line.is_recovery) {
                self.recovered.notify_one();
            }
            tokio::time::sleep(if is_paused { BUSY_INTERVAL } else { IDLE_INTERVAL }).await;
        }
    }
}

/// Returns what a node knows of the cluster; `None` if it does not run.
#[allow(clippy::disallowed_methods, reason = "`dev` runs real processes, and is never simulated")]
async fn own_view(address: &str, client: &Client) -> Option<ClusterView> {
    // The client would retry until its deadline.
    tokio::time::timeout(RESPONSE_TIMEOUT, tokio::net::TcpStream::connect(address)).await.ok()?.ok()?;
    cluster_view::fetch(client, RESPONSE_TIMEOUT).await.ok()
}

struct Line {
    text: String,
    /// Whether it ends a pause or an absence.
    is_recovery: bool,
}

impl std::fmt::Display for Line {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.text)
    }
}

impl State {
    fn note_death(&mut self, name: &str, at: Instant) {
        self.absent.insert(name.to_owned());
        self.last_death = Some(at);
        for (partition, (_, term)) in self.leaders.iter().filter(|(_, (leader, _))| leader == name) {
            self.paused.entry(*partition).or_insert(Pause { since: at, term_min: 0 }).term_min = term + 1;
        }
    }

    /// Takes the views of the running nodes, and returns what has changed.
    fn follow(&mut self, views: &[ClusterView], now: Instant) -> Vec<Line> {
        let Some(first) = views.first() else { return Vec::new() };
        let names = NodeNames::of(first);
        self.members.clone_from(&first.nodes);
        let has_majority = 2 * views.len() > first.nodes.len();
        let mut lines = Vec::new();
        for id in first.partitions.iter().map(|partition| partition.id) {
            // A leader knows first that it can commit.
            let led =
                views.iter().filter_map(|view| partition(view, id).filter(|own| own.leader == Some(view.node_id)));
            match led.max_by_key(|own| own.term).and_then(|own| Some((own.leader?, own.term))) {
                Some((leader, term)) => lines.extend(self.note_leader(id, names.name(leader), term, now)),
                // With a majority, this is only the moment in which a leader hands over.
                None if !has_majority => {
                    self.paused.entry(id).or_insert(Pause { since: self.last_death.unwrap_or(now), term_min: 0 });
                }
                None => {}
            }
        }
        for view in views.iter().filter(|view| self.paused.is_empty() && has_caught_up(view, views)) {
            let name = names.name(view.node_id);
            if self.absent.remove(&name) {
                lines.push(Line { text: format!("{name} has caught up"), is_recovery: true });
            }
        }
        lines
    }

    fn note_leader(&mut self, partition: u16, leader: String, term: u64, now: Instant) -> Option<Line> {
        if self.paused.get(&partition).is_some_and(|pause| term < pause.term_min) {
            return None;
        }
        let is_same =
            self.leaders.insert(partition, (leader.clone(), term)).is_none_or(|(earlier, _)| earlier == leader);
        let text = if is_same {
            format!("{leader} leads partition {partition} again")
        } else {
            format!("{leader} takes over partition {partition}")
        };
        match self.paused.remove(&partition) {
            Some(pause) => {
                let seconds = (now - pause.since).as_secs_f64();
                Some(Line { text: format!("{text}; its writes paused for {seconds:.1} s"), is_recovery: true })
            }
            // A new cluster spreads its leaders too, which is no news.
            None => (!is_same && self.last_death.is_some())
                .then(|| Line { text: format!("{text}, to balance the load"), is_recovery: false }),
        }
    }
}

fn partition(view: &ClusterView, id: u16) -> Option<&PartitionView> {
    view.partitions.iter().find(|partition| partition.id == id)
}

/// Returns whether every partition has a leader that counts the node's replica as current, if the node has one.
fn has_caught_up(own: &ClusterView, views: &[ClusterView]) -> bool {
    own.partitions.iter().all(|known| {
        let of_leader =
            views.iter().find(|view| known.leader == Some(view.node_id)).and_then(|view| partition(view, known.id));
        of_leader.is_some_and(|led| {
            let is_member = led.voters.contains(&own.node_id) || led.learners.contains(&own.node_id);
            led.leader == known.leader && (!is_member || led.replicas.contains(&own.node_id))
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn view(node: u64, leader: Option<u64>, term: u64, replicas: &[u64]) -> ClusterView {
        let nodes = [1, 2, 3].map(
            |id| json!({"id": id, "name": format!("node-{id}"), "http_addr": "", "cluster_addr": "", "alive": true}),
        );
        let partition = json!({"id": 0, "leader": leader, "replicas": replicas, "voters": [1, 2, 3], "term": term});
        let view = json!({"cluster_id": "c", "node_id": node, "nodes": nodes, "partitions": [partition], "settings": {"replication_factor": 3}});
        serde_json::from_value(view).unwrap()
    }

    #[test]
    fn a_takeover_is_reported_only_when_the_new_leader_confirms_it() {
        let (mut state, start) = (State::default(), Instant::now());
        let follow = |state: &mut State, ms, nodes: &[u64], leader, term, replicas: &[u64]| {
            let views: Vec<_> = nodes.iter().map(|node| view(*node, leader, term, replicas)).collect();
            state.follow(&views, start + Duration::from_millis(ms)).iter().map(ToString::to_string).collect::<String>()
        };
        assert_eq!(follow(&mut state, 0, &[1, 2, 3], Some(1), 1, &[1, 2, 3]), "");
        state.note_death("node-1", start);
        assert_eq!(follow(&mut state, 100, &[2, 3], Some(1), 1, &[1, 2, 3]), "");
        assert_eq!(
            follow(&mut state, 1300, &[2, 3], Some(2), 2, &[2, 3]),
            "node-2 takes over partition 0; its writes paused for 1.3 s"
        );
        assert_eq!(follow(&mut state, 2000, &[1, 2, 3], Some(2), 2, &[2, 3]), "");
        assert_eq!(follow(&mut state, 2500, &[1, 2, 3], Some(2), 2, &[1, 2, 3]), "node-1 has caught up");

        state.note_death("node-1", start + Duration::from_secs(3));
        state.note_death("node-3", start + Duration::from_secs(4));
        assert_eq!(follow(&mut state, 5000, &[2], None, 2, &[]), "");
        assert_eq!(
            follow(&mut state, 9000, &[1, 2], Some(2), 3, &[2]),
            "node-2 leads partition 0 again; its writes paused for 5.0 s"
        );
    }
}
