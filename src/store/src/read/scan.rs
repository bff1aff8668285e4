//! Reads the stored rollups of many apps, a page at a time. As all reads, it is of one `consumed`, and blocks.

use super::Reader;
use crate::error::Error;
use crate::rows::keys::Generation;
use crate::rows::{keys, prefix_end};
use crate::state::recent::Recent;
use hourmark_model::domain::{AppId, Hour};
use hourmark_model::format::{ScanSelection, Scanned, StoredRollup, StoredScan};
use std::ops::Bound;
use std::sync::Arc;

type Rows = Vec<(Hour, Arc<StoredRollup>)>;

/// The selected rows in memory.
struct InMemory {
    /// Ascending by app and hour.
    apps: Vec<(AppId, Rows)>,
    /// As [`Scanned::through`].
    through: Option<AppId>,
}

impl Reader {
    /// A page of a scan.
    pub fn scan(&self, selection: &ScanSelection) -> Result<StoredScan, Error> {
        let (at, scanned) = self.consistently(
            |recent| in_memory(recent, selection),
            |generation, memory| self.scan_store(generation, selection, memory),
        )?;
        Ok(StoredScan { at, scanned })
    }

    /// Goes through the apps of the store and of memory together. A lookup behind an app's last wanted block finds the next app's first
    /// one, so most apps take one to three.
    fn scan_store(
        &self,
        generation: Generation,
        selection: &ScanSelection,
        memory: InMemory,
    ) -> Result<Scanned, Error> {
        let ScanSelection { apps, periods, reads_max, .. } = selection;
        let (blocks, tombstones, sketch) =
            (self.shared.blocks(generation), self.shared.tombstones(), &self.shared.sketch);
        let end = if apps.is_prefix { prefix_end(&keys::app_from(&apps.text)) } else { keys::app_end(&apps.text) };
        let lookup = |from: Vec<u8>| if from < end { blocks.first_in(&from, &end) } else { Ok(None) };
        let mut next = lookup(match selection.first_name() {
            Bound::Excluded(after) => keys::app_end(after),
            _ => keys::app_from(&apps.text),
        })?;
        let mut scanned = Scanned { through: memory.through, ..Scanned::default() };
        let (mut recent, mut reads) = (memory.apps.into_iter().peekable(), 0);
        while let Some(app) = next.iter().map(|(app, _)| app).chain(recent.peek().map(|(app, _)| app)).min().cloned()
            && scanned.through.as_ref().is_none_or(|through| app <= *through)
        {
            let rows = recent.next_if(|(other, _)| *other == app).map(|(_, rows)| rows).unwrap_or_default();
            let mut wanted = periods.next_hour(Hour(0)).filter(|_| apps.has(app.as_str()));
            while let Some((_, block)) = next.take_if(|(other, _)| *other == app) {
                wanted = wanted.and_then(|hour| periods.next_hour(hour.max(block.first())));
                if let Some(first) = wanted.filter(|hour| *hour <= block.last()) {
                    for (hour, encoded) in blocks.unpack(&app, &block)?.hours_from(first) {
                        if periods.next_hour(hour) != Some(hour)
                            || rows.binary_search_by_key(&hour, |row| row.0).is_ok()
                        {
                            continue;
                        }
                        let stored = blocks.checked(&app, hour, encoded.decode())?;
                        if !tombstones.hide(&app, hour, &stored) {
                            scanned.add(&app, hour, &stored.rollup, periods, sketch);
                        }
                        reads += 1;
                    }
                    wanted = block.last().0.checked_add(1).and_then(|hour| periods.next_hour(Hour(hour)));
                }
                next = lookup(wanted.map_or_else(|| keys::app_end(app.as_str()), |hour| keys::rollup(&app, hour)))?;
            }
            rows.iter().for_each(|(hour, row)| scanned.add(&app, *hour, &row.rollup, periods, sketch));
            reads += 1 + rows.len();
            if reads >= *reads_max && apps.is_prefix {
                scanned.through = Some(app);
            }
        }
        Ok(scanned)
    }
}

/// Runs under the lock of `recent`, so apps that are not wanted count towards the limit too.
fn in_memory(recent: &Recent, selection: &ScanSelection) -> InMemory {
    let ScanSelection { apps: filter, periods, reads_max, .. } = selection;
    let (mut apps, mut reads, span) = (Vec::new(), 0, periods.span());
    for found in recent.apps(selection.first_name()).take_while(|found| filter.spans(found.app.as_str())) {
        if filter.has(found.app.as_str()) {
            let rows = recent.range(&found.app, &span).filter(|(hour, _)| periods.next_hour(*hour) == Some(*hour));
            let rows: Vec<_> = rows.map(|(hour, row)| (hour, Arc::clone(row.stored()))).collect();
            reads += rows.len();
            apps.push((found.app.clone(), rows));
        }
        reads += 1;
        if reads >= *reads_max && filter.is_prefix {
            return InMemory { apps, through: Some(found.app) };
        }
    }
    InMemory { apps, through: None }
}
