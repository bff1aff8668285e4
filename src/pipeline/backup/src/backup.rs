//! Writes a backup: reads the export of each partition, uploads the chunks that the target lacks, and then writes the manifest.
//!
//! A chunk that the target already has is read and checked. Replacing a damaged one also repairs the older backups that share it.

use crate::buffers::{Buffers, Place};
use crate::chunk::{Chunk, ChunkReference};
use crate::cluster::{ClusterError, EXPORT_IDLE_MAX, Export, ExportPage, Metadata, Source};
use crate::earlier::EarlierBackup;
use crate::error::Error;
use crate::hash::Sha256;
use crate::inventory::{AppNumbers, Contents};
use crate::lock::{Lock, Purpose};
use crate::manifest::Manifest;
use crate::name;
use crate::run::{Context, Progress, Stage, TRANSFERS_MAX, backoff};
use crate::target::CHUNKS;
use crate::verify::check_chunk;
use cluster_base::PartitionId;
use cluster_base::environment::lock;
use futures::channel::mpsc::{self, Sender};
use futures::future::BoxFuture;
use futures::future::try_join;
use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, SinkExt as _, StreamExt as _, TryStreamExt as _};
use hourmark_model::format::{PartitionHead, Period, Record, RecordTotals, SourceDefinitions};
use hourmark_model::segment::{Checksum, PeriodSummary, record_chunk};
use std::collections::{BTreeMap, BTreeSet};
use std::pin::pin;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio::sync::Semaphore;
use tokio::time::{sleep, timeout};

/// The most exports of one partition. A damaged replica loses every export, and must not keep a backup running forever.
const EXPORTS_MAX: usize = 8;

/// How often a waiting export is kept open. The node's limit allows one of these requests to fail.
const KEEP_OPEN_INTERVAL: Duration = Duration::from_secs(EXPORT_IDLE_MAX.as_secs() / 3);

/// How often the locks are listed while another process prunes.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// A backup that was written.
#[derive(Debug, Clone)]
pub struct Written {
    /// Its manifest.
    pub manifest: Manifest,
    /// The chunks that the target had, and that were read and found intact.
    pub reused: BTreeSet<Sha256>,
    /// The chunks that the target had, but damaged. They were written again.
    pub chunks_repaired: u64,
    /// The chunks that were not reused.
    pub chunks_written: u64,
    /// The size of their files and of the manifest.
    pub bytes_written: u64,
    /// Why the cluster was not told about the backup, so that its metric is out of date.
    pub unreported: Option<ClusterError>,
    /// The cluster whose backups the target had, if this is the first backup of another one.
    pub other_cluster: Option<String>,
}

/// Writes a backup of everything that `source` has acknowledged before the call. After an error, the next backup reuses the chunks.
pub fn back_up<'a>(context: &'a Context, source: &'a dyn Source) -> BoxFuture<'a, Result<Written, Error>> {
    Box::pin(async move {
        let lock = Lock::new(context, Purpose::Backup);
        let written = lock.hold(write(context, source, &lock)).await?;
        let began_ms = written.manifest.began_ms;
        let unreported = context.call(|| source.complete(began_ms)).await.err();
        Ok(Written { unreported, ..written })
    })
}

async fn write(context: &Context, source: &dyn Source, lock: &Lock<'_>) -> Result<Written, Error> {
    while is_pruned(lock).await? {
        (context.report)(Progress { stage: Stage::Waiting, bytes: 0, bytes_total: None });
        sleep(POLL_INTERVAL).await;
    }
    let began_ms = context.clock.now_ms();
    let backups = name::list_backups(context).await?;
    let name = name::generate(context, backups.first().map(|newest| newest.name.as_str()));
    let stored = list_chunks(context).await?;
    let earlier = context.call(|| source.metadata()).await?;
    let transfer = Transfer {
        last_backup: EarlierBackup::find(context, &earlier.cluster_id).await?,
        context,
        source,
        lock,
        turn: Semaphore::new(1),
        stored,
        queued: Mutex::default(),
        apps: Mutex::default(),
        reused: Mutex::default(),
        chunks_repaired: AtomicU64::new(0),
        bytes_read: AtomicU64::new(0),
        chunks_written: AtomicU64::new(0),
        bytes_written: AtomicU64::new(0),
    };
    let copies = transfer.copy_all().await?;
    let (mut metadata, incidents) = context.call(|| source.metadata_and_incidents()).await?;
    metadata.warnings.extend(corrected_sources(&earlier, &metadata));
    let (partitions, totals, chunks) = combine(copies);
    let (chunks, contents) = chunks.into_iter().unzip();
    let inventory = transfer.apps.into_inner().unwrap_or_default().into_inventory(contents);
    let manifest = Manifest { name, began_ms, metadata, partitions, totals, chunks, inventory, incidents };
    let manifest_bytes = commit(context, lock, &manifest).await?;
    Ok(Written {
        manifest,
        reused: transfer.reused.into_inner().unwrap_or_default(),
        chunks_repaired: transfer.chunks_repaired.into_inner(),
        chunks_written: transfer.chunks_written.into_inner(),
        bytes_written: transfer.bytes_written.into_inner() + manifest_bytes,
        unreported: None,
        other_cluster: transfer.last_backup.other_cluster,
    })
}

/// Returns a warning for each source whose new definition may not fit the offsets in the exports.
fn corrected_sources(before: &Metadata, after: &Metadata) -> Vec<String> {
    let [before, after] =
        [before, after].map(|metadata| SourceDefinitions::decode(&metadata.sources).unwrap_or_default());
    let of_kafka = after.kafka.iter().filter(|(name, new)| {
        before
            .kafka
            .get(*name)
            .is_some_and(|old| (old.id, &old.fields, &old.exclude) != (new.id, &new.fields, &new.exclude))
    });
    let of_prometheus = after.prometheus.iter().filter(|(name, new)| {
        before.prometheus.get(*name).is_some_and(|old| (old.id, &old.selection) != (new.id, &new.selection))
    });
    let warning = |name| {
        format!(
            "source {name} was changed during the backup, so a restore may skip or repeat some of its records; take another backup"
        )
    };
    of_kafka.map(|(name, _)| name).chain(of_prometheus.map(|(name, _)| name)).map(warning).collect()
}

async fn is_pruned(lock: &Lock<'_>) -> Result<bool, Error> {
    lock.check()?;
    Ok(lock.others().await?.iter().any(|other| other.is_held_for(Purpose::Prune)))
}

async fn list_chunks(context: &Context) -> Result<BTreeSet<Sha256>, Error> {
    Ok(context.list(CHUNKS).await?.iter().filter_map(|file| Sha256::parse(&file.name)).collect())
}

/// Interleaves the chunks of the partitions, so that a restore keeps all partitions busy and appends the hours in order.
fn combine(mut copies: Vec<PartitionCopy>) -> (Vec<PartitionHead>, RecordTotals, Vec<(ChunkReference, Contents)>) {
    copies.sort_by_key(|copy| copy.head.partition);
    let mut heads = Vec::new();
    let mut totals = RecordTotals::default();
    let mut chunks = Vec::new();
    for copy in copies {
        heads.push(copy.head);
        totals += copy.totals;
        chunks.extend(copy.chunks);
    }
    chunks.sort_by_key(|(place, ..)| *place);
    (heads, totals, chunks.into_iter().map(|(_, reference, contents)| (reference, contents)).collect())
}

/// Writes the manifest if all its chunks exist, and returns its size.
async fn commit(context: &Context, lock: &Lock<'_>, manifest: &Manifest) -> Result<u64, Error> {
    let stored = list_chunks(context).await?;
    if let Some(missing) = manifest.chunks.iter().find(|chunk| !stored.contains(&chunk.sha256)) {
        let path = missing.path();
        return Err(Error::Unusable(format!("{path} was deleted during the backup; run the command again")));
    }
    let path = name::manifest_path(&manifest.name);
    let file = manifest.encode();
    let bytes = file.len() as u64;
    lock.check()?;
    context.put(&path, file).await?;
    // If the write took so long that the lock expired, chunks may have been pruned before it.
    if let Err(expired) = lock.check() {
        context.delete(&path).await?;
        return Err(expired);
    }
    Ok(bytes)
}

/// What the readers of the partitions and the uploads share.
struct Transfer<'a> {
    context: &'a Context,
    source: &'a dyn Source,
    lock: &'a Lock<'a>,
    /// One partition is read at a time, so that a backup takes about one core from the cluster's writes.
    turn: Semaphore,
    /// The chunks that the target listed at the start.
    stored: BTreeSet<Sha256>,
    last_backup: EarlierBackup,
    /// A partition that is exported again yields most of its chunks again.
    queued: Mutex<BTreeSet<Sha256>>,
    reused: Mutex<BTreeSet<Sha256>>,
    apps: Mutex<AppNumbers>,
    chunks_repaired: AtomicU64,
    bytes_read: AtomicU64,
    chunks_written: AtomicU64,
    bytes_written: AtomicU64,
}

/// One complete export.
struct PartitionCopy {
    head: PartitionHead,
    totals: RecordTotals,
    chunks: Vec<(Place, ChunkReference, Contents)>,
}

impl Transfer<'_> {
    /// Returns once the target has the chunks of all partitions.
    async fn copy_all(&self) -> Result<Vec<PartitionCopy>, Error> {
        let exports = self.context.call(|| self.source.open(None)).await?;
        let (uploads, queue) = mpsc::channel::<Chunk>(TRANSFERS_MAX);
        let copies = FuturesUnordered::new();
        for export in exports {
            copies.push(self.copy(export, uploads.clone()));
        }
        drop(uploads);
        let uploaded = queue.map(Ok::<Chunk, Error>).try_for_each_concurrent(TRANSFERS_MAX, |chunk| self.upload(chunk));
        let (copies, ()) = try_join(copies.try_collect::<Vec<_>>().boxed(), uploaded.boxed()).await?;
        Ok(copies)
    }

    /// Reads a partition when it is its turn. Starts again if the export is lost.
    async fn copy(&self, mut export: Export, mut uploads: Sender<Chunk>) -> Result<PartitionCopy, Error> {
        let _turn = self.keep_open(export, 0, self.turn.acquire()).await.expect("the semaphore is never closed");
        let partition = export.partition;
        let mut backoff = backoff();
        for _ in 1..EXPORTS_MAX {
            match self.read(export, &mut uploads).await {
                Err(ClusterError::ExportLost(_)) => {}
                result => return Ok(result?),
            }
            sleep(backoff.next_wait()).await;
            let opened = self.context.call(|| self.source.open(Some(partition))).await?;
            export = opened.first().copied().ok_or_else(unexpected)?;
        }
        Ok(self.read(export, &mut uploads).await?)
    }

    async fn read(&self, export: Export, uploads: &mut Sender<Chunk>) -> Result<PartitionCopy, ClusterError> {
        let ExportPage::Head(head) = self.page(export, 0).await? else { return Err(unexpected()) };
        let checksums = self.skip_unchanged(export).await?;
        let checksum_of = &|period: Period| Some((export.partition, *checksums.get(&period)?));
        let mut buffers = Buffers::default();
        let mut chunks = Vec::new();
        let mut number = 0;
        loop {
            number += 1;
            match self.page(export, number).await? {
                ExportPage::Head(_) => return Err(unexpected()),
                ExportPage::Records(records) => {
                    self.report(&records);
                    chunks.extend(
                        self.keep_open(export, number, self.store(buffers.add(records), checksum_of, uploads)).await,
                    );
                }
                ExportPage::End(totals) => {
                    chunks.extend(self.store(buffers.end_all(), checksum_of, uploads).await);
                    let shared = self.last_backup.unchanged(export.partition, &checksums, &mut lock(&self.apps));
                    lock(&self.reused).extend(shared.iter().map(|(_, chunk, _)| chunk.sha256));
                    chunks.extend(shared);
                    return Ok(PartitionCopy { head, totals, chunks });
                }
            }
        }
    }

    /// Has the cluster leave out what the last backup has, and returns the checksums of the export's periods.
    async fn skip_unchanged(&self, export: Export) -> Result<BTreeMap<Period, Checksum>, ClusterError> {
        let earlier = self.last_backup.summaries(export.partition);
        let attempts = AtomicU64::new(0);
        let attempt = || {
            attempts.fetch_add(1, Ordering::Relaxed);
            self.source.skip_unchanged(export, &earlier)
        };
        loop {
            match self.context.call(attempt).await {
                Ok(Some(checksums)) => return Ok(checksums.into_iter().collect()),
                Ok(None) => {}
                // An older cluster exports everything.
                Err(ClusterError::Rejected(_)) if earlier.is_empty() || attempts.load(Ordering::Relaxed) == 1 => {
                    return Ok(BTreeMap::new());
                }
                // An attempt whose response was lost may have left records out.
                Err(ClusterError::Rejected(reason)) => return Err(ClusterError::ExportLost(reason)),
                Err(error) => return Err(error),
            }
        }
    }

    async fn page(&self, export: Export, number: u64) -> Result<ExportPage, ClusterError> {
        self.context.call(|| self.source.page(export, number)).await
    }

    /// Repeats the request for the current page until `work` ends. If the export is lost, the next page says so.
    async fn keep_open<T>(&self, export: Export, number: u64, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        loop {
            if let Ok(output) = timeout(KEEP_OPEN_INTERVAL, &mut work).await {
                return output;
            }
            let _ = timeout(KEEP_OPEN_INTERVAL, self.source.page(export, number)).await;
        }
    }

    /// Encodes chunks, and queues them.
    async fn store(
        &self,
        ended: Vec<(Place, Vec<Record>)>,
        checksum_of: &(dyn Fn(Period) -> Option<(PartitionId, Checksum)> + Sync),
        uploads: &mut Sender<Chunk>,
    ) -> Vec<(Place, ChunkReference, Contents)> {
        let mut references = Vec::new();
        for (place, records) in ended {
            let mut contents = lock(&self.apps).contents(&records);
            contents.source = contents.period.and_then(|period| {
                let (partition, checksum) = checksum_of(period)?;
                Some((partition, PeriodSummary { period, checksum, rollups: records.iter().map(rollup_count).sum() }))
            });
            let chunk = self.context.tasks.blocking(move || Chunk::new(&records)).await;
            references.push((place, chunk.reference, contents));
            let is_new = lock(&self.queued).insert(chunk.reference.sha256);
            if is_new {
                // The queue closes only when an upload fails, which ends the backup.
                let _ = uploads.send(chunk).await;
            }
        }
        references
    }

    /// Writes a chunk, unless the target has an intact copy.
    async fn upload(&self, chunk: Chunk) -> Result<(), Error> {
        let reference = chunk.reference;
        if self.stored.contains(&reference.sha256) {
            match check_chunk(self.context, reference).await {
                Ok(()) => {
                    lock(&self.reused).insert(reference.sha256);
                    return Ok(());
                }
                Err(Error::Damaged { .. }) => _ = self.chunks_repaired.fetch_add(1, Ordering::Relaxed),
                Err(error) => return Err(error),
            }
        }
        let file = self.context.tasks.blocking(move || chunk.compress()).await;
        self.lock.check()?;
        let bytes = file.len() as u64;
        self.context.put(&reference.path(), file).await?;
        self.chunks_written.fetch_add(1, Ordering::Relaxed);
        self.bytes_written.fetch_add(bytes, Ordering::Relaxed);
        Ok(())
    }

    fn report(&self, records: &[Record]) {
        let added = records.iter().map(Record::bytes).sum::<usize>() as u64;
        let bytes = self.bytes_read.fetch_add(added, Ordering::Relaxed) + added;
        (self.context.report)(Progress { stage: Stage::Copying, bytes, bytes_total: None });
    }
}

/// Counts the rollups in a record of routes or minutes. A record that cannot be read fails the verification of its backup.
fn rollup_count(record: &Record) -> u64 {
    let Record::Rollups(record) = record else { return 0 };
    let windows = record_chunk(record).ok().flatten().and_then(|(_, _, chunk)| chunk.windows().ok());
    windows.map_or(0, |windows| windows.count_ones().into())
}

fn unexpected() -> ClusterError {
    ClusterError::Rejected(
        "the cluster sent an unexpected response; use the same version of Hourmark for the command and the cluster"
            .to_owned(),
    )
}
