//! Stores the evaluator's [`Watch`], and describes it for operators. No I/O.

use crate::state::State;
use crate::views::in_seconds;
use hourmark_admin_api::DetectionWarning;
use hourmark_detect::{Notice, Watch};
use hourmark_model::domain::{EventTime, Minute};
use hourmark_scan::Forgotten;

/// The key of the table's only row.
const KEY: &str = "";

impl State {
    pub(crate) fn watch(&self) -> Watch {
        self.watch.get(KEY).cloned().unwrap_or_default()
    }

    pub(crate) fn set_watch(&mut self, watch: Watch) {
        if watch == Watch::default() { self.watch.delete(KEY) } else { self.watch.put(KEY, watch) }
    }

    /// Records a time if no round has, so that an outage before the first round is recognized too.
    pub(crate) fn begin_watch(&mut self, now: EventTime) {
        let watch = self.watch();
        self.set_watch(Watch { checked: watch.checked.or(Some(now)), ..watch });
    }

    /// Returns everything that keeps incidents from being found.
    pub(crate) fn detection_warnings(&self, now: EventTime) -> Vec<DetectionWarning> {
        let watch = self.watch();
        let warning = |kind: &str, detail: String| DetectionWarning { kind: kind.to_owned(), detail, degraded: false };
        if let Some(since) = watch.overdue_since(now) {
            return vec![warning(
                "overdue",
                format!("no check for incidents has finished since {}", in_seconds(since)),
            )];
        }
        // The nodes report their limits themselves, with more details.
        let lapses = watch.current().filter(|lapse| !matches!(lapse.notice, Notice::RunningOut(..)));
        let mut warnings = Vec::from_iter(lapses.map(|lapse| DetectionWarning {
            degraded: lapse.notice.is_critical() && lapse.has_lasted(now),
            ..warning(lapse.notice.kind(), format!("{} (since {})", lapse.notice, in_seconds(lapse.since)))
        }));
        if let Some(until) = watch.excused_until().filter(|until| now < *until && !self.is_restored(now)) {
            let detail = format!(
                "senders may still be reconnecting, so missing traffic may go unreported until {}",
                in_seconds(until)
            );
            warnings.push(warning("grace_period", detail));
        }
        // The disk budget never removes the current hour, so minutes were off if that is missing.
        let forgotten = watch.forgotten.iter().filter(|(_, lost)| lost.before < now.hour());
        warnings.extend(forgotten.map(|(partition, lost)| warning("minutes_lost", describe(*partition, lost))));
        warnings
    }
}

/// A retention that was raised in the last days looks like a full budget, so the text does not claim a cause.
fn describe(partition: u16, lost: &Forgotten) -> String {
    let apps: Vec<String> = lost.largest.iter().map(|(app, share)| format!("{app} ({:.0}%)", share * 100.0)).collect();
    let largest = if apps.is_empty() { String::new() } else { format!("; its largest apps are {}", apps.join(", ")) };
    format!(
        "partition {partition} has lost its minutes before {}, so detection compares with fewer days{largest}; unless the minute \
         retention was shorter until recently, raise `hourmark settings --minute-disk-max`",
        Minute::of(lost.before)
    )
}
