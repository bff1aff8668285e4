//! Finds the apps that fill a partition's budget for minutes.

use super::Reader;
use crate::error::Error;
use hourmark_model::domain::{AppId, Hour, owner_of};
use hourmark_model::segment::Bucket;
use std::cmp::Reverse;
use std::collections::BTreeMap;

/// The newest hours are read until their size reaches this many bytes. These hours show which apps are filling the budget now.
const SAMPLE_BYTES: usize = 32 << 20;

/// The number of apps that fit into a warning.
const APPS_MAX: usize = 3;

impl Reader {
    /// Returns the first hour whose minutes have not expired.
    pub fn minutes_from(&self) -> Hour {
        self.shared.lock().summary.minutes_from()
    }

    /// Returns the apps with the most bytes in the newest minutes, the largest first, each with its share. Blocks.
    pub fn largest_in_minutes(&self) -> Result<Vec<(AppId, f64)>, Error> {
        let (_, by_app) = self.consistently(
            |_| self.segments().0,
            |_, mut cursors| {
                let mut by_app: BTreeMap<String, usize> = BTreeMap::new();
                let hours: Vec<Bucket> =
                    cursors.buckets().filter(|bucket| matches!(bucket, Bucket::Minutes(_))).collect();
                for bucket in hours.into_iter().rev() {
                    cursors.visit_prefix((bucket, bucket.windows()), &[], &mut |key, chunk, _| {
                        *by_app.entry(owner_of(key.app_name()).to_owned()).or_default() += key.0.len() + chunk.0.len();
                        Ok(())
                    })?;
                    if by_app.values().sum::<usize>() >= SAMPLE_BYTES {
                        break;
                    }
                }
                Ok(by_app)
            },
        )?;
        let total: usize = by_app.values().sum();
        let mut apps = Vec::from_iter(by_app);
        apps.sort_by_key(|(_, bytes)| Reverse(*bytes));
        let with_share = |(name, bytes): (String, usize)| Some((AppId::new(&name).ok()?, bytes as f64 / total as f64));
        Ok(apps.into_iter().take(APPS_MAX).filter_map(with_share).collect())
    }
}
