//! Concurrent queries with the same key share reads.
//!
//! A linearizable result must come from a read that began after the query arrived. So a query that arrives during a read
//! waits for the next one, and shares it with all others that have arrived by then. One of them does that read:
//!
//! ```text
//!   queries:    a     b   c           d
//!               │     │   │           │
//!   reads:      ├── a ────┼──┤        │
//!                            ├── b, c ┼──┤
//!                                        ├── d ──┤
//! ```

use cluster_base::environment::lock;
use cluster_base::history::{self, Observation};
use std::collections::{BTreeMap, VecDeque};
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;
use tokio::sync::oneshot;
use tokio::time::timeout;

/// How long a query waits for the reads of others before it reads on its own. Otherwise one read that hangs would hold up all
/// queries with its key. A read takes milliseconds, tens of them under full load.
const WAIT_MAX: Duration = Duration::from_millis(100);

/// For each key, at most one read at a time that others wait for. Queries that have waited for [`WAIT_MAX`] read beside it.
///
/// Invariant: a key is in the map exactly while one of its callers reads or has been told to read.
pub struct SharedReads<K: Ord + Clone, V: Clone> {
    /// The callers that wait for the current read of their key to end, in order of arrival.
    queues: Mutex<BTreeMap<K, Queue<V>>>,
}

type Queue<V> = VecDeque<oneshot::Sender<Turn<V>>>;

/// What a waiting caller is told.
enum Turn<V> {
    /// Another caller has read this.
    Value(V),
    /// To do the next read.
    Read,
}

impl<K: Ord + Clone, V: Clone> Default for SharedReads<K, V> {
    fn default() -> SharedReads<K, V> {
        SharedReads { queues: Mutex::default() }
    }
}

impl<K: Ord + Clone, V: Clone> SharedReads<K, V> {
    /// Returns what `read` finds, or what another caller's read with the same key finds, if that began after this call.
    ///
    /// `read` is called at most once. Its error is returned to its own caller only: the others may have more time left, and read
    /// again. If the returned future is dropped, the next caller takes over its turn.
    pub async fn get<E, F>(&self, key: &K, read: impl FnOnce() -> F) -> Result<V, E>
    where
        F: Future<Output = Result<V, E>>,
    {
        if let Some(mut waiter) = self.join_queue(key) {
            match timeout(WAIT_MAX, waiter.turn()).await {
                Ok(Turn::Value(value)) => return Ok(value),
                Ok(Turn::Read) => {}
                Err(_) => {
                    // Leaves the queue before it reads.
                    drop(waiter);
                    return read().await;
                }
            }
        }
        // There is no `await` between getting the turn and this line, so the turn cannot be lost in between. From here on, dropping
        // `reader` passes it on.
        let mut reader = Reader::begin(self, key);
        let value = read().await?;
        reader.share(&value);
        Ok(value)
    }

    /// Joins the queue if a read of `key` is in flight. If none is, returns `None`, and the caller has to read.
    fn join_queue<'r>(&'r self, key: &'r K) -> Option<Waiter<'r, K, V>> {
        let mut queues = self.lock();
        let Some(queue) = queues.get_mut(key) else {
            queues.insert(key.clone(), Queue::new());
            return None;
        };
        let (sender, turn) = oneshot::channel();
        queue.push_back(sender);
        Some(Waiter { reads: self, key, turn })
    }

    /// Tells the next caller to read: the first of `unserved`, which go back to the head of the queue, or else the first of the queue.
    /// Runs in destructors, so it takes a missing key for an empty queue instead of panicking.
    fn pass_on(&self, key: &K, mut unserved: Queue<V>) {
        let mut queues = self.lock();
        let queue = queues.entry(key.clone()).or_default();
        unserved.append(queue);
        *queue = unserved;
        while let Some(next) = queue.pop_front() {
            // Sending fails if that caller is gone. Then the one after it is told.
            if next.send(Turn::Read).is_ok() {
                return;
            }
        }
        queues.remove(key);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<K, Queue<V>>> {
        lock(&self.queues)
    }
}

/// A caller in the queue. If it was told to read and is dropped before it does, the next one is told.
struct Waiter<'r, K: Ord + Clone, V: Clone> {
    reads: &'r SharedReads<K, V>,
    key: &'r K,
    turn: oneshot::Receiver<Turn<V>>,
}

impl<K: Ord + Clone, V: Clone> Waiter<'_, K, V> {
    async fn turn(&mut self) -> Turn<V> {
        (&mut self.turn).await.expect("each reader answers or passes on, even when it is dropped")
    }
}

impl<K: Ord + Clone, V: Clone> Drop for Waiter<'_, K, V> {
    fn drop(&mut self) {
        self.turn.close();
        if let Ok(Turn::Read) = self.turn.try_recv() {
            self.reads.pass_on(self.key, Queue::new());
        }
    }
}

/// The caller that reads. When it is dropped, with or without a result, the next caller is told to read.
struct Reader<'r, K: Ord + Clone, V: Clone> {
    reads: &'r SharedReads<K, V>,
    key: &'r K,
    /// Callers that arrived before this read began, and have no result yet.
    sharing: Queue<V>,
}

impl<'r, K: Ord + Clone, V: Clone> Reader<'r, K, V> {
    /// Takes all callers out of the queue: they arrived before the read begins, so they may share it.
    fn begin(reads: &'r SharedReads<K, V>, key: &'r K) -> Reader<'r, K, V> {
        let sharing = reads.lock().get_mut(key).map(std::mem::take);
        let sharing = sharing.expect("a key stays in the map while a caller reads or has been told to");
        Reader { reads, key, sharing }
    }

    fn share(&mut self, value: &V) {
        if !self.sharing.is_empty() {
            tracing::debug!(others = self.sharing.len(), "concurrent queries share one read");
            history::record(Observation::ReadShared);
        }
        for caller in self.sharing.drain(..) {
            // An error means that the caller is gone.
            let _ = caller.send(Turn::Value(value.clone()));
        }
    }
}

impl<K: Ord + Clone, V: Clone> Drop for Reader<'_, K, V> {
    fn drop(&mut self) {
        let unserved = std::mem::take(&mut self.sharing);
        self.reads.pass_on(self.key, unserved);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use futures::FutureExt;
    use futures::future::{BoxFuture, Either, select};
    use proptest::prelude::*;
    use proptest::test_runner::TestCaseError;
    use std::cell::{Cell, RefCell};
    use std::collections::BTreeSet;
    use std::future::{pending, poll_fn};
    use std::pin::pin;
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
    use std::task::Poll;
    use tokio::task::{JoinSet, yield_now};
    use tokio::time::Instant;

    type Reads = SharedReads<u8, u32>;
    type LeaderRequest<'r> = BoxFuture<'r, Result<u32, &'static str>>;

    /// A query. If it has to read, it finds what is sent by `sender`.
    fn request(reads: &Reads) -> (oneshot::Sender<Result<u32, &'static str>>, LeaderRequest<'_>) {
        let (sender, receiver) = oneshot::channel();
        (sender, reads.get(&7, || async { receiver.await.unwrap() }).boxed())
    }

    /// A query that reads, and two that arrived meanwhile.
    fn request_three(reads: &Reads) -> [(oneshot::Sender<Result<u32, &'static str>>, LeaderRequest<'_>); 3] {
        let mut three = [request(reads), request(reads), request(reads)];
        assert!(three.iter_mut().all(|(_, query)| query.now_or_never().is_none()));
        three
    }

    #[tokio::test]
    async fn queries_that_arrive_during_a_read_share_the_next_one() {
        let reads = Reads::default();
        let [(finish_first, first), (finish_second, mut second), (_, mut third)] = request_three(&reads);
        finish_first.send(Ok(1)).unwrap();
        assert_eq!(first.now_or_never(), Some(Ok(1)));
        assert!((&mut third).now_or_never().is_none(), "the first read began before it asked");
        assert!((&mut second).now_or_never().is_none());
        let (finish_fourth, mut fourth) = request(&reads);
        assert!((&mut fourth).now_or_never().is_none());
        finish_second.send(Ok(2)).unwrap();
        assert_eq!(second.now_or_never(), Some(Ok(2)));
        assert_eq!(third.now_or_never(), Some(Ok(2)));
        finish_fourth.send(Ok(3)).unwrap();
        assert_eq!(fourth.now_or_never(), Some(Ok(3)));
        assert!(reads.lock().is_empty());
    }

    #[tokio::test]
    async fn an_error_is_returned_only_to_the_caller_that_read() {
        let reads = Reads::default();
        let [(finish_first, first), (finish_second, second), (finish_third, third)] = request_three(&reads);
        finish_first.send(Ok(1)).unwrap();
        assert_eq!(first.now_or_never(), Some(Ok(1)));
        finish_second.send(Err("late")).unwrap();
        assert_eq!(second.now_or_never(), Some(Err("late")));
        finish_third.send(Ok(3)).unwrap();
        assert_eq!(third.now_or_never(), Some(Ok(3)));
        assert!(reads.lock().is_empty());
    }

    #[tokio::test]
    async fn queries_with_other_keys_do_not_wait() {
        let reads = Reads::default();
        let (_finish, mut first) = request(&reads);
        assert!((&mut first).now_or_never().is_none());
        assert_eq!(reads.get(&8, || async { Ok::<_, ()>(8) }).now_or_never(), Some(Ok(8)));
    }

    #[tokio::test(start_paused = true)]
    async fn a_query_that_has_waited_too_long_reads_on_its_own() {
        let reads = Reads::default();
        let (finish_first, mut hanging) = request(&reads);
        assert!((&mut hanging).now_or_never().is_none());
        let begin = Instant::now();
        assert_eq!(reads.get(&7, || async { Ok::<_, ()>(2) }).await, Ok(2));
        let waited = begin.elapsed();
        assert!(waited < Duration::from_secs(1), "{waited:?}");
        let (finish_third, mut third) = request(&reads);
        assert!((&mut third).now_or_never().is_none());
        finish_first.send(Err("late")).unwrap();
        assert_eq!(hanging.now_or_never(), Some(Err("late")));
        finish_third.send(Ok(3)).unwrap();
        assert_eq!(third.await, Ok(3));
        assert_eq!(begin.elapsed(), waited, "it was told to read at once");
        assert!(reads.lock().is_empty());
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 4)]
    async fn on_many_threads_every_query_is_served_by_a_later_read() {
        let (reads, time) = (Arc::new(SharedReads::default()), Arc::new(AtomicU64::new(0)));
        let run_caller = async |reads: Arc<SharedReads<u64, u64>>, time: Arc<AtomicU64>, caller: u64| {
            let mut shared = 0;
            for query in 0..1000 {
                let since = time.fetch_add(1, Ordering::SeqCst) + 1;
                let has_read = AtomicBool::new(false);
                let key = query % 2;
                let result = reads.get(&key, || async {
                    has_read.store(true, Ordering::Relaxed);
                    let began = time.load(Ordering::SeqCst);
                    yield_now().await;
                    if began.is_multiple_of(11) { Err(()) } else { Ok(began) }
                });
                let gives_up = async {
                    match (query + caller) % 5 {
                        0 => yield_now().await,
                        _ => pending().await,
                    }
                };
                match select(pin!(result), pin!(gives_up)).await {
                    Either::Left((Ok(began), _)) => {
                        assert!(began >= since);
                        shared += u32::from(!has_read.load(Ordering::Relaxed));
                    }
                    Either::Left((Err(()), _)) => {
                        assert!(has_read.load(Ordering::Relaxed), "an error of another caller's read")
                    }
                    Either::Right(_) => {}
                }
            }
            shared
        };
        let callers: JoinSet<u32> = (0..8).map(|caller| run_caller(reads.clone(), time.clone(), caller)).collect();
        let shared = callers.join_all().await;
        assert!(shared.iter().sum::<u32>() > 1000, "{shared:?}");
        assert!(reads.lock().is_empty());
    }

    /// A clock that ticks when a query arrives or a read begins, and the reads that may end.
    #[derive(Default)]
    struct Script {
        time: Cell<u32>,
        may_end: RefCell<BTreeSet<usize>>,
    }

    impl Script {
        fn tick(&self) -> u32 {
            self.time.set(self.time.get() + 1);
            self.time.get()
        }

        /// The read of a query. Returns when it began.
        async fn read(&self, query: usize) -> Result<u32, &'static str> {
            let began = self.tick();
            poll_fn(|_| if self.may_end.borrow().contains(&query) { Poll::Ready(()) } else { Poll::Pending }).await;
            Ok(began)
        }
    }

    /// Polls all queries. A result must come from a read that began after its query.
    fn poll_all<F: Future<Output = Result<u32, &'static str>> + Unpin>(
        queries: &mut [Option<(u32, F)>],
    ) -> Result<(), TestCaseError> {
        for entry in queries {
            if let Some((since, query)) = entry
                && let Some(result) = query.now_or_never()
            {
                prop_assert!(
                    result.is_ok_and(|began| began > *since),
                    "the answer is of a read that began before the question"
                );
                *entry = None;
            }
        }
        Ok(())
    }

    proptest! {
        /// Whichever callers give up, and whenever they do.
        #[test]
        fn every_query_is_served_by_a_later_read(
            steps in prop::collection::vec((0..5_u8, 0..8_usize), 0..60),
        ) {
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
            let _entered = runtime.enter();
            let (script, reads) = (Script::default(), Reads::default());
            let mut queries = Vec::new();
            for (step, number) in steps {
                match step {
                    0 | 1 => {
                        let read = script.read(queries.len());
                        queries.push(Some((script.tick(), reads.get(&7, || read).boxed_local())));
                        let newest = queries.len() - 1;
                        poll_all(&mut queries[newest..])?;
                    }
                    // Gives up, perhaps after it was told to read.
                    2 if number < queries.len() => queries[number] = None,
                    3 if number < queries.len() => {
                        script.may_end.borrow_mut().insert(number);
                        poll_all(&mut queries[number..=number])?;
                    }
                    4 => poll_all(&mut queries)?,
                    _ => {}
                }
            }
            script.may_end.borrow_mut().extend(0..queries.len());
            for _ in 0..=queries.len() {
                poll_all(&mut queries)?;
            }
            prop_assert!(queries.iter().all(Option::is_none), "a question is never answered");
            drop(queries);
            prop_assert!(reads.lock().is_empty());
        }
    }
}
