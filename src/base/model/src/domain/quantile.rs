//! Quantiles, 0 to 1, and the ranks that they stand for.

use serde::{Deserialize, Serialize};

/// A quantile, 0 to 1.
#[derive(Debug, Clone, Copy, PartialEq, PartialOrd, Serialize, Deserialize)]
#[serde(try_from = "f64", into = "f64")]
pub struct Quantile(f64);

impl Quantile {
    /// The median.
    pub const MEDIAN: Quantile = Quantile(0.5);

    /// Checks that `value` is a number from 0 to 1.
    pub fn new(value: f64) -> Option<Quantile> {
        // Adding zero turns -0.0 into 0.0, which would be shown as `-0`.
        (0.0..=1.0).contains(&value).then_some(Quantile(value + 0.0))
    }

    /// Its number.
    pub fn value(self) -> f64 {
        self.0
    }

    /// Where it lies among `count` sorted values (at least 1), counted from 0: `q * (count - 1)`, as the rank of the value below, and
    /// the part of the way from there to the next one.
    pub fn place(self, count: u64) -> (u64, f64) {
        let last = count.saturating_sub(1);
        let place = self.0 * last as f64;
        if (place as u64) < last { (place as u64, place.fract()) } else { (last, 0.0) }
    }
}

impl TryFrom<f64> for Quantile {
    type Error = &'static str;
    fn try_from(value: f64) -> Result<Quantile, &'static str> {
        Quantile::new(value).ok_or("a quantile must be a number from 0 to 1")
    }
}

impl From<Quantile> for f64 {
    fn from(quantile: Quantile) -> f64 {
        quantile.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_from_zero_to_one_are_quantiles() {
        for value in [0.0, 0.5, 1.0, f64::MIN_POSITIVE] {
            assert_eq!(Quantile::new(value).map(Quantile::value), Some(value));
        }
        assert!(Quantile::new(-0.0).unwrap().value().is_sign_positive());
        for value in [-0.1, 1.000_000_1, f64::NAN, f64::INFINITY] {
            assert_eq!(Quantile::new(value), None);
            assert!(postcard::from_bytes::<Quantile>(&value.to_le_bytes()).is_err());
        }
    }

    #[test]
    fn ranks_are_floored_and_stay_below_the_count() {
        let rank = |q: f64, count| Quantile::new(q).unwrap().place(count).0;
        assert_eq!([rank(0.0, 1), rank(1.0, 1), rank(0.5, 2), rank(0.5, 3), rank(0.5, 4)], [0, 0, 0, 1, 1]);
        assert_eq!([rank(0.9, 11), rank(0.99, 101), rank(1.0, 101), rank(0.999, 10)], [9, 99, 100, 8]);
        assert_eq!(rank(1.0, u64::MAX), u64::MAX - 1);
    }
}
