//! The cluster's settings for OTLP. None of them moves an event to another partition, so a retry counts once even if they have changed.

use super::{HistogramPeriod, Minute};
use crate::format::SourceId;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::num::NonZeroU32;

/// A sampling rate is stored in parts of this many.
const RATE_PARTS: f64 = 1e9;

/// Which spans are left out, and which stand for several requests. It is stored with postcard.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct OtlpSettings {
    /// Patterns for routes, in which `*` matches any text.
    pub excluded_routes: BTreeSet<String>,
    /// Such patterns for the start of user agents.
    pub excluded_user_agents: BTreeSet<String>,
    /// By the name of an app, or by a prefix that is followed by `*`.
    pub sampling_rates: BTreeMap<String, SamplingRate>,
    /// Patterns for the targets of calls. The layout of the settings has them in a place of their own.
    #[serde(skip)]
    pub excluded_targets: BTreeSet<String>,
    /// The oldest first. The layout of the settings has them in a place of their own.
    #[serde(skip)]
    pub histograms: Vec<HistogramPeriod>,
}

/// The fraction of an app's requests that have a span.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SamplingRate(NonZeroU32);

impl OtlpSettings {
    /// Returns the periods in which histograms count for an app, the oldest first.
    pub fn histograms_of<'a>(&'a self, app: &str) -> impl Iterator<Item = &'a HistogramPeriod> {
        self.histograms.iter().filter(move |period| period.has_app(app))
    }

    /// Returns the sources that count an app in a minute.
    pub fn sources_of(&self, app: &str, minute: Minute) -> impl Iterator<Item = SourceId> {
        let current = self.histograms_of(app).filter(move |period| period.minutes().contains(&minute));
        current.filter_map(|period| period.source.as_ref()).map(|source| source.id)
    }

    /// Returns the rate for an app's name, or else for its longest prefix.
    pub fn sampling_rate(&self, app: &str) -> Option<SamplingRate> {
        let is_prefix = |pattern: &str| pattern.strip_suffix('*').is_some_and(|prefix| app.starts_with(prefix));
        let prefixes = self.sampling_rates.iter().filter(|(pattern, _)| is_prefix(pattern));
        self.sampling_rates.get(app).or_else(|| Some(prefixes.max_by_key(|(pattern, _)| pattern.len())?.1)).copied()
    }
}

impl SamplingRate {
    /// The lowest fraction. A much lower one would exceed the highest weight.
    pub const MIN: f64 = 0.0001;

    /// Returns `None` unless the fraction is from [`SamplingRate::MIN`] to 1.
    pub fn new(fraction: f64) -> Option<SamplingRate> {
        let parts = NonZeroU32::new((fraction * RATE_PARTS).round() as u32)?;
        (SamplingRate::MIN..=1.0).contains(&fraction).then_some(SamplingRate(parts))
    }

    /// Returns it as a fraction.
    pub fn fraction(self) -> f64 {
        f64::from(self.0.get()) / RATE_PARTS
    }
}
