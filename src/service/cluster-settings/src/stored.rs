//! The stored layout of the changeable settings, and what a cluster keeps from the release that created it.
//!
//! The layout is sealed (CRC32C), and has the fields of [`Settings`] in postcard. Each version appends fields to the one before it, and
//! stands for the defaults of the later ones.

use crate::changeable::Settings;
use bytes::Bytes;
use hourmark_model::domain::{BucketBounds, PeriodSource, Retention, SourcePoints};
use hourmark_model::format::{self, codec};
use std::sync::Arc;

const LAYOUT: &str = "settings";
const VERSION: u8 = 15;

/// The version of settings without anything that this release has added, which the previous release can read.
const PREVIOUS_VERSION: u8 = 13;

/// Feature levels of earlier releases.
const FIRST_WITH_MINUTES: u16 = 5;
const RELEASE_0_3: u16 = 19;
const RELEASE_0_5: u16 = 21;

/// Writes the settings.
pub fn encode(settings: &Settings) -> Bytes {
    let Settings {
        retention,
        window,
        minutes,
        templates,
        labels,
        otlp,
        events,
        is_handed_over,
        severity_by_harm,
        environments,
        trusted_weights,
    } = settings;
    let first = (retention, window, minutes, templates, labels, &**otlp, events, is_handed_over);
    let later = (events.retention, &otlp.excluded_targets, severity_by_harm, environments, &otlp.histograms);
    let bounds = otlp.histograms.iter().map(|period| &period.bounds);
    let details = Vec::from_iter(bounds.map(|bounds| (bounds.edges_ns(), bounds.lacks_min(), bounds.lacks_sum())));
    let sources = Vec::from_iter(otlp.histograms.iter().map(|period| &period.source));
    let previous = (first, later, details, sources);
    let points = Vec::from_iter(otlp.histograms.iter().map(|period| {
        (period.is_automatic, period.source.as_ref().and_then(|one| one.points), period.bounds.mixes_outcomes())
    }));
    match trusted_weights.is_empty() && points.iter().all(|of_period| *of_period == (false, None, false)) {
        true => codec::seal_value(PREVIOUS_VERSION, &previous),
        false => codec::seal_value(VERSION, &(previous, trusted_weights, points)),
    }
}

/// Reads the settings of any version.
pub fn decode(bytes: &[u8]) -> Result<Settings, format::Error> {
    let version = bytes.first().copied().filter(|version| (1..VERSION).contains(version)).unwrap_or(VERSION);
    let mut reader = codec::open(LAYOUT, version, bytes)?;
    let mut read = Settings::default();
    for added_in in 1..=version {
        match added_in {
            1 => read.retention = reader.value()?,
            2 => read.window = reader.value()?,
            3 => read.minutes = reader.value()?,
            4 => read.templates = reader.value()?,
            5 => read.labels = reader.value()?,
            6 => read.otlp = Arc::new(reader.value()?),
            7 => (read.events, read.is_handed_over) = reader.value()?,
            8 => read.events.retention = reader.value()?,
            9 => Arc::make_mut(&mut read.otlp).excluded_targets = reader.value()?,
            10 => read.severity_by_harm = reader.value()?,
            11 => read.environments = reader.value()?,
            12 => {
                let periods = &mut Arc::make_mut(&mut read.otlp).histograms;
                *periods = reader.value()?;
                // Such a period has had no histogram yet, so it can still learn its edges.
                let unused =
                    BucketBounds::NARROWEST.with_edges_ns(Some([])).with_lack_of_min(true).with_lack_of_sum(true);
                for period in periods.iter_mut().filter(|period| period.bounds == unused) {
                    period.bounds = BucketBounds::NARROWEST;
                }
            }
            13 => {
                let details: Vec<(Option<Vec<u64>>, bool, bool)> = reader.value()?;
                let sources: Vec<Option<PeriodSource>> = reader.value()?;
                let periods = Arc::make_mut(&mut read.otlp).histograms.iter_mut();
                for ((period, (edges, min, sum)), source) in periods.zip(details).zip(sources) {
                    period.bounds =
                        period.bounds.clone().with_edges_ns(edges).with_lack_of_min(min).with_lack_of_sum(sum);
                    period.source = source;
                }
            }
            14 => read.trusted_weights = reader.value()?,
            _ => {
                let points: Vec<(bool, Option<SourcePoints>, bool)> = reader.value()?;
                let periods = Arc::make_mut(&mut read.otlp).histograms.iter_mut();
                for (period, (is_automatic, points, mixes_outcomes)) in periods.zip(points) {
                    period.bounds = period.bounds.clone().with_mixed_outcomes(mixes_outcomes);
                    period.is_automatic = is_automatic;
                    period.source.iter_mut().for_each(|source| source.points = points);
                }
            }
        }
    }
    reader.end()?;
    Ok(read)
}

/// Returns the retention in the settings of a backup, after replacing it with `replacement`, if that is given.
pub fn restored_retention(settings: &mut Bytes, replacement: Option<Retention>) -> Result<Retention, format::Error> {
    let mut restored = if settings.is_empty() { Settings::default() } else { decode(settings)? };
    if let Some(replacement) = replacement {
        restored.retention = replacement;
        *settings = encode(&restored);
    }
    Ok(restored.retention)
}

/// Returns whether stopped nodes with this feature level store minutes. A backup reads them as they are.
pub fn has_minutes(level: u16) -> bool {
    level >= FIRST_WITH_MINUTES
}

/// What depends on the release that created a cluster. An upgrade must neither store more about requests, nor change who is paged.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Origin {
    /// Whether error messages and calls are stored by default.
    pub stores_details: bool,
    /// Whether the severity of incidents follows their harm by default.
    pub judges_harm: bool,
    /// Whether one partition once remembered all bodies.
    pub had_shared_home: bool,
}

impl Origin {
    /// Returns the origin of a cluster that was created at this feature level. The first releases did not store their level.
    pub(crate) fn at(level: Option<u16>) -> Origin {
        Origin {
            stores_details: level >= Some(RELEASE_0_3),
            judges_harm: level >= Some(RELEASE_0_5),
            had_shared_home: level < Some(RELEASE_0_3),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::domain::{
        Environments, EventSettings, HistogramPeriod, Hour, LabelSettings, Minute, MinuteRetention, OtlpSettings,
        RouteTemplates, SamplingRate, Tier, TrustedWeights, WeightLimit, Window,
    };
    use hourmark_model::format::golden;

    #[test]
    fn layouts_never_change() {
        let retention = Retention([(String::new(), Some(9600)), ("staging-".to_owned(), None)].into());
        let hours = Settings { retention, window: Window::Hour, ..Settings::default() };
        let minutes = MinuteRetention { hours: 48, bytes_max: 1 << 30 };
        let templates = RouteTemplates::new(["/shop/{slug}".to_owned()].into()).unwrap();
        let labels = LabelSettings { instance_hours: Some(48), split_environments: true };
        let otlp = Arc::new(OtlpSettings {
            excluded_routes: ["/health*".to_owned()].into(),
            excluded_user_agents: ["kube-probe".to_owned()].into(),
            sampling_rates: [("shop-*".to_owned(), SamplingRate::new(0.1).unwrap())].into(),
            ..OtlpSettings::default()
        });
        let with_targets =
            Arc::new(OtlpSettings { excluded_targets: ["redis *".to_owned()].into(), ..(*otlp).clone() });
        let environments =
            Environments([("pr-eu1".to_owned(), Tier::Production), ("sandbox".to_owned(), Tier::Staging)].into());
        let period = HistogramPeriod {
            apps: "shop-*".to_owned(),
            from: Minute(29_984_880),
            to: Some(Minute(29_984_940)),
            metric: Some("request_seconds".to_owned()),
            bounds: BucketBounds::new(2.5, 5.0, 10_000.0)
                .unwrap()
                .without_max()
                .with_lack_of_min(true)
                .with_lack_of_sum(true),
            source: None,
            is_automatic: false,
        };
        let bounds = period.bounds.clone().with_edges_ns(Some([5_000_000, 10_000_000])).with_lack_of_min(false);
        let source = Some(PeriodSource {
            first_offset: 5,
            released_at: Some(300),
            points: None,
            ..PeriodSource::new(format::SourceId(7), "shop", Minute(0), [])
        });
        let with_points = vec![
            HistogramPeriod { is_automatic: true, ..period.clone() },
            HistogramPeriod {
                source: Some(PeriodSource::new(format::SourceId(7), "shop", Minute(9), [])),
                bounds: period.bounds.clone().with_mixed_outcomes(true),
                ..period.clone()
            },
        ];
        let with_points = Arc::new(OtlpSettings { histograms: with_points, ..OtlpSettings::default() });
        let with_edges = vec![HistogramPeriod { bounds, source, ..period.clone() }];
        let with_edges = Arc::new(OtlpSettings { histograms: with_edges, ..OtlpSettings::default() });
        let with_histograms = Arc::new(OtlpSettings { histograms: vec![period], ..(*with_targets).clone() });
        let mut trusted_weights = TrustedWeights::default();
        trusted_weights.vouch(WeightLimit::of(10.0), None, Hour(500_000));
        trusted_weights.vouch(WeightLimit::of(1000.0), Some(vec!["shop-*".to_owned()]), Hour(500_001));
        for (name, settings) in [
            ("changeable-settings-v15", Settings { otlp: with_points, ..hours.clone() }),
            ("changeable-settings-v14", Settings { otlp: with_edges.clone(), trusted_weights, ..hours.clone() }),
            ("changeable-settings-v13", Settings { otlp: with_edges, ..hours.clone() }),
            ("changeable-settings-v12", Settings { otlp: with_histograms, ..hours.clone() }),
            ("changeable-settings-v11", Settings { environments, ..hours.clone() }),
            ("changeable-settings-v1", hours.clone()),
            ("changeable-settings-v2", Settings { window: Window::Quarter, ..hours.clone() }),
            ("changeable-settings-v3", Settings { window: Window::Quarter, minutes, ..hours.clone() }),
            ("changeable-settings-v4", Settings { templates, ..hours.clone() }),
            ("changeable-settings-v5", Settings { labels, ..hours.clone() }),
            ("changeable-settings-v9", Settings { otlp: with_targets, ..hours.clone() }),
            ("changeable-settings-v10", Settings { severity_by_harm: Some(true), ..hours.clone() }),
            ("changeable-settings-v6", Settings { otlp, ..hours.clone() }),
            (
                "changeable-settings-v7",
                Settings {
                    events: EventSettings {
                        error_messages: Some(false),
                        exemplar_bytes_max: 1 << 20,
                        calls: Some(true),
                        retention: None,
                    },
                    is_handed_over: true,
                    ..hours.clone()
                },
            ),
            (
                "changeable-settings-v8",
                Settings {
                    events: EventSettings { retention: Some(Default::default()), ..EventSettings::default() },
                    ..hours
                },
            ),
        ] {
            if [PREVIOUS_VERSION, VERSION].iter().any(|version| name.ends_with(&format!("-v{version}"))) {
                golden::check(name, &encode(&settings));
            }
            assert_eq!(decode(&encode(&settings)).as_ref(), Ok(&settings));
            assert_eq!(decode(&golden::read(name)), Ok(settings));
        }
    }
}
