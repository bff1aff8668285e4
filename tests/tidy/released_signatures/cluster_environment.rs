//! The released signatures of `cluster::environment`.

use super::Implementor;
use cluster::environment;
use cluster::environment::{
    Access, Backoff, Clock, Disk, DiskUsage, Entropy, Environment, File, Listener, Network, Stream, SystemDisk,
    TaskRunner, Tasks, TimeRange, WallClock, Work,
};
use futures::future::BoxFuture;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, RwLock, RwLockReadGuard, RwLockWriteGuard};
use std::time::Duration;
use tokio::task::JoinHandle;

const _: usize = environment::BLOCK_BYTES;
const _: Option<&Work> = None::<&Box<dyn FnOnce() + Send>>;
const _: fn() -> usize = environment::allow_many_open_files;
const _: fn(&Path) -> io::Result<Option<u64>> = environment::birth;
const _: fn() = environment::create_private_files;
const _: fn(&io::Error) -> bool = environment::has_too_many_files;
const _: fn(&io::Error) -> bool = environment::is_exhausted;
const _: fn(&Path) -> Option<&'static str> = environment::volatile_file_system;
const _: fn(&io::Error) -> Option<i32> = environment::os_error;
const _: fn(io::Error, &Path) -> io::Error = environment::with_path;
fn at_path<'a, T>(a: &'a Path, b: impl FnOnce(&'a Path) -> io::Result<T>) -> io::Result<T> {
    environment::at_path(a, b)
}
fn lock<T: ?Sized>(a: &Mutex<T>) -> MutexGuard<'_, T> {
    environment::lock(a)
}
async fn next_turn() {
    environment::next_turn().await
}
fn read_lock<T: ?Sized>(a: &RwLock<T>) -> RwLockReadGuard<'_, T> {
    environment::read_lock(a)
}
fn write_lock<T: ?Sized>(a: &RwLock<T>) -> RwLockWriteGuard<'_, T> {
    environment::write_lock(a)
}

const _: fn(Duration, Duration) -> Backoff = Backoff::new;
const _: fn(&mut Backoff) -> Duration = Backoff::next_wait;
const _: fn(&mut Backoff, &dyn Entropy) -> Duration = Backoff::next_random_wait;
const _: fn(&mut Backoff) = Backoff::reset;

impl Clock for Implementor {
    fn since_epoch(&self) -> Duration {
        unreachable!()
    }
}

impl Disk for Implementor {
    fn create_directory(&self, _: &Path) -> io::Result<()> {
        unreachable!()
    }
    fn open(&self, _: &Path, _: Access) -> io::Result<Box<dyn File>> {
        unreachable!()
    }
    fn create(&self, _: &Path, _: Access) -> io::Result<Box<dyn File>> {
        unreachable!()
    }
    fn list(&self, _: &Path) -> io::Result<Vec<String>> {
        unreachable!()
    }
    fn rename(&self, _: &Path, _: &Path) -> io::Result<()> {
        unreachable!()
    }
    fn remove(&self, _: &Path) -> io::Result<()> {
        unreachable!()
    }
    fn sync_directory(&self, _: &Path) -> io::Result<()> {
        unreachable!()
    }
    fn usage(&self) -> io::Result<DiskUsage> {
        unreachable!()
    }
    fn birth(&self, _: &Path) -> io::Result<Option<u64>> {
        unreachable!()
    }
    fn lock(&self) -> io::Result<()> {
        unreachable!()
    }
}
const _: fn(&Implementor) -> io::Result<u64> = <Implementor as Disk>::free_bytes;

impl Entropy for Implementor {
    fn next_u64(&self) -> u64 {
        unreachable!()
    }
}
const _: fn(&Implementor) -> u128 = <Implementor as Entropy>::next_u128;

fn environment_system(a: impl Into<PathBuf>) -> io::Result<Environment> {
    Environment::system(a)
}

impl File for Implementor {
    fn len(&self) -> io::Result<u64> {
        unreachable!()
    }
    fn read_at(&self, _: &mut [u8], _: u64) -> io::Result<()> {
        unreachable!()
    }
    fn write_at(&self, _: &mut [io::IoSlice<'_>], _: u64) -> io::Result<()> {
        unreachable!()
    }
    fn set_len(&self, _: u64) -> io::Result<()> {
        unreachable!()
    }
    fn sync(&self) -> io::Result<()> {
        unreachable!()
    }
    fn reread(&self) -> io::Result<()> {
        unreachable!()
    }
}
const _: fn(&Implementor, u64) -> io::Result<()> = <Implementor as File>::reserve;

#[async_trait::async_trait]
impl Listener for Implementor {
    async fn accept(&self) -> io::Result<(Box<dyn Stream>, String)> {
        unreachable!()
    }
    fn local_address(&self) -> io::Result<String> {
        unreachable!()
    }
}

#[async_trait::async_trait]
impl Network for Implementor {
    async fn listen(&self, _: &str) -> io::Result<Box<dyn Listener>> {
        unreachable!()
    }
    async fn connect(&self, _: &str) -> io::Result<Box<dyn Stream>> {
        unreachable!()
    }
}

fn system_disk_new(a: impl Into<PathBuf>) -> io::Result<SystemDisk> {
    SystemDisk::new(a)
}

impl TaskRunner for Implementor {
    fn run(&self, _: Work) -> BoxFuture<'static, ()> {
        unreachable!()
    }
}
const _: fn(&Implementor, Work) -> BoxFuture<'static, ()> = <Implementor as TaskRunner>::run_in_turn;
const _: fn(&Implementor) -> Option<usize> = <Implementor as TaskRunner>::cores;
const _: fn(&Implementor) -> Option<u64> = <Implementor as TaskRunner>::resident_bytes;
const _: fn(&Implementor, Work) -> BoxFuture<'static, ()> = <Implementor as TaskRunner>::run_in_background;
const _: fn(&Implementor, &'static str) -> Option<BoxFuture<'static, ()>> = <Implementor as TaskRunner>::hold;

const _: fn(Arc<dyn TaskRunner>) -> Tasks = Tasks::new;
const _: fn(&Tasks) -> Option<usize> = Tasks::cores;
const _: fn(&Tasks) -> Option<u64> = Tasks::resident_bytes;
const _: fn(&Tasks, String) = Tasks::fail;
const _: fn(&Tasks, String) = Tasks::stop;
const _: fn(&Tasks) = Tasks::shutdown;
fn tasks_spawn<F>(a: &Tasks, b: &'static str, c: F) -> JoinHandle<()>
where
    F: Future<Output = ()> + Send + 'static,
{
    Tasks::spawn(a, b, c)
}
async fn tasks_blocking<T, W>(a: &Tasks, b: W) -> T
where
    T: Send + 'static,
    W: FnOnce() -> T + Send + 'static,
{
    Tasks::blocking(a, b).await
}
async fn tasks_in_turn<T, W>(a: &Tasks, b: W) -> T
where
    T: Send + 'static,
    W: FnOnce() -> T + Send + 'static,
{
    Tasks::in_turn(a, b).await
}
async fn tasks_background<T, W>(a: &Tasks, b: W) -> T
where
    T: Send + 'static,
    W: FnOnce() -> T + Send + 'static,
{
    Tasks::background(a, b).await
}
async fn tasks_failed(a: &Tasks) -> String {
    Tasks::failed(a).await
}

const _: fn(&WallClock) -> Duration = WallClock::since_epoch;
const _: fn(&WallClock) -> u64 = WallClock::now_ms;
const _: fn(&WallClock) -> u64 = WallClock::stamp_ms;
const _: fn(&WallClock) -> u64 = WallClock::own_ms;
const _: fn(&WallClock, Vec<Duration>, usize) = WallClock::compare;
const _: fn(&WallClock) -> u64 = WallClock::expiry_ms;
const _: fn(&WallClock) -> u64 = WallClock::entry_ms;
const _: fn(&WallClock) -> TimeRange = WallClock::range;
const _: fn(&WallClock, Duration) = WallClock::confirm;
fn wall_clock_new(a: impl Clock) -> WallClock {
    WallClock::new(a)
}

fields! {
    DiskUsage { used_bytes: u64, free_bytes: u64 }
    Environment {
        network: Arc<dyn Network>, disk: Arc<dyn Disk>, clock: WallClock, entropy: Arc<dyn Entropy>, tasks: Tasks,
    }
    TimeRange { reached_ms: u64, latest_ms: u64, admitted_ms: u64, is_certain: bool }
}
