//! Plays a story on a generated app, with a round at the end of each minute.

use crate::cases::Story;
use crate::score::{ONSET, Score, check};
use crate::stage::{Stage, Stream};
use hourmark_detect_testing::{Memory, Noise, Random};
use hourmark_incidents::Rehearsal;
use hourmark_model::domain::Minute;
use std::f64::consts::TAU;

const DAY_MINUTES: i32 = 1440;

/// Checks compare with about the same time of earlier days, so only this many minutes around the watched ones are generated.
const MARGIN_MINUTES: i32 = 170;

/// The unrelated incident of a pair begins, and is handled, so many minutes before the fault.
const EARLIER_MINUTES: i32 = 40;
const HANDLED_MINUTES: i32 = 10;

/// How long a harmless story is watched.
const ORDINARY_MINUTES: i32 = 180;

/// A fault is watched for this long after its deadline, unless the trial says otherwise.
const AFTER_DEADLINE_MINUTES: i32 = 15;

/// What an operator does with the first incident of a pair.
#[derive(Debug, Clone, Copy)]
pub enum Handling {
    Open,
    Acknowledged,
    Closed,
}

#[derive(Clone, Copy)]
pub struct Trial {
    pub seed: u64,
    pub story: &'static Story,
    pub earlier: Option<(&'static Story, Handling)>,
    pub background: Option<Background>,
    pub history_days: i32,
    /// The minute of the hour in which the story begins.
    pub start_minute: u32,
    /// How long the story is watched.
    pub minutes: i32,
}

/// What else happens in the week of a fault.
#[derive(Clone, Copy)]
pub enum Background {
    Harmless(&'static Story),
    /// The same fault has lasted for an hour, at the same time so many days ago.
    SameFault(i32),
}

impl Handling {
    pub const ALL: [Handling; 3] = [Handling::Open, Handling::Acknowledged, Handling::Closed];
}

impl Trial {
    /// Returns a trial of a story alone, after a week of history. The seed selects its minute.
    pub fn of(story: &'static Story, seed: u64) -> Trial {
        let start_minute = Random::named(&format!("{seed} {} minute", story.name)).between(1.0, 60.0) as u32;
        let minutes = story.deadline.map_or(ORDINARY_MINUTES, |deadline| deadline + AFTER_DEADLINE_MINUTES);
        Trial { seed, story, earlier: None, background: None, history_days: 7, start_minute, minutes }
    }

    pub fn name(&self) -> String {
        let earlier = self.earlier.map(|(first, handling)| format!(" after {} ({handling:?})", first.name));
        let background = self.background.map(|background| match background {
            Background::Harmless(story) => format!(" with {}", story.name),
            Background::SameFault(days) => format!(" as on day -{days}"),
        });
        format!("{}{}{}", self.story.name, earlier.unwrap_or_default(), background.unwrap_or_default())
    }

    pub fn run(&self, rehearsal: &mut Rehearsal) -> Score {
        let mut random = Random::named(&format!("{} {}", self.seed, self.story.name));
        let rate = random.between(40.0, 70.0);
        let median_ms = random.magnitude(30.0, 150.0);
        let [size, phase] = [(); 2].map(|()| random.between(0.0, 1.0));
        let mut drift = Noise::new(0.05, 20.0);
        let mut memory = Memory::default();
        let onset = Minute(Minute::of(ONSET.hour()).0 + self.start_minute);
        for day in -self.history_days..=0 {
            let daily = random.between(0.0, 1.0);
            for clock in -MARGIN_MINUTES..self.minutes + if day < 0 { MARGIN_MINUTES } else { 0 } {
                let minute = Minute(onset.0.strict_add_signed(day * DAY_MINUTES + clock));
                let rhythm = 1.0 + 0.3 * (TAU * (phase + f64::from(clock) / f64::from(DAY_MINUTES))).sin();
                let noise = drift.at(minute.0.into(), &mut random);
                let routes = [("/items", 0.6, 1.0), ("/orders", 0.28, 1.5), ("/export", 0.12, 2.0)];
                let streams = routes.map(|(route, share, cost)| {
                    Stream::new(route, share * rate * rhythm * noise, cost * median_ms * noise)
                });
                for stream in self.play(Stage { day, clock, size, daily, streams: streams.into() }) {
                    stream.record(minute, &mut memory, &mut random);
                }
                if day == 0 && clock >= -EARLIER_MINUTES {
                    let end = Minute(minute.0 + 1).start();
                    check(rehearsal, &memory, end);
                    match self.earlier.filter(|_| clock == -HANDLED_MINUTES) {
                        Some((_, Handling::Acknowledged)) => rehearsal.acknowledge(end),
                        Some((_, Handling::Closed)) => rehearsal.dismiss(end),
                        _ => {}
                    }
                }
            }
        }
        Score::of(rehearsal, onset, self.story.deadline)
    }

    fn play(&self, mut stage: Stage) -> Vec<Stream> {
        if let Some((first, _)) = self.earlier {
            stage.clock += EARLIER_MINUTES;
            (first.play)(&mut stage);
            stage.clock -= EARLIER_MINUTES;
        }
        match self.background {
            Some(Background::Harmless(story)) => (story.play)(&mut stage),
            Some(Background::SameFault(days)) if stage.day == -days && stage.clock < 60 => stage.day = 0,
            _ => {}
        }
        (self.story.play)(&mut stage);
        stage.streams
    }
}
