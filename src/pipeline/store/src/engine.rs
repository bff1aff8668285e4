//! Chooses and opens the row store of a node.

use crate::error::Error;
use crate::rows::RowStore;
use crate::rows::damage::Damage;
use crate::rows::guarded::GuardedRows;
use crate::rows::journal::{self, JournalRows};
use crate::rows::sled::SledRows;
use crate::segments::file;
use crate::state::load;
use cluster_base::PartitionId;
use cluster_base::environment::{Environment, at_path};
use hourmark_metrics::StoreMetrics;
use hourmark_model::domain::SLOTS;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The store's directory, in the node's data directory.
pub const DIRECTORY: &str = "rollups";

/// Which row store to use.
#[derive(Debug, Clone)]
pub enum Engine {
    /// sled, which has files of its own.
    Sled {
        /// The node's data directory. The environment's disk must use the same directory.
        data_directory: PathBuf,
        /// The size of sled's page cache. Rows that change are cached separately, in decoded form.
        cache_bytes: u64,
    },
    /// A journal on the environment's disk, for the simulator.
    Journal,
}

/// An open row store.
pub struct OpenRows {
    pub rows: Arc<dyn RowStore>,
    /// The same store, if it is sled.
    pub sled: Option<Arc<GuardedRows<SledRows>>>,
}

/// Opens the rows. Blocks.
pub fn open(environment: &Environment, engine: &Engine, metrics: &StoreMetrics) -> io::Result<OpenRows> {
    let (disk, now_ms) = (&environment.disk, environment.clock.now_ms());
    file::create_directory(&**disk)?;
    let (damage, directory) = (Damage::of_store(environment), Path::new(DIRECTORY));
    let is_marked = damage.is_known()?;
    match engine {
        Engine::Sled { data_directory, cache_bytes } => {
            let directory = data_directory.join(directory);
            let suspect = |rows: &SledRows| mark_all_partitions(environment, rows);
            let rows = at_path(&directory, |directory| SledRows::open_with(directory, now_ms, *cache_bytes, suspect))?;
            // Opening has read all rows and kept the readable rows, so the partitions only need a check.
            if is_marked {
                suspect(&rows)?;
                damage.forget()?;
            }
            metrics.rebuilds.inc_by(rows.was_moved_aside().into());
            let sled = Arc::new(GuardedRows { rows, directory, damage });
            Ok(OpenRows { rows: sled.clone(), sled: Some(sled) })
        }
        Engine::Journal => {
            if is_marked {
                journal::move_aside(&**disk, directory, now_ms, "damaged")?;
                tracing::error!("the row store was marked as corrupt, and was moved aside");
                metrics.rebuilds.inc();
                damage.forget()?;
            }
            let rows = JournalRows::open(Arc::clone(disk), directory, now_ms)?;
            metrics.rebuilds.inc_by(rows.was_moved_aside().into());
            Ok(OpenRows { rows: Arc::new(rows), sled: None })
        }
    }
}

/// Marks every stored partition, so that each partition is read completely when it is opened.
fn mark_all_partitions(environment: &Environment, rows: &dyn RowStore) -> io::Result<()> {
    for id in (0..SLOTS).map(PartitionId) {
        match load::current(id, rows) {
            Ok(Some(generation)) => Damage::of_rows(environment, id, generation).try_mark()?,
            Err(Error::Rows(error)) => return Err(error),
            // Opening the partition finds these cases by itself.
            Ok(None) | Err(_) => {}
        }
    }
    Ok(())
}
