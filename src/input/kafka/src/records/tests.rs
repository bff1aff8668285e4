use super::*;
use crate::testing::BatchSpec;
use hourmark_ingest_testing::permit;
use proptest::prelude::*;

fn record(value: &[u8]) -> Record<'_> {
    Record { offset: 0, timestamp_ms: 5, key: None, value: Some(value), ..Record::default() }
}

fn open(mut bytes: Bytes, bytes_max: usize) -> Result<Records, Error> {
    RecordBatch::take(&mut bytes)?.expect("the batch is complete").decompress(bytes_max, &mut permit())
}

fn with_codec(attributes: i16) -> BatchSpec {
    BatchSpec { attributes, ..BatchSpec::default() }
}

#[test]
fn snappy_is_read_with_the_framing_of_java() {
    let records = [record(b"some value")];
    let mut framed = b"\x82SNAPPY\0\0\0\0\x01\0\0\0\x01".to_vec();
    for chunk in with_codec(2).encode_records(&records).chunks(7) {
        let block = snap::raw::Encoder::new().compress_vec(chunk).unwrap();
        framed.extend((block.len() as u32).to_be_bytes());
        framed.extend(block);
    }
    let read = open(with_codec(2).wrap(&records, &framed), 100).unwrap();
    assert_eq!(read.iter().collect::<Vec<_>>(), [Ok(records[0])]);
}

#[test]
fn every_codec_stops_at_the_limit() {
    let value = vec![b' '; 20_000];
    for codec in 1..=4 {
        assert_eq!(open(with_codec(codec).encode(&[record(&value)]), 1000).unwrap_err(), Error::TooLarge(1000));
        assert_eq!(open(with_codec(codec).wrap(&[], b"not compressed"), 1000).unwrap_err(), Error::Malformed(CORRUPT));
    }
    let claims_4_gib = with_codec(2).wrap(&[], b"\xff\xff\xff\xff\x0f");
    assert_eq!(open(claims_4_gib, usize::MAX).unwrap_err(), Error::Malformed(CORRUPT));
}

#[test]
fn a_batch_that_is_cut_off_is_left_and_a_damaged_one_is_rejected() {
    let batch = BatchSpec::default().encode(&[record(b"value")]);
    assert!((0..batch.len()).all(|end| RecordBatch::take(&mut batch.slice(..end)).unwrap().is_none()));
    for at in MAGIC_OFFSET..batch.len() {
        let mut damaged = batch.to_vec();
        damaged[at] ^= 1;
        assert!(RecordBatch::take(&mut Bytes::from(damaged)).is_err(), "byte {at}");
    }
}

#[test]
fn the_number_of_records_must_be_as_declared() {
    let spec = BatchSpec::default();
    let two = spec.encode_records(&[record(b"a"); 2]);
    for declared in [1, 3] {
        let records = open(spec.wrap(&vec![record(b"a"); declared], &two), 100).unwrap();
        assert!(records.iter().last().unwrap().is_err(), "{declared}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 40, ..ProptestConfig::default() })]

    #[test]
    fn records_are_read_as_they_are_written(
        codec in 0..=4_i16,
        fields in prop::collection::vec((0..1_i64 << 50, any::<Option<Vec<u8>>>(), any::<Option<Vec<u8>>>()), 1..5),
    ) {
        let records: Vec<Record<'_>> = (100..)
            .zip(&fields)
            .map(|(offset, (time, key, value))| {
                Record { offset, timestamp_ms: *time, key: key.as_deref(), value: value.as_deref(), ..Record::default() }
            })
            .collect();
        let mut bytes = BatchSpec { base_offset: 100, ..with_codec(codec) }.encode(&records);
        let batch = RecordBatch::take(&mut bytes).unwrap().unwrap();
        assert_eq!((batch.next_offset(), bytes.len()), (100 + records.len() as i64, 0));
        let mut permit = permit();
        let read = batch.decompress(1 << 20, &mut permit).unwrap();
        assert_eq!(read.iter().collect::<Result<Vec<_>, _>>().unwrap(), records);
        assert_eq!(permit.bytes(), if codec == 0 { 0 } else { read.bytes() as u64 });
    }
}
