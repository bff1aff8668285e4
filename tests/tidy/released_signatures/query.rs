//! The released signatures of `hourmark::query`.

use super::Implementor;
use bytes::Bytes;
use cluster::{Offset, PartitionId};
use hourmark::domain::Hour;
use hourmark::format::StoredRollup;
use hourmark::query;
use hourmark::query::{
    AppAnswer, AppHours, AppsAnswer, AppsPage, AsOf, AskError, HourRow, HourState, HoursPage, Partitions, Progress,
    StoredAt, Version,
};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

const _: fn() -> Bytes = query::not_yet;

const _: fn(PartitionId, &StoredAt) -> AsOf = AsOf::new;

const _: fn(Hour, u64, u64, Duration) -> HourState = HourState::of;

#[async_trait::async_trait]
impl Partitions for Implementor {
    fn all(&self) -> Vec<PartitionId> {
        unreachable!()
    }
    fn of_slot(&self, _: u16) -> PartitionId {
        unreachable!()
    }
    async fn ask_leader(&self, _: PartitionId, _: Bytes, _: Instant) -> Result<Bytes, AskError> {
        unreachable!()
    }
}
const _: fn(&Implementor, PartitionId) -> Option<u64> = <Implementor as Partitions>::leader;

const _: fn(Hour, &StoredRollup, u64, Duration) -> Version = Version::of;

fields! {
    AppAnswer { app_id: String, first_hour: String, last_hour: String }
    AppsAnswer { apps: Vec<AppAnswer>, next: Option<String>, as_of: Option<Vec<AsOf>> }
    AppsPage { apps: Vec<AppHours>, has_more: bool }
    AsOf { partition: u16, offset: Option<u64>, age_ms: u64 }
    AskError { 0: String }
    HourRow { hour: Hour, version: Version, stored: Arc<StoredRollup> }
    HoursPage { rows: Vec<HourRow>, has_more: bool, is_known: bool }
    Progress { consumed: Option<Offset>, lag_events: u64 }
    Version { revision: u64, count: u64, late: u64, state: HourState }
}
