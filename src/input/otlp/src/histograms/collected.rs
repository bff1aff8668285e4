//! The second pass over an export of metrics. It keeps what the points that count need, so that no piece parses the body again.

use super::attributes::Meaning;
use super::point::Point;
use super::resources::{Scope, for_each_sender};
use super::values::{Bucket, Distribution};
use crate::instance::Instance;
use crate::losses::Losses;
use crate::protocol::{Encoding, Malformed};
use crate::resource::{Resource, SelectedLabels};
use crate::rules::Rules;
use crate::traces::write_hex;
use hourmark_model::domain::{AppId, Outcome, RouteKind};
use hourmark_model::format::{LabelSet, LabelSets};
use std::ops::Range;
use std::sync::Arc;

/// The points of switched apps and times, in the order of the body.
#[derive(Default)]
pub struct Collected {
    pub points: Vec<Requests>,
    /// What the labels of the points stand for.
    pub labels: LabelSets,
    /// The requests of the points that cannot count.
    pub losses: Losses,
}

/// The requests of one point.
pub struct Requests {
    /// The name that its events are given.
    pub app: Arc<str>,
    /// Whose loss they are if the write path rejects them.
    pub instance: Arc<Instance>,
    pub scope: Scope,
    /// `None` if they are excluded.
    pub shared: Option<Shared>,
    pub interval_ns: Range<u64>,
    pub distribution: Distribution,
    /// Chooses their times, if their place in a batch must not. A stream gets the same times however its samples are divided.
    pub seed: Option<u64>,
    /// The end and the trace ID of each exemplar.
    pub exemplars: Vec<(u64, Vec<u8>)>,
    /// The size of its attributes and trace IDs. Unlike that of `shared`, it depends on no setting.
    pub text_bytes: usize,
}

/// What all events of a point have.
pub struct Shared {
    pub method: String,
    pub route: String,
    pub route_kind: RouteKind,
    pub outcome: Outcome,
    pub labels: LabelSet,
}

/// Collects the delta points that count. The survey has reported the flawed ones.
pub fn collect(body: &[u8], encoding: Encoding, rules: &Rules) -> Result<Collected, Malformed> {
    let mut collected = Collected::default();
    for_each_sender(body, encoding, rules, &mut |sender| {
        if sender.periods.is_empty() || AppId::check(&sender.resource.app).is_err() {
            return Ok(());
        }
        let names = (Arc::from(&*sender.resource.app), Arc::new(Instance::of(sender.resource, rules)));
        for histogram in sender.histograms.iter().filter(|histogram| histogram.is_delta) {
            histogram.for_each_point(&mut |point| {
                let Some(point) = point else { return };
                let scope = sender.scope(&point.minutes());
                if !scope.minutes.is_empty()
                    && let Ok((distribution, _)) = histogram.distribution(point)
                {
                    collected.add(names.clone(), sender.resource, (point, distribution), scope, (rules, encoding));
                }
            })?;
        }
        Ok(())
    })?;
    Ok(collected)
}

impl Collected {
    /// Adds the requests of a delta point, and returns them.
    pub fn add(
        &mut self,
        (app, instance): (Arc<str>, Arc<Instance>),
        resource: &Resource<'_>,
        (point, mut distribution): (&Point<'_>, Distribution),
        scope: Scope,
        (rules, encoding): (&Rules, Encoding),
    ) -> &mut Requests {
        distribution.buckets.shrink_to_fit();
        let exemplars = point.exemplars.iter().map(|exemplar| {
            let mut trace_id = Vec::new();
            write_hex(&exemplar.trace_id, encoding, &mut trace_id);
            (exemplar.time_ns, trace_id)
        });
        self.points.push_mut(Requests {
            app,
            instance,
            scope,
            shared: shared(resource, point, rules, &mut self.labels),
            interval_ns: point.start_ns..point.end_ns,
            distribution,
            exemplars: exemplars.collect(),
            seed: None,
            text_bytes: text_bytes(point),
        })
    }
}

/// Returns about how much memory a point takes once it is collected.
pub fn memory_bytes(app: &str, point: &Point<'_>, distribution: &Distribution) -> usize {
    /// The list of points may have twice the room that it needs, and each has some small allocations.
    const POINT_BYTES: usize = 2 * size_of::<Requests>() + 256;
    const EXEMPLAR_BYTES: usize = 64;
    let lists = distribution.buckets.len() * size_of::<Bucket>() + point.exemplars.len() * EXEMPLAR_BYTES;
    POINT_BYTES + app.len() + text_bytes(point) + lists
}

fn shared(resource: &Resource<'_>, point: &Point<'_>, rules: &Rules, sets: &mut LabelSets) -> Option<Shared> {
    let Meaning { method, route, route_kind, outcome } = point.meaning(rules)?;
    let mut selected = SelectedLabels::default();
    point.attributes.iter().for_each(|(key, value)| selected.set(&rules.labels, key.as_bytes(), value.clone()));
    let labels = resource.point_labels(&rules.labels, &selected, sets);
    Some(Shared { method: method.to_owned(), route: route.into_owned(), route_kind, outcome, labels })
}

fn text_bytes(point: &Point<'_>) -> usize {
    let trace_ids = point.exemplars.iter().map(|exemplar| 2 * exemplar.trace_id.len());
    point.attributes.iter().map(|(_, value)| value.len()).chain(trace_ids).sum()
}
