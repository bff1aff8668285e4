//! The key of an app's hours.
//!
//! The [suffix](super::keys) of a row is this key, followed by the row's last hour (4 bytes, big endian). Names contain no control
//! characters, so no key is a prefix of another key, and apps are ordered like their rows.

use super::keys;
use hourmark_model::domain::{AppId, Hour};
use std::borrow::Borrow;
use std::ops::Range;
use std::sync::Arc;

/// All hours.
pub const ALL_HOURS: Range<Hour> = Hour(0)..Hour(u32::MAX);

/// The key of an app's hours. Cheap to clone.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Series(Arc<[u8]>);

impl Series {
    /// Returns the series of an app's hours.
    pub fn of_app(app: &AppId) -> Series {
        Series(keys::app_prefix(app.as_str()).into())
    }

    /// Splits the suffix of a row into its series and hour; `None` if the suffix is not a valid suffix of a rollup.
    pub fn split(suffix: &[u8]) -> Option<(Series, Hour)> {
        let (_, hour) = keys::split_rollup(suffix)?;
        Some((Series(suffix.split_last_chunk::<4>()?.0.into()), hour))
    }

    /// Returns the suffix of the row that ends with this hour.
    pub fn suffix(&self, hour: Hour) -> Vec<u8> {
        [&self.0[..], &hour.0.to_be_bytes()].concat()
    }

    /// Returns the first suffix after all rows of the series.
    pub fn end(&self) -> Vec<u8> {
        [&self.0[..self.0.len() - 1], &[1]].concat()
    }

    /// Returns the prefix of the suffixes of the series' rows.
    pub fn key(&self) -> &[u8] {
        &self.0
    }

    /// Returns the name of its app.
    pub fn app_name(&self) -> &str {
        str::from_utf8(&self.0[1..self.0.len() - 1]).expect("a series has a valid app")
    }

    /// Returns its app.
    pub fn app(&self) -> AppId {
        AppId::stored(self.app_name()).expect("a series has a valid app")
    }
}

impl Borrow<[u8]> for Series {
    fn borrow(&self) -> &[u8] {
        &self.0
    }
}
