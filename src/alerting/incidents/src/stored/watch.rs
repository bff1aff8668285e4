//! The row in which the evaluator records its own work.

use super::enums::StoredNotice;
use super::plain::{PLAIN, open};
use crate::row::Row;
use bytes::Bytes;
use hourmark_detect::{Lapse, Outages, Watch};
use hourmark_model::format::codec;

impl Row for Watch {
    fn encode(&self) -> Bytes {
        let Watch { checked, outages, lapses, forgotten } = self.clone();
        let outages = outages.map(|Outages { first, last, count }| (first, last, count));
        let stored = |Lapse { notice, since, until, paused_ms }| (StoredNotice(notice), since, until, paused_ms);
        codec::seal_value(PLAIN, &(checked, outages, Vec::from_iter(lapses.into_iter().map(stored)), forgotten))
    }

    fn decode(bytes: &[u8]) -> Result<Watch, codec::Error> {
        let (checked, outages, lapses, forgotten): (_, Option<_>, Vec<_>, _) = open(PLAIN, bytes)?;
        let outages = outages.map(|(first, last, count)| Outages { first, last, count });
        let live = |(StoredNotice(notice), since, until, paused_ms)| Lapse { notice, since, until, paused_ms };
        Ok(Watch { checked, outages, lapses: lapses.into_iter().map(live).collect(), forgotten })
    }
}
