//! Milliseconds in responses, with every digit where they are exact.

use hourmark_model::domain::{NS_PER_MS, ResponseTime, ms_from_ns};
use serde::ser::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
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

impl Default for Milliseconds {
    fn default() -> Milliseconds {
        Milliseconds::Exact(0)
    }
}

impl Milliseconds {
    /// Returns the nearest double.
    pub fn as_f64(self) -> f64 {
        match self {
            Milliseconds::Exact(ns) => ms_from_ns(ns),
            Milliseconds::Near(ms) => ms,
        }
    }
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

/// Keeps every digit that a node has written. It needs the JSON text, so it does not work below `#[serde(flatten)]`.
impl<'de> Deserialize<'de> for Milliseconds {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Milliseconds, D::Error> {
        let json = Box::<RawValue>::deserialize(deserializer)?;
        let digits = json.get().split_once('.').filter(|(_, fraction)| fraction.len() <= 6);
        match digits.and_then(|(whole, fraction)| format!("{whole}{fraction:0<6}").parse().ok()) {
            Some(ns) => Ok(Milliseconds::Exact(ns)),
            None => json.get().parse().map(Milliseconds::Near).map_err(serde::de::Error::custom),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn every_digit_is_written(digits in "[1-9][0-9]{0,24}\\.(0|[0-9]{0,5}[1-9])") {
            let (whole, fraction) = digits.split_once('.').unwrap();
            let ns = format!("{whole}{fraction:0<6}").parse().unwrap();
            prop_assert_eq!(serde_json::to_string(&Milliseconds::Exact(ns)).unwrap(), digits);
        }

        #[test]
        fn parsing_keeps_every_digit(bits: u128, shift in 0..128, near in 0.0..1.0, exponent in -9..20) {
            for ms in [Milliseconds::Exact(bits >> shift), Milliseconds::Near(near * 10f64.powi(exponent))] {
                let json = serde_json::to_string(&ms).unwrap();
                let parsed: Milliseconds = serde_json::from_str(&json).unwrap();
                prop_assert_eq!(serde_json::to_string(&parsed).unwrap(), json);
            }
        }
    }
}
