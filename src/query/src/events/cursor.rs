//! A consumer's position in each partition. As text, it is a [`Token`] with all partitions, `_`, and the cluster's ID in hexadecimal.

use hourmark_model::format::Token;
use std::fmt;
use std::str::FromStr;

/// Where reading continues.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Cursor {
    pub(super) cluster_id: u128,
    pub(super) positions: Token,
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // The ID is last, so that a truncated cursor is never valid.
        write!(f, "{}_{:032x}", self.positions, self.cluster_id)
    }
}

impl FromStr for Cursor {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Cursor, &'static str> {
        let parse = || {
            let (positions, id) = text.split_once('_').filter(|(_, id)| id.len() == 32)?;
            Some(Cursor { cluster_id: u128::from_str_radix(id, 16).ok()?, positions: positions.parse().ok()? })
        };
        parse().ok_or("must be the header Hourmark-Next of an earlier response")
    }
}
