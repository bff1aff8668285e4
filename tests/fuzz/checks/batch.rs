//! A columnar batch from a client is refused, or accepted as a whole; then the result can be decoded.

use super::{LIMITS, seal, seal_as};
use hourmark_ingest::Request;
use hourmark_model::format::{Batch, BatchBuilder};
use hourmark_readers::Format;

pub fn check(bytes: &[u8]) {
    check_body(bytes);
    check_body(&seal(bytes));
    check_body(&seal_as(2, bytes));
}

fn check_body(body: &[u8]) {
    let slots: Vec<_> = (0..cluster::SLOTS).map(|slot| cluster::PartitionId((slot % 3) as u16)).collect();
    let Ok(request) = Request::read(&mut BatchBuilder::default(), body, Format::Batch, LIMITS, &slots) else { return };
    let mut events = 0;
    for partition in &request.partitions {
        let batch = Batch::decode(&partition.batch).expect("what was made here can be read here");
        assert_eq!(batch.times().count(), partition.events as usize);
        events += u64::from(partition.events);
    }
    if let Ok(batch) = Batch::decode(body) {
        assert_eq!(events + request.rejections.count, batch.times().count() as u64);
        if let Some(plain) = batch.without_details() {
            assert!(!Batch::has_details(&plain));
            assert!(Batch::decode(&plain).expect("what was made here can be read here").times().eq(batch.times()));
        }
    }
}
