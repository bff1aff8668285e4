//! What the spans of one resource share: their app and their labels.

use crate::namespaces::Service;
use crate::rules::{AppBuilder, Rules};
use hourmark_model::domain::{
    AppId, EventTime, HistogramPeriod, LabelName, Minute, SamplingRate, WeightLimit, app_in_environment,
};
use hourmark_model::format::{LabelSet, LabelSets};
use hourmark_readers::LabelField;
use hourmark_readers::spans::{StandardLabels, UNKNOWN_SERVICE, bounded_label};
use std::borrow::Cow;
use std::cell::{Cell, OnceCell};
use std::hash::Hash;
use std::ops::Range;

const NAMESPACE: &[u8] = b"service.namespace";

/// A service instance. The default has an empty app, so its spans are rejected.
#[derive(Default)]
pub struct Resource<'a> {
    /// It may be invalid.
    pub app: String,
    standard: StandardLabels<'a>,
    selected: SelectedLabels<'a>,
    /// The set of the spans that have no labels of their own.
    set: OnceCell<LabelSet>,
    sampling_rate: OnceCell<Option<SamplingRate>>,
    weight_limit: OnceCell<Option<WeightLimit>>,
    /// When its app is counted from histograms.
    histogram_minutes: OnceCell<Vec<Range<Minute>>>,
    namespace: Option<Cow<'a, str>>,
    has_spans: Cell<bool>,
    has_requests: Cell<bool>,
    has_discarded_spans: Cell<bool>,
}

/// Collects the attributes of one resource.
pub struct ResourceBuilder<'r, 'a> {
    app: AppBuilder<'r, 'a>,
    fields: &'r [LabelField],
    resource: Resource<'a>,
}

/// The value that a resource or a span has for each of [`Rules::labels`]. It allocates only if there is one.
#[derive(Debug, Default, Hash)]
pub struct SelectedLabels<'a>(Vec<Cow<'a, str>>);

impl Resource<'_> {
    /// Notes a span, and returns whether that is its first.
    #[inline]
    pub fn is_first_span(&self) -> bool {
        !self.has_spans.replace(true)
    }

    /// Notes a request, and returns whether that is its first.
    #[inline]
    pub fn is_first_request(&self) -> bool {
        !self.has_requests.replace(true)
    }

    /// Notes a span that a histogram should count, and returns whether that is its first.
    #[inline]
    pub fn is_first_discarded_span(&self) -> bool {
        !self.has_discarded_spans.replace(true)
    }

    /// Returns its labels, in a form that can only be hashed.
    pub fn raw_labels(&self) -> impl Hash {
        (&self.standard, &self.selected)
    }

    /// Returns its service if it has a namespace.
    pub fn service(&self, rules: &Rules) -> Option<Service> {
        let namespace = self.namespace.as_deref()?.to_owned();
        let environment = self.environment(&[]).unwrap_or_default();
        Some(Service { app: self.stored_app(rules), environment: environment.to_owned(), namespace })
    }

    /// Returns the name under which its events are stored.
    pub fn stored_app(&self, rules: &Rules) -> String {
        let environment = self.environment(&rules.labels).filter(|_| rules.splits_environments);
        app_in_environment(&self.app, environment, &mut String::new()).unwrap_or(&self.app).to_owned()
    }

    /// Like [`Resource::stored_app`], unless it has no valid name. A host, for example, has none.
    pub fn named_app(&self, rules: &Rules) -> Option<String> {
        (!self.app.ends_with(UNKNOWN_SERVICE) && AppId::check(&self.app).is_ok()).then(|| self.stored_app(rules))
    }

    /// Returns its label `instance`.
    pub fn instance<'s>(&'s self, rules: &'s Rules) -> Option<&'s str> {
        let mut pairs = self.selected.pairs(&rules.labels).chain(self.standard.pairs());
        pairs.find(|(name, _)| *name == LabelName::INSTANCE).map(|(_, value)| value)
    }

    /// Returns the rate that the cluster declares for it. All calls must pass the same `rules`.
    #[inline]
    pub fn sampling_rate(&self, rules: &Rules) -> Option<SamplingRate> {
        if rules.cluster.sampling_rates.is_empty() {
            return None;
        }
        *self.sampling_rate.get_or_init(|| rules.cluster.sampling_rate(&self.stored_app(rules)))
    }

    /// Returns up to which weight the rules trust its spans. All calls must pass the same `rules`.
    pub fn weight_limit(&self, rules: &Rules) -> Option<WeightLimit> {
        *self.weight_limit.get_or_init(|| rules.trusted_weights.limit(&self.stored_app(rules)))
    }

    /// Returns whether its app is counted from histograms at a time. All calls must pass the same `rules`.
    #[inline]
    pub fn has_histograms_at(&self, rules: &Rules, time: EventTime) -> bool {
        if rules.cluster.histograms.is_empty() {
            return false;
        }
        let find = || rules.cluster.histograms_of(&self.stored_app(rules)).map(HistogramPeriod::minutes).collect();
        self.histogram_minutes.get_or_init(find).iter().any(|minutes| minutes.contains(&Minute::at(time)))
    }

    /// Returns the labels of the events of one of its histogram points.
    pub fn point_labels(&self, fields: &[LabelField], of_point: &SelectedLabels<'_>, sets: &mut LabelSets) -> LabelSet {
        let own = self.standard.pairs().chain(self.selected.pairs(fields)).chain(of_point.pairs(fields));
        sets.number(own.chain([(LabelName::FROM_BUCKETS, "true")]))
    }

    fn environment<'s>(&'s self, fields: &'s [LabelField]) -> Option<&'s str> {
        let mut pairs = self.selected.pairs(fields).chain(self.standard.pairs());
        pairs.find(|(name, _)| *name == LabelName::ENVIRONMENT).map(|(_, value)| value)
    }

    /// Returns the labels of one of its spans. All calls must pass the same `sets`.
    #[inline]
    pub fn labels(&self, fields: &[LabelField], of_span: &SelectedLabels<'_>, sets: &mut LabelSets) -> LabelSet {
        let mut number =
            || sets.number(self.standard.pairs().chain(self.selected.pairs(fields)).chain(of_span.pairs(fields)));
        if of_span.0.is_empty() { *self.set.get_or_init(number) } else { number() }
    }
}

impl<'r, 'a> ResourceBuilder<'r, 'a> {
    pub fn new(rules: &'r Rules) -> ResourceBuilder<'r, 'a> {
        ResourceBuilder { app: rules.app.begin(), fields: &rules.labels, resource: Resource::default() }
    }

    pub fn names_app(&self, key: &[u8]) -> bool {
        self.app.needs(key)
    }

    pub fn is_label(&self, key: &[u8]) -> bool {
        key == NAMESPACE || StandardLabels::needs(key) || SelectedLabels::needs(self.fields, key)
    }

    pub fn set(&mut self, key: &[u8], value: Cow<'a, str>) {
        if key == NAMESPACE && !value.is_empty() {
            self.resource.namespace = Some(bounded_label(value.clone()));
        }
        self.resource.standard.set(key, value.clone());
        self.resource.selected.set(self.fields, key, value.clone());
        self.app.set(key, value);
    }

    pub fn finish(self) -> Resource<'a> {
        Resource { app: self.app.finish(), ..self.resource }
    }
}

impl<'a> SelectedLabels<'a> {
    #[inline]
    pub fn needs(fields: &[LabelField], key: &[u8]) -> bool {
        fields.iter().any(|label| label.field.as_bytes() == key)
    }

    pub fn set(&mut self, fields: &[LabelField], key: &[u8], value: Cow<'a, str>) {
        let value = bounded_label(value);
        for (index, label) in fields.iter().enumerate() {
            if label.field.as_bytes() == key {
                self.0.resize(fields.len(), Cow::Borrowed(""));
                self.0[index].clone_from(&value);
            }
        }
    }

    fn pairs<'s>(&'s self, fields: &'s [LabelField]) -> impl Iterator<Item = (&'s str, &'s str)> {
        let pairs = fields.iter().zip(&self.0).map(|(label, value)| (label.name.as_str(), &**value));
        pairs.filter(|(_, value)| !value.is_empty())
    }
}
