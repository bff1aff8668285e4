//! Requests in pieces, beside attempts that send them whole.

use super::*;
use crate::request::read_body;

const KEY: RequestKey = RequestKey::HomedBody { home: 7, hash: 42 };
const APPS: u64 = 24;

/// Lines whose key covers them already, as that of an export does.
struct Unhashed(String);

impl Source for Unhashed {
    fn bytes(&self) -> usize {
        self.0.len()
    }

    fn read(&self, sink: &mut Sink<'_>, _: &mut BodyHash) -> Result<(), Error> {
        Ok(read_body(self.0.as_bytes(), Format::Lines, None, sink, &mut |_| {})?)
    }
}

/// Sends the first `count` of three pieces.
async fn send_pieces(site: &Site, count: usize) -> Vec<u64> {
    let all = lines(APPS);
    let all: Vec<_> = all.split_inclusive('\n').collect();
    let sources =
        all.chunks(8).take(count).map(|lines| Arc::new(Unhashed(lines.concat())) as Arc<dyn Source>).collect();
    let pieces = Pieces { key: KEY, sources, apps: Default::default(), events: APPS };
    let receipts = site.intake.submit_pieces(pieces, site.intake.admit().unwrap()).await.unwrap();
    receipts.iter().map(|receipt| receipt.accepted).collect()
}

async fn send_whole(site: &Site, lines: String) -> Result<Receipt, Error> {
    let submission = Submission { source: Arc::new(Unhashed(lines)), key: Some(KEY), is_strict: false };
    site.intake.submit(submission, site.intake.admit()?).await
}

#[tokio::test(start_paused = true)]
async fn a_retry_adds_the_missing_pieces_and_a_whole_attempt_adds_nothing() {
    let site = Site::new();
    assert!(site.intake.claim_for_pieces(KEY).await.unwrap());
    assert_eq!(send_pieces(&site, 1).await, [8]);
    let whole = send_whole(&site, lines(APPS)).await.unwrap();
    assert_eq!((whole.accepted, whole.rejections.count), (0, APPS));
    assert!(site.intake.claim_for_pieces(KEY).await.unwrap());
    assert_eq!(send_pieces(&site, 3).await, [0, 8, 8]);
    assert_eq!((site.log.events().len() as u64, site.times_counted()), (APPS, vec![1]));
}

#[tokio::test(start_paused = true)]
async fn a_request_that_began_whole_stays_whole() {
    let site = Site::new();
    send_whole(&site, lines(APPS)).await.unwrap();
    for _ in 0..2 {
        assert!(!site.intake.claim_for_pieces(KEY).await.unwrap());
    }
}

#[tokio::test(start_paused = true)]
async fn a_request_that_is_past_its_deadline_says_so_and_a_large_one_is_not_read() {
    let site = Site::with(Settings { deadline: Duration::ZERO, ..Settings::default() });
    for (apps, expected) in [(1, "no response before the deadline"), (1000, NOT_READ_IN_TIME)] {
        let error = send_whole(&site, lines(apps)).await.unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}
