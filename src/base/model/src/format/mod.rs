//! Byte layouts that several modules share, one file each. A layout that only one module uses is in that module.
//!
//! To change a layout, give it a new version number, and keep the decoder of the old version and its golden bytes under
//! `tests/data/golden`.

mod backup;
mod batch;
mod block;
mod cell;
mod checkpoint;
mod clock_mark;
pub mod codec;
mod command;
pub(crate) mod compression;
mod entry;
mod entry_kind;
mod events_entry;
pub mod golden;
mod node_request;
mod points;
mod producer_capacity;
mod prometheus_source;
mod record_counts;
mod replay;
mod restore;
mod retained;
mod rollup;
mod source;
pub mod source_fields;
mod source_id;
mod source_state;
mod token;
pub mod topic_positions;
mod write_id;

pub use backup::{
    Baseline, PartitionHead, Period, RECORD_REQUESTS_MAX, Record, RecordTotals, RememberedRequest, RequestsRecord,
    RollupsRecord,
};
pub use batch::{
    BATCH_BYTES_MAX, Batch, BatchBuilder, Detail, LabelSet, LabelSets, LabelTable, Overflow, Repetitions,
    WEIGHTED_BATCH_BYTES_MAX,
};
pub use block::{Block, Encoded, Unpacked};
pub use cell::{Breakdowns, Cell, MinuteLimits};
pub use checkpoint::{
    Checkpoint, CheckpointReader, CheckpointResult, Consumed, DELTA_RATIO, DETAILED_DELTA_RATIO, Quarantined, Tally,
};
pub use clock_mark::ClockMark;
pub use codec::Error;
pub use command::{Command, CommandEntry, Envelope};
pub use entry::Entry;
pub use entry_kind::EntryKind;
pub use events_entry::{ENTRY_BYTES_MAX, ENTRY_BYTES_TARGET, EventsEntry, PARTS_MAX, Part};
pub use node_request::NodeRequest;
pub use points::{Address, POINTS_BYTES_MAX, POINTS_HOURS, PointsChange, PointsRecord, PointsWrite};
pub use producer_capacity::ProducerCapacity;
pub use prometheus_source::{ClientCertificate, Header, PrometheusSelection, PrometheusServer, PrometheusSource};
pub use record_counts::RecordCounts;
pub use replay::{ReplayEntry, ReplayResult};
pub use restore::{
    RESTORING_MESSAGE, RESTORING_RESPONSE, RestoreAction, RestoreId, RestorePhase, RestoreStep, STEP_BYTES_MAX,
};
pub use retained::{RetainedEntry, RetentionMark};
pub use rollup::{StoredRollup, put as put_rollup, take as take_rollup};
pub use source::{Brokers, Sasl, SaslMechanism, SourceDefinition, SourceDefinitions};
pub use source_fields::SourceFields;
pub use source_id::SourceId;
pub use source_state::{CountedOffsets, SourceMode, continue_at, next_offsets};
pub use token::{Token, TokenError};
pub use topic_positions::{RecordOrigin, TopicOffsets, TopicPosition, TopicPositions};
pub use write_id::{Naming, PackedId, Parsing, RequestId, RequestKey, SourceRow, WriteId, WriteResult};
