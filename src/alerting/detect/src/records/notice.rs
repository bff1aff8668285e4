//! What Hourmark says when it cannot know how apps are doing.

use crate::input::source::Error;
use hourmark_model::domain::{AppId, Minute};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

/// The app of all notices. With the problem `silent`, a notice is a valid incident for programs that know no notices.
pub const NOTICE_APP: &str = "(hourmark)";

/// Bounds the size of a record.
const STORED_NAMES_MAX: usize = 100;

/// More names would not fit into the preview of a message.
const SHOWN_NAMES_MAX: usize = 5;

/// What a check has skipped. The incidents of these apps stay as they are.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Unchecked {
    /// The partitions that could not be read, each with its first error.
    pub partitions: BTreeMap<u16, Error>,
    /// The apps that have recent events without minutes.
    pub apps: BTreeSet<AppId>,
}

/// Why some or all apps cannot be judged, or what else is wrong with the cluster.
#[derive(Debug, Clone, PartialEq, Eq)]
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
    /// No round was recorded for some time.
    Interrupted {
        /// When rounds resumed.
        until: Minute,
    },
    /// Rounds do not finish.
    Failing,
    /// The cluster keeps no minutes.
    MinutesOff,
    /// Most apps have fallen silent together.
    NoTelemetry {
        /// How many have.
        stopped: usize,
        /// How many had steady traffic before.
        steady: usize,
        /// Some of the silent apps. Only a notification has any.
        names: Vec<AppId>,
    },
    /// The cluster has had several outages in a row.
    Unstable,
    /// The nodes with these names delete retained events early, because their disks are almost full.
    DiskShort(Vec<String>),
    /// A limit will soon stop writes. The names are those of nodes, or for [`Limit::Key`] those of keys.
    RunningOut(Limit, Vec<String>),
    /// The cluster cannot take events, because the nodes with these names have reached a limit.
    WritesRejected(Vec<String>),
}

/// Something that stops writes when it runs out.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Limit {
    /// The free space of a disk.
    Disk,
    /// The validity of a certificate, or of its CA.
    Certificate,
    /// The validity of an API key.
    Key,
    /// The producer IDs that a partition remembers.
    Producers,
    /// The setting `apps_max`.
    Apps,
}

impl Limit {
    /// All limits.
    pub const ALL: [Limit; 5] = [Limit::Disk, Limit::Certificate, Limit::Key, Limit::Producers, Limit::Apps];

    /// Returns the code of its warning, which is also the kind of its notice.
    pub fn code(self) -> &'static str {
        match self {
            Limit::Disk => "disk_low",
            Limit::Certificate => "certificate_expiring",
            Limit::Key => "key_expiring",
            Limit::Producers => "producers_near_limit",
            Limit::Apps => "apps_near_limit",
        }
    }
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

    /// Returns the name of its kind in JSON.
    pub fn kind(&self) -> &'static str {
        match self {
            Notice::Partitions(_) => "partitions_unchecked",
            Notice::Apps { .. } => "apps_unchecked",
            Notice::Interrupted { .. } => "interrupted",
            Notice::Failing => "checks_failing",
            Notice::MinutesOff => "minutes_off",
            Notice::NoTelemetry { .. } => "no_telemetry",
            Notice::Unstable => "unstable",
            Notice::DiskShort(_) => "disk_short",
            Notice::RunningOut(limit, _) => limit.code(),
            Notice::WritesRejected(_) => "writes_rejected",
        }
    }

    /// Returns whether the notice needs a repair. The other notices end by themselves, or result from an operator's choice.
    pub fn is_critical(&self) -> bool {
        self.stops_writes() || matches!(self, Notice::Failing | Notice::Unstable | Notice::NoTelemetry { .. })
    }

    /// Returns whether senders may be unable to write.
    pub fn stops_writes(&self) -> bool {
        matches!(self, Notice::Partitions(_) | Notice::WritesRejected(_))
    }

    /// Returns whether this notice needs a message of its own after `earlier`. API keys expire one by one, and often belong to different
    /// teams.
    pub(crate) fn adds_to(&self, earlier: &Notice) -> bool {
        matches!((self, earlier), (Notice::RunningOut(Limit::Key, keys), Notice::RunningOut(Limit::Key, known))
            if keys.iter().any(|key| !known.contains(key)))
    }

    /// Returns the notice as a receiver may see it: with only a few app names, and only those of the receiver's own apps.
    pub fn for_apps(&self, is_own: impl Fn(&str) -> bool) -> Notice {
        let mut notice = self.clone();
        if let Some(names) = notice.names_mut() {
            names.retain(|name| is_own(name.as_str()));
            names.truncate(SHOWN_NAMES_MAX);
        }
        notice
    }

    /// Returns the apps that it names.
    pub fn names_mut(&mut self) -> Option<&mut Vec<AppId>> {
        let (Notice::Apps { names, .. } | Notice::NoTelemetry { names, .. }) = self else { return None };
        Some(names)
    }

    pub(crate) fn advice(&self) -> &'static str {
        match self {
            Notice::Partitions(_) => {
                "Meanwhile, no app is checked for missing traffic. Run `hourmark status`, and start the nodes that are down."
            }
            Notice::Apps { .. } => "Checks should resume by a quarter past the next hour.",
            Notice::Interrupted { .. } => {
                "Checks have resumed, and events that are missing from that time open no incidents."
            }
            Notice::Failing | Notice::Unstable => "Run `hourmark status`, and read the logs of the nodes.",
            Notice::DiskShort(_) => "Enlarge the disk, or lower `hourmark settings --event-disk-max`.",
            Notice::RunningOut(..) | Notice::WritesRejected(_) => {
                "Run `hourmark status` for the details and the remedy."
            }
            Notice::MinutesOff => "Run `hourmark settings --minute-retention 8d`.",
            Notice::NoTelemetry { .. } => {
                "Check what they share: a collector, an API key, a gateway, the network, or a setting that renames apps."
            }
        }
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
            Notice::Interrupted { .. } => f.write_str("the cluster was down or had no majority, so no app was checked"),
            Notice::Failing => f.write_str("the checks for incidents do not finish"),
            Notice::MinutesOff => f.write_str("no app is checked, because the cluster keeps no minutes"),
            Notice::NoTelemetry { stopped, steady, names } => {
                write!(f, "{stopped} of {steady} apps stopped sending events at the same time")?;
                if names.is_empty() { Ok(()) } else { write!(f, ", including {}", listed("app", names, names.len())) }
            }
            Notice::DiskShort(nodes) => {
                write!(
                    f,
                    "the oldest retained events are deleted early to keep space free on {}",
                    listed("node", nodes, nodes.len())
                )
            }
            Notice::RunningOut(limit, names) => {
                let (what, noun) = match limit {
                    Limit::Disk => ("disk space is running out on", "node"),
                    Limit::Certificate => ("a certificate or its CA is expiring on", "node"),
                    Limit::Key => ("the expiry date is near for", "API key"),
                    Limit::Producers => ("there is little room for new producer IDs on", "node"),
                    Limit::Apps => ("there is little room for new apps on", "node"),
                };
                write!(f, "{what} {}", listed(noun, names, names.len()))
            }
            Notice::WritesRejected(nodes) => {
                write!(
                    f,
                    "a full disk or an expired certificate stops writes on {}",
                    listed("node", nodes, nodes.len())
                )
            }
            Notice::Unstable => {
                f.write_str("the cluster keeps having short outages, so no app is checked for missing traffic")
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
