//! Exports as clients see them, through the router.

use super::EXPORTS_MAX;
use crate::tests::Router as _;
use axum::body::Body;
use axum::http::{Request, Response, Version};
use hourmark_model::domain::{EventTime, Hour, QuarterHour, Window};
use hourmark_query_testing::{Fake, Leaders};
use hourmark_result_rows::GROUP_ROWS;
use hourmark_server::http::Routes;
use hourmark_server_testing::{Seen, ask, send};
use http_body_util::BodyExt as _;
use parquet::file::reader::{FileReader as _, SerializedFileReader};
use parquet::record::RowAccessor as _;
use serde_json::Value;
use std::collections::BTreeSet;
use std::time::Duration;

/// 2026-11-22T20.
const HOUR: u32 = 498_716;
const MS: u64 = 1_000_000;

/// A cluster at half past that hour, with stored and open hours.
fn fake() -> Fake {
    let mut fake = Fake::new(3);
    fake.now = EventTime(Hour(HOUR).start().0 + 1_800_000);
    fake.record("cart", HOUR - 1, 10 * MS);
    fake.record("=a,b", HOUR - 1, 400 * MS);
    fake.checkpoint();
    fake.record("cart", HOUR, 20 * MS);
    fake
}

async fn export(fake: &Fake, parameters: &str) -> Seen {
    let seen = ask(&fake.router(), &format!("/v1/export?{parameters}")).await;
    assert_eq!(seen.status, 200, "{parameters}: {seen:?}");
    seen
}

fn lines(seen: &Seen) -> Vec<&str> {
    std::str::from_utf8(&seen.body).unwrap().lines().collect()
}

/// A response of whose body nothing is read.
async fn begun(routes: &Routes) -> Response<Body> {
    routes.answer(Request::get("/v1/export").body(Body::empty()).unwrap()).await
}

#[tokio::test]
async fn csv_has_a_row_for_each_app_or_step_and_its_header_even_without_one() {
    let fake = fake();
    let header = "app_id,from,to,count,late,average_ms,min_ms,max_ms,median_ms,sum_ms,q1";
    let last = "error_count,error_rate,outcome_count,statuses,sample_count";
    let seen = export(&fake, "from=2026-11-22&q=1,1&below=20&apdex=100&slo=0.5").await;
    let mut rows = lines(&seen);
    assert_eq!(rows.remove(0), format!("{header},below_count,below_share,apdex_value,slo_spent,{last}"));
    rows.sort_unstable();
    assert_eq!(
        rows,
        [
            "\"'=a,b\",2026-11-22 00:00:00,2026-11-22 21:00:00,1,0,400.0,400.0,400.0,400.0,400.0,400.0,0,0.0,0.5,2.0,,,,,",
            "cart,2026-11-22 00:00:00,2026-11-22 21:00:00,2,0,15.0,10.0,20.0,15.0,30.0,20.0,1,0.5,1.0,1.0,,,,,"
        ]
    );
    assert!(!seen.headers.contains_key("hourmark-cut"));
    assert_eq!(lines(&export(&fake, "step=hour&contains=AR").await).len(), 3);
    for nothing in ["prefix=z", "from=2026-11-22&to=2026-11-22", "from=2026-11-22&to=2026-11-22&step=day"] {
        assert_eq!(lines(&export(&fake, &format!("{nothing}&q=1")).await), [format!("{header},{last}")]);
    }
}

#[tokio::test]
async fn a_line_is_a_point_of_the_apps_series() {
    let (fake, parameters) = (fake(), "app_id=cart&step=hour&below=15&slo=99");
    let series = ask(&fake.router(), &format!("/v1/series?{parameters}")).await.json();
    let mut points = series["points"].as_array().unwrap().clone();
    points.iter_mut().for_each(|point| point["app_id"] = "cart".into());
    let seen = export(&fake, &format!("{parameters}&format=ndjson")).await;
    assert_eq!(lines(&seen).iter().map(|line| line.parse().unwrap()).collect::<Vec<Value>>(), points);
    assert_eq!(seen.headers["hourmark-cut"].to_str().unwrap().parse::<Value>().unwrap(), series["cut"]);
    assert!(export(&fake, "consistency=local").await.headers.contains_key("hourmark-as-of"));
}

#[tokio::test]
async fn leaders_compute_the_same_rows_as_the_receiving_node() {
    let fake = fake();
    (0..600u32).for_each(|ago| (0..ago % 90).for_each(|n| fake.record("cart", HOUR - ago, u64::from(n * ago) * 777)));
    (0..300u32)
        .for_each(|app| (1..=40).for_each(|ago| fake.record(&format!("n{app}"), HOUR - ago, u64::from(app) * MS)));
    fake.checkpoint();
    for path in ["export?format=ndjson&step=hour", "series?app_id=cart"] {
        let mut results = Vec::new();
        // A local read has the rollups at the receiving node.
        for consistency in ["linearizable", "local"] {
            let seen =
                ask(&fake.router(), &format!("/v1/{path}&from=-30d&q=0.25,0.999&consistency={consistency}")).await;
            assert_eq!(seen.status, 200, "{seen:?}");
            let without_as_of = |line: &str| {
                let mut row: Value = line.parse().unwrap();
                row.as_object_mut().unwrap().remove("as_of");
                row.to_string()
            };
            let mut rows: Vec<_> = lines(&seen).into_iter().map(without_as_of).collect();
            rows.sort_unstable();
            results.push(rows);
        }
        assert!(results[0].concat().matches("median_ms").count() > 512, "the result must span several pages");
        assert!(results[0] == results[1], "{path}");
    }
}

#[tokio::test]
async fn parquet_has_every_row_once_across_pages_and_groups() {
    let (fake, apps) = (fake(), GROUP_ROWS / 20 + 1);
    (0..apps).for_each(|app| (1..=20).for_each(|ago| fake.record(&format!("n{app}"), HOUR - ago, 3 * MS)));
    let file = SerializedFileReader::new(export(&fake, "format=parquet&step=hour&prefix=n&q=1").await.body).unwrap();
    assert_eq!(file.num_row_groups(), 2);
    let mut seen = BTreeSet::new();
    for row in file.get_row_iter(None).unwrap().map(Result::unwrap) {
        let (from, to) = (row.get_timestamp_millis(1).unwrap(), row.get_timestamp_millis(2).unwrap());
        assert_eq!((to - from, row.get_long(3).unwrap(), row.get_double(10).unwrap()), (3_600_000, 1, 3.0));
        assert!(seen.insert((row.get_string(0).unwrap().clone(), from)));
    }
    assert_eq!((seen.len(), seen.first().unwrap().1), (apps * 20, Hour(HOUR - 20).start().0.cast_signed()));
    let empty = SerializedFileReader::new(export(&fake, "format=parquet&prefix=z").await.body).unwrap();
    assert_eq!(empty.metadata().file_metadata().schema_descr().num_columns(), 19);
}

#[tokio::test]
async fn one_hour_without_quarters_makes_it_one_of_whole_hours_from_the_start() {
    let mut fake = fake();
    fake.window = Window::Quarter;
    [0, 3]
        .into_iter()
        .for_each(|place| fake.record_in("new", QuarterHour(QuarterHour::of(Hour(HOUR - 1)).0 + place), MS));
    let range = "from=2026-11-22T19:30&to=2026-11-22T21";
    let seen = export(&fake, &format!("{range}&prefix=new")).await;
    assert!(lines(&seen)[1].starts_with("new,2026-11-22 19:30:00,2026-11-22 21:00:00,1,"), "{seen:?}");
    assert!(!seen.headers.contains_key("hourmark-cut"));
    let seen = export(&fake, range).await;
    assert!(lines(&seen)[1].starts_with("cart,2026-11-22 20:00:00,2026-11-22 21:00:00,1,"), "{seen:?}");
    assert!(seen.headers["hourmark-cut"].to_str().unwrap().ends_with("\"window\":\"1h\"}"));
}

#[tokio::test(start_paused = true)]
async fn what_can_be_known_is_rejected_before_the_first_byte() {
    let fake = fake();
    for parameters in ["format=xml", "step=15m", "step=hour&from=2020-01-01", "app_id=a&prefix=b", "slo=99", "by=p99"] {
        let seen = ask(&fake.router(), &format!("/v1/export?{parameters}")).await;
        assert_eq!(seen.refusal(), (400, "bad_parameter".to_owned()), "{parameters}");
    }
    let old = Request::get("/v1/export").version(Version::HTTP_10).body(Body::empty()).unwrap();
    assert_eq!(send(&fake.router(), old).await.refusal(), (400, "http_version".to_owned()));
    fake.set_leaders(Leaders::Missing);
    assert_eq!(ask(&fake.router(), "/v1/export").await.refusal(), (503, "unavailable".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn a_failure_after_the_first_byte_breaks_the_body_off() {
    let fake = fake();
    let mut body = begun(&fake.router()).await.into_body();
    assert!(body.frame().await.unwrap().is_ok());
    fake.set_leaders(Leaders::Missing);
    assert!(body.collect().await.is_err());
}

#[tokio::test(start_paused = true)]
async fn slow_readers_get_all_and_keep_only_other_exports_waiting() {
    let fake = fake();
    let (routes, mut unread) = (fake.router(), Vec::new());
    for _ in 0..EXPORTS_MAX {
        unread.push(begun(&routes).await.into_body());
    }
    assert_eq!(ask(&routes, "/v1/export").await.refusal(), (503, "unavailable".to_owned()));
    assert_eq!(ask(&routes, "/v1/top").await.status, 200);
    let (mut slow, mut read) = (unread.pop().unwrap(), Vec::new());
    while let Some(frame) = slow.frame().await {
        read.extend(frame.unwrap().into_data().unwrap());
        tokio::time::advance(Duration::from_secs(60)).await;
    }
    assert_eq!(ask(&routes, "/v1/export").await.body, read);
}
