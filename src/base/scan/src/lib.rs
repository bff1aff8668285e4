//! What reads of a partition select and return. No I/O.
//!
//! `hourmark-query` sends the selections. `hourmark-store` responds with stored rollups, and `hourmark-aggregate` with open windows.
//! Types that are serialized are parts of the messages between nodes, so their fields keep their order and types.

mod apart;
mod apps;
mod events;
mod exemplars;
mod forgotten;
mod labels;
mod links;
mod preview;
mod quarantine;
mod reads;
mod series;
mod shortlist;
mod stored_at;

pub use apart::ApartHours;
pub use apps::AppFilter;
pub use events::{EventGap, EventRun, EventSelection, EventStart, EventUsage};
pub use exemplars::{ExemplarList, ExemplarSelection, FoundExemplar, OpenExemplars};
pub use forgotten::Forgotten;
pub use labels::{DayLabels, LabelFilter, RouteFilter, group_name};
pub use links::{LINK_HOURS_MAX, LinkPage, LinkSelection};
pub use preview::{Preview, Reach};
pub use quarantine::QuarantinedHours;
pub use reads::{
    AppHours, AppSelection, FilledHours, HourSelection, OpenSelection, OpenTable, OpenWindows, StoredApps, StoredHours,
    StoredSummary,
};
pub use series::{
    Collector, Cursor, OpenSeries, SeriesPage, SeriesRollups, SeriesSelection, Spans, StoredSeries, TimeFilter, add_to,
};
pub use shortlist::{Criterion, LeftOut, Shortlist};
pub use stored_at::StoredAt;
