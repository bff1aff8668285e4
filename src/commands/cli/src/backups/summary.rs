//! What the commands print about a backup.

use hourmark_backup::manifest::Manifest;
use hourmark_console::failure::Outcome;
use hourmark_console::output::{self, Format, Table};
use hourmark_console::process::tell;
use jiff::Timestamp;
use serde::Serialize;

/// The contents of a backup, and what `hourmark backup` has changed in the target.
#[derive(Debug, Default, Serialize)]
pub struct Summary {
    backup: String,
    began: String,
    pub cluster_id: String,
    partitions: u64,
    events: u64,
    rollups: u64,
    quarantined: u64,
    chunks: u64,
    bytes: u64,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chunks_written: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_written: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub backups_deleted: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub chunks_deleted: Option<u64>,
    pub warnings: Vec<String>,
}

impl Summary {
    pub fn of(manifest: &Manifest) -> Summary {
        let began = Timestamp::from_second((manifest.began_ms / 1000).cast_signed()).unwrap_or_default();
        let quarantined = manifest.partitions.iter().map(|head| head.baseline.quarantined);
        Summary {
            backup: manifest.name.clone(),
            began: began.to_string(),
            cluster_id: manifest.metadata.cluster_id.clone(),
            partitions: manifest.partitions.len() as u64,
            events: manifest.totals.events,
            rollups: manifest.totals.rollups,
            quarantined: quarantined.fold(0, u64::saturating_add),
            chunks: manifest.chunks.len() as u64,
            bytes: manifest.bytes(),
            warnings: manifest.metadata.warnings.clone(),
            ..Summary::default()
        }
    }

    /// Returns a row for each backup.
    pub fn table(backups: &[Summary]) -> Table {
        let mut table = Table::new(["backup", "cluster_id", "events", "bytes"]);
        table.rows.extend(backups.iter().map(|one| {
            vec![one.backup.clone(), one.cluster_id.clone(), one.events.to_string(), one.bytes.to_string()]
        }));
        table
    }

    /// Prints the numbers to stdout, and the warnings to stderr.
    pub fn print(&self, format: Format) -> Outcome {
        let numbers = [
            ("partitions", Some(self.partitions)),
            ("events", Some(self.events)),
            ("rollups", Some(self.rollups)),
            ("quarantined", Some(self.quarantined)),
            ("chunks", Some(self.chunks)),
            ("bytes", Some(self.bytes)),
            ("chunks_written", self.chunks_written),
            ("bytes_written", self.bytes_written),
            ("backups_deleted", self.backups_deleted),
            ("chunks_deleted", self.chunks_deleted),
        ];
        output::print(&output::measures(format, self, |row| {
            row("backup", self.backup.clone());
            row("began", self.began.clone());
            row("cluster_id", self.cluster_id.clone());
            for (name, number) in numbers {
                if let Some(number) = number {
                    row(name, number.to_string());
                }
            }
        }))?;
        for warning in &self.warnings {
            tell(format_args!("warning: {warning}"));
        }
        if self.quarantined > 0 {
            tell(format_args!("warning: {} quarantined events are not in the backup", self.quarantined));
        }
        Ok(())
    }
}
