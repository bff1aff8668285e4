//! A disk in memory that keeps through a power cut only what a real one guarantees to keep.
//!
//! One per node. [`SimulatedDisk::crash`] cuts the power and returns the disk as the next process finds it; from then on,
//! handles of the old process return errors. The disk can be full, fail to sync, or flip a bit. The calls and the given
//! seeds decide everything; how long a call takes is up to the caller ([`super::DiskPace`]).
//!
//! Tests can go through all states that a crash may leave: they record what is done ([`SimulatedDisk::record`]), replay any
//! prefix of it into a new disk ([`SimulatedDisk::replay`]), and crash copies of that ([`SimulatedDisk::fork`]) in every
//! way.

use super::births::Births;
use super::disk_faults::{ActiveFaults, Cut, DiskFault};
use super::volume::{FileId, Operation, Tear, Volume};
use crate::trace;
use cluster::environment::{Access, BLOCK_BYTES, Disk, DiskUsage, File, lock};
use rand::SeedableRng;
use rand::rngs::StdRng;
use std::collections::BTreeSet;
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;
use xxhash_rust::xxh3::xxh3_64;

/// See the module. Clones belong to the same process and disk.
#[derive(Clone)]
pub struct SimulatedDisk {
    machine: Arc<Mutex<Machine>>,
    process: u64,
}

struct Machine {
    volume: Volume,
    /// Decides what a power cut leaves.
    random: StdRng,
    /// Number of crashes so far; handles that were opened before the last one are dead.
    process: u64,
    locked_by: Option<u64>,
    births: Births,
    capacity_bytes: Option<u64>,
    /// Whether the file system supports direct writes, which end with a block of zeros, and can reserve room. Without them,
    /// old bytes behind a write stay.
    has_direct_writes: bool,
    wrongs: ActiveFaults,
    /// The markers of damage that the store has ever created. After a power cut, it may create the same one again.
    damage_markers: BTreeSet<PathBuf>,
    /// How many of these the world has not seen yet.
    new_damage_markers: usize,
    trace: Option<Vec<Operation>>,
}

impl SimulatedDisk {
    /// Creates an empty disk of unlimited size. `seed` decides what power cuts leave of unsynced operations. Disks with an
    /// even seed have direct writes and can reserve room.
    pub fn new(seed: u64) -> SimulatedDisk {
        SimulatedDisk::with(Volume::default(), seed, seed.is_multiple_of(2))
    }

    /// Creates a disk on which these operations were done.
    pub fn replay(operations: &[Operation]) -> SimulatedDisk {
        let disk = SimulatedDisk::new(0);
        operations.iter().for_each(|operation| disk.apply(operation));
        disk
    }

    fn with(volume: Volume, seed: u64, has_direct_writes: bool) -> SimulatedDisk {
        let machine = Machine {
            volume,
            random: StdRng::seed_from_u64(seed),
            process: 0,
            locked_by: None,
            births: Births::default(),
            capacity_bytes: None,
            has_direct_writes,
            wrongs: ActiveFaults::default(),
            damage_markers: BTreeSet::new(),
            new_damage_markers: 0,
            trace: None,
        };
        SimulatedDisk { machine: Arc::new(Mutex::new(machine)), process: 0 }
    }

    /// Cuts the power and returns the disk as the next process finds it. Of what was not synced, nothing, everything or torn
    /// parts survive.
    pub fn crash(&self) -> SimulatedDisk {
        let unsynced = self.unsynced_bytes();
        let tear = Tear::draw(&mut self.machine().random, unsynced);
        self.crash_with(tear)
    }

    /// Cuts the power and leaves of the unsynced operations what `tear` says.
    pub fn crash_with(&self, tear: Tear) -> SimulatedDisk {
        self.machine().volume.crash(tear);
        self.kill()
    }

    /// Kills the process alone: the next one finds everything that was written, and what was unsynced still is.
    pub fn kill(&self) -> SimulatedDisk {
        let mut machine = self.machine();
        machine.process += 1;
        machine.locked_by = None;
        drop(machine);
        self.reopen()
    }

    /// Returns a handle for the process that runs now.
    pub fn reopen(&self) -> SimulatedDisk {
        SimulatedDisk { machine: Arc::clone(&self.machine), process: self.machine().process }
    }

    /// Copies the disk with its unsynced operations.
    pub fn fork(&self) -> SimulatedDisk {
        let machine = self.machine();
        let fork = SimulatedDisk::with(machine.volume.clone(), 0, machine.has_direct_writes);
        fork.machine().births = machine.births.clone();
        fork
    }

    /// Writes the files of another disk over this one's, as an operator does with a backup, and removes the others. No process may run.
    pub fn restore(&self, backup: &SimulatedDisk) {
        let mut volume = backup.machine().volume.clone();
        volume.crash(Tear::Nothing);
        let mut machine = self.machine();
        machine.births = machine.births.after_copy(&volume, &machine.volume);
        machine.volume = volume;
    }

    /// Sets the disk back to a [fork](Self::fork) of it, creation times included. No process may run.
    pub fn roll_back(&self, snapshot: &SimulatedDisk) {
        self.restore(snapshot);
        self.machine().births = snapshot.machine().births.clone();
    }

    /// Does a recorded operation.
    pub fn apply(&self, operation: &Operation) {
        self.machine().volume.apply(operation);
    }

    /// Starts to record operations.
    pub fn record(&self) {
        self.machine().trace = Some(Vec::new());
    }

    /// Ends the recording and returns what was done since [`SimulatedDisk::record`].
    pub fn recorded(&self) -> Vec<Operation> {
        self.machine().trace.take().unwrap_or_default()
    }

    /// Adds a note to the recording.
    pub fn note(&self, note: u64) {
        if let Some(trace) = &mut self.machine().trace {
            trace.push(Operation::Note(note));
        }
    }

    /// How many operations are not synced.
    pub fn unsynced_count(&self) -> usize {
        self.machine().volume.unsynced().len()
    }

    /// Bytes of all writes that are not synced.
    pub fn unsynced_bytes(&self) -> u64 {
        let machine = self.machine();
        let sizes = machine.volume.unsynced().iter().map(|operation| match operation {
            Operation::Write(_, _, bytes) => bytes.len() as u64,
            _ => 0,
        });
        sizes.sum()
    }

    /// Limits the bytes of all files, or lifts the limit (`None`). Writes beyond it fail with `StorageFull`.
    pub fn set_capacity(&self, bytes: Option<u64>) {
        self.machine().capacity_bytes = bytes;
    }

    /// Makes the next operations of a kind fail.
    pub fn fail(&self, fault: DiskFault) {
        self.machine().wrongs.add(fault);
    }

    /// Whether a fault made an operation fail in the last `within`. Each failure is reported once.
    pub fn take_failed(&self, within: Duration) -> bool {
        self.machine().wrongs.take_failed(within)
    }

    /// Returns when a fault last made an operation fail, unless [`SimulatedDisk::take_failed`] has reported that.
    pub fn failed_at(&self) -> Option<Duration> {
        self.machine().wrongs.failed_at
    }

    /// Returns in how many places the store has found damage since the last call.
    pub fn take_new_damage_markers(&self) -> usize {
        std::mem::take(&mut self.machine().new_damage_markers)
    }

    /// Ends all faults.
    pub fn heal(&self) {
        let mut machine = self.machine();
        machine.wrongs.clear();
        machine.capacity_bytes = None;
    }

    /// Cuts the power in the middle of the next operation of a kind. `then` is called at that moment, to cut off the rest of
    /// the machine.
    pub fn cut_power_at(&self, cut: Cut, then: Box<dyn FnOnce() + Send>) {
        self.machine().wrongs.cut_at(cut, then);
    }

    /// Bytes of all files.
    pub fn used_bytes(&self) -> u64 {
        self.machine().volume.used_bytes()
    }

    /// Inverts a bit of a file. Panics if there is no such file.
    pub fn flip_bit(&self, path: &Path, bit: u64) {
        let mut machine = self.machine();
        let file = machine.volume.file(path).expect("a bit of an existing file is flipped");
        machine.volume.flip(file, bit);
    }

    /// The paths and contents of all files.
    pub fn files(&self) -> Vec<(PathBuf, Vec<u8>)> {
        let machine = self.machine();
        let names = machine.volume.names();
        names.map(|(path, file)| (path.to_owned(), machine.volume.bytes(file).unwrap_or_default().to_vec())).collect()
    }

    /// Returns the content of a file, without any fault or delay.
    pub fn content(&self, name: &str) -> Option<Vec<u8>> {
        let machine = self.machine();
        let (_, file) = machine.volume.names().find(|(path, _)| *path == Path::new(name))?;
        machine.volume.bytes(file).map(<[u8]>::to_vec)
    }

    fn machine(&self) -> MutexGuard<'_, Machine> {
        lock(&self.machine)
    }

    /// Cuts the power in the middle of this operation if a fault asks for it; the process is dead from then on.
    fn cut_if_due(&self, machine: MutexGuard<'_, Machine>, operation: Cut) -> io::Result<()> {
        let mut machine = machine;
        let Some(then) = machine.wrongs.takes_cut(operation) else { return Ok(()) };
        machine.process += 1;
        machine.locked_by = None;
        drop(machine);
        then();
        Err(io::Error::new(io::ErrorKind::BrokenPipe, "simulated: the power went"))
    }

    /// Locks the disk if the process of this handle still lives.
    fn alive(&self) -> io::Result<MutexGuard<'_, Machine>> {
        let machine = self.machine();
        if machine.process == self.process {
            return Ok(machine);
        }
        Err(io::Error::new(io::ErrorKind::BrokenPipe, "the process that opened this disk is dead"))
    }

    fn open_file(&self, file: FileId, access: Access) -> Box<dyn File> {
        Box::new(SimulatedFile { disk: self.clone(), file, access })
    }
}

impl Machine {
    fn perform(&mut self, operation: Operation) {
        self.volume.apply(&operation);
        if let Some(trace) = &mut self.trace {
            trace.push(operation);
        }
    }

    fn check_room(&self, file: FileId, length: u64) -> io::Result<()> {
        let Some(capacity) = self.capacity_bytes else { return Ok(()) };
        let now = self.volume.bytes(file).map_or(0, |bytes| bytes.len() as u64);
        if length > now && self.volume.used_bytes() + length - now > capacity {
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }
}

impl Disk for SimulatedDisk {
    fn create_directory(&self, path: &Path) -> io::Result<()> {
        let mut machine = self.alive()?;
        let mut missing: Vec<&Path> = path.ancestors().filter(|path| !machine.volume.has_directory(path)).collect();
        while let Some(path) = missing.pop() {
            machine.perform(Operation::CreateDirectory(path.to_owned()));
        }
        Ok(())
    }

    fn open(&self, path: &Path, access: Access) -> io::Result<Box<dyn File>> {
        let file = self.alive()?.volume.file(path).ok_or(io::ErrorKind::NotFound)?;
        Ok(self.open_file(file, access))
    }

    fn create(&self, path: &Path, access: Access) -> io::Result<Box<dyn File>> {
        let mut machine = self.alive()?;
        if machine.volume.file(path).is_some() {
            return Err(io::ErrorKind::AlreadyExists.into());
        }
        if !machine.volume.has_directory(path.parent().unwrap_or(Path::new(""))) {
            return Err(io::ErrorKind::NotFound.into());
        }
        let file = machine.volume.next_file();
        if path.to_string_lossy().starts_with("rollups.damaged") && machine.damage_markers.insert(path.to_owned()) {
            machine.new_damage_markers += 1;
        }
        machine.perform(Operation::Create(path.to_owned(), file));
        Ok(self.open_file(file, access))
    }

    fn list(&self, directory: &Path) -> io::Result<Vec<String>> {
        let machine = self.alive()?;
        let names = machine.volume.names().filter(|(path, _)| path.parent() == Some(directory));
        Ok(names.filter_map(|(path, _)| Some(path.file_name()?.to_string_lossy().into_owned())).collect())
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        let mut machine = self.alive()?;
        let file = machine.volume.file(from).ok_or(io::ErrorKind::NotFound)?;
        machine.wrongs.change()?;
        machine.perform(Operation::Rename(from.to_owned(), to.to_owned(), file));
        self.cut_if_due(machine, Cut::Rename)
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        let mut machine = self.alive()?;
        machine.volume.file(path).ok_or(io::ErrorKind::NotFound)?;
        machine.wrongs.change()?;
        machine.perform(Operation::Remove(path.to_owned()));
        Ok(())
    }

    fn sync_directory(&self, directory: &Path) -> io::Result<()> {
        let mut machine = self.alive()?;
        if !machine.volume.has_directory(directory) {
            return Err(io::ErrorKind::NotFound.into());
        }
        machine.wrongs.sync()?;
        trace::bytes("sync", directory.to_string_lossy().as_bytes());
        machine.perform(Operation::SyncDirectory(directory.to_owned()));
        Ok(())
    }

    fn usage(&self) -> io::Result<DiskUsage> {
        let machine = self.alive()?;
        let used_bytes = machine.volume.used_bytes();
        let free_bytes = machine.capacity_bytes.map_or(u64::MAX, |capacity| capacity.saturating_sub(used_bytes));
        Ok(DiskUsage { used_bytes, free_bytes })
    }

    fn birth(&self, path: &Path) -> io::Result<Option<u64>> {
        let machine = self.alive()?;
        let file = machine.volume.file(path).ok_or(io::ErrorKind::NotFound)?;
        Ok(Some(machine.births.of(file)))
    }

    fn lock(&self) -> io::Result<()> {
        let mut machine = self.alive()?;
        if machine.locked_by.is_some() {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        machine.locked_by = Some(self.process);
        Ok(())
    }
}

/// An open file. Like on Unix, it can be used after its name was removed.
struct SimulatedFile {
    disk: SimulatedDisk,
    file: FileId,
    access: Access,
}

impl Drop for SimulatedFile {
    fn drop(&mut self) {
        if let Ok(mut machine) = self.disk.alive() {
            machine.volume.forget_if_nameless(self.file);
        }
    }
}

impl SimulatedFile {
    fn length(&self, machine: &Machine) -> u64 {
        machine.volume.bytes(self.file).map_or(0, |bytes| bytes.len() as u64)
    }
}

impl File for SimulatedFile {
    fn len(&self) -> io::Result<u64> {
        Ok(self.length(&*self.disk.alive()?))
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> io::Result<()> {
        let mut machine = self.disk.alive()?;
        machine.wrongs.read()?;
        let bytes = machine.volume.bytes(self.file).unwrap_or_default();
        let start = usize::try_from(position).map_err(io::Error::other)?;
        let found = start.checked_add(buffer.len()).and_then(|end| bytes.get(start..end));
        buffer.copy_from_slice(found.ok_or(io::ErrorKind::UnexpectedEof)?);
        Ok(())
    }

    fn write_at(&self, slices: &mut [IoSlice<'_>], position: u64) -> io::Result<()> {
        let mut machine = self.disk.alive()?;
        let mut bytes = Vec::with_capacity(slices.iter().map(|slice| slice.len()).sum());
        slices.iter().for_each(|slice| bytes.extend_from_slice(slice));
        assert!(self.access == Access::Cached || position <= self.length(&machine), "a log is written without holes");
        let is_direct = machine.has_direct_writes && self.access == Access::Direct;
        if is_direct && self.length(&machine).is_multiple_of(BLOCK_BYTES as u64) {
            let end = position + bytes.len() as u64;
            let zeros = end.next_multiple_of(BLOCK_BYTES as u64) - end;
            bytes.resize(bytes.len() + usize::try_from(zeros).map_err(io::Error::other)?, 0);
        }
        machine.check_room(self.file, position + bytes.len() as u64)?;
        let failed = machine.wrongs.write();
        if failed.is_err() {
            bytes.truncate(bytes.len() / 2);
        }
        trace::bytes("write", &[position, xxh3_64(&bytes)].map(u64::to_le_bytes).concat());
        machine.perform(Operation::Write(self.file, position, bytes.into()));
        failed?;
        self.disk.cut_if_due(machine, Cut::Write)
    }

    fn set_len(&self, length: u64) -> io::Result<()> {
        let mut machine = self.disk.alive()?;
        machine.check_room(self.file, length)?;
        machine.perform(Operation::SetLength(self.file, length));
        Ok(())
    }

    fn reserve(&self, length: u64) -> io::Result<()> {
        let mut machine = self.disk.alive()?;
        if !machine.has_direct_writes {
            return Err(io::ErrorKind::Unsupported.into());
        }
        machine.wrongs.change()?;
        drop(machine);
        self.set_len(length)
    }

    fn sync(&self) -> io::Result<()> {
        let mut machine = self.disk.alive()?;
        if let Err(error) = machine.wrongs.sync() {
            machine.volume.lose_unsynced(self.file);
            return Err(error);
        }
        if machine.wrongs.is_cut_at(Cut::Sync) {
            return self.disk.cut_if_due(machine, Cut::Sync);
        }
        trace::bytes("sync", &self.file.0.to_le_bytes());
        machine.perform(Operation::Sync(self.file));
        Ok(())
    }

    fn reread(&self) -> io::Result<()> {
        self.sync()?;
        self.disk.alive()?.volume.forget_lost(self.file);
        Ok(())
    }
}

#[cfg(test)]
mod tests;
