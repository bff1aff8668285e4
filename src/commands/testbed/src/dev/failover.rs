//! Reports how the cluster recovers after a node has died or stopped responding. It says only what the running nodes have confirmed.

use super::child::Plan;
use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use hourmark_cli::cluster_view::{self, ClusterView, NodeNames, NodeView, PartitionView};
use hourmark_client::{Client, Credentials};
use hourmark_console::failure::Failure;
use hourmark_console::process::tell;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;

/// The time between two looks at a node: while the cluster recovers, and at other times. They are the precision of a pause.
const BUSY_INTERVAL: Duration = Duration::from_millis(50);
const IDLE_INTERVAL: Duration = Duration::from_millis(200);

/// A leader that has not responded for this long when another node takes over has not handed over.
const SILENCE_MIN: Duration = Duration::from_millis(500);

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
    /// The latest view at each address that responds.
    views: BTreeMap<String, ClusterView>,
    /// When each node last responded.
    responded: BTreeMap<String, Instant>,
    /// The last known leader of each partition, with its name and term.
    leaders: BTreeMap<u16, (String, u64)>,
    /// The partitions that accept no writes.
    paused: BTreeMap<u16, Pause>,
    /// The nodes that have died and not caught up since.
    absent: BTreeSet<String>,
    /// When a node last died or stopped responding.
    last_loss: Option<Instant>,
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
        let mut addresses = BTreeSet::new();
        // Each node is asked at its own pace, because waiting for a frozen one would add to the pauses.
        let mut looks = FuturesUnordered::new();
        loop {
            let added = Vec::from_iter(self.state.borrow().members.iter().map(|node| node.http_addr.clone()));
            for address in plans.iter().map(|plan| format!("127.0.0.1:{}", plan.http_port)).chain(added) {
                if addresses.insert(address.clone()) {
                    let client = Client::new(&[format!("http://{address}")], &Credentials::default())?;
                    looks.push(look(address, client, Duration::ZERO));
                }
            }
            let (address, client, view) = looks.next().await.expect("each node has a look in flight");
            let lines = self.state.borrow_mut().note_look(&address, view, Instant::now());
            let is_paused = !self.state.borrow().paused.is_empty();
            lines.iter().for_each(tell);
            if !is_paused && lines.iter().any(|line| line.is_recovery) {
                self.recovered.notify_one();
            }
            looks.push(look(address, client, if is_paused { BUSY_INTERVAL } else { IDLE_INTERVAL }));
        }
    }
}

/// Asks a node after a delay, and returns the address and the client with its view.
async fn look(address: String, client: Client, delay: Duration) -> (String, Client, Option<ClusterView>) {
    tokio::time::sleep(delay).await;
    let view = own_view(&address, &client).await;
    (address, client, view)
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
        self.views.retain(|_, view| own_name(view) != name);
        self.last_loss = Some(at);
        for (partition, (_, term)) in self.leaders.iter().filter(|(_, (leader, _))| leader == name) {
            self.paused.entry(*partition).or_insert(Pause { since: at, term_min: 0 }).term_min = term + 1;
        }
    }

    /// Takes the view at an address, or `None` if no node has responded there, and returns what has changed.
    fn note_look(&mut self, address: &str, view: Option<ClusterView>, now: Instant) -> Vec<Line> {
        if let Some(view) = view {
            self.responded.insert(own_name(&view), now);
            self.views.insert(address.to_owned(), view);
        } else if let Some(last) = self.views.remove(address) {
            self.note_silence(&own_name(&last));
        }
        let views = std::mem::take(&mut self.views);
        let lines = self.follow(&Vec::from_iter(views.values()), now);
        self.views = views;
        lines
    }

    /// Notes that a node has been lost since its last response. It may be frozen, and lead again in the same term.
    fn note_silence(&mut self, name: &str) {
        let Some(&since) = self.responded.get(name) else { return };
        self.last_loss = self.last_loss.max(Some(since));
        for (partition, _) in self.leaders.iter().filter(|(_, (leader, _))| leader == name) {
            self.paused.entry(*partition).or_insert(Pause { since, term_min: 0 });
        }
    }

    /// Takes the views of the running nodes, and returns what has changed.
    fn follow(&mut self, views: &[&ClusterView], now: Instant) -> Vec<Line> {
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
                None if !has_majority && self.leaders.contains_key(&id) => {
                    self.paused.entry(id).or_insert(Pause { since: self.last_loss.unwrap_or(now), term_min: 0 });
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
        let replaced = self.leaders.insert(partition, (leader.clone(), term)).filter(|(earlier, _)| *earlier != leader);
        let is_same = replaced.is_none();
        // The election is over before the request to a frozen leader times out.
        let responded = replaced.and_then(|(earlier, _)| self.responded.get(&earlier).copied());
        if let Some(since) = responded.filter(|responded| now - *responded >= SILENCE_MIN) {
            self.paused.entry(partition).or_insert(Pause { since, term_min: 0 });
        }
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
            None => (!is_same && self.last_loss.is_some())
                .then(|| Line { text: format!("{text}, to balance the load"), is_recovery: false }),
        }
    }
}

fn own_name(view: &ClusterView) -> String {
    NodeNames::of(view).name(view.node_id)
}

fn partition(view: &ClusterView, id: u16) -> Option<&PartitionView> {
    view.partitions.iter().find(|partition| partition.id == id)
}

/// Returns whether every partition has a leader that counts the node's replica as current, if the node has one.
fn has_caught_up(own: &ClusterView, views: &[&ClusterView]) -> bool {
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
            let lines = state.follow(&Vec::from_iter(&views), start + Duration::from_millis(ms));
            lines.iter().map(ToString::to_string).collect::<String>()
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

    #[test]
    fn the_pause_of_a_frozen_node_begins_with_its_last_response() {
        let (mut state, start) = (State::default(), Instant::now());
        let mut look = |ms, node: u64, led: Option<(Option<u64>, u64)>| {
            let view = led.map(|(leader, term)| view(node, leader, term, &[1, 2, 3]));
            let lines = state.note_look(&node.to_string(), view, start + Duration::from_millis(ms));
            lines.iter().map(ToString::to_string).collect::<String>()
        };
        for node in [3, 2, 1] {
            assert_eq!(look(0, node, Some((Some(1), 1))), "");
        }
        // The leader freezes, and is replaced before the request to it times out.
        assert_eq!(look(1200, 2, Some((Some(2), 2))), "node-2 takes over partition 0; its writes paused for 1.2 s");
        assert_eq!(look(2200, 1, None), "");

        // Much later, the only follower freezes too.
        assert_eq!(look(10_000, 3, Some((Some(2), 2))), "");
        assert_eq!(look(11_000, 2, Some((None, 2))), "");
        assert_eq!(look(12_200, 3, None), "");
        assert_eq!(look(20_000, 3, Some((None, 2))), "");
        assert_eq!(look(20_500, 2, Some((Some(2), 3))), "node-2 leads partition 0 again; its writes paused for 10.5 s");
    }
}
