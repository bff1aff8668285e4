//! The settings that can change while a cluster runs.

use hourmark_model::domain::{
    Environments, EventSettings, LabelSettings, MinuteRetention, OtlpSettings, Retention, RouteTemplates,
    TrustedWeights, Window,
};
use std::sync::Arc;

/// The values of these settings.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Settings {
    /// How long hours are kept.
    pub retention: Retention,
    /// The window of new hours.
    pub window: Window,
    /// How long minutes are kept.
    pub minutes: MinuteRetention,
    /// What names the routes of new events.
    pub templates: RouteTemplates,
    /// How labels are treated.
    pub labels: LabelSettings,
    /// How spans become events.
    pub otlp: Arc<OtlpSettings>,
    /// What is kept of single events.
    pub events: EventSettings,
    /// Whether the former shared home of bodies has forgotten its last request, so that nodes need not ask it any more.
    pub is_handed_over: bool,
    /// Whether the severity of incidents follows their harm; `None` for the cluster's default.
    pub severity_by_harm: Option<bool>,
    /// Which environments can page.
    pub environments: Environments,
    /// What the sampled roots of the last weeks vouch for. Nodes change it by themselves.
    pub trusted_weights: TrustedWeights,
}
