//! Seeded random numbers, and noise that changes gradually.

use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt, SeedableRng};
use std::f64::consts::TAU;
use std::ops::RangeInclusive;

/// The generator of one service.
pub struct Random(Xoshiro256PlusPlus);

/// A factor around 1 whose logarithm is a first-order autoregressive process.
pub struct Noise {
    deviation: f64,
    correlation_minutes: f64,
    minute: f64,
    state: f64,
}

impl Random {
    /// Seeds it with the FNV-1a hash of `name`, so that a service does not depend on which others are simulated.
    pub fn named(name: &str) -> Random {
        let hash = name
            .bytes()
            .fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3));
        Random(Xoshiro256PlusPlus::seed_from_u64(hash))
    }

    /// Returns a uniformly distributed number.
    pub fn between(&mut self, low: f64, high: f64) -> f64 {
        low + (high - low) * self.0.random::<f64>()
    }

    /// Returns a number whose logarithm is uniformly distributed.
    pub fn magnitude(&mut self, low: f64, high: f64) -> f64 {
        self.between(low.ln(), high.ln()).exp()
    }

    /// Returns a uniformly distributed integer.
    pub fn integer(&mut self, range: RangeInclusive<usize>) -> usize {
        self.0.random_range(range)
    }

    /// Returns one of `items`, which must not be empty.
    pub fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        &items[self.0.random_range(0..items.len())]
    }

    /// Returns true with this probability.
    pub fn chance(&mut self, probability: f64) -> bool {
        self.0.random::<f64>() < probability
    }

    /// Returns an exponentially distributed number with the mean 1.
    pub fn exponential(&mut self) -> f64 {
        -(1.0 - self.0.random::<f64>()).ln()
    }

    /// Returns a standard normal number (Box and Muller).
    pub fn normal(&mut self) -> f64 {
        (2.0 * self.exponential()).sqrt() * self.between(0.0, TAU).cos()
    }
}

impl Noise {
    /// `deviation`: the standard deviation of the logarithm. `correlation_minutes`: when the correlation has fallen to 1/e.
    pub fn new(deviation: f64, correlation_minutes: f64) -> Noise {
        Noise { deviation, correlation_minutes, minute: 0.0, state: 0.0 }
    }

    /// Returns the factor in a minute, which must be later than on the last call.
    pub fn at(&mut self, minute: f64, random: &mut Random) -> f64 {
        let kept = ((self.minute - minute) / self.correlation_minutes).exp();
        self.minute = minute;
        self.state = kept * self.state + (1.0 - kept * kept).sqrt() * random.normal();
        (self.deviation * self.state).exp()
    }
}
