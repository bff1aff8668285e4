use super::*;
use bytes::Bytes;
use proptest::prelude::*;
use std::fmt::Debug;

fn header<R: Request>(version: i16) -> Header {
    Header { key: R::KEY, version, correlation_id: 7, client_id: Some("c".to_owned()) }
}

fn topics<P>(name: &str, partition: P) -> Vec<Topic<P>> {
    vec![Topic { name: name.to_owned(), partitions: vec![partition] }]
}

/// Also checks that no shorter request is valid.
fn assert_round_trip<R>(versions: std::ops::RangeInclusive<i16>, request: &R, response: &R::Response)
where
    R: Request + Clone + PartialEq + Debug,
    R::Response: Clone + PartialEq + Debug,
{
    for version in versions {
        let frame = Bytes::from(encode_request(request.clone(), version, 7, "c")).slice(4..);
        let (read, body) = decode_header(frame).unwrap();
        assert_eq!(read, header::<R>(version));
        assert_eq!(&decode_request::<R>(&read, body.clone()).unwrap(), request, "version {version}");
        assert!((0..body.len()).all(|end| decode_request::<R>(&read, body.slice(..end)).is_err()));
        let frame = Bytes::from(encode_response(&read, response.clone())).slice(4..);
        assert_eq!(&decode_response::<R>(frame.clone(), version, 7).unwrap(), response, "version {version}");
        assert!(decode_response::<R>(frame, version, 8).is_err());
    }
}

#[test]
fn messages_have_the_layout_of_the_specification() {
    let request = MetadataRequest { topics: Some(vec!["t".to_owned()]) };
    assert_eq!(encode_request(request, 4, 7, "c"), b"\0\0\0\x13\0\x03\0\x04\0\0\0\x07\0\x01c\0\0\0\x01\0\x01t\0");

    let response = ApiVersionsResponse { error: ErrorCode::NONE, apis: vec![ApiRange::of::<FetchRequest>()] };
    let flexible = encode_response(&header::<ApiVersionsRequest>(3), response);
    assert_eq!(flexible, b"\0\0\0\x13\0\0\0\x07\0\0\x02\0\x01\0\x04\0\x0b\0\0\0\0\0\0");
}

#[test]
fn the_highest_common_version_is_chosen() {
    let version = |min, max| {
        let apis = vec![ApiRange { key: FetchRequest::KEY, min, max }];
        ApiVersionsResponse { error: ErrorCode::NONE, apis }.version_of::<FetchRequest>()
    };
    assert_eq!([version(4, 18), version(0, 7), version(12, 18), version(0, 3)], [Some(11), Some(7), None, None]);
}

#[test]
fn absurd_counts_and_lengths_are_rejected() {
    let decode = |body: Vec<u8>| decode_request::<MetadataRequest>(&header::<MetadataRequest>(1), body.into());
    let empty_names = |count: u32| [count.to_be_bytes().to_vec(), vec![0; 2 * count as usize]].concat();
    assert!(decode(i32::MAX.to_be_bytes().to_vec()).is_err());
    assert!(decode(b"\0\0\0\x01\x7f\xffshort".to_vec()).is_err());
    assert!(decode(empty_names(1024)).is_ok());
    assert!(decode(empty_names(1025)).is_err());
}

#[tokio::test]
async fn a_frame_over_the_limit_is_rejected_by_its_size_alone() {
    let error = read_frame(&mut &b"\x7f\xff\xff\xff"[..], 1 << 20).await.unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::InvalidData);
    assert_eq!(read_frame(&mut &b"\0\0\0\x02abc"[..], 2).await.unwrap(), "ab");
    assert!(read_frame(&mut &b"\0\0\0\x02a"[..], 2).await.is_err());
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 16, ..ProptestConfig::default() })]

    #[test]
    fn messages_are_read_as_they_are_written(name in "[a-zé]{0,9}", index: i32, offset: i64, code: i16) {
        let (error, records) = (ErrorCode(code), Bytes::from(name.clone()));
        assert_round_trip(
            0..=8,
            &ProduceRequest { acks: code, topics: topics(&name, ProducePartition { index, records: records.clone() }) },
            &ProduceResponse { topics: topics(&name, ProducedPartition { index, error, message: None }) },
        );
        let aborted = vec![AbortedTransaction { producer_id: offset, first_offset: 3 }];
        let fetched = FetchedPartition { index, error, high_watermark: offset, aborted, records, ..Default::default() };
        let wanted = topics(&name, FetchPartition { index, leader_epoch: None, offset, bytes_max: 5 });
        assert_round_trip(
            4..=11,
            &FetchRequest { is_read_committed: true, topics: wanted, ..Default::default() },
            &FetchResponse { error: ErrorCode::NONE, topics: topics(&name, fetched) },
        );
        let wanted = topics(&name, ListOffsetsPartition { index, timestamp: EARLIEST });
        assert_round_trip(
            2..=5,
            &ListOffsetsRequest { is_read_committed: true, topics: wanted },
            &ListOffsetsResponse { topics: topics(&name, ListedOffset { index, error, offset }) },
        );
        let partitions = vec![PartitionMetadata { error, index, leader: 2, epoch: None }];
        let brokers = vec![Broker { id: 2, host: name.clone(), port: index }];
        let described = vec![TopicMetadata { error, name: name.repeat(30), id: 0, partitions }];
        assert_round_trip(
            2..=10,
            &MetadataRequest { topics: Some(vec![name.clone()]) },
            &MetadataResponse { brokers, cluster_id: Some(name), controller_id: 2, topics: described },
        );
    }
}

#[test]
fn debug_output_has_no_password() {
    let request = SaslAuthenticateRequest { token: "\0alice\0hunter2".into() };
    assert!(!format!("{request:?}").contains("hunter2"));
}
