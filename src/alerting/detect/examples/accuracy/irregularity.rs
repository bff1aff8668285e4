//! Adds the bursts, dips and drift of real traffic. Their sizes resemble those of the data sets in `docs/reference/performance.md`.

use crate::service::DAY;
use hourmark_detect_testing::{Noise, Random};

/// With sessions of this size and length, counts vary about 3 times as much as Poisson's in a minute, and 12 times in ten minutes.
const SESSION_REQUESTS: f64 = 5.0;
const SESSION_MINUTES: f64 = 1.7;

/// How often most requests fail to arrive for one to four minutes.
const DIPS_A_DAY: f64 = 1.5;

/// The state of one service. Its minutes must be requested in ascending order.
pub struct Irregularity {
    sessions: Noise,
    drift: Noise,
    dip_end: f64,
}

impl Irregularity {
    /// Starts outside a dip.
    pub fn new() -> Irregularity {
        Irregularity { sessions: Noise::new(1.0, SESSION_MINUTES), drift: Noise::new(0.12, 90.0), dip_end: 0.0 }
    }

    /// Returns the factor for a minute that would have `rate` requests.
    pub fn traffic(&mut self, minute: f64, rate: f64, random: &mut Random) -> f64 {
        if random.chance(DIPS_A_DAY / f64::from(DAY)) {
            self.dip_end = minute + random.integer(1..=4) as f64;
        }
        let dip = if minute < self.dip_end { random.magnitude(0.03, 0.4) } else { 1.0 };
        let variance = (SESSION_REQUESTS / rate.max(1.0)).ln_1p();
        dip * self.sessions.at(minute, random).powf(variance.sqrt()) * (-variance / 2.0).exp()
    }

    /// Returns the factor for the response times of a minute.
    pub fn latency(&mut self, minute: f64, random: &mut Random) -> f64 {
        self.drift.at(minute, random)
    }
}
