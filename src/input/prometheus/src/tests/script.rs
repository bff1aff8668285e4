//! Plays the story of one address, such as `200*900 . restart 200*30 .`.
//!
//! | Word | Meaning |
//! |---|---|
//! | `200*5` | The process serves five requests with that status. |
//! | `.` | A scrape, 15 seconds after the previous one |
//! | `missed` | A scrape that fails |
//! | `without:TEXT` | A scrape that lacks the series with a label that ends with the text |
//! | `dip` | A scrape whose last bucket lacks a request |
//! | `jitter` | A scrape whose start time is a second later |
//! | `restart`, `sidecar-restart` | The start time changes, with or without the counters. |
//! | `old`, `no-start` | The process has started an hour ago, or does not say when. |
//! | `outage`, `day-off` | Nothing is scraped for 400 seconds, or for a day. |
//! | `bucket:1` | The next requests fall into this bucket. |
//! | `rename:/basket` | The route gets another name. |
//! | `targets:job=a;job=b,zone=eu` | It is scraped under these label sets, a second apart. Its app is `cart` unless they have `app=`. |

use super::generator::process::{BUCKET_COUNT, Labels, Process, add};
use super::generator::samples::{Samples, Scrape};
use super::scene::{BEGIN_MS, IDLE_ROUNDS, INTERVAL_MS, Scene, labels};
use std::sync::Arc;

struct Player {
    samples: Samples,
    process: Process,
    targets: &'static str,
    bucket: usize,
    now_ms: u64,
    served: [u64; 2],
}

/// Plays the words of a script from a time on, followed by idle scrapes.
pub fn play(words: impl IntoIterator<Item = &'static str>, start_ms: u64) -> Scene {
    let mut player = Player {
        samples: Samples::default(),
        process: Process::new(Some(start_ms)),
        targets: "job=a",
        bucket: 0,
        now_ms: start_ms,
        served: [0; 2],
    };
    words.into_iter().chain(["."; IDLE_ROUNDS as usize]).for_each(|word| player.act(word));
    Scene { samples: Arc::new(player.samples), served: player.served, end_ms: player.now_ms }
}

impl Player {
    fn act(&mut self, word: &'static str) {
        let mut shown = self.process.clone();
        match word.split_once([':', '*']).unwrap_or((word, "")) {
            (".", _) => self.scrape(Some(&shown), None),
            ("missed", _) => self.scrape(None, None),
            ("without", text) => self.scrape(Some(&shown), Some(text)),
            ("dip", _) => {
                shown.counts.entry(200).or_default()[BUCKET_COUNT - 1] -= 1;
                self.scrape(Some(&shown), None);
            }
            ("jitter", _) => {
                shown.start_ms = shown.start_ms.map(|start_ms| start_ms + 1000);
                self.scrape(Some(&shown), None);
            }
            ("restart", _) => {
                self.process.counts.clear();
                self.process.start_ms = shown.start_ms.map(|_| self.now_ms + INTERVAL_MS / 2);
            }
            ("sidecar-restart", _) => self.process.start_ms = Some(self.now_ms + INTERVAL_MS / 2),
            ("old", _) => self.process.start_ms = Some(BEGIN_MS - 3_600_000),
            ("no-start", _) => self.process.start_ms = None,
            ("outage", _) => self.now_ms += 400_000,
            ("day-off", _) => self.now_ms += 86_400_000,
            ("bucket", number) => self.bucket = number.parse().unwrap(),
            ("rename", route) => route.clone_into(&mut self.process.route),
            ("targets", targets) => self.targets = targets,
            (status, count) => {
                add(&mut self.served, self.process.serve(status.parse().unwrap(), self.bucket, count.parse().unwrap()));
            }
        }
    }

    fn scrape(&mut self, process: Option<&Process>, missing: Option<&str>) {
        self.now_ms += INTERVAL_MS;
        let is_missing = |series: &Labels| missing.is_some_and(|text| series.values().any(|own| own.ends_with(text)));
        for (own, time_ms) in self.targets.split(';').zip((self.now_ms..).step_by(1000)) {
            let mut target = labels("app=cart,instance=cart:80");
            target.extend(labels(own));
            target.retain(|_, value| !value.is_empty());
            let scrape = Scrape { target: &target, scraper: 0, time_ms };
            self.samples.record(scrape, process, &mut |series| (!is_missing(series)).then_some(0));
        }
    }
}
