//! A consumer's position in each partition. As text, it is a [`Token`] with all partitions, `_`, and the cluster's ID in hexadecimal.
//!
//! Its time, if it has one, follows the token as `-65535.TIME`. Release 0.3.0 reads that as a partition that the cluster does not have,
//! and ignores it, so a consumer can use any node during a rolling upgrade.

use hourmark_model::format::Token;
use std::fmt;
use std::str::FromStr;

/// What separates the time from the positions.
const BEFORE_TIME: &str = "-65535.";

/// Where reading continues.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cursor {
    pub(super) cluster_id: u128,
    pub(super) positions: Token,
    /// No entry before the positions arrived after this time, in ms since the epoch. `None` if that is not known.
    pub(super) passed_ms: Option<u64>,
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let time = self.passed_ms.map(|ms| format!("{BEFORE_TIME}{ms}")).unwrap_or_default();
        // The ID is last, so that a truncated cursor is never valid.
        write!(f, "{}{time}_{:032x}", self.positions, self.cluster_id)
    }
}

impl FromStr for Cursor {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Cursor, &'static str> {
        let parse = || {
            let (start, id) = text.split_once('_').filter(|(_, id)| id.len() == 32)?;
            let (positions, passed_ms) = match start.split_once(BEFORE_TIME) {
                Some((positions, time)) => (positions, Some(time.parse::<u64>().ok()?)),
                None => (start, None),
            };
            Some(Cursor {
                cluster_id: u128::from_str_radix(id, 16).ok()?,
                positions: positions.parse().ok()?,
                passed_ms,
            })
        };
        parse().ok_or("must be the header Hourmark-Next of an earlier response")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cursors_with_and_without_a_time_are_understood_by_both_releases() {
        for (start, passed_ms) in
            [("0.12-1.65535", None), ("0.12-1.65535-65535.1795000000000", Some(1_795_000_000_000))]
        {
            let text = format!("{start}_{:032x}", 7);
            let cursor = Cursor { cluster_id: 7, positions: "0.12-1.65535".parse().unwrap(), passed_ms };
            assert_eq!(cursor.to_string(), text);
            assert_eq!(text.parse::<Cursor>(), Ok(cursor));
            assert!(start.parse::<Token>().is_ok(), "release 0.3.0 reads {start} as a token");
        }
    }
}
