//! Whole requests to a log with faults: their answers, and which events count.

mod environments;
mod fairness;
mod homes;
mod lanes;
mod pieces;
mod restore;
mod unanswered;

use super::source::Native;
use super::*;
use crate::Overloaded;
use crate::testing::{FakeLog, Fault, NOON_MS, PARTITIONS, environment, permit};
use bytes::Bytes;
use futures::future::join_all;
use hourmark_metrics::Metrics;
use hourmark_model::domain::{Details, Event, ProducerId, ResponseTime, RouteKind, Sequence, slot_of};
use hourmark_readers::Sink;
use hourmark_readers::{Format, Reason};

struct Site {
    log: Arc<FakeLog>,
    intake: Intake,
    metrics: IngestMetrics,
}

fn key_of(producer: &str, sequence: u64) -> RequestKey {
    RequestKey::from_stored(ProducerId::new(producer).unwrap(), Sequence(sequence)).unwrap()
}

impl Site {
    fn new() -> Site {
        Site::with(Settings::default())
    }

    fn with(settings: Settings) -> Site {
        Site::of(Arc::default(), settings)
    }

    /// A site that accepts events up to `minutes` ahead of its clock. Sites with different clocks would differ in the same way.
    fn ahead(log: &Arc<FakeLog>, minutes: u64) -> Site {
        let future_max = Some(Duration::from_secs(60 * minutes));
        Site::of(log.clone(), Settings { future_max, ..Settings::default() })
    }

    fn of(log: Arc<FakeLog>, settings: Settings) -> Site {
        let metrics = Metrics::new().ingest;
        let environment = environment();
        // Sites that share a log need different edge ids.
        (0..log.appends()).for_each(|_| _ = environment.entropy.next_u64());
        let intake = crate::intake::start(&environment, log.clone(), settings, metrics.clone(), Default::default());
        Site { log, intake, metrics }
    }

    async fn send(&self, lines: &str) -> Result<Receipt, Error> {
        self.send_as(lines, None).await
    }

    async fn send_as(&self, lines: &str, producer: Option<(&str, u64)>) -> Result<Receipt, Error> {
        let bytes = Bytes::from(lines.to_owned());
        let mut permit = self.intake.admit()?;
        permit.grow(bytes.len())?;
        let body = Body { format: Format::Lines, encoding: Encoding::Identity, bytes };
        self.submit(body, producer.map(|(producer, sequence)| key_of(producer, sequence)), permit).await
    }

    async fn submit(&self, body: Body, key: Option<RequestKey>, permit: Permit) -> Result<Receipt, Error> {
        let (Body { format, bytes, .. }, permit) = self.intake.decompress(body, permit).await?;
        let source =
            Arc::new(Native { is_periodic: false, format, bytes, weight_field: None, route_kind: RouteKind::Raw });
        self.intake.submit(Submission { source, key, is_strict: false }, permit).await
    }

    /// The distinct numbers of times that events count. `[1]`: each counts once.
    fn times_counted(&self) -> Vec<u64> {
        let mut times: Vec<u64> = self.log.events().into_values().collect();
        times.dedup();
        times
    }
}

/// A body that is sent without headers.
fn undeclared(body: &str) -> Sent {
    Sent {
        declared: Declared::Nothing,
        encoding: Encoding::Identity,
        bytes: body.to_owned().into(),
        is_strict: false,
        is_periodic: false,
    }
}

/// One event each of `apps` apps.
fn lines(apps: u64) -> String {
    (0..apps).map(|app| line(&format!("app-{app}"), NOON_MS + app)).collect()
}

fn line(app_id: &str, time_ms: u64) -> String {
    format!("{{\"app_id\":\"{app_id}\",\"timestamp\":{time_ms},\"response_time_ms\":{time_ms}e-3}}\n")
}

/// A name whose home is `partition`.
fn producer_at(partition: u16) -> String {
    (0..).map(|number| format!("producer-{number}")).find(|name| slot_of(name) % PARTITIONS == partition).unwrap()
}

/// An app that lives in `partition`.
fn app_at(partition: u16) -> String {
    (0..).map(|number| format!("app-{number}")).find(|name| slot_of(name) % PARTITIONS == partition).unwrap()
}

#[tokio::test(start_paused = true)]
async fn every_event_counts_once_and_the_token_names_its_partitions() {
    let site = Site::new();
    let receipt = site.send(&format!("{}x\n", lines(100))).await.unwrap();
    assert_eq!((receipt.accepted, receipt.duplicate, receipt.rejections.count), (100, 0, 1));
    assert_eq!(receipt.rejections.listed, [(101, Reason::InvalidJson)]);
    assert_eq!(receipt.token.to_string(), "0.10-1.10-2.10-3.10-4.10-5.10");
    assert_eq!(site.log.events().len(), 100);
    assert_eq!(site.times_counted(), [1]);
    assert_eq!((site.metrics.accepted.get(), site.metrics.rejected.get()), (100, 1));
}

#[tokio::test(start_paused = true)]
async fn nothing_is_sent_for_a_request_without_events_and_identity() {
    let site = Site::new();
    assert_eq!(site.send("").await.unwrap(), Receipt::default());
    let receipt = site.send("x\ny\n").await.unwrap();
    assert_eq!((receipt.accepted, receipt.rejections.count, receipt.token), (0, 2, Token::default()));
    assert_eq!(site.log.appends(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_sequence_is_taken_by_its_first_body_whatever_is_in_it() {
    let good = line(&app_at(4), NOON_MS);
    for (first, second) in [("", "x\n"), ("x\n", &good[..]), (&good[..], ""), (&good[..], "x\n")] {
        let site = Site::new();
        let once = site.send_as(first, Some(("p", 1))).await.unwrap();
        let other = site.send_as(second, Some(("p", 1))).await;
        assert!(matches!(other, Err(Error::SequenceReused)), "{first:?}, then {second:?}");
        let again = site.send_as(first, Some(("p", 1))).await.unwrap();
        assert_eq!((again.duplicate, again.rejections), (once.accepted, once.rejections));
    }
}

#[tokio::test(start_paused = true)]
async fn the_home_partition_is_asked_first_even_without_events_for_it() {
    let site = Site::new();
    let (producer, body) = (producer_at(2), line(&app_at(4), NOON_MS));
    let receipt = site.send_as(&body, Some((&producer, 1))).await.unwrap();
    assert_eq!(receipt.token.to_string(), "4.10");
    let part = |partition| site.log.partition(partition, |partition| partition.entries[0].parts[0].clone());
    assert_eq!((part(2).events, part(4).events), (0, 1));
    assert_eq!(part(2).identity, part(4).identity);

    site.log.partition(2, |partition| partition.faults.extend([Fault::Rejected; 1000]));
    let appends = site.log.partition(4, |partition| partition.appends.len());
    assert!(matches!(site.send_as(&body, Some((&producer, 2))).await, Err(Error::Append(_))));
    assert_eq!(site.log.partition(4, |partition| partition.appends.len()), appends);
}

#[tokio::test(start_paused = true)]
async fn a_request_sent_again_is_a_duplicate_with_the_same_token() {
    let site = Site::new();
    let first = site.send_as(&lines(100), Some(("p", 1))).await.unwrap();
    site.send(&lines(100).replace("app-", "other-")).await.unwrap();
    let second = site.send_as(&lines(100), Some(("p", 1))).await.unwrap();
    assert_eq!((second.accepted, second.duplicate), (0, 100));
    assert_eq!(second.token, first.token);
    assert_eq!(site.times_counted(), [1]);
    assert_eq!(site.metrics.duplicate.get(), 100);
}

#[tokio::test(start_paused = true)]
async fn a_second_attempt_fills_in_what_the_first_one_missed() {
    let site = Site::new();
    let producer = producer_at(0);
    site.log.partition(3, |partition| partition.faults.extend([Fault::Rejected; 1000]));
    assert!(matches!(site.send_as(&lines(100), Some((&producer, 1))).await, Err(Error::Append(_))));
    let missing = 100 - site.log.events().len() as u64;
    assert!((1..100).contains(&missing));
    site.log.partition(3, |partition| partition.faults.clear());
    let receipt = site.send_as(&lines(100), Some((&producer, 1))).await.unwrap();
    assert_eq!((receipt.accepted, receipt.duplicate), (missing, 100 - missing));
    assert_eq!(site.log.events().len(), 100);
    assert_eq!(site.times_counted(), [1]);
}

/// The hash is stored, so a new version of the program must compute the same one to recognise a retry.
#[tokio::test(start_paused = true)]
async fn the_hash_of_a_body_is_xxh3_of_its_bytes_and_its_format_whatever_its_size() {
    let site = Site::new();
    let formats =
        [(Format::Lines, ""), (Format::Json, "application/json"), (Format::Batch, "application/vnd.hourmark.batch")];
    for text in ["", "x", &lines(1), &lines(100), &lines(5000), &format!("{}x", lines(5000))] {
        for (format, mark) in formats {
            let source = Arc::new(Native {
                is_periodic: false,
                route_kind: RouteKind::Raw,
                format,
                bytes: Bytes::from(text.to_owned()),
                weight_field: None,
            });
            let permit = Arc::new(permit());
            let parsing = Parsing { limits: TimeLimits::NONE, naming: Naming::AsSent };
            let (_, hash, _) = site
                .intake
                .read(
                    source,
                    Hashing::Needed,
                    parsing,
                    site.log.slots(),
                    &permit,
                    Instant::now() + site.intake.settings().deadline,
                )
                .await
                .unwrap();
            let hashed = format!("{text}{mark}");
            assert_eq!(hash, xxhash_rust::xxh3::xxh3_64(hashed.as_bytes()), "{format:?} of {} bytes", text.len());
        }
    }
}

/// An array sent as lines counts nothing. Sent again with the right format it must not be taken for a duplicate.
#[tokio::test(start_paused = true)]
async fn a_body_that_comes_again_in_another_format_is_no_duplicate() {
    let site = Site::new();
    let array = Bytes::from(format!("[{}]", line("a", NOON_MS).trim()));
    let send = async |format| {
        let body = Body { format, encoding: Encoding::Identity, bytes: array.clone() };
        site.submit(body, Some(key_of("p", 1)), site.intake.admit().unwrap()).await
    };
    assert_eq!(send(Format::Lines).await.unwrap().rejections.count, 1);
    assert!(matches!(send(Format::Json).await, Err(Error::SequenceReused)));
}

#[tokio::test(start_paused = true)]
async fn a_repeat_is_read_with_the_time_limits_of_the_first() {
    let early: String = (0..50).map(|app| line(&format!("app-{app}"), NOON_MS + 1_800_000)).collect();
    let body = format!("{}{early}x\n", lines(50));
    for (first, second, accepted) in [(10, 60, 50), (60, 10, 100)] {
        let log = Arc::default();
        let first = Site::ahead(&log, first).send_as(&body, Some(("p", 1))).await.unwrap();
        assert_eq!((first.accepted, first.duplicate, first.rejections.count), (accepted, 0, 101 - accepted));
        let again = Site::ahead(&log, second).send_as(&body, Some(("p", 1))).await.unwrap();
        assert_eq!(again, Receipt { accepted: 0, duplicate: accepted, losses: Default::default(), ..first });
        assert_eq!(log.events().len() as u64, accepted);
    }
}

#[tokio::test(start_paused = true)]
async fn what_a_first_attempt_missed_is_filled_in_with_its_time_limits() {
    let log = Arc::new(FakeLog::default());
    let producer = producer_at(0);
    let early: String = (0..50).map(|app| line(&format!("early-{app}"), NOON_MS + 1_800_000)).collect();
    let body = format!("{}{early}", lines(50));
    log.partition(3, |partition| partition.faults.extend([Fault::Rejected; 1000]));
    let first = Site::ahead(&log, 10).send_as(&body, Some((&producer, 1))).await;
    assert!(matches!(first, Err(Error::Append(_))));
    log.partition(3, |partition| partition.faults.clear());
    let again = Site::ahead(&log, 60).send_as(&body, Some((&producer, 1))).await.unwrap();
    assert_eq!((again.accepted + again.duplicate, again.rejections.count), (50, 50));
    assert_eq!(log.events().len(), 50);
}

#[tokio::test(start_paused = true)]
async fn a_request_that_came_too_early_as_a_whole_stays_refused() {
    let log = Arc::new(FakeLog::default());
    let body = line("a", NOON_MS + 1_800_000);
    let first = Site::ahead(&log, 10).send_as(&body, Some(("p", 1))).await.unwrap();
    assert_eq!((first.accepted, first.rejections.count), (0, 1));
    let retry = Site::ahead(&log, 60).send_as(&body, Some(("p", 1))).await.unwrap();
    assert_eq!(retry, Receipt { losses: BTreeSet::new(), ..first });
    assert_eq!(Site::ahead(&log, 60).send_as(&body, Some(("p", 2))).await.unwrap().accepted, 1);
    assert_eq!(log.events().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn refusals_of_the_home_partition_stop_the_request() {
    let site = Site::new();
    let producer = producer_at(1);
    site.send_as(&lines(10), Some((&producer, 7))).await.unwrap();
    let appends = || site.log.partition(5, |partition| partition.appends.len());
    let before = appends();
    let reused = site.send_as(&lines(50), Some((&producer, 7))).await;
    assert!(matches!(reused, Err(Error::SequenceReused)), "{reused:?}");
    site.log.partition(1, |partition| partition.sequences_from = 100);
    let expired = site.send_as(&lines(50), Some((&producer, 99))).await;
    assert!(matches!(expired, Err(Error::SequenceExpired)), "{expired:?}");
    site.log.partition(1, |partition| partition.is_table_full = true);
    let full = site.send_as(&lines(50), Some((&producer, 100))).await;
    assert!(matches!(full, Err(Error::TooManyProducers)), "{full:?}");
    assert_eq!(appends(), before);
    assert_eq!(site.log.events().len(), 10);
}

#[tokio::test(start_paused = true)]
async fn a_request_that_only_its_home_takes_says_that_a_part_may_count() {
    let (site, producer) = (Site::new(), producer_at(1));
    site.log.partition(5, |partition| partition.sequences_from = 100);
    let expired = site.send_as(&lines(50), Some((&producer, 99))).await;
    assert!(matches!(expired, Err(Error::PartlyRefused)), "{expired:?}");
    assert!((1..50).contains(&site.log.events().len()));
    site.send_as(&lines(40), Some((&producer, 100))).await.unwrap();
    site.log.partition(1, |partition| partition.forget_producers());
    let reused = site.send_as(&lines(50), Some((&producer, 100))).await;
    assert!(matches!(reused, Err(Error::PartlyRefused)), "{reused:?}");
}

#[tokio::test(start_paused = true)]
async fn without_a_majority_the_answer_comes_at_the_deadline() {
    let site = Site::new();
    for partition in 0..PARTITIONS {
        site.log.partition(partition, |partition| partition.faults.extend([Fault::Hangs; 100]));
    }
    let begin = Instant::now();
    assert!(matches!(site.send(&lines(10)).await, Err(Error::Append(AppendError::Unavailable(_)))));
    assert_eq!(begin.elapsed(), Settings::default().deadline);
}

#[tokio::test(start_paused = true)]
async fn a_full_disk_is_told_at_once() {
    let site = Site::new();
    site.log.partition(3, |partition| partition.faults.push_back(Fault::DiskFull));
    let begin = Instant::now();
    let rejected = site.send_as(&lines(100), Some(("p", 1))).await;
    assert!(matches!(rejected, Err(Error::Append(AppendError::DiskFull))), "{rejected:?}");
    assert_eq!(begin.elapsed(), Duration::ZERO);
    let again = site.send_as(&lines(100), Some(("p", 1))).await.unwrap();
    assert_eq!((again.accepted + again.duplicate, site.log.events().len()), (100, 100));
}

#[tokio::test(start_paused = true)]
async fn partitions_fail_and_recover_on_their_own() {
    let site = Site::new();
    for partition in 0..PARTITIONS {
        let faults = [Fault::Lost, Fault::Rejected, Fault::Hangs].into_iter().cycle().skip(partition.into()).take(4);
        site.log.partition(partition, |partition| partition.faults.extend(faults));
    }
    let receipt = site.send(&lines(100)).await.unwrap();
    assert_eq!(receipt.accepted, 100);
    assert_eq!(site.log.events().len(), 100);
    assert_eq!(site.times_counted(), [1]);
}

#[tokio::test(start_paused = true)]
async fn clock_limits_hold_only_where_they_are_set() {
    let body = [NOON_MS - 3_600_000, NOON_MS - 3_600_001, NOON_MS + 600_000, NOON_MS + 600_001]
        .map(|time_ms| line("a", time_ms))
        .concat();
    let reasons = async |future_max, age_max| {
        let site = Site::with(Settings { future_max, age_max, ..Settings::default() });
        site.send(&body).await.unwrap().rejections.listed
    };
    let hour = Duration::from_secs(3600);
    let (old, early) = ((2, Reason::TimestampOutOfRange), (4, Reason::TimestampInFuture));
    assert_eq!(reasons(Settings::default().future_max, Some(hour)).await, [old, early]);
    assert_eq!(reasons(Settings::default().future_max, None).await, [early]);
    assert_eq!(reasons(None, None).await, []);
    assert_eq!(reasons(Some(Duration::MAX), Some(Duration::MAX)).await, []);
}

#[tokio::test(start_paused = true)]
async fn the_budget_is_held_until_the_answer_and_then_given_back() {
    let site = Site::with(Settings { in_flight_bytes_max: 1000, ..Settings::default() });
    for partition in 0..PARTITIONS {
        site.log.partition(partition, |partition| partition.faults.push_back(Fault::Hangs));
    }
    let body = lines(10);
    let (slow, rejected) = tokio::join!(site.send(&body), async {
        tokio::task::yield_now().await;
        assert_eq!(site.metrics.in_flight_bytes.get(), body.len() as u64);
        site.send(&body).await
    });
    assert_eq!(slow.unwrap().accepted, 10);
    assert!(matches!(rejected, Err(Error::Overloaded(Overloaded::Node))));
    while site.metrics.in_flight_bytes.get() > 0 {
        tokio::task::yield_now().await;
    }
    assert_eq!(site.send(&body).await.unwrap().accepted, 10);
}

#[tokio::test(start_paused = true)]
async fn a_partition_without_a_leader_leaves_room_for_the_others() {
    let (dead, other) = (line(&app_at(3), NOON_MS).repeat(10), line(&app_at(4), NOON_MS));
    let site = Site::with(Settings { in_flight_bytes_max: 32 * dead.len() as u64, ..Settings::default() });
    site.log.partition(3, |partition| partition.faults.extend([Fault::Hangs; 1000]));
    let begin = Instant::now();
    let send_at = async |ms, body| {
        tokio::time::sleep_until(begin + Duration::from_millis(ms)).await;
        let answer = site.send(body).await;
        (answer, begin.elapsed().as_millis())
    };
    // As many entries as may be in flight, and more requests until the budget is used up.
    let waiting = join_all((0..32).map(|request: u64| send_at(25 * request.min(8), &dead)));
    // After the deadline of the first entry, the log is still silent.
    let later = join_all([send_at(10_005, &dead), send_at(10_005, &dead)]);
    let (waiting, full, room, rejected, later) =
        tokio::join!(waiting, send_at(201, &other), send_at(260, &other), send_at(265, &dead), later);
    assert!(matches!(full.0, Err(Error::Overloaded(_))), "{full:?}");
    assert_eq!(room.0.unwrap().accepted, 1);
    assert!(matches!(rejected, (Err(Error::Append(AppendError::Unavailable(_))), 270)), "{rejected:?}");
    let ends: Vec<u128> = waiting.into_iter().chain(later).map(|(answer, end)| answer.map_or(end, |_| 0)).collect();
    let patient = (0..24).map(|request| 10_000 + 25 * request.min(8));
    assert_eq!(ends, patient.chain([250; 8]).chain([20_005, 10_010]).collect::<Vec<_>>());

    site.log.partition(3, |partition| partition.faults.clear());
    assert_eq!(site.send(&dead).await.unwrap().accepted, 10);
}

#[tokio::test(start_paused = true)]
async fn a_burst_to_a_partition_without_a_leader_leaves_room_for_the_others() {
    let site = Site::with(Settings { in_flight_requests_max: 1000, ..Settings::default() });
    site.log.partition(3, |partition| partition.faults.extend([Fault::Hangs; 1000]));
    let (dead, other) = (line(&app_at(3), NOON_MS), line(&app_at(4), NOON_MS));
    let burst = join_all((0..1000).map(|_| site.send(&dead)));
    let later = async {
        tokio::time::sleep(Duration::from_millis(300)).await;
        site.send(&other).await
    };
    let (burst, later) = tokio::join!(burst, later);
    assert_eq!(later.unwrap().accepted, 1);
    assert!(burst.iter().all(|answer| matches!(answer, Err(Error::Append(AppendError::Unavailable(_))))));
}

#[tokio::test(start_paused = true)]
async fn a_silent_partition_with_nobody_left_to_refuse_leaves_that_to_others() {
    let site = Site::with(Settings { in_flight_requests_max: 1000, ..Settings::default() });
    for partition in [3, 5] {
        site.log.partition(partition, |partition| partition.faults.extend([Fault::Hangs; 1000]));
    }
    let [first, second, other] = [3, 5, 4].map(|partition| line(&app_at(partition), NOON_MS));
    let send_at = async |ms, body| {
        tokio::time::sleep(Duration::from_millis(ms)).await;
        site.send(body).await
    };
    let burst = join_all((0..999).map(|_| send_at(10, &second)));
    let others = join_all((0..10).map(|_| send_at(350, &other)));
    let (_, _, others) = tokio::join!(send_at(0, &first), burst, others);
    assert!(others.iter().all(Result::is_ok), "{others:?}");
}

#[tokio::test(start_paused = true)]
async fn several_partitions_without_leaders_leave_room_together() {
    let [first, second, other] = [3, 5, 4].map(|partition| line(&app_at(partition), NOON_MS).repeat(10));
    let site = Site::with(Settings { in_flight_bytes_max: 40 * first.len() as u64, ..Settings::default() });
    for partition in [3, 5] {
        site.log.partition(partition, |partition| partition.faults.extend([Fault::Hangs; 1000]));
    }
    let begin = Instant::now();
    let send_at = async |ms, body| {
        tokio::time::sleep(Duration::from_millis(ms)).await;
        let answer = site.send(body).await;
        answer.map_err(|error| (error, begin.elapsed().as_secs()))
    };
    let dead = (0..40).map(|request: u64| send_at(25 * (request / 2).min(8), [&first, &second][request as usize % 2]));
    let (dead, full, room) = tokio::join!(join_all(dead), send_at(201, &other), send_at(260, &other));
    let rejected = dead.iter().filter(|answer| matches!(answer, Err((Error::Append(_), 0)))).count();
    let patient = dead.iter().filter(|answer| matches!(answer, Err((Error::Append(_), 10)))).count();
    assert_eq!((rejected, patient), (10, 30), "no more than there has to be");
    assert!(matches!(full, Err((Error::Overloaded(_), 0))), "{full:?}");
    assert_eq!(room.unwrap().accepted, 10);
}

#[tokio::test]
async fn a_large_compressed_body_is_read_like_any_other() {
    let site = Site::new();
    let body = lines(50_000);
    let compressed = zstd::encode_all(body.as_bytes(), 1).unwrap();
    let mut permit = site.intake.admit().unwrap();
    permit.grow(compressed.len()).unwrap();
    let body = Body { format: Format::Lines, encoding: Encoding::Zstd, bytes: compressed.into() };
    assert_eq!(site.submit(body, None, permit).await.unwrap().accepted, 50_000);
    assert_eq!(site.log.events().len(), 50_000);
}

/// Events as a protocol would give them: app, time and response time.
struct Typed(Vec<(&'static str, u64, u64)>);

impl Source for Typed {
    fn bytes(&self) -> usize {
        0
    }

    fn read(&self, sink: &mut Sink<'_>, hash: &mut BodyHash) -> Result<(), Error> {
        for (record, &(app_id, time, value)) in (1..).zip(&self.0) {
            let details = Details { route: "/cart/7", ..Details::default() };
            sink.push(record, &Event::new(app_id, EventTime(time), ResponseTime(value), details));
        }
        hash.update(b"the message");
        Ok(())
    }
}

#[tokio::test(start_paused = true)]
async fn typed_events_are_checked_and_a_retry_has_the_time_limits_of_the_first_attempt() {
    let log = Arc::<FakeLog>::default();
    let events = vec![("a", NOON_MS, 1), ("a", NOON_MS + 120_000, 1), ("", NOON_MS, 1), ("a", NOON_MS, u64::MAX)];
    let source = Arc::new(Typed(events));
    let rejected = [(2, Reason::TimestampInFuture), (3, Reason::BadAppId), (4, Reason::ResponseTimeOutOfRange)];
    for (minutes, counts) in [(1, (1, 0)), (5, (0, 1))] {
        let submission = Submission { source: source.clone(), key: Some(key_of("p", 1)), is_strict: false };
        let receipt = Site::ahead(&log, minutes).intake.submit(submission, permit()).await.unwrap();
        assert_eq!((receipt.accepted, receipt.duplicate), counts);
        assert_eq!(receipt.rejections.listed, rejected);
    }
    assert_eq!(log.details(), ["/cart/{id}", "invalid", "time"].map(|route| (route.to_owned(), None, 1)));
    assert_eq!(log.losses(), [("a".to_owned(), 3)]);
}

#[tokio::test(start_paused = true)]
async fn a_request_that_is_too_large_only_with_its_details_is_rejected() {
    // Each event takes 255 bytes of its partition's batch, and 3 more for its details.
    let apps = (0..).map(|app| format!("{app:0250}")).filter(|app| slot_of(app).is_multiple_of(PARTITIONS));
    let rest = format!(r#""timestamp":{NOON_MS},"response_time_ms":1,"route":"/a","status":500"#);
    let lines: String = apps.take(16_400).map(|app| format!(r#"{{"app_id":"{app}",{rest}}}"#) + "\n").collect();
    let site = Site::new();
    assert!(matches!(site.send_as(&lines, Some(("p", 1))).await, Err(Error::BatchTooLarge(_))));
    assert_eq!(site.log.appends(), 0);
}
