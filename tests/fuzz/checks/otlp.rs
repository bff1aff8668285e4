//! OTLP trace exports, as protobuf and as JSON: a body is rejected without any effect, or each of its spans has exactly one result.

use super::LIMITS;
use bytes::Bytes;
use hourmark_model::domain::AppId;
use hourmark_model::format::{Batch, BatchBuilder};
use hourmark_otlp::{Encoding, Rules, grpc, histograms, read_traces};
use hourmark_readers::{Expired, Sink};

pub fn check(body: &[u8]) {
    if let Ok(message) = grpc::unframe(&Bytes::copy_from_slice(body)) {
        assert_eq!(message.is_compressed, body[0] == 1);
        assert_eq!(grpc::frame(&message.bytes)[1..], body[1..]);
    }
    let other_rules = Rules {
        weights: Some(true),
        error_statuses: "4xx".parse().expect("a class"),
        app: "{deployment.environment.name}/{service.name}".parse().expect("a template"),
        exclude: vec!["/health*".parse().expect("a pattern")],
        labels: vec!["method=http.request.method".parse().expect("a label")],
        ..Rules::default()
    };
    for encoding in [Encoding::Protobuf, Encoding::Json] {
        let senders = histograms::survey(body, encoding, &other_rules).map(|survey| survey.senders);
        assert!(senders.iter().flatten().all(|app| AppId::check(app).is_ok()));
        let spans = count_spans(body, encoding, &Rules::default());
        // The settings decide what becomes of a span, but not whether the body is valid.
        assert_eq!(spans, count_spans(body, encoding, &other_rules));
        // Two protobuf messages in a row are one message with the spans of both.
        if let (Encoding::Protobuf, Some(spans)) = (encoding, spans) {
            assert_eq!(count_spans(&body.repeat(2), encoding, &Rules::default()), Some(2 * spans));
        }
    }
}

/// Returns the number of accepted, rejected and ignored spans, or `None` if the body is malformed.
fn count_spans(body: &[u8], encoding: Encoding, rules: &Rules) -> Option<u64> {
    let mut builder = BatchBuilder::default();
    let partition_of = |app: &str| (app.len() % 3) as u16;
    let mut sink = Sink::new(&mut builder, LIMITS, Expired::default(), &partition_of);
    let ignored = read_traces(body, encoding, rules, &mut sink).ok().map(|remarks| remarks.ignored);
    let (batches, rejections) = sink.finish();
    let mut spans = rejections.count;
    for (_, events, batch) in &batches {
        assert_eq!(Batch::decode(batch).expect("the sink encodes valid batches").events(), u64::from(*events));
        spans += u64::from(*events);
    }
    assert!(ignored.is_some() || spans == 0, "a malformed body left {spans} spans in the sink");
    ignored.map(|ignored| ignored + spans)
}
