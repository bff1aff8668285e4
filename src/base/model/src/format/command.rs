//! A command in a partition's log, in the envelope that makes a repeated append harmless.
//!
//! The byte 3, and a sealed layout (version 1, CRC32C) of a [`CommandEntry`] in postcard.
//!
//! Version 2 adds a [`Route`]. The command then applies only to that route: an erasure moves its events to [`Route::OTHER`]. Version 3
//! adds other [`ErasedSeries`] instead.

use super::codec::{self, Error};
use super::entry_kind::EntryKind;
use super::write_id::WriteId;
use crate::domain::{ErasedSeries, Expiry, Route, Selection};
use bytes::Bytes;
use serde::{Deserialize, Serialize};

const LAYOUT: &str = "command";
const KIND: u8 = EntryKind::Command as u8;
const VERSION: u8 = 1;
const VERSION_WITH_ROUTE: u8 = 2;
const VERSION_WITH_SERIES: u8 = 3;

/// A command and who gave it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CommandEntry {
    /// Has one part, which is the command.
    pub envelope: Envelope,
    /// What to do.
    pub command: Command,
}

/// An entry without what it carries: all that replicas need to tell it from a repeat.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Envelope {
    /// The node that made it, by a random number of its last start.
    pub edge: u128,
    /// Its number at that edge.
    pub edge_sequence: u64,
    /// That node's wall clock when it made the entry, ms since the epoch.
    pub stamp_ms: u64,
    /// The identity of each part, if it has one.
    pub identities: Vec<Option<WriteId>>,
}

/// What replicas do to the rollups of all events before it in the log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Command {
    /// Counts what [`Command::Erase`] would remove.
    Count(Selection),
    /// Removes these hours. If they have expired, later events for them are dropped, too.
    Erase(Selection),
}

impl Command {
    /// The hours that it is about.
    pub fn selection(&self) -> &Selection {
        let (Command::Count(selection) | Command::Erase(selection)) = self;
        selection
    }

    /// What it removes from a state whose last expiry was `last`.
    pub fn erases(&self, last: &Expiry) -> Option<&Selection> {
        match self {
            Command::Count(_) => None,
            Command::Erase(Selection::Expired(expiry)) if !expiry.may_follow(last) => None,
            Command::Erase(selection) => Some(selection),
        }
    }
}

impl CommandEntry {
    /// Writes the log entry of a command that applies to some series, or to whole apps.
    pub fn encode(&self, series: Option<&ErasedSeries>) -> Bytes {
        let sealed = match series {
            None => codec::seal_value(VERSION, self),
            Some(ErasedSeries::Route(route)) => codec::seal_value(VERSION_WITH_ROUTE, &(self, route)),
            Some(series) => codec::seal_value(VERSION_WITH_SERIES, &(self, series)),
        };
        [&[KIND], &sealed[..]].concat().into()
    }

    pub(super) fn decode(entry: &[u8]) -> Result<(CommandEntry, Option<ErasedSeries>), Error> {
        let bytes = entry.strip_prefix(&[KIND]).ok_or(Error::Invalid(LAYOUT, "kind"))?;
        let (entry, series): (CommandEntry, _) = match bytes.first() {
            Some(&VERSION_WITH_ROUTE) => codec::open(LAYOUT, VERSION_WITH_ROUTE, bytes)?
                .last_value()
                .map(|(entry, route): (_, Route)| (entry, Some(ErasedSeries::Route(route))))?,
            Some(&VERSION_WITH_SERIES) => codec::open(LAYOUT, VERSION_WITH_SERIES, bytes)?
                .last_value()
                .map(|(entry, series)| (entry, Some(series)))?,
            _ => (codec::open(LAYOUT, VERSION, bytes)?.last_value()?, None),
        };
        if entry.envelope.identities.len() == 1 {
            Ok((entry, series))
        } else {
            Err(Error::Invalid(LAYOUT, "number of parts"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::domain::{AppId, Hour, Retention};
    use crate::format::{Entry, golden};

    #[test]
    fn bytes_are_the_golden_ones() {
        let retention = Retention([("a".to_owned(), Some(24)), ("ab".to_owned(), None)].into());
        let commands = [
            ("named", Command::Erase(Selection::Named([(AppId::new("a").unwrap(), vec![Hour(1)..Hour(300)])].into()))),
            ("prefix", Command::Count(Selection::Prefix("a".to_owned(), Hour(0)..Hour(9)))),
            ("expired", Command::Erase(Selection::Expired(Expiry { revision: 2, retention, now: Hour(500_000) }))),
        ];
        for (name, command) in commands {
            let envelope = Envelope { edge: 7, edge_sequence: 8, stamp_ms: 9, identities: vec![None] };
            let entry = Entry::Command(CommandEntry { envelope, command }, None);
            golden::check(&format!("command-{name}-v1"), &entry.encode());
            assert_eq!(Entry::stamp_of(&entry.encode()), Some(9));
            assert_eq!(Entry::decode(&entry.encode()), Ok(entry));
        }
    }

    #[test]
    fn a_command_for_a_route_or_label_is_never_read_as_one_for_the_whole_app() {
        let envelope = Envelope { edge: 1, edge_sequence: 2, stamp_ms: 3, identities: vec![None] };
        let entry =
            CommandEntry { envelope, command: Command::Erase(Selection::Prefix("a".to_owned(), Hour(1)..Hour(2))) };
        for (name, series) in [
            ("command-route-v2", ErasedSeries::Route(Route::new("GET /a").unwrap())),
            ("command-value-v3", ErasedSeries::Value("tenant:acme".parse().unwrap())),
            ("command-all-values-v3", ErasedSeries::AllValues("tenant".parse().unwrap())),
            ("command-instances-v3", ErasedSeries::ExpiredInstances { revision: 4 }),
        ] {
            let bytes = entry.encode(Some(&series));
            golden::check(name, &bytes);
            assert_eq!(Entry::decode(&bytes), Ok(Entry::Command(entry.clone(), Some(series))));
            assert_eq!(Entry::stamp_of(&bytes), Some(3));
        }
    }
}
