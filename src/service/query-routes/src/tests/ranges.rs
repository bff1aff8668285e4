//! Each result is a plain calculation over the range that it states, and that range is as exact as the stored data allows.

use super::Router as _;
use hourmark_model::domain::{Details, Event, Hour, Minute, ResponseTime};
use hourmark_query_testing::Fake;
use hourmark_server::http::Routes;
use hourmark_server_testing::ask;
use jiff::Timestamp;
use serde_json::Value;
use std::ops::Range;

const DAY: u32 = 24 * 60;
const ZONES: [&str; 6] =
    ["UTC", "Europe/Paris", "Asia/Kolkata", "Asia/Kathmandu", "America/St_Johns", "Australia/Lord_Howe"];

/// SplitMix64.
struct Random(u64);

/// A cluster, and what a test knows about it. Times are minutes since the epoch.
struct World {
    router: Routes,
    events: Vec<u32>,
    /// From here on, every hour has its minutes.
    exact_from: u32,
}

impl Random {
    fn below(&mut self, end: u32) -> u32 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        ((mixed >> 32) % u64::from(end)) as u32
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as u32) as usize]
    }
}

fn minute(time: &str) -> u32 {
    Minute::at(Hour::parse_border(time).unwrap()).0
}

fn stated(row: &Value) -> Range<u32> {
    minute(row["from"].as_str().unwrap())..minute(row["to"].as_str().unwrap())
}

fn parameters(range: &Range<u32>) -> String {
    format!("from={}&to={}", Minute(range.start), Minute(range.end))
}

fn record(fake: &Fake, minute: u32) {
    fake.record_event(&Event::new("shop", Minute(minute).start(), ResponseTime(1), Details::default()));
}

impl World {
    fn count(&self, range: &Range<u32>) -> usize {
        self.events.iter().filter(|minute| range.contains(minute)).count()
    }

    /// Returns the result, or `None` after checking that the query was rightly rejected.
    async fn result(&self, path: &str, asked: &Range<u32>) -> Option<Value> {
        let seen = ask(&self.router, &format!("{path}&{}", parameters(asked))).await;
        let result = seen.json();
        if seen.status == 400 {
            assert!(asked.start < self.exact_from && asked.len() < 120, "{result}");
            let nearest = result["detail"].as_str().unwrap().rsplit("is from ").next().unwrap();
            let (from, to) = nearest.split_once(" to ").unwrap();
            assert!(minute(from) <= asked.start && asked.end <= minute(to) && minute(to) - minute(from) <= 180);
            assert_eq!(ask(&self.router, &format!("{path}&from={from}&to={to}")).await.status, 200, "{result}");
            return None;
        }
        assert_eq!(seen.status, 200, "{result}");
        let range = stated(&result);
        assert!(!range.is_empty() && (range == *asked || result["cut"].is_object()), "{result}");
        for (end, asked) in [(range.start, asked.start), (range.end, asked.end)] {
            assert!(end == asked || (asked < self.exact_from && end == asked.next_multiple_of(60)), "{result}");
        }
        Some(result)
    }

    async fn check_totals(&self, asked: &Range<u32>) {
        let Some(top) = self.result("/v1/top?app_id=shop", asked).await else { return };
        let count = self.count(&stated(&top));
        assert_eq!(top["total"]["count"].as_u64().unwrap_or(0), count as u64, "{top}");
        let summary = ask(&self.router, &format!("/v1/summary?app_id=shop&{}", parameters(asked))).await.json();
        match count {
            0 => assert_eq!(summary["code"], "no_events"),
            _ => assert_eq!((&summary["count"], stated(&summary)), (&count.into(), stated(&top))),
        }
    }

    /// Checks that the points add up, and that a step ends where the clocks of the zone say so.
    fn check_points(&self, series: &Value, step: &str, zone: &str) {
        let (points, range) = (series["points"].as_array().unwrap(), stated(series));
        let name = |minute: u32| {
            let time = Timestamp::from_second(i64::from(minute) * 60).unwrap().in_tz(zone).unwrap();
            time.strftime(if step == "hour" {
                "%F %H"
            } else if step == "day" {
                "%F"
            } else {
                "%G %V"
            })
            .to_string()
        };
        for point in points {
            let own = stated(point);
            assert_eq!(point["count"], self.count(&own), "{point}");
            if own.start >= self.exact_from && !step.ends_with('m') {
                assert_eq!(name(own.start), name(own.end - 1), "{point}");
                let is_change_of_clocks = step == "hour" && zone == "Australia/Lord_Howe";
                assert!(own.end == range.end || name(own.end) != name(own.start) || is_change_of_clocks, "{point}");
            }
        }
        assert_eq!(points.iter().map(|point| self.count(&stated(point))).sum::<usize>(), self.count(&range));
    }

    async fn check_steps(&self, asked: &Range<u32>, step: &str, zone: &str) {
        let selection = format!("app_id=shop&step={step}&tz={zone}");
        let Some(series) = self.result(&format!("/v1/series?{selection}"), asked).await else { return };
        self.check_points(&series, step, zone);
        let export = ask(&self.router, &format!("/v1/export?format=ndjson&{selection}&{}", parameters(asked))).await;
        let rows = std::str::from_utf8(&export.body).unwrap().lines().map(|line| line.parse::<Value>().unwrap());
        let short = |row: &Value| (stated(row), row["count"].clone());
        let points = series["points"].as_array().unwrap();
        assert_eq!(rows.map(|row| short(&row)).collect::<Vec<_>>(), points.iter().map(short).collect::<Vec<_>>());
    }

    /// Where minutes have expired, an increase is that of whole hours, scaled to its range.
    async fn check_increase(&self, asked: &Range<u32>) {
        let [start, end] = [asked.start, asked.end].map(|end| if end < self.exact_from { end / 60 * 60 } else { end });
        let read = start..if start == end { end + 60 } else { end };
        let query = format!("sum(increase(hourmark_requests_total[{}m]))&time={}", asked.len(), Minute(asked.end));
        let result = ask(&self.router, &format!("/api/v1/query?query={query}")).await.json();
        let value = result["data"]["result"][0]["value"][1].as_str().map_or(0.0, |value| value.parse::<f64>().unwrap());
        let expected = (self.count(&read) * asked.len()) as f64 / read.len() as f64;
        assert!(
            (value - expected).abs() < 1e-9 && result["warnings"].is_array() == (read != *asked),
            "{query}: {result}"
        );
    }
}

#[tokio::test]
async fn each_result_is_that_of_the_range_that_it_states() {
    let seed = std::env::var("SEED").map_or(1, |seed| seed.parse().unwrap());
    let mut random = Random(seed);
    // The clocks of Lord Howe Island go forward by half an hour on 4 October, and a week ends on that day.
    let first = minute("2026-10-02T00:00:00Z");
    for _ in 0..8 {
        let mut fake = Fake::new(1);
        fake.now = Minute(first + 6 * DAY + 20).start();
        let mut events: Vec<u32> = (0..400).map(|_| first + random.below(4 * DAY)).collect();
        events.iter().for_each(|minute| record(&fake, *minute));
        let expired_hours = random.below(72);
        let mut exact_from = first + expired_hours * 60;
        fake.minutes_from = Some(Minute(exact_from).hour());
        // Only a scan finds out that some further hours have no minutes.
        let has_lost_minutes = random.below(3) == 0;
        if has_lost_minutes {
            for _ in 0..2 {
                fake.record("shop", Minute(exact_from).hour().0, 1);
                events.push(exact_from);
                exact_from += 60;
            }
        }
        let world = World { router: fake.router(), events, exact_from };
        for _ in 0..25 {
            let (anywhere, near_expiry) = (first + random.below(3 * DAY), exact_from - 180 + random.below(240));
            let start = random.pick(&[anywhere, anywhere / 30 * 30, near_expiry]);
            let length_max = random.pick(&[40, 150, 2 * DAY]);
            let asked = start..start + 1 + random.below(length_max);
            let (step, zone) = (random.pick(&["hour", "day", "day", "week"]), random.pick(&ZONES));
            println!("SEED={seed}: {}&step={step}&tz={zone}, minutes from {}", parameters(&asked), Minute(exact_from));
            world.check_totals(&asked).await;
            world.check_steps(&asked, step, zone).await;
            if !has_lost_minutes {
                world.check_increase(&asked).await;
            }
            let step = random.pick(&["5m", "15m", "hour", "day"]);
            let path = format!("/v1/series?app_id=shop&step={step}&tz={zone}&last={}m", 2 * DAY + asked.len() as u32);
            world.check_points(&ask(&world.router, &path).await.json(), step, zone);
        }
    }
}

#[tokio::test]
async fn a_day_in_india_has_its_own_events_until_its_minutes_expire() {
    let mut fake = Fake::new(1);
    fake.now = Minute(minute("2027-01-06T06:00:00Z")).start();
    (0..100).for_each(|_| record(&fake, minute("2027-01-04T00:15:00+05:30")));
    for (minutes_from, step, from, to) in [
        (Some(Hour(0)), "day", "2027-01-03T18:30:00Z", "2027-01-04T18:30:00Z"),
        (Some(Hour(0)), "hour", "2027-01-03T18:30:00Z", "2027-01-03T19:30:00Z"),
        (None, "day", "2027-01-02T19:00:00Z", "2027-01-03T19:00:00Z"),
        (None, "hour", "2027-01-03T18:00:00Z", "2027-01-03T19:00:00Z"),
    ] {
        fake.minutes_from = minutes_from;
        let series = ask(&fake.router(), &format!("/v1/series?last=7d&tz=Asia/Kolkata&step={step}")).await.json();
        let point = &series["points"][0];
        assert_eq!((stated(point), &point["count"]), (minute(from)..minute(to), &100.into()), "{series}");
    }
}

#[tokio::test]
async fn an_empty_range_names_the_hour_with_events_that_its_rounding_has_left_out() {
    let mut fake = Fake::new(1);
    fake.now = Minute(minute("2027-01-06T06:00:00Z")).start();
    fake.minutes_from = Some(Hour(fake.now.hour().0 - 8 * 24));
    record(&fake, minute("2026-12-17T18:35:00Z"));
    let advice = "to include that hour, use the range from 2026-12-17T18:00:00Z to 2026-12-18T19:00:00Z";
    for (selection, is_left_out) in [
        ("date=2026-12-18&tz=Asia/Kolkata", true),
        ("date=2026-12-18&tz=Asia/Kolkata&outcome=error", false),
        ("date=2026-12-19&tz=Asia/Kolkata", false),
        ("date=2026-12-18", false),
    ] {
        let summary = ask(&fake.router(), &format!("/v1/summary?app_id=shop&{selection}")).await.json();
        let detail = summary["detail"].as_str().unwrap();
        assert_eq!(summary["code"], "no_events");
        assert_eq!((detail.ends_with(advice), detail.starts_with("no ")), (is_left_out, !is_left_out), "{detail}");
        let top = ask(&fake.router(), &format!("/v1/top?{selection}")).await.json();
        assert_eq!(top["gaps"].to_string().contains(advice), is_left_out, "{top}");
    }
}

#[tokio::test]
async fn every_route_rejects_an_old_half_hour_and_names_its_hour() {
    let mut fake = Fake::new(1);
    fake.now = Minute(minute("2027-01-06T06:00:00Z")).start();
    fake.minutes_from = Some(Hour(fake.now.hour().0 - 8 * 24));
    record(&fake, minute("2026-12-25T10:20:00Z"));
    let routes = "summary? hours? top? top?compare=day& series? export? export?step=day& labels? calls? deploys? \
                  compare?version=2&baseline=1&";
    for route in routes.split_whitespace() {
        let seen =
            ask(&fake.router(), &format!("/v1/{route}app_id=shop&from=2026-12-25T10:15&to=2026-12-25T10:45")).await;
        let nearest = "the nearest possible range is from 2026-12-25T10:00:00Z to 2026-12-25T11:00:00Z";
        assert!(seen.status == 400 && seen.json()["detail"].as_str().unwrap().ends_with(nearest), "{route}: {seen:?}");
    }
}
