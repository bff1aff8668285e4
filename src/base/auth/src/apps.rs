//! Limits new apps: those of a key in an hour, and all of a cluster. One event is enough to open a window and a row.
//!
//! A node remembers the apps that it has let in, and takes every other one for new. So its count of these is too high, and it asks the
//! partitions' leaders only when that would matter. What was there before its start, or has come through other nodes, it learns from a
//! recount. The limit of the cluster is therefore approximate: each node can exceed it by what it lets in between two recounts.

use super::account::{Denied, RequestQuota};
use async_trait::async_trait;
use cluster_base::environment::{Environment, lock};
use futures::FutureExt as _;
use futures::future::try_join_all;
use hashbrown::HashTable;
use hourmark_model::domain::AppId;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep, timeout};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// So many unknown apps of a request are asked for one by one; for more a recount is cheaper.
const ASKED_MAX: usize = 16;

/// How long a request waits for a recount without which it would be refused, and for one that is merely due.
const NEEDED_WAIT: Duration = Duration::from_secs(5);
const DUE_WAIT: Duration = Duration::from_secs(1);

/// For so long an app that was let in counts although no recount finds it: its events may still be on their way.
const UNDER_WAY_FOR: Duration = Duration::from_secs(15);

/// The least pause after a recount. It is ten times as long as the recount took, if that is longer.
const PAUSE_MIN: Duration = Duration::from_secs(1);

/// A recount is due when a node has let in this share of the limit since the last. With the default limit, most nodes never take one.
const UNCHECKED_SHARE: usize = 16;

/// The apps of the cluster, with all whose events are acked. `src/service/node` implements it. Errors say why there is no answer now.
#[async_trait]
pub trait AppList: Send + Sync + 'static {
    /// The next apps in the order of their names; none at the end.
    async fn page(&self, after: Option<&AppId>) -> Result<Vec<AppId>, String>;

    /// Whether an app has events.
    async fn has(&self, app: &str) -> Result<bool, String>;
}

/// What this node knows of the cluster's apps. Cheap to clone.
#[derive(Clone)]
pub struct KnownApps(Arc<Shared>);

struct Shared {
    list: Arc<dyn AppList>,
    apps_max: usize,
    /// Keeps anybody from making up a name with the hash of another.
    seed: u64,
    known: Mutex<Known>,
    wanted: Notify,
    recount: watch::Sender<Recount>,
}

#[derive(Default)]
struct Known {
    hashes: HashTable<u64>,
    /// Apps of the last recount.
    counted: usize,
    /// Apps that were let in since.
    unchecked: usize,
    /// When each request was let in, and its new apps. Kept until a recount cannot have missed them.
    recent: Vec<(Instant, Vec<u64>)>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
enum Recount {
    /// One can be asked for, or is being taken.
    Possible,
    /// The last one is recent enough.
    Taken,
    Failed(String),
}

impl KnownApps {
    /// Starts the task that takes a recount whenever one is due.
    pub fn start(environment: &Environment, list: Arc<dyn AppList>, apps_max: usize) -> KnownApps {
        let known = Mutex::default();
        let (seed, recount) = (environment.entropy.next_u64(), watch::Sender::new(Recount::Possible));
        let shared = Arc::new(Shared { list, apps_max, seed, known, wanted: Notify::new(), recount });
        environment.tasks.spawn("app recount", shared.clone().keep_counting_apps());
        KnownApps(shared)
    }

    /// Returns how many apps count against the limit on this node, and the limit.
    pub fn usage(&self) -> (usize, usize) {
        (lock(&self.0.known).count(), self.0.apps_max)
    }

    /// Asks for a recount, after which erased and expired apps no longer count.
    pub fn request_recount(&self) {
        self.0.wanted.notify_one();
    }

    /// Those of these apps that may be new.
    pub fn unknown<'a>(&self, apps: impl Iterator<Item = &'a str>) -> Vec<&'a str> {
        let known = lock(&self.0.known);
        apps.filter(|app| !contains(&known.hashes, self.0.hash(app))).collect()
    }

    /// Lets [unknown](KnownApps::unknown) apps in, all or none.
    pub async fn admit(&self, mut apps: Vec<&str>, allowance: &RequestQuota) -> Result<(), Denied> {
        let shared = &self.0;
        let is_full = |more: usize| lock(&shared.known).count() + more > shared.apps_max;
        let is_needed = is_full(apps.len()) || (allowance.counts_new_apps() && apps.len() > ASKED_MAX);
        if is_needed || lock(&shared.known).unchecked + apps.len() > shared.apps_max / UNCHECKED_SHARE {
            match shared.recount(if is_needed { NEEDED_WAIT } else { DUE_WAIT }).await {
                Err(reason) if is_needed => return Err(Denied::Unknown(reason)),
                _ => apps = self.unknown(apps.into_iter()),
            }
        }
        if (is_full(apps.len()) || allowance.counts_new_apps()) && apps.len() <= ASKED_MAX {
            let found = try_join_all(apps.iter().map(|app| shared.list.has(app))).await.map_err(Denied::Unknown)?;
            let mut known = lock(&shared.known);
            for (app, _) in apps.iter().zip(found).filter(|(_, is_found)| *is_found) {
                insert(&mut known.hashes, shared.hash(app));
            }
        }
        let mut known = lock(&shared.known);
        apps.retain(|app| !contains(&known.hashes, shared.hash(app)));
        let Some(first) = apps.first() else { return Ok(()) };
        if known.count() + apps.len() > shared.apps_max {
            return Err(Denied::TooManyApps { apps_max: shared.apps_max, app: (*first).to_owned() });
        }
        allowance.count_new_apps(apps.len() as u64)?;
        let hashes: Vec<u64> = apps.iter().map(|app| shared.hash(app)).collect();
        hashes.iter().for_each(|hash| insert(&mut known.hashes, *hash));
        known.unchecked += hashes.len();
        known.recent.push((Instant::now(), hashes));
        Ok(())
    }
}

impl Known {
    fn count(&self) -> usize {
        self.counted + self.unchecked
    }
}

impl Shared {
    fn hash(&self, app: &str) -> u64 {
        xxh3_64_with_seed(app.as_bytes(), self.seed)
    }

    /// Returns when a recount is recent.
    async fn recount(&self, wait: Duration) -> Result<(), String> {
        let mut recount = self.recount.subscribe();
        if *recount.borrow() == Recount::Possible {
            self.wanted.notify_one();
        }
        match timeout(wait, recount.wait_for(|recount| *recount != Recount::Possible)).await {
            Ok(Ok(recount)) => match &*recount {
                Recount::Failed(reason) => Err(reason.clone()),
                _ => Ok(()),
            },
            _ => Err("the node is still counting the cluster's apps".to_owned()),
        }
    }

    async fn keep_counting_apps(self: Arc<Self>) {
        loop {
            self.wanted.notified().await;
            let begun = Instant::now();
            let (recount, pause) = match self.count_apps().await {
                Ok(()) => (Recount::Taken, 10 * begun.elapsed()),
                Err(reason) => (Recount::Failed(reason), begun.elapsed()),
            };
            self.recount.send_replace(recount);
            // Those who have asked meanwhile have their answer.
            self.wanted.notified().now_or_never();
            sleep(pause.max(PAUSE_MIN)).await;
            self.recount.send_replace(Recount::Possible);
        }
    }

    async fn count_apps(&self) -> Result<(), String> {
        let (begun, mut hashes, mut last) = (Instant::now(), HashTable::new(), None);
        loop {
            let mut page = self.list.page(last.as_ref()).await?;
            page.iter().for_each(|app| insert(&mut hashes, self.hash(app.as_str())));
            last = page.pop();
            if last.is_none() {
                break;
            }
        }
        let mut known = lock(&self.known);
        known.recent.retain(|(at, _)| *at + UNDER_WAY_FOR > begun);
        known.recent.iter().flat_map(|(_, apps)| apps).for_each(|hash| insert(&mut hashes, *hash));
        (known.counted, known.unchecked, known.hashes) = (hashes.len(), 0, hashes);
        Ok(())
    }
}

fn contains(hashes: &HashTable<u64>, hash: u64) -> bool {
    hashes.find(hash, |known| *known == hash).is_some()
}

fn insert(hashes: &mut HashTable<u64>, hash: u64) {
    hashes.entry(hash, |known| *known == hash, |known| *known).or_insert(hash);
}

#[cfg(test)]
mod tests {
    use super::super::account::tests::account;
    use super::super::quota::Quota;
    use super::*;
    use std::collections::BTreeSet;

    /// The apps of a cluster, and how often all were listed.
    #[derive(Default)]
    struct Stored(Mutex<(BTreeSet<String>, u32)>);

    #[async_trait]
    impl AppList for Stored {
        async fn page(&self, after: Option<&AppId>) -> Result<Vec<AppId>, String> {
            let (apps, listed) = &mut *lock(&self.0);
            *listed += u32::from(after.is_none());
            let rest = apps.iter().filter(|app| after.is_none_or(|after| app.as_str() > after.as_str()));
            Ok(rest.take(7).map(|app| AppId::new(app).unwrap()).collect())
        }

        async fn has(&self, app: &str) -> Result<bool, String> {
            Ok(lock(&self.0).0.contains(app))
        }
    }

    fn node(stored: &Arc<Stored>, apps_max: usize) -> KnownApps {
        KnownApps::start(&Environment::system(std::env::temp_dir()).unwrap(), stored.clone(), apps_max)
    }

    async fn send(
        node: &KnownApps,
        stored: &Stored,
        apps: std::ops::Range<u32>,
        by: &RequestQuota,
    ) -> Result<(), Denied> {
        let names: Vec<String> = apps.map(|number| format!("app-{number}")).collect();
        node.admit(node.unknown(names.iter().map(String::as_str)), by).await?;
        lock(&stored.0).0.extend(names);
        Ok(())
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_cluster_takes_its_own_apps_at_every_node_and_new_ones_after_erasing() {
        let (stored, anybody) = (Arc::default(), RequestQuota::default());
        let (one, other) = (node(&stored, 100), node(&stored, 100));
        send(&one, &stored, 0..100, &anybody).await.unwrap();
        sleep(2 * PAUSE_MIN).await;
        assert!(send(&other, &stored, 100..110, &anybody).await.is_err(), "it has just started");
        for node in [&one, &other] {
            assert!(matches!(send(node, &stored, 99..101, &anybody).await, Err(Denied::TooManyApps { .. })));
            send(node, &stored, 0..100, &anybody).await.unwrap();
        }
        lock(&stored.0).0.remove("app-0");
        sleep(UNDER_WAY_FOR).await;
        send(&one, &stored, 99..101, &anybody).await.unwrap();
    }

    #[tokio::test(start_paused = true)]
    async fn apps_count_before_their_events_are_stored() {
        let (node, anybody) = (node(&Arc::default(), 100), RequestQuota::default());
        send(&node, &Stored::default(), 0..60, &anybody).await.unwrap();
        sleep(2 * PAUSE_MIN).await;
        assert!(send(&node, &Stored::default(), 60..120, &anybody).await.is_err());
    }

    #[tokio::test(start_paused = true)]
    async fn a_key_pays_for_new_apps_only_and_usual_traffic_causes_no_recount() {
        let (stored, anybody) = (Arc::default(), RequestQuota::default());
        send(&node(&stored, 1_000_000), &stored, 0..500, &anybody).await.unwrap();
        let restarted = node(&stored, 1_000_000);
        let key = RequestQuota::of(account(Quota { new_apps_per_hour: Some(2), ..Quota::default() }));
        send(&restarted, &stored, 490..501, &key).await.unwrap();
        assert_eq!(lock(&stored.0).1, 0);
        send(&restarted, &stored, 0..502, &key).await.unwrap();
        assert!(matches!(send(&restarted, &stored, 502..503, &key).await, Err(Denied::OverQuota { .. })));
        assert!(matches!(send(&restarted, &stored, 502..505, &key).await, Err(Denied::TooManyAtOnce { .. })));
        sleep(Duration::from_mins(31)).await;
        send(&restarted, &stored, 502..503, &key).await.unwrap();
    }
}
