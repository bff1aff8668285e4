//! Shows the progress of a procedure on stderr: a bar in a terminal, and otherwise a line from time to time.

use hourmark_backup::{Progress, Stage};
use hourmark_console::process::tell;
use hourmark_send::progress_bar;
use indicatif::{HumanBytes, ProgressBar};
use std::time::Duration;
use tokio::time::Instant;

/// The time between two lines in a log. A short run prints none, so that cron sends no long mail.
const LINE_INTERVAL: Duration = Duration::from_secs(10);

/// Dropping it removes the bar.
#[derive(Default)]
pub struct Meter {
    bar: Option<(Stage, ProgressBar)>,
    /// When the last line was printed, or the first progress was reported.
    told_at: Option<Instant>,
}

impl Meter {
    pub fn show(&mut self, progress: Progress) {
        let Progress { stage, bytes, bytes_total } = progress;
        let activity = match stage {
            Stage::Waiting => "waiting for another process to finish pruning; its lock expires after ten minutes",
            Stage::Copying => "copying",
            Stage::Verifying => "verifying",
            Stage::Restoring => "restoring",
        };
        self.bar.take_if(|(shown, _)| *shown != stage);
        let (_, bar) = self.bar.get_or_insert_with(|| (stage, progress_bar(bytes_total).with_message(activity)));
        bar.set_position(bytes);
        let told_at = self.told_at.get_or_insert_with(Instant::now);
        if bar.is_hidden() && told_at.elapsed() >= LINE_INTERVAL {
            *told_at = Instant::now();
            tell(match bytes_total {
                Some(total) => format!("{activity}: {} of {}", HumanBytes(bytes), HumanBytes(total)),
                None if stage == Stage::Waiting => activity.to_owned(),
                None => format!("{activity}: {}", HumanBytes(bytes)),
            });
        }
    }
}
