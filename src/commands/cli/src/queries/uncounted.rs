//! Advises on the services that send telemetry, but have no events at all. What the other apps lack is in the coverage of each result.

use super::client::QueryClient;
use hourmark_admin_api::MetricsOnlyResponse;
use hourmark_client::Client;
use hourmark_console::process::tell;
use std::time::Duration;

/// A node waits up to four seconds for the others.
const TIME_MAX: Duration = Duration::from_secs(5);

/// The apps that get a line of each kind.
const NAMED_APPS_MAX: usize = 5;

/// The selected services without events.
pub struct Uncounted(Option<MetricsOnlyResponse>);

impl Uncounted {
    /// Asks the cluster about the selected apps.
    pub async fn fetch(client: &Client, is_selected: impl Fn(&str) -> bool) -> Uncounted {
        let mut response = client.ask::<MetricsOnlyResponse>("/v1/otlp/metrics-only", TIME_MAX).await.ok();
        if let Some(response) = &mut response {
            response.apps.retain(|app| is_selected(app));
            let has_no_events = |app: &String| response.apps.contains(app) || response.apps_with_spans.contains(app);
            response.histograms.retain(|app, _| is_selected(app) && has_no_events(app));
        }
        Uncounted(response)
    }

    /// Asks the cluster about one app.
    pub async fn of_app(client: &QueryClient<'_>, app: &str) -> Uncounted {
        Uncounted::fetch(client.plain(), |other| other == app).await
    }

    /// Prints the warnings about request histograms.
    pub fn tell(&self) {
        self.warnings().into_iter().map(warning_line).for_each(tell);
    }

    /// Returns lines for a result without events, which also name the services without request histograms. Each begins with its line
    /// break.
    pub fn hint(&self) -> String {
        let mut lines = Vec::from_iter(self.warnings().into_iter().map(warning_line));
        if let Some(MetricsOnlyResponse { apps, histograms, .. }) = &self.0 {
            let waiting = histograms.iter().filter(|(_, sender)| sender.switched && sender.advice.is_none());
            lines.extend(waiting.take(NAMED_APPS_MAX).map(|(app, _)| {
                format!("note: the request histograms of {app:?} count from the minute that `hourmark otlp list` shows")
            }));
            let others = apps.iter().filter(|app| !histograms.contains_key(*app));
            let warnings = others.map(|app| format!("{app:?} sends metrics, but no spans or request histograms"));
            lines.extend(first_few(warnings).into_iter().map(warning_line));
        }
        lines.iter().flat_map(|line| ["\n", line]).collect()
    }

    /// Returns the warnings about request histograms, without a prefix.
    pub fn warnings(&self) -> Vec<String> {
        let Some(MetricsOnlyResponse { histograms, .. }) = &self.0 else { return Vec::new() };
        first_few(histograms.iter().filter_map(|(app, sender)| {
            let unusable = |advice| format!("the request histograms of {app:?} cannot be counted. {advice}");
            sender.warning(app).or_else(|| sender.advice.as_ref().map(unusable))
        }))
    }
}

fn first_few(mut texts: impl Iterator<Item = String>) -> Vec<String> {
    let mut lines = Vec::from_iter(texts.by_ref().take(NAMED_APPS_MAX));
    lines.extend(texts.next().map(|_| "further apps are affected: see GET /v1/otlp/metrics-only".to_owned()));
    lines
}

fn warning_line(text: String) -> String {
    format!("warning: {text}")
}
