//! A read of the [links](hourmark_model::domain::Link) of many apps. Pure.

use crate::apps::AppFilter;
use hourmark_model::domain::{AppId, Hour, Route};
use hourmark_model::format::Error;
use hourmark_model::segment::{Chunk, SeriesKey};
use serde::{Deserialize, Serialize};

/// A query reads the links of at most this many hours.
pub const LINK_HOURS_MAX: usize = 48;

/// Selects a page of the links of one hour.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct LinkSelection {
    /// Apps, or their companions.
    pub apps: AppFilter,
    /// The hour.
    pub hour: Hour,
    /// The last app of the page before.
    pub after: Option<AppId>,
}

/// At least the lowest links of some series. A series or a link may repeat.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct LinkPage {
    /// The app, the route and the hashes of each series.
    pub series: Vec<(AppId, Option<Route>, Vec<u64>)>,
    /// Its last app, unless it is the last page.
    pub through: Option<AppId>,
    /// The next earlier hour in which the partition may have links.
    pub earlier: Option<Hour>,
}

impl LinkPage {
    /// Returns about how much memory its series take.
    pub fn bytes(&self) -> usize {
        self.series.iter().map(|series| size_of_val(series) + size_of_val(&*series.2)).sum()
    }

    /// Adds the links in a chunk of exemplars, and returns about how many bytes they take.
    pub fn add(&mut self, key: SeriesKey<'_>, chunk: Chunk<'_>) -> Result<usize, Error> {
        let mut hashes = Vec::new();
        chunk.links(|link| hashes.push(link.hash))?;
        let bytes = key.0.len() + size_of_val(&*hashes);
        if !hashes.is_empty() {
            self.series.push((
                AppId::stored(key.app_name()).expect("a valid key has a valid app"),
                key.route(),
                hashes,
            ));
        }
        Ok(bytes)
    }
}
