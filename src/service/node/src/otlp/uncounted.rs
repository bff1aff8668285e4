//! Warns of the apps that send request histograms, but have no events, as when their points cannot count.
//!
//! The warning ends 10 minutes after the last such export at the latest.

use super::{LOOKUP_INTERVAL, Otlp, first_few};
use cluster::environment::lock;
use std::sync::Arc;
use tokio::time::sleep;

impl Otlp {
    /// Keeps [`Otlp::uncounted`] current. Histograms beside spans are normal, so only an app without events gets a warning.
    pub async fn watch_uncounted(self: Arc<Self>) {
        loop {
            sleep(LOOKUP_INTERVAL).await;
            let senders = self.described(self.histogram_senders.recent().into_iter().collect());
            let unswitched = senders.iter().filter(|(_, sender)| !sender.switched).map(|(app, _)| app.as_str());
            let candidates = self.apps.unknown(unswitched).into_iter().map(str::to_owned).collect();
            let apps = self.unknown(candidates).await;
            *lock(&self.uncounted) = first_few(apps.iter().filter_map(|app| senders[app].warning(app)));
        }
    }
}
