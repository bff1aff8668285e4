//! Starts a node from a data directory and a configuration.

pub mod offline;
mod rejoin;

use crate::config::{Config, FIRST_LEVEL};
use crate::control::{
    announce, clock, controller, encryption, founders, heartbeats, hosting, level, space, succession,
};
use crate::error::Error;
use crate::membership::alone;
use crate::membership::command::{Command, NodeAddress, Outcome};
use crate::membership::directory;
use crate::membership::enter::{self, Entrance};
use crate::membership::founding::NewNode;
use crate::membership::founding_responder::FoundingResponder;
use crate::membership::identity::{self, Enrollment};
use crate::membership::incarnation::NextIncarnation;
use crate::membership::incarnations::Incarnations;
use crate::membership::join::{self, JoinRequest, JoinResponse};
use crate::membership::machine::Machine;
use crate::membership::state::State;
use crate::membership::trust::Trust;
use crate::node::Node;
use crate::partition::{self, Replica};
use crate::raft::{self, GroupContext};
use crate::requests::RequestHandler;
use crate::status::Reports;
use crate::transport::{self, Gate, Limits, LookupCache, Transport};
use cluster_base::environment::{Environment, Listener, is_exhausted};
use cluster_base::history::{self, Observation};
use cluster_base::ip_of;
use cluster_base::label::NodeLabel;
use cluster_base::{ClusterId, GroupId, Host, NodeId, NodeState, StateMachine};
use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

/// Time between log lines of a node that waits.
const WAIT_LOG_INTERVAL: Duration = Duration::from_secs(5);

/// The interval between writes of the file `incarnations`. It adds to the age up to which a stale copy of another node may go unnoticed.
const INCARNATIONS_INTERVAL: Duration = Duration::from_secs(1);

/// The delay before a write is retried on a full disk.
const DISK_RETRY: Duration = Duration::from_secs(1);

/// This node's identity, and how far the node has come in joining or creating its cluster.
struct OwnNode {
    cluster: ClusterId,
    node: NodeId,
    /// Whether the node is still creating its cluster.
    is_founding: bool,
    /// Whether the node has taken part in its cluster before, so that its log must not be empty.
    has_taken_part: bool,
    /// Whether the node has created the cluster, and has yet to see the replicas of the other founders.
    awaits_founders: bool,
}

/// What this node tells other nodes about itself, and what it knows of them.
struct Presence {
    identity: transport::Identity,
    address: NodeAddress,
    /// The known incarnations of the other nodes.
    incarnations: Incarnations,
    trust: Arc<Trust>,
    gate: Gate,
}

impl OwnNode {
    /// Returns `None` while the node has no cluster.
    fn of(enrollment: Enrollment, config: &Config) -> Option<OwnNode> {
        let (cluster, node) = enrollment.member()?;
        let is_founding = matches!(enrollment, Enrollment::Founding { .. });
        let is_founder = matches!(enrollment, Enrollment::Founder { .. });
        Some(OwnNode {
            cluster,
            node,
            is_founding,
            has_taken_part: is_founder || matches!(enrollment, Enrollment::Member { .. }),
            awaits_founders: is_founder || (is_founding && !config.join.is_empty()),
        })
    }
}

/// Starts a node.
pub async fn start(environment: Environment, config: Config, host: Arc<dyn Host>) -> Result<Arc<Node>, Error> {
    config.validate().map_err(Error::Config)?;
    let is_of_name = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if host.zone().is_some_and(|zone| zone.len() > 63 || !zone.bytes().all(is_of_name)) {
        return Err(Error::Config(
            "zone must have at most 63 letters, digits, hyphens, underscores and dots".to_owned(),
        ));
    }
    let config = Arc::new(config);
    let environment = Environment { network: Arc::new(LookupCache::new(environment.network)), ..environment };
    environment.disk.lock().map_err(|error| match error.kind() {
        io::ErrorKind::WouldBlock => Error::InUse,
        _ => disk("cannot lock the data directory")(error),
    })?;
    raft::spool::remove_leftovers(&environment)
        .await
        .map_err(disk("cannot delete the temporary files of an interrupted snapshot transfer"))?;
    // Identify this node, from its data directory or from the cluster that it joins or creates.
    let listener = listen(&environment, &config).await?;
    let found = directory::inspect(&environment, &config).await?;
    let address = own_address(&config, &*listener, found.address())?;
    let state = found.metadata.as_ref().map(|stored| stored.state.clone()).unwrap_or_default();
    let states = watch::Sender::new(Arc::new(state));
    host.follow_keys(Arc::new(crate::membership::machine::LatestKeys(states.subscribe())));
    if let Some(stored) = &found.metadata {
        encryption::check_own(&config, &stored.state, stored.node).map_err(Error::Refused)?;
    }
    let trust = Arc::new(Trust::new(states.subscribe()));
    let gate = config.tls.clone().map_or_else(Gate::default, |tls| Gate::new(tls, trust.clone()));
    let enrolled = found.identity.filter(|known| !matches!(known, Enrollment::Founding { .. }));
    if let Some((cluster, node)) = enrolled.and_then(Enrollment::member) {
        let known = states.borrow().clone();
        check_same_cluster(&environment, &gate, &config, cluster, node, &address, &known).await?;
    }
    let enrollment = enroll(&environment, &config, found.identity, &address, &listener, &gate, &*host).await?;
    let own = OwnNode::of(enrollment, &config).expect("an enrolled node has a cluster");
    // Open the log and the metadata group first, because the metadata says which partitions are here.
    let machine = Machine::new(&environment, own.node, found.metadata).publishing_to(states);
    let incarnations = Incarnations::read(&environment).await.map_err(disk("cannot read the `incarnations` file"))?;
    if config.is_restored {
        tracing::warn!(
            "--restored is set, so this data directory is trusted to be current; omit the flag from the next start"
        );
        incarnations.forget();
    }
    let identity = transport::Identity { cluster: own.cluster, node: own.node };
    let presence = Presence { identity, address, incarnations, trust, gate };
    let (node, requests) = assemble(&environment, &config, host, listener, machine, presence, &own).await?;
    unless_stopped(&node, begin_incarnation(&node, &requests)).await?;
    node.spawn("incarnations", remember_incarnations(node.clone()));
    node.spawn("find others", announce::find_others(node.clone()));
    node.spawn("heartbeats", heartbeats::run(node.clone()));
    unless_stopped(&node, open_metadata(&node, &own)).await?;
    level::check_own(&node).map_err(Error::Refused)?;
    clock::start(&node).await;
    node.spawn("level", level::run(node.clone()));
    if let Some(tls) = &config.tls {
        node.spawn("renewals", encryption::check_renewals(node.clone(), tls.clone()));
        node.spawn("encryption", encryption::run(node.clone()));
    }
    // Open groups acknowledge entries, so the other nodes must learn how far the log goes from now on.
    node.spawn("report", controller::report(node.clone()));
    // Opening all partitions may take long. This task starts first, because it lets the open partitions stand for election.
    node.spawn("space", space::run(node.clone()));
    node.spawn("announce", announce::announce(node.clone()));
    unless_stopped(&node, async {
        level::require_minimum(&node).await;
        Ok(())
    })
    .await?;
    node.spawn("zone", announce::announce_zone(node.clone()));
    let opening = unless_stopped(&node, hosting::open_all(&node, own.is_founding)).await?;
    // From now on, an empty log means that the node has lost its log.
    if !own.has_taken_part {
        let member = match own.awaits_founders {
            true => Enrollment::Founder { cluster: own.cluster },
            false => Enrollment::Member { cluster: own.cluster, node: own.node },
        };
        identity::write(&environment, member).await.map_err(disk("cannot write the `identity` file"))?;
    }
    node.spawn("decide", controller::decide(node.clone()));
    if own.awaits_founders {
        node.spawn("founders", founders::run(node.clone()));
    }
    node.spawn("succession", succession::run(node.clone()));
    node.spawn("hosting", hosting::run(node.clone(), opening));
    Ok(node)
}

/// Lets the other nodes reject this node as stale or as a duplicate, and then records its start. No Raft group may open before this step.
async fn begin_incarnation(node: &Node, requests: &RequestHandler) -> Result<(), Error> {
    let environment = node.environment();
    let next = NextIncarnation::draw(environment, node.context.log.synced())
        .await
        .map_err(disk("cannot read the `incarnation` file"))?;
    rejoin::ask_others(node, requests, next.incarnation.clone(), next.is_copy || node.incarnations.is_copy()).await?;
    let incarnation = next.begin(environment).await.map_err(disk("cannot write the `incarnation` file"))?;
    // The file is written at every start, so that every backup contains the file, whose creation time reveals a copy.
    match node.incarnations.write(environment, true).await {
        Err(error) if is_exhausted(&error) => {}
        written => written.map_err(disk("cannot write the `incarnations` file"))?,
    }
    requests.set_incarnation(incarnation);
    Ok(())
}

/// Runs a step of the startup. Fails if the node has to stop in the meantime.
async fn unless_stopped<T>(node: &Node, step: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    tokio::select! {
        biased;
        done = step => done,
        reason = node.environment().tasks.failed() => Err(Error::Stopped(reason)),
    }
}

fn disk(action: &'static str) -> impl Fn(io::Error) -> Error {
    move |source| Error::Disk { action, source }
}

async fn listen(environment: &Environment, config: &Config) -> Result<Arc<dyn Listener>, Error> {
    let address = config.cluster_address.clone();
    let listener = environment.network.listen(&address).await;
    listener.map(Arc::from).map_err(|source| Error::Listen { address, source })
}

fn own_address(config: &Config, listener: &dyn Listener, last: Option<&NodeAddress>) -> Result<NodeAddress, Error> {
    // The address is passed on unresolved, because a host name stays valid when the IP addresses change.
    let cluster = match &config.advertised_address {
        Some(advertised) => advertised.clone(),
        None if config.cluster_address.ends_with(":0") => {
            listener.local_address().map_err(disk("cannot get the address of the cluster port"))?
        }
        None => config.cluster_address.clone(),
    };
    let name = last.filter(|_| config.keeps_name).map_or(&config.node_name, |last| &last.name).clone();
    let address = NodeAddress { name, http: config.http_address.clone(), cluster };
    if let Some(last) = last.filter(|last| (&last.http, &last.cluster) != (&address.http, &address.cluster)) {
        tracing::warn!(
            was_http = last.http,
            was_cluster = last.cluster,
            http = address.http,
            cluster = address.cluster,
            "this node's addresses have changed since its last run; if that is unintended, restart it with the \
             previous --http-addr and --cluster-addr"
        );
    }
    Ok(address)
}

/// Rejects a loopback address if the cluster is on other machines, because the members would reach themselves at that address.
fn check_reachable(config: &Config, own: &str) -> Result<(), Error> {
    let is_loopback = |address: &str| ip_of(address).map(|ip| ip.is_loopback());
    let other = config.join.iter().find(|member| is_loopback(member) == Some(false));
    let Some(other) = other.filter(|_| is_loopback(own) == Some(true)) else { return Ok(()) };
    Err(Error::Config(format!(
        "this node's cluster address {own} is a loopback address, so {other} cannot connect to it; set --cluster-addr \
         to an address that {other} can reach, such as 10.0.0.5:3601"
    )))
}

/// Determines this node's identity. In an empty data directory, the identity is decided here, and written to the disk before anything else.
async fn enroll(
    environment: &Environment,
    config: &Config,
    known: Option<Enrollment>,
    address: &NodeAddress,
    listener: &Arc<dyn Listener>,
    gate: &Gate,
    host: &dyn Host,
) -> Result<Enrollment, Error> {
    let write = |identity| identity::write(environment, identity);
    let answering = || FoundingResponder::start(environment, listener, gate, NewNode::new(config, &address.cluster));
    let entry = match known {
        Some(Enrollment::Entering { entry }) => entry,
        Some(known) => return Ok(known),
        None if config.join.is_empty() => {
            alone::wait_for_permission(environment, config, &answering(), host).await?;
            return begin_cluster(environment).await;
        }
        None => {
            check_reachable(config, &address.cluster)?;
            let entry = environment.entropy.next_u128().max(1);
            write(Enrollment::Entering { entry }).await.map_err(disk("cannot write the `identity` file"))?;
            entry
        }
    };
    if config.join.is_empty() {
        let reason = "this node has not finished joining a cluster; start it again with --join, or empty its data \
                      directory if it is to create a cluster alone";
        return Err(Error::Config(reason.to_owned()));
    }
    let answering = answering();
    let entrance = enter::enter(environment, config, entry, address, &answering, host).await;
    // From now on, this node must not respond that it is new.
    drop(answering);
    let Entrance::Entered(cluster, node) = entrance.map_err(Error::Refused)? else {
        return begin_cluster(environment).await;
    };
    let entered = Enrollment::Entered { cluster, node };
    write(entered).await.map_err(disk("cannot write the `identity` file"))?;
    tracing::info!(%cluster, node = %NodeLabel { id: node, name: Some(address.name.clone()) }, "joined the cluster");
    history::record(Observation::NodeJoined);
    Ok(entered)
}

/// Makes this the first node of a new cluster, which [`create_cluster`] creates once the node has opened its log.
async fn begin_cluster(environment: &Environment) -> Result<Enrollment, Error> {
    let cluster = ClusterId(environment.entropy.next_u128());
    identity::write(environment, Enrollment::Founding { cluster })
        .await
        .map_err(disk("cannot write the `identity` file"))?;
    tracing::info!(%cluster, "creating a new cluster");
    Ok(Enrollment::Founding { cluster })
}

/// Asks the members in `config.join` whether they belong to the same cluster, and announces this node's address to the first member that
/// responds. Members that do not respond are ignored.
async fn check_same_cluster(
    environment: &Environment,
    gate: &Gate,
    config: &Config,
    own: ClusterId,
    id: NodeId,
    node: &NodeAddress,
    known: &State,
) -> Result<(), Error> {
    for address in config.join.iter().filter(|address| **address != node.cluster) {
        let announce = JoinRequest::Announce { cluster: own, id, node: node.clone() };
        match join::ask(environment, gate, address, &announce, config.startup_reply_timeout()).await {
            // That node belongs to no cluster yet.
            Ok((_, JoinResponse::New(_))) => {}
            // That node has lost its directory, and will reject events once this node connects as a member.
            Ok((other, _)) if other.cluster != own && may_be_peer(known, id, address) => tracing::warn!(
                %address, cluster = %other.cluster,
                "a node of another cluster runs at the address of a member; check its --data-dir, and that its disk is mounted"
            ),
            Ok((other, _)) if other.cluster != own => {
                return Err(Error::OtherCluster { own, other: other.cluster, address: address.clone() });
            }
            Ok((_, JoinResponse::Refused)) => {
                return Err(Error::Left { cluster: own, node: id });
            }
            Ok((_, JoinResponse::Noted | JoinResponse::Entered(_))) => return Ok(()),
            Ok(_) => {}
            Err(error) => tracing::debug!(%address, %error, "a node listed in --join did not respond"),
        }
    }
    Ok(())
}

/// Returns whether another member may listen at an address. A host name can stand for any host.
fn may_be_peer(known: &State, own: NodeId, address: &str) -> bool {
    let is_name = |address| ip_of(address).is_none();
    let mut peers = known.nodes.iter().filter(|(id, _)| **id != own).map(|(_, peer)| peer.address.cluster.as_str());
    peers.any(|peer| {
        peer == address
            || ((is_name(peer) || is_name(address)) && peer.rsplit(':').next() == address.rsplit(':').next())
    })
}

/// Opens the log, and starts to listen to the other nodes.
async fn assemble(
    environment: &Environment,
    config: &Arc<Config>,
    host: Arc<dyn Host>,
    listener: Arc<dyn Listener>,
    machine: Machine,
    presence: Presence,
    own: &OwnNode,
) -> Result<(Arc<Node>, Arc<RequestHandler>), Error> {
    let Presence { identity, address, incarnations, trust, gate } = presence;
    let log = crate::log::Log::open(environment, config.log.clone()).await;
    if matches!(log, Err(crate::log::Error::Damaged { .. })) {
        history::record(Observation::LogDamaged);
    }
    let log = log?;
    let machine = Arc::new(machine);
    let metadata = log.group(GroupId::METADATA);
    let logged = metadata.state();
    // Without its log, the node has forgotten its votes. The first node would even get the first entries again, which name that node as the
    // only member, and would elect itself. A log with a vote but no entries is fine: the node was killed while it received the metadata as
    // a snapshot.
    if (own.has_taken_part || machine.durable().position.is_some()) && logged.last.is_none() && logged.vote.is_none() {
        return Err(Error::LogLost);
    }
    if partition::has_lost_store(&metadata, &*machine) {
        return Err(Error::MetadataLost);
    }
    let incarnations = Arc::new(incarnations);
    let requests = Arc::new(RequestHandler::new(log.clone(), incarnations.clone()));
    requests.set_machine(&machine);
    let transport =
        Transport::start(environment, identity, listener, gate, requests.clone(), requests.clone(), Limits::default());
    let reports = Arc::<Reports>::default();
    let context = GroupContext {
        environment: environment.clone(),
        config: config.clone(),
        node: identity.node,
        log,
        transport,
        committed_elsewhere: raft::CommittedElsewhere::default(),
        levels: feature_levels(machine.clone(), reports.clone(), config.feature_level_min),
        narrow_links: raft::NarrowLinks::default(),
        snapshot_turns: raft::SnapshotTurns::default(),
        awaits_founders: Arc::new(AtomicBool::new(own.awaits_founders)),
    };
    let node = Arc::new(Node::new(identity.cluster, address, context, (machine, reports), host, incarnations, trust));
    let loaded = node.conflict.load(environment, config).await;
    loaded.map_err(disk("cannot read or remove the `conflict` file"))?;
    requests.set_node(&node);
    Ok((node, requests))
}

/// Returns a lookup of each node's feature level. A node supports the level that it has reported, and at least the cluster's level, unless
/// that is the minimum, which a cluster reaches without its absent members.
fn feature_levels(machine: Arc<Machine>, reports: Arc<Reports>, minimum: u16) -> raft::FeatureLevels {
    Arc::new(move |node| {
        let of_cluster = Some(machine.state().features.level).filter(|level| *level > minimum);
        reports.build(node).map(|build| build.feature_level).max(of_cluster).unwrap_or(FIRST_LEVEL)
    })
}

/// Opens the metadata group, and waits until this node knows its cluster.
async fn open_metadata(node: &Arc<Node>, own: &OwnNode) -> Result<(), Error> {
    let replica = hosting::open(node, GroupId::METADATA, node.machine.clone()).await?;
    node.spawn("metadata", persist(node.clone(), replica.clone()));
    if own.is_founding {
        let initialized = replica.inner.group.initialize().await;
        initialized.map_err(|source| Error::Open { group: GroupId::METADATA, source })?;
        create_cluster(node).await?;
        level::raise(node).await;
    }
    node.host().starting("waiting for the cluster metadata from the other nodes");
    let mut states = node.machine.watch();
    loop {
        let known = states.wait_for(|state| state.cluster.is_some() && state.nodes.contains_key(&node.id()));
        match timeout(WAIT_LOG_INTERVAL, known).await {
            Ok(Ok(state)) if state.node_state(node.id()) == NodeState::Left => {
                return Err(Error::Left { cluster: node.cluster, node: node.id() });
            }
            Ok(_) => return Ok(()),
            Err(_) => {
                tracing::warn!(
                    "still waiting for the cluster metadata; check that the other nodes are running and can reach \
                     this node"
                )
            }
        }
    }
}

/// Proposes the command that creates the cluster.
async fn create_cluster(node: &Arc<Node>) -> Result<(), Error> {
    let config = node.config();
    let command = Command::Create {
        cluster: node.cluster,
        settings: config.settings.clone(),
        partitions: config.partitions,
        replication_factor: config.replication_factor,
        node: node.address.clone(),
    };
    match controller::propose_until_decided(node, &command).await {
        Outcome::Done => Ok(()),
        _ => Err(Error::Refused(
            "cannot create the cluster: the metadata in this data directory conflicts with a new cluster".to_owned(),
        )),
    }
}

/// Periodically stores the known incarnations of the other nodes, and how far their logs go.
async fn remember_incarnations(node: Arc<Node>) {
    loop {
        sleep(INCARNATIONS_INTERVAL).await;
        match node.incarnations.write(node.environment(), false).await {
            Err(error) if !is_exhausted(&error) => {
                return node.environment().tasks.fail(format!("cannot write the `incarnations` file: {error}"));
            }
            _ => {}
        }
    }
}

/// Writes the metadata to its file whenever it has changed.
async fn persist(node: Arc<Node>, replica: Replica) {
    loop {
        match node.machine.persist_next().await {
            Ok(()) => replica.durable_moved(),
            Err(error) if is_exhausted(&error) => {
                tracing::error!(%error, "cannot write the `metadata` file; retrying");
                sleep(DISK_RETRY).await;
            }
            Err(error) => return node.environment().tasks.fail(format!("cannot write the `metadata` file: {error}")),
        }
    }
}
