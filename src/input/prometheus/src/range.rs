//! Fetches what the rules need for the scrapes of a time range, page by page, and returns their points.

use crate::api::{Api, Choices, RANGE_MS_MIN};
use crate::labels::{Labels, is_plain};
use crate::point::Point;
use crate::response::{Error, Series};
use crate::rules::{self, MASK_MS_MAX, Pair, SCRAPE_GAP_MS_MAX, SERIES_GAP_MS_MAX, Scrape, SeriesKey};
use crate::scrapes::{SUFFIXES, Scraped, Targets};
use hourmark_model::domain::MS_PER_MINUTE;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

/// The scrapes before a range that are fetched first. They usually suffice to pair those within it.
pub const LOOK_BACK_MS: u64 = 3 * MASK_MS_MAX;

/// If they do not, the search widens by this factor.
const WIDENING_FACTOR: u64 = 8;

/// The most instances of a page, and the longest range. They are 2.5 million samples for usual services.
pub const INSTANCES_MAX: usize = 25;
const RANGE_MS_MAX: u64 = 30 * MS_PER_MINUTE;

/// Nothing is known about the size of the first range, so it is short.
const FIRST_RANGE_MS: u64 = 2 * MS_PER_MINUTE;

/// A page aims at this many samples, which are about 10 MB of JSON.
const SAMPLES_TARGET: usize = 400_000;

/// Ranges grow until their points take this much memory. A longer range saves only the labels of its series.
const POINT_BYTES_TARGET: usize = 16 << 20;

/// A range with more is given up. This is about a minute of 2,000 pods with 60 busy series each.
const POINT_BYTES_MAX: usize = 128 << 20;

/// After a query was too large, nothing grows for this many ranges, so that the server rarely has to reject one.
const HELD_RANGES: u32 = 50;

/// A search for some series names their labels unless that takes more, because proxies limit the length of a URL.
const SEARCHED_TEXT_BYTES_MAX: usize = 1000;

/// How much a reader asks for at a time. It adapts to what it gets.
#[derive(Debug, Clone, Copy)]
pub struct Size {
    pub range_ms: u64,
    pub instances: usize,
    /// For how many further ranges nothing grows.
    held_ranges: u32,
}

/// The points of some instances.
#[derive(Default)]
struct Page {
    points: Vec<Point>,
    samples: usize,
}

/// The series to search for each target, and the times of the scrapes that lack them.
type Searches = BTreeMap<Labels, (BTreeSet<SeriesKey>, BTreeSet<u64>)>;

/// Returns the points of the scrapes within `times_ms`, ascending by offset. Returns `None` if the range is too long, after `size` has
/// shrunk.
pub async fn read(api: &Api, times_ms: &Range<u64>, size: &mut Size) -> Result<Option<Vec<Point>>, Error> {
    let length_ms = times_ms.end - times_ms.start;
    match read_pages(api, times_ms, size).await {
        Err(Error::TooLarge(_)) if length_ms > RANGE_MS_MIN => {
            size.range_ms = (length_ms / 2).max(RANGE_MS_MIN);
            size.held_ranges = HELD_RANGES;
            Ok(None)
        }
        Err(error) => Err(error),
        Ok((mut points, bytes)) => {
            size.held_ranges = size.held_ranges.saturating_sub(1);
            if length_ms >= size.range_ms && bytes < POINT_BYTES_TARGET && size.held_ranges == 0 {
                size.range_ms = (2 * size.range_ms).min(RANGE_MS_MAX);
            }
            let sorted = move || {
                points.sort_by_key(|point| point.offset);
                points
            };
            Ok(Some(api.compute(sorted).await))
        }
    }
}

/// Returns the targets of the jobs that have histograms, for all instances or for some.
pub async fn targets(api: &Api, instances: Option<&[&str]>, times_ms: &Range<u64>) -> Result<Arc<Targets>, Error> {
    let series = api.target_samples(&api.histogram_jobs(times_ms).await?, instances, times_ms).await?;
    Ok(api.compute(move || Arc::new(Targets::new(series))).await)
}

/// Returns the series of the histograms in some scrapes, and perhaps of others.
pub async fn histogram_samples(api: &Api, scrapes: &[&Scrape]) -> Result<Vec<Series>, Error> {
    let times_ms = || scrapes.iter().map(|scrape| scrape.time_ms);
    let Some((first_ms, last_ms)) = times_ms().min().zip(times_ms().max()) else { return Ok(Vec::new()) };
    let choices = of_targets(scrapes.iter().map(|scrape| &scrape.target));
    api.samples(&api.names(&SUFFIXES), &choices, &(first_ms..last_ms + 1)).await
}

impl Default for Size {
    fn default() -> Size {
        Size { range_ms: FIRST_RANGE_MS, instances: INSTANCES_MAX, held_ranges: 0 }
    }
}

impl Size {
    /// Starts over after a failure, with fewer instances in case it was a timeout. Some servers report any failure as a limit.
    pub fn after_failure(self) -> Size {
        Size { instances: self.instances.div_ceil(2), ..Size::default() }
    }

    fn adapt_page(&mut self, instances: usize, samples: usize) {
        let fitting = (instances * SAMPLES_TARGET / samples.max(1)).max(1);
        let most = if self.held_ranges > 0 { self.instances } else { 2 * self.instances };
        self.instances = fitting.min(most).min(INSTANCES_MAX);
    }
}

/// Also returns the memory of the points.
async fn read_pages(api: &Api, times_ms: &Range<u64>, size: &mut Size) -> Result<(Vec<Point>, usize), Error> {
    let recent = targets(api, None, &(times_ms.start.saturating_sub(LOOK_BACK_MS)..times_ms.end)).await?;
    let instances = Vec::from_iter(recent.scrapes.keys().map(String::as_str));
    let mut rest = instances.as_slice();
    let mut points = Vec::new();
    let mut bytes = 0;
    while !rest.is_empty() {
        let (instances, later) = rest.split_at(size.instances.min(rest.len()));
        let page = match read_page(api, recent.clone(), instances, times_ms).await {
            Err(Error::TooLarge(_)) if instances.len() > 1 => {
                *size = Size { instances: instances.len() / 2, held_ranges: HELD_RANGES, ..*size };
                continue;
            }
            page => page?,
        };
        size.adapt_page(instances.len(), page.samples);
        bytes += page.points.iter().map(Point::bytes).sum::<usize>();
        if bytes > POINT_BYTES_MAX {
            let advice = "divide the services among several sources with --select";
            return Err(Error::TooLarge(format!("one scrape of all targets exceeds the source's memory; {advice}")));
        }
        points.extend(page.points);
        rest = later;
    }
    Ok((points, bytes))
}

/// Pairs the scrapes of some instances, and widens the search for those whose previous scrape may lie further back.
async fn read_page(
    api: &Api,
    mut known: Arc<Targets>,
    instances: &[&str],
    times_ms: &Range<u64>,
) -> Result<Page, Error> {
    let mut page = Page::default();
    let mut instances = instances.to_vec();
    let mut depth_ms = LOOK_BACK_MS;
    loop {
        let mut certain = Vec::new();
        instances.retain(|instance| {
            let mut pairs = rules::pair(known.of_instance(instance));
            pairs.retain(|pair| pair.scrape.time_ms >= times_ms.start);
            let known_from_ms = times_ms.start.saturating_sub(depth_ms);
            let is_certain = depth_ms == SCRAPE_GAP_MS_MAX || pairs.iter().all(|pair| pair.is_certain(known_from_ms));
            certain.extend(pairs.into_iter().filter(|_| is_certain));
            !is_certain
        });
        subtract(api, known, certain, times_ms.start, &mut page).await?;
        if instances.is_empty() {
            return Ok(page);
        }
        depth_ms = (depth_ms * WIDENING_FACTOR).min(SCRAPE_GAP_MS_MAX);
        known = targets(api, Some(&instances), &(times_ms.start.saturating_sub(depth_ms)..times_ms.end)).await?;
    }
}

/// Adds the points of some pairs to a page.
async fn subtract(
    api: &Api,
    known: Arc<Targets>,
    pairs: Vec<Pair>,
    start_ms: u64,
    page: &mut Page,
) -> Result<(), Error> {
    // One query has the range and the scrapes just before it. A scrape before a long gap gets a query of its own.
    let mut queries: BTreeMap<Option<u64>, Vec<&Scrape>> = BTreeMap::new();
    for scrape in pairs.iter().flat_map(|pair| pair.previous.iter().chain([&pair.scrape])) {
        queries.entry((scrape.time_ms + MASK_MS_MAX < start_ms).then_some(scrape.time_ms)).or_default().push(scrape);
    }
    let mut responses = Vec::new();
    for scrapes in queries.values() {
        responses.push(histogram_samples(api, scrapes).await?);
    }
    // A native histogram is about as large as this many samples.
    page.samples +=
        responses.iter().flatten().map(|series| series.values.len() + 50 * series.native.len()).sum::<usize>();

    let metrics = api.metrics.clone();
    let assemble = move || {
        let scraped = responses.into_iter().fold(Scraped::default(), |all, series| all.with(series, &known, &metrics));
        let searches = searches(&scraped, &pairs, &metrics);
        (scraped, pairs, searches)
    };
    let (scraped, pairs, searches) = api.compute(assemble).await;
    let mut found = BTreeMap::new();
    for (target, (keys, times_ms)) in searches {
        let earlier = search(api, &target, &keys, &times_ms).await?;
        found.insert(target, earlier);
    }
    let metrics = api.metrics.clone();
    page.points.extend(api.compute(move || points(&scraped, &pairs, &found, &metrics)).await);
    Ok(())
}

fn searches(scraped: &Scraped, pairs: &[Pair], metrics: &[String]) -> Searches {
    let mut searches = Searches::new();
    for pair in pairs {
        let doubtful = scraped.step(pair, metrics).doubtful();
        if let Some(previous) = pair.previous.as_ref().filter(|_| !doubtful.is_empty()) {
            let (keys, times_ms) = searches.entry(previous.target.clone()).or_default();
            keys.extend(doubtful.into_iter().cloned());
            times_ms.insert(previous.time_ms);
        }
    }
    searches
}

/// Returns what a target has had of some series before the scrapes at these times.
async fn search(
    api: &Api,
    target: &Labels,
    keys: &BTreeSet<SeriesKey>,
    times_ms: &BTreeSet<u64>,
) -> Result<(Targets, Scraped), Error> {
    let (first_ms, last_ms) = times_ms.first().zip(times_ms.last()).expect("a search is for some scrape");
    let times_ms = first_ms.saturating_sub(SERIES_GAP_MS_MAX)..last_ms + 1;
    let job = [target.get("job").to_owned()].into();
    let of_target = api.target_samples(&job, Some(&[target.get("instance")]), &times_ms).await?;
    let mut choices = of_series(keys);
    choices.extend(of_targets([target].into_iter()));
    let series = api.samples_in_parts(&api.names(&SUFFIXES), &choices, &times_ms).await?;
    let metrics = api.metrics.clone();
    let assemble = move || {
        let targets = Targets::new(of_target);
        let scraped = Scraped::default().with(series, &targets, &metrics);
        (targets, scraped)
    };
    Ok(api.compute(assemble).await)
}

fn points(
    scraped: &Scraped,
    pairs: &[Pair],
    found: &BTreeMap<Labels, (Targets, Scraped)>,
    metrics: &[String],
) -> Vec<Point> {
    let mut points = Vec::new();
    for pair in pairs {
        let step = scraped.step(pair, metrics);
        let mut earlier = BTreeMap::new();
        if let Some(previous) = &pair.previous
            && let Some((targets, samples)) = found.get(&previous.target)
        {
            let scrapes = targets.of_instance(previous.target.get("instance"));
            earlier.extend(
                step.doubtful().into_iter().filter_map(|key| Some((key, samples.last_sample(key, previous, scrapes)?))),
            );
        }
        points.extend(step.differences(&earlier).into_iter().map(|difference| Point::new(&pair.scrape, difference)));
    }
    points
}

fn of_targets<'a>(targets: impl Iterator<Item = &'a Labels> + Clone) -> Choices<'a> {
    ["job", "instance"].map(|name| (name, targets.clone().map(|target| target.get(name)).collect())).into()
}

/// Narrows a query to some series, by the labels that all of them have.
fn of_series(keys: &BTreeSet<SeriesKey>) -> Choices<'_> {
    let names =
        keys.iter().take(1).flat_map(|key| key.labels.pairs()).map(|(name, _)| name).filter(|name| is_plain(name));
    let mut choices: Choices<'_> =
        names.map(|name| (name, keys.iter().map(|key| key.labels.get(name)).collect())).collect();
    let mut bytes = 0;
    choices.retain(|name, values| {
        bytes += name.len() + values.iter().map(|value| value.len() + 1).sum::<usize>();
        !values.contains("") && bytes <= SEARCHED_TEXT_BYTES_MAX
    });
    choices
}
