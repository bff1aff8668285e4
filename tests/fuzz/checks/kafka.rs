//! Kafka's messages and record batches: what is read once is read the same after it is written again, and each record has a result.

use super::LIMITS;
use bytes::Bytes;
use hourmark_ingest_testing::permit;
use hourmark_kafka::codec::*;
use hourmark_kafka::records::{Record, RecordBatch};
use hourmark_kafka::values::{Mapper, Values};
use hourmark_kafka_testing::BatchSpec;
use hourmark_model::format::BatchBuilder;
use hourmark_readers::{Expired, Options, Sink};
use std::fmt::Debug;
use std::sync::{Arc, LazyLock};

const BYTES_MAX: usize = 1 << 20;

static MAPPERS: LazyLock<[Arc<Mapper>; 2]> = LazyLock::new(|| {
    let mut options = Options::default();
    options.app = Some("service.name".to_owned());
    [Arc::default(), Arc::new(Mapper::new(&options).expect("a valid mapping"))]
});

/// The first byte selects a version and a codec. The rest is read as each kind of message, as records, and as one value.
pub fn check(input: &[u8]) {
    let [selector, rest @ ..] = input else { return };
    let (version, body) = (i16::from(selector & 0x0f), Bytes::copy_from_slice(rest));
    check_api::<ProduceRequest>(version, &body);
    check_api::<FetchRequest>(version, &body);
    check_api::<ListOffsetsRequest>(version, &body);
    check_api::<MetadataRequest>(version, &body);
    check_api::<EpochEndRequest>(version, &body);
    check_api::<DescribeConfigsRequest>(version, &body);
    check_api::<FindCoordinatorRequest>(version, &body);
    check_api::<SaslHandshakeRequest>(version, &body);
    check_api::<ApiVersionsRequest>(version, &body);
    check_api::<InitProducerIdRequest>(version, &body);
    check_api::<SaslAuthenticateRequest>(version, &body);

    let record = Record {
        offset: 0,
        timestamp_ms: 1_795_377_600_000,
        key: Some(b"key"),
        value: Some(rest),
        ..Record::default()
    };
    check_batches(body);
    // With a valid checksum, so that the input reaches the decompressors and the records.
    check_batches(BatchSpec { attributes: i16::from(selector >> 4), ..BatchSpec::default() }.wrap(&[record], rest));
    check_values(&[record]);
}

fn check_api<R>(version: i16, body: &Bytes)
where
    R: Request + Clone + PartialEq + Debug,
    R::Response: Clone + PartialEq + Debug,
{
    let header = Header { key: R::KEY, version, correlation_id: 0, client_id: Some(String::new()) };
    if let Ok(request) = decode_request::<R>(&header, body.clone()) {
        let frame = Bytes::from(encode_request(request.clone(), version, 0, "")).slice(4..);
        let (again, body) = decode_header(frame).expect("the header was just written");
        assert_eq!(decode_request::<R>(&again, body), Ok(request));
    }
    if let Ok(response) = decode_response::<R>([&[0; 4][..], &body[..]].concat().into(), version, 0) {
        let frame = Bytes::from(encode_response(&header, response.clone())).slice(4..);
        assert_eq!(decode_response::<R>(frame, version, 0), Ok(response));
    }
}

fn check_batches(mut bytes: Bytes) {
    while let Ok(Some(batch)) = RecordBatch::take(&mut bytes) {
        let Ok(records) = batch.decompress(BYTES_MAX, &mut permit()) else { continue };
        assert!(!batch.is_compressed() || records.bytes() <= BYTES_MAX);
        if let Ok(records) = records.iter().collect::<Result<Vec<_>, _>>() {
            assert_eq!(Ok(records.len()), usize::try_from(batch.count));
            check_values(&records);
        }
    }
}

/// The events and rejections of records do not depend on how they are grouped.
fn check_values(records: &[Record<'_>]) {
    for mapper in &*MAPPERS {
        let (events, rejected) = count(mapper, records);
        assert_eq!(count(mapper, &records.repeat(2)), (2 * events, 2 * rejected));
    }
}

fn count(mapper: &Arc<Mapper>, records: &[Record<'_>]) -> (u32, u64) {
    let mut values = Values::new(mapper.clone());
    records.iter().for_each(|record| values.push(record));
    let mut builder = BatchBuilder::default();
    let mut sink = Sink::new(&mut builder, LIMITS, Expired::default(), &|_| 0);
    values.read_into(&mut sink, None);
    let (batches, rejections) = sink.finish();
    (batches.iter().map(|(_, events, _)| events).sum(), rejections.count)
}
