//! The async runtime for openraft: tokio, with random numbers that the simulator can seed.
//!
//! openraft draws election timeouts from the runtime's generator. Everything else is tokio's, so a node behaves the same in
//! production and in the simulator, except after a panic (see `spawn`).

use futures::FutureExt;
use openraft_rt::{AsyncRuntime, OptionalSend};
use openraft_rt_tokio::{TokioInstant, TokioMpsc, TokioMutex, TokioOneshot, TokioRuntime, TokioWatch};
use rand::rngs::{SmallRng, StdRng};
use rand::{Rng, SeedableRng};
use std::cell::RefCell;
use std::future::Future;
use std::panic::AssertUnwindSafe;
use std::time::Duration;

thread_local! {
    static GENERATOR: RefCell<Option<StdRng>> = const { RefCell::new(None) };
}

/// Makes the election timeouts on this thread a function of `seed`. This is for the simulator, which runs all nodes on one thread. Without
/// a seed, the randomness comes from the operating system.
pub fn seed_consensus(seed: u64) {
    GENERATOR.with(|generator| *generator.borrow_mut() = Some(StdRng::seed_from_u64(seed)));
}

#[allow(clippy::disallowed_methods, reason = "outside the simulator, election timeouts come from the system")]
fn next_seed() -> u64 {
    GENERATOR.with(|generator| match &mut *generator.borrow_mut() {
        Some(generator) => generator.next_u64(),
        None => rand::rng().next_u64(),
    })
}

/// Tokio with a seedable generator.
#[derive(Debug)]
pub struct Runtime(TokioRuntime);

impl AsyncRuntime for Runtime {
    type JoinError = <TokioRuntime as AsyncRuntime>::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = tokio::task::JoinHandle<T>;
    type Sleep = tokio::time::Sleep;
    type Instant = TokioInstant;
    type TimeoutError = tokio::time::error::Elapsed;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = tokio::time::Timeout<T>;
    type ThreadLocalRng = SmallRng;
    type Mpsc = TokioMpsc;
    type Watch = TokioWatch;
    type Oneshot = TokioOneshot;
    type Mutex<T: OptionalSend + 'static> = TokioMutex<T>;

    #[allow(clippy::disallowed_methods, reason = "openraft owns its tasks and ends them on shutdown")]
    fn spawn<T>(future: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        // The future is boxed, because tokio compiles its task machinery again for each type of future.
        let future = future.boxed();
        if GENERATOR.with_borrow(Option::is_none) {
            return tokio::spawn(future);
        }
        // The simulator has recorded the panic and ends the run. If the panic ended the task, the node's runtime would end too. A
        // destructor might then panic again, which aborts the process without a report.
        let future = AssertUnwindSafe(future).catch_unwind();
        let ended = future.then(async |ended| match ended {
            Ok(output) => output,
            Err(_) => std::future::pending().await,
        });
        tokio::spawn(ended.boxed())
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        TokioRuntime::sleep(duration)
    }

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        TokioRuntime::sleep_until(deadline)
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(duration: Duration, future: F) -> Self::Timeout<R, F> {
        TokioRuntime::timeout(duration, future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(deadline: Self::Instant, future: F) -> Self::Timeout<R, F> {
        TokioRuntime::timeout_at(deadline, future)
    }

    fn is_panic(error: &Self::JoinError) -> bool {
        error.is_panic()
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        SmallRng::seed_from_u64(next_seed())
    }

    fn new(threads: usize) -> Self {
        Runtime(TokioRuntime::new(threads))
    }

    fn block_on<F, T>(&mut self, future: F) -> T
    where
        F: Future<Output = T>,
    {
        self.0.block_on(future)
    }
}
