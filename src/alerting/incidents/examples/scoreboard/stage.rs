//! One minute of a generated app, which a story changes before its requests are drawn.

use hourmark_detect::Group;
use hourmark_detect_testing::{Memory, Random};
use hourmark_model::domain::{AppId, Label, Minute, NS_PER_MS, Outcome, ResponseTime, Route};
use std::ops::Range;

/// Requests that are alike.
#[derive(Clone, Copy)]
pub struct Stream {
    pub app: &'static str,
    pub route: &'static str,
    pub environment: &'static str,
    pub instance: &'static str,
    pub region: &'static str,
    /// Requests per minute.
    pub rate: f64,
    pub median_ms: f64,
    /// The shares of the statuses 503 and 401.
    pub errors: f64,
    pub rejections: f64,
}

pub struct Stage {
    /// 0 for today, and negative for earlier days.
    pub day: i32,
    /// The minutes since the time of day at which the story begins.
    pub clock: i32,
    /// From 0 to 1. The first is the same throughout a trial, and the second throughout a day.
    pub size: f64,
    pub daily: f64,
    /// At first, three routes with 60, 28 and 12% of the requests.
    pub streams: Vec<Stream>,
}

impl Stream {
    pub fn new(route: &'static str, rate: f64, median_ms: f64) -> Stream {
        Stream {
            app: "shop",
            route,
            environment: "production",
            instance: "a",
            region: "west",
            rate,
            median_ms,
            errors: 0.001,
            rejections: 0.01,
        }
    }

    /// Draws the requests of a minute, which arrive independently.
    pub fn record(&self, minute: Minute, memory: &mut Memory, random: &mut Random) {
        let mut events = Vec::new();
        let mut left = self.rate - random.exponential();
        while left > 0.0 {
            let status = if random.chance(self.errors) {
                503
            } else if random.chance(self.rejections) {
                401
            } else {
                200
            };
            let ms = self.median_ms * (0.5 * random.normal()).exp();
            events.push((Outcome::new(Some(status), None), ResponseTime((ms * NS_PER_MS as f64) as u64)));
            left -= random.exponential();
        }
        let app = AppId::new(self.app).expect("the name is valid");
        let labels = [
            Label::new("environment", self.environment),
            Label::new("instance", self.instance),
            Label::new("region", self.region),
        ];
        memory.record_in(&app, None, minute, &events);
        for group in labels.into_iter().flatten().map(Group::Label).chain(Route::new(self.route).map(Group::Route)) {
            memory.record_in(&app, Some(&group), minute, &events);
        }
    }
}

impl Stage {
    /// Returns the trial's choice from a range.
    pub fn sized(&self, low: f64, high: f64) -> f64 {
        low + (high - low) * self.size
    }

    /// Returns whether today's story has begun.
    pub fn has_begun(&self) -> bool {
        self.day == 0 && self.clock >= 0
    }

    /// Returns whether this is one of these minutes of today.
    pub fn is_in(&self, minutes: Range<i32>) -> bool {
        self.day == 0 && minutes.contains(&self.clock)
    }

    /// Changes all streams, if the condition holds.
    pub fn all(&mut self, condition: bool, change: impl Fn(&mut Stream)) {
        self.streams.iter_mut().filter(|_| condition).for_each(change);
    }

    /// Changes one route, if the condition holds.
    pub fn route(&mut self, route: &str, condition: bool, change: impl Fn(&mut Stream)) {
        self.streams.iter_mut().filter(|stream| condition && stream.route == route).for_each(change);
    }

    pub fn scale(&mut self, condition: bool, factor: f64) {
        self.all(condition, |stream| stream.rate *= factor);
    }

    pub fn slow(&mut self, condition: bool, factor: f64) {
        self.all(condition, |stream| stream.median_ms *= factor);
    }

    pub fn fail(&mut self, condition: bool, share: f64) {
        self.all(condition, |stream| stream.errors = stream.errors.max(share));
    }

    /// Adds a changed copy of each stream, with this part of its rate.
    pub fn copy(&mut self, part: f64, change: impl Fn(Stream) -> Stream) {
        let copies: Vec<_> =
            self.streams.iter().map(|stream| change(Stream { rate: part * stream.rate, ..*stream })).collect();
        self.streams.extend(copies);
    }

    /// People work from about 8 to 18 on the weekdays 0 to 4. The story begins at this hour of this weekday.
    pub fn office(&mut self, hour: i32, weekday: i32) {
        let time = f64::from(60 * hour + self.clock) + 20.0 * (self.daily - 0.5);
        self.scale(true, ((time - 450.0).min(1110.0 - time) / 60.0).clamp(0.0, 1.0));
        self.scale((weekday + self.day).rem_euclid(7) >= 5, 0.0);
    }

    /// Returns whether an irregular episode is under way. One of about `length` minutes begins about every `period` minutes.
    pub fn is_episode(&self, length: i32, period: i32) -> bool {
        let time = f64::from(self.clock) + 1000.0 * self.daily;
        ((time + 0.4 * f64::from(period) * (time / f64::from(period)).sin()) as i32).rem_euclid(period) < length
    }
}
