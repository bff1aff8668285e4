//! How the rows are stored. It converts all versions to the current types, so no other module sees a version.
//!
//! Each version appends a frozen struct to an earlier version. A row has the lowest version that can store it:
//!
//! | version | feature level | row | content |
//! |---|---|---|---|
//! | 1 | 10 | an incident or a notification | `TrackedV1` or `NotificationV1` |
//! | 2 | 19 | | version 1, and `IncidentV2` |
//! | 4 | 19 | | version 2, and `IncidentV4` |
//! | 6 | 20 | an incident | version 4, and the event that a mute has held back |
//! | 8 | 20 | an incident or a notification | version 4, `IncidentV8`, and for an incident `TrackedV8` |
//! | 9 | 21 | | version 8, and `IncidentV9` |
//! | 10 | 22 | | version 9, and `IncidentV10` |
//! | 11 | 23 | | version 10, and `IncidentV11` |
//! | 12 | 24 | an incident | the bytes of an earlier version, and its actions |
//! | 1 | 10 | an objective | its target without an environment, its percentage and its limit |
//! | 2 | 21 | | version 1, and the environment |
//! | 3 | 24 | | version 2, and the hours, the days and the zone of its service hours as text |
//! | 1 | 10 | a mute | its apps, its end, and whether a restore has set it |
//! | 2 | 23 | | version 1, the problem and the route |
//! | 1 | 10 | a receiver | `ReceiverV1` |
//! | 3 | 19 | | version 1, and `ReceiverV3` |
//! | 5 | 19 | | version 3, and `ReceiverV5` |
//! | 7 | 20 | | version 5, and `ReceiverV7` |
//!
//! Postcard writes fields in their order, without names or lengths, so a frozen struct never changes. The conversions name every field,
//! and have no `..`. A new field of a live struct therefore fails to compile until it is stored in a new version, or is left out on
//! purpose. Names and times are stored as they are, and `enums` has the stored form of the detector's enums.

pub(crate) mod enums;
mod frozen;
mod incident;
mod mute;
mod objective;
mod plain;
mod receiver;
mod rows;
mod watch;
