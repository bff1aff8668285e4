//! Milliseconds in answers, with every digit where they are exact.

use hourmark_model::domain::{NS_PER_MS, ResponseTime, ms_from_ns};
use serde::ser::Error as _;
use serde::{Serialize, Serializer};
use serde_json::value::RawValue;

/// A decimal of 15 digits is the shortest text of the double nearest to it. One of more digits may not be.
const DOUBLE_NS_END: u128 = 1_000_000_000_000_000;

/// A number of milliseconds.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Milliseconds {
    /// Exactly so many nanoseconds.
    Exact(u128),
    /// An estimate, or the double nearest to a fraction.
    Near(f64),
}

impl From<ResponseTime> for Milliseconds {
    fn from(time: ResponseTime) -> Milliseconds {
        Milliseconds::Exact(time.0.into())
    }
}

impl Serialize for Milliseconds {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match *self {
            Milliseconds::Near(ms) => serializer.serialize_f64(ms),
            Milliseconds::Exact(ns @ ..DOUBLE_NS_END) => serializer.serialize_f64(ms_from_ns(ns)),
            Milliseconds::Exact(ns) => {
                let (whole, fraction) = (ns / u128::from(NS_PER_MS), ns % u128::from(NS_PER_MS));
                // One decimal stays, as in a double: typed clients take a number without one for an integer.
                let text = format!("{whole}.{:0<1}", format!("{fraction:06}").trim_end_matches('0'));
                RawValue::from_string(text).map_err(S::Error::custom)?.serialize(serializer)
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]
        #[test]
        fn every_digit_is_written(digits in "[1-9][0-9]{0,24}\\.(0|[0-9]{0,5}[1-9])") {
            let (whole, fraction) = digits.split_once('.').unwrap();
            let ns = format!("{whole}{fraction:0<6}").parse().unwrap();
            prop_assert_eq!(serde_json::to_string(&Milliseconds::Exact(ns)).unwrap(), digits);
        }
    }
}
