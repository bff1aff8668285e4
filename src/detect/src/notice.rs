//! What Hourmark says when it cannot know how apps are doing. Notices are stored with postcard, so fields and variants keep their order.

use crate::unchecked::Unchecked;
use hourmark_model::domain::AppId;
use serde::{Deserialize, Serialize};
use std::fmt;

/// Bounds the size of a record.
const STORED_NAMES_MAX: usize = 100;

/// More names would not fit into the preview of a message.
pub const SHOWN_NAMES_MAX: usize = 5;

/// Why some or all apps cannot be judged.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Notice {
    /// These partitions do not respond.
    Partitions(Vec<u16>),
    /// Some apps have recent events without minutes.
    Apps {
        /// The first of them.
        names: Vec<AppId>,
        /// How many there are.
        count: usize,
    },
}

impl Notice {
    /// Returns the notices about what a check has skipped.
    pub fn of(unchecked: &Unchecked) -> Vec<Notice> {
        let Unchecked { partitions, apps } = unchecked;
        let names = apps.iter().take(STORED_NAMES_MAX).cloned().collect();
        let of_partitions = (!partitions.is_empty()).then(|| Notice::Partitions(partitions.keys().copied().collect()));
        let of_apps = (!apps.is_empty()).then_some(Notice::Apps { names, count: apps.len() });
        of_partitions.into_iter().chain(of_apps).collect()
    }
}

impl fmt::Display for Notice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Notice::Partitions(ids) => {
                write!(f, "no response from {}, whose apps are not checked", listed("partition", ids, ids.len()))
            }
            Notice::Apps { names, count } => {
                write!(
                    f,
                    "{} cannot be checked, because some recent events have no minutes",
                    listed("app", names, *count)
                )
            }
        }
    }
}

/// Returns a text such as `apps a, b and 3 more`.
fn listed(noun: &str, names: &[impl ToString], count: usize) -> String {
    let noun = if count == 1 { noun.to_owned() } else { format!("{noun}s") };
    let shown: Vec<String> = names.iter().take(SHOWN_NAMES_MAX).map(ToString::to_string).collect();
    match count - shown.len() {
        _ if shown.is_empty() => format!("{count} {noun}"),
        0 => format!("{noun} {}", shown.join(", ")),
        more => format!("{noun} {} and {more} more", shown.join(", ")),
    }
}
