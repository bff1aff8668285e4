//! Writers and a reader of chosen speeds around the real loop of rounds, in paused time.

use super::*;
use futures::future::join_all;
use std::cell::{Cell, RefCell};
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

/// How long Raft takes for a round.
const ROUND: Duration = Duration::from_millis(5);
const SECOND: Duration = Duration::from_secs(1);
const BULK_BYTES: usize = 256 << 10;
const LIVE_BYTES: usize = 200;

struct Leader {
    arrivals: mpsc::UnboundedSender<Proposal>,
    reader: watch::Sender<ReaderPosition>,
    credit: Arc<Semaphore>,
    /// For each offset, the bytes of the log up to it.
    log: RefCell<Vec<usize>>,
    /// The reader's speed in bytes per millisecond.
    speed: Cell<usize>,
}

impl Leader {
    /// Runs `story` at a leader whose reader starts at `speed` bytes per millisecond.
    async fn run<T>(speed: usize, story: impl AsyncFnOnce(&Leader) -> T) -> T {
        let (arrivals, taken) = mpsc::unbounded_channel();
        let reader = watch::Sender::new(ReaderPosition { offset: Some(Offset(0)), is_awaited: false });
        let credit = Arc::new(Semaphore::new(1000));
        let leader = Leader { arrivals, reader, credit, log: RefCell::new(vec![0]), speed: Cell::new(speed) };
        tokio::select! {
            biased;
            () = run_rounds(taken, leader.reader.subscribe(), Default::default(), |round| leader.replicate(round)) => unreachable!(),
            () = leader.read() => unreachable!(),
            outcome = story(&leader) => outcome,
        }
    }

    async fn replicate(&self, proposals: Vec<Proposal>) -> Round {
        let mut round = Round::begin(&proposals);
        sleep(ROUND).await;
        for proposal in proposals {
            let end = self.bytes() + proposal.payload.len();
            self.log.borrow_mut().push(end);
            let offset = self.last();
            round.last = Some(offset);
            let _ = proposal.done.send(Ok(Written { offset, answer: Bytes::new() }));
        }
        round
    }

    async fn read(&self) {
        let mut read_bytes = 0;
        loop {
            sleep(Duration::from_millis(1)).await;
            read_bytes = self.bytes().min(read_bytes + self.speed.get());
            let offset = Some(Offset(self.log.borrow().partition_point(|end| *end <= read_bytes) as u64 - 1));
            self.reader.send_if_modified(|reader| std::mem::replace(&mut reader.offset, offset) != offset);
        }
    }

    fn bytes(&self) -> usize {
        *self.log.borrow().last().unwrap()
    }

    fn last(&self) -> Offset {
        Offset(self.log.borrow().len() as u64 - 1)
    }

    /// Appends an entry, and returns how long that took. Like the router, it starts a new attempt after two seconds.
    async fn append(&self, priority: Priority, bytes: usize) -> Duration {
        static ZEROS: [u8; BULK_BYTES] = [0; BULK_BYTES];
        let start = Instant::now();
        loop {
            let (done, written) = oneshot::channel();
            let credit = self.credit.clone().try_acquire_owned().unwrap();
            let payload = Bytes::from_static(&ZEROS[..bytes]);
            self.arrivals.send(Proposal { payload, priority, credit, allowed: None, done }).unwrap();
            if timeout(2 * SECOND, written).await.is_ok() {
                return start.elapsed();
            }
        }
    }

    /// Appends with eight writers at full speed, and returns the longest time that a completed append took.
    async fn flood(&self, priority: Priority, bytes: usize, duration: Duration) -> Duration {
        let longest = Cell::new(Duration::ZERO);
        let writers = (0..8).map(async |_| {
            loop {
                let took = self.append(priority, bytes).await;
                longest.set(longest.get().max(took));
            }
        });
        timeout(duration, join_all(writers)).await.unwrap_err();
        longest.get()
    }

    async fn import(&self, duration: Duration) -> Duration {
        self.flood(Priority::Bulk, BULK_BYTES, duration).await
    }

    /// Returns how long a query waits for the reader.
    async fn query(&self) -> Duration {
        let start = Instant::now();
        let last = self.last();
        self.reader.subscribe().wait_for(|reader| reader.offset >= Some(last)).await.unwrap();
        start.elapsed()
    }
}

#[tokio::test(start_paused = true)]
async fn the_first_query_waits_less_than_a_second_and_the_reader_stays_busy() {
    for (priority, bytes) in [(Priority::Bulk, BULK_BYTES), (Priority::Live, BULK_BYTES / 4)] {
        for speed in [4_000, 30_000, 90_000] {
            for duration in [SECOND / 10, SECOND, 10 * SECOND] {
                let story = async |leader: &Leader| {
                    leader.flood(priority, bytes, duration).await;
                    (leader.query().await, leader.bytes())
                };
                let (waited, written) = Leader::run(speed, story).await;
                let case = format!("{priority:?} for {duration:?} at {speed} bytes/ms");
                assert!(waited < SECOND, "{case}: waited {waited:?}");
                assert!(written >= speed * duration.as_millis() as usize * 9 / 10, "{case}: wrote {written}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_stall_of_the_reader_adds_only_its_own_length_to_a_query() {
    Leader::run(30_000, async |leader| {
        let stall = async {
            sleep(3 * SECOND).await;
            leader.speed.set(0);
            sleep(SECOND).await;
            leader.speed.set(30_000);
            assert!(leader.query().await < SECOND * 6 / 10);
        };
        tokio::join!(leader.import(5 * SECOND), stall);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn the_speed_of_an_earlier_import_does_not_raise_the_limit() {
    Leader::run(200_000, async |leader| {
        leader.import(2 * SECOND).await;
        sleep(5 * SECOND).await;
        leader.speed.set(4_000);
        leader.import(SECOND).await;
        assert!(leader.query().await < SECOND);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn an_import_never_waits_for_a_reader_that_keeps_up() {
    // The writers' speed is 8 × 256 KiB in 5 ms.
    let written = async |speed| {
        let story = async |leader: &Leader| {
            leader.import(SECOND).await;
            leader.bytes()
        };
        Leader::run(speed, story).await
    };
    let unlimited = 8 * BULK_BYTES * 200;
    for speed in [420_000, 300_000] {
        let written = written(speed).await;
        assert!(written >= unlimited / 100 * 97, "{written} of {unlimited} bytes at {speed} bytes/ms");
    }
}

#[tokio::test(start_paused = true)]
async fn live_appends_pass_an_import_that_is_held() {
    for (speed, is_awaited) in [(0, false), (0, true), (4_000, false), (4_000, true)] {
        Leader::run(speed, async |leader| {
            leader.reader.send_modify(|reader| reader.is_awaited = is_awaited);
            let live = async {
                for _ in 0..500 {
                    let took = leader.append(Priority::Live, LIVE_BYTES).await;
                    assert!(took <= 2 * ROUND, "{took:?} at {speed} bytes/ms");
                    sleep(ROUND).await;
                }
            };
            tokio::join!(leader.import(10 * SECOND), live);
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_reader_that_hangs_stops_an_import_but_not_live_appends() {
    Leader::run(0, async |leader| {
        leader.import(60 * SECOND).await;
        let imported = leader.bytes();
        assert!(imported <= 3 << 20, "{imported} bytes");
        assert!(leader.credit.available_permits() >= 1000 - 16, "abandoned attempts must release their credit");

        leader.flood(Priority::Live, 16 << 10, 10 * SECOND).await;
        let before = leader.bytes();
        assert!(leader.flood(Priority::Live, 16 << 10, 10 * SECOND).await < 2 * SECOND);
        assert!((1 << 20..2 << 20).contains(&(leader.bytes() - before)), "the trickle is 128 KiB/s");

        leader.speed.set(1 << 20);
        assert!(leader.append(Priority::Bulk, BULK_BYTES).await < SECOND / 10);
    })
    .await;
}
