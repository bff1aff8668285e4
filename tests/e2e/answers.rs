//! Every way to ask a question gives the answer of a plain calculation from the raw events. `SEED` selects other events and questions.

use crate::support::{Node, hourmark, request, single};
use jiff::Timestamp;
use serde_json::{Value, json};
use std::ops::Range;

const MINUTE: i64 = 60;
const HOUR: i64 = 60 * MINUTE;
const DAY: i64 = 24 * HOUR;

const APPS: [&str; 3] = ["shop-a", "shop-b", "shop-c"];
const ZONES: [&str; 4] = ["UTC", "Europe/Paris", "America/New_York", "Asia/Kolkata"];

/// The limit of the objective. A sketch cannot tell the next 2% from it.
const LIMIT_MS: u64 = 1000;
const SURELY_SLOW_MS: u64 = 1021;

struct Random(u64);

struct Event {
    app: &'static str,
    second: i64,
    ms: u64,
    has_failed: Option<bool>,
}

struct Cluster<'a> {
    node: &'a Node,
    events: Vec<Event>,
}

impl Random {
    fn below(&mut self, end: i64) -> i64 {
        self.0 = xxhash_rust::xxh3::xxh3_64(&self.0.to_le_bytes());
        (self.0 % end.cast_unsigned()).cast_signed()
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.below(choices.len() as i64) as usize]
    }

    /// Returns a whole minute within a day of a UTC midnight. Most are midnights of the zones, or times at which their clocks change.
    fn minute_near(&mut self, midnight: i64) -> i64 {
        let any = self.below(24 * 60);
        let minutes = self.pick(&[0, -120, -60, 60, 240, 300, 360, -330, any, any]);
        midnight + self.pick(&[-DAY, 0, 0, DAY]) + minutes * MINUTE
    }

    fn event(&mut self, midnight: i64) -> Event {
        let (app, any) = (self.pick(&APPS), self.below(3000).cast_unsigned() + 1);
        let has_failed = self.pick(&[Some(true), Some(false), Some(false), Some(false), None]);
        let ms = match (app, has_failed) {
            ("shop-a", Some(true)) => LIMIT_MS + 1,
            ("shop-a", _) => any % 500 + 1,
            _ => self.pick(&[LIMIT_MS - 1, LIMIT_MS, LIMIT_MS + 1, SURELY_SLOW_MS, any, any]),
        };
        let has_failed = if app == "shop-a" { has_failed.or(Some(false)) } else { has_failed };
        Event { app, second: self.minute_near(midnight) + self.pick(&[-61, -1, 0, 59, 600]), ms, has_failed }
    }
}

fn text(second: i64) -> String {
    Timestamp::from_second(second).unwrap().to_string()
}

fn second(text: &Value) -> i64 {
    text.as_str().unwrap().parse::<Timestamp>().unwrap().as_second()
}

fn range_of(row: &Value) -> Range<i64> {
    second(&row["from"])..second(&row["to"])
}

fn rows(list: &Value) -> &[Value] {
    list.as_array().unwrap()
}

fn total(rows: &[Value]) -> usize {
    rows.iter().map(|row| row["count"].as_u64().unwrap() as usize).sum()
}

fn in_hours(range: &Range<i64>) -> Range<i64> {
    let up = |second: i64| (second + HOUR - 1) / HOUR * HOUR;
    up(range.start)..up(range.end)
}

/// An hour may lack its last minute.
fn has_whole_hour(range: &Range<i64>) -> bool {
    in_hours(range).start + HOUR <= range.end + MINUTE
}

/// Returns the range that a response covers, which must be the requested one unless it says otherwise.
fn covered(response: &Value, asked: &Range<i64>) -> Range<i64> {
    let range = range_of(response);
    assert!(range == *asked || (range == in_hours(asked) && response["cut"].is_object()), "{response}");
    range
}

fn promql(node: &Node, parameters: &str) -> Vec<f64> {
    let parameters = parameters.replace('"', "%22").replace('{', "%7B").replace('}', "%7D");
    let response = node.query(&format!("/api/v1/{parameters}"));
    let samples = rows(&response["data"]["result"]).iter();
    let samples =
        samples.flat_map(|series| series["values"].as_array().cloned().unwrap_or(vec![series["value"].clone()]));
    samples.map(|sample| sample[1].as_str().unwrap().parse().unwrap()).collect()
}

impl Cluster<'_> {
    fn events(&self, app: &str, range: &Range<i64>) -> Vec<&Event> {
        self.events.iter().filter(|event| event.app == app && range.contains(&event.second)).collect()
    }

    fn check_row(&self, row: &Value, app: &str, range: &Range<i64>) {
        let events = self.events(app, range);
        let mut times: Vec<f64> = events.iter().map(|event| event.ms as f64).collect();
        times.sort_by(f64::total_cmp);
        let errors = events.iter().filter(|event| event.has_failed == Some(true)).count();
        assert_eq!(
            (row["count"].as_u64(), row["error_count"].as_u64().unwrap_or(0)),
            (Some(times.len() as u64), errors as u64),
            "{row}"
        );
        let expected = [times.iter().sum(), times[0], times[times.len() - 1]].map(Some);
        assert_eq!(["sum_ms", "min_ms", "max_ms"].map(|name| row[name].as_f64()), expected, "{row}");
        let medians = 0.99 * times[(times.len() - 1) / 2]..=1.011 * times[times.len() / 2];
        assert!(medians.contains(&row["median_ms"].as_f64().unwrap()), "{row}");
    }

    fn check_bad(&self, bad: u64, app: &str, range: &Range<i64>) {
        let events = self.events(app, range);
        let bad_from =
            |ms| events.iter().filter(|event| event.has_failed == Some(true) || event.ms >= ms).count() as u64;
        let expected = bad_from(SURELY_SLOW_MS)..=bad_from(LIMIT_MS);
        assert!(expected.contains(&bad), "{app} has {bad} bad requests in {range:?}, and not {expected:?}");
    }

    fn check_totals(&self, app: &str, asked: &Range<i64>, query: &str) {
        let summary = self.node.get(&format!("/v1/summary?app_id={app}&{query}&below={LIMIT_MS}&slo=99")).unwrap();
        if summary.status == 404 {
            assert!(self.events(app, asked).is_empty() || self.events(app, &in_hours(asked)).is_empty());
        } else {
            let (row, range) = (&summary.body, covered(&summary.body, asked));
            self.check_row(row, app, &range);
            let [budget, spent] = ["budget", "spent_low"].map(|name| row["slo"][name].as_f64().unwrap());
            self.check_bad((budget * spent).round() as u64, app, &range);
        }

        let top = self.node.query(&format!("/v1/top?{query}"));
        let range = covered(&top, asked);
        rows(&top["apps"]).iter().for_each(|row| self.check_row(row, row["app_id"].as_str().unwrap(), &range));
        assert_eq!(total(rows(&top["apps"])), APPS.iter().map(|app| self.events(app, &range).len()).sum::<usize>());

        let objectives = self.node.query(&format!("/v1/objectives?app_id={app}&{query}"));
        let (budget, range) = (&objectives["objectives"][0]["budget"], covered(&objectives, asked));
        assert_eq!(budget["count"], self.events(app, &range).len());
        self.check_bad(budget.get("bad_count_low").unwrap_or(&budget["bad_count"]).as_u64().unwrap(), app, &range);
        let bad =
            self.events(app, &range).into_iter().filter(|event| event.has_failed == Some(true) || event.ms >= LIMIT_MS);
        assert!(budget.get("bad_count_high").unwrap_or(&budget["bad_count"]).as_u64() >= Some(bad.count() as u64));
    }

    fn check_steps(&self, app: &str, asked: &Range<i64>, query: &str, zone: &str) {
        if has_whole_hour(asked) {
            let hours = self.node.query(&format!("/v1/hours?app_id={app}&{query}"));
            for row in rows(&hours["hours"]) {
                self.check_row(row, app, &(second(&row["hour"])..second(&row["hour"]) + HOUR));
            }
            assert_eq!(total(rows(&hours["hours"])), self.events(app, &in_hours(asked)).len());
        }

        let series = self.node.query(&format!("/v1/series?app_id={app}&step=day&{query}"));
        rows(&series["points"]).iter().for_each(|row| self.check_row(row, app, &range_of(row)));
        assert_eq!(total(rows(&series["points"])), self.events(app, &covered(&series, asked)).len());

        let query = format!("export --app {app} --step day --format ndjson --{}", query.replace('&', " --"));
        let lines: Vec<Value> = self.node.run(0, &query).lines().map(|line| line.parse().unwrap()).collect();
        for row in &lines {
            self.check_row(row, app, &range_of(row));
            for event in self.events(app, &range_of(row)).into_iter().filter(|_| zone != "Asia/Kolkata") {
                let day = Timestamp::from_second(event.second).unwrap().in_tz(zone).unwrap().date();
                assert_eq!(row["day"], day.to_string(), "{query}");
            }
        }
        assert_eq!(total(&lines), total(rows(&series["points"])));
    }

    /// Asks as Grafana does, whose ranges end a second or a millisecond early.
    fn check_promql(&self, app: &str, range: &Range<i64>, step: i64) {
        let (Range { start, end }, count) = (range, self.events(app, range).len() as f64);
        let increase =
            |seconds| format!(r#"query=sum(increase(hourmark_requests_total{{app_id="{app}"}}[{seconds}s]))"#);
        for (seconds, time) in [
            (end - start, format!("{end}")),
            (end - start, format!("{}.999", end - 1)),
            (end - start - 1, format!("{}", end - 1)),
        ] {
            let query = format!("query?{}&time={time}", increase(seconds));
            assert!((promql(self.node, &query).iter().sum::<f64>() - count).abs() < 0.5, "{query} is not {count}");
        }
        let query = format!("query_range?{}&start={}&end={end}&step={step}", increase(step), start + step);
        assert!(
            (promql(self.node, &query).iter().sum::<f64>() - count).abs() < 0.5,
            "{query} does not add up to {count}"
        );
    }
}

#[test]
fn all_queries_agree_with_the_raw_events() {
    let seed = std::env::var("SEED").map_or(1, |seed| seed.parse().unwrap());
    let (mut random, nodes) = (Random(seed), single(&[]));
    let node = &nodes.nodes[0];
    node.wait_for_breakdowns();
    let objective = json!({"prefix": "shop-", "objective": 99, "below_ms": LIMIT_MS}).to_string();
    let set =
        request(&node.http, "PUT", "/v1/objectives", &[("content-type", "application/json")], objective.as_bytes());
    assert_eq!(set.unwrap().status, 200);

    // The clocks change on the first three days, and a month ends on the second. Only the last one has minutes.
    let days = ["2025-10-26", "2025-11-02", "2026-03-29"].map(|day| second(&format!("{day}T00:00:00Z").into()));
    let days = [days[0], days[1], days[2], (Timestamp::now().as_second() / DAY - 4) * DAY];
    let events: Vec<Event> = (0..8000).map(|number| random.event(days[number % days.len()])).collect();
    let line = |Event { app, second, ms, has_failed }: &Event| {
        json!({"app_id": app, "timestamp": text(*second), "response_time_ms": ms, "error": has_failed}).to_string()
            + "\n"
    };
    for (sequence, part) in (0..).zip(events.chunks(1000)) {
        assert_eq!(
            node.post_surely("test", sequence, &part.iter().map(line).collect::<String>()).body["accepted"],
            1000
        );
    }

    let cluster = Cluster { node, events };
    for _ in 0..30 {
        let (app, zone, day) = (random.pick(&APPS), random.pick(&ZONES), random.pick(&days));
        let ends = [random.minute_near(day), random.minute_near(day)];
        let asked = ends[0].min(ends[1])..ends[0].max(ends[1]) + random.pick(&[MINUTE, HOUR, DAY]);
        let query = format!("from={}&to={}&tz={zone}", text(asked.start), text(asked.end));
        println!("seed {seed}: {app} {query}");
        if day == days[3] || has_whole_hour(&asked) {
            cluster.check_totals(app, &asked, &query);
            cluster.check_steps(app, &asked, &query, zone);
        } else {
            assert_eq!(node.get(&format!("/v1/top?{query}")).unwrap().refusal(), (400, "bad_parameter"));
        }
        let hours = in_hours(&asked);
        cluster.check_promql(app, &(hours.start..hours.end + 2 * HOUR), random.pick(&[45, 90, 300, 600, HOUR]));
    }
}

fn post(node: &Node, events: &[(&str, u16)]) {
    let line = |(time, status): &(&str, u16)| {
        json!({"app_id": "shop", "timestamp": time, "response_time_ms": 500, "status": status}).to_string() + "\n"
    };
    node.wait_for_breakdowns();
    node.post_surely("test", 0, &events.iter().map(line).collect::<String>());
}

/// Returns the text of a tool's result, or of its error.
fn assistant(node: &Node, tool: &str, arguments: Value) -> String {
    let call =
        json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": {"name": tool, "arguments": arguments}});
    let answer =
        request(&node.http, "POST", "/mcp", &[("content-type", "application/json")], call.to_string().as_bytes());
    answer.unwrap().body["result"]["content"][0]["text"].as_str().unwrap().to_owned()
}

#[test]
fn a_day_in_india_is_exact_and_an_old_half_hour_names_its_hour() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    let midnight = (Timestamp::now().as_second() / DAY - 2) * DAY - 330 * MINUTE;
    let day = &text(midnight + DAY)[..10];
    let early = text(midnight + 15 * MINUTE);
    post(
        node,
        &[vec![(early.as_str(), 200); 100], vec![("2025-12-25T10:20:00Z", 200), ("2025-12-25T18:45:00Z", 200)]]
            .concat(),
    );

    for flags in ["--step day --last 5d".to_owned(), format!("--date {day}"), format!("--date {day} --hour 0")] {
        let csv = node.run(0, &format!("query shop --tz Asia/Kolkata -o csv {flags}"));
        let [_, row] = csv.lines().collect::<Vec<_>>()[..] else { panic!("{flags}: {csv}") };
        assert!(row.contains("T18:30:00Z,100,") || row.contains("T19:30:00Z,100,"), "{flags}: {csv}");
        assert!(row.ends_with(day), "{flags}: {csv}");
    }
    let told = assistant(node, "statistics", json!({"app": "shop", "date": day, "tz": "Asia/Kolkata", "step": "hour"}));
    assert!(told.contains(&format!("{},100,", text(midnight))), "{told}");
    let table = node.run(0, "query shop --tz Asia/Kolkata --step day --from 2025-12-25 --to 2025-12-27 -o table");
    assert!(table.contains("\n2025-12-25 00:30 to 12-26 00:30 "), "{table}");

    let (from, to) = ("2025-12-25T10:15", "2025-12-25T10:45");
    let nearest = "the nearest possible range is from 2025-12-25T10:00:00Z to 2025-12-25T11:00:00Z";
    for command in ["query shop", "query shop --step total", "top", "export", "labels shop", "calls shop", "slo list"] {
        let range = ["--from", from, "--to", to, "--server", &node.http];
        let ran = hourmark(&command.split(' ').chain(range).collect::<Vec<_>>());
        let told = String::from_utf8_lossy(&ran.stderr);
        assert!(ran.status.code() == Some(2) && told.contains(nearest), "{command}: {ran:?}");
    }
    for tool in ["statistics", "rank"] {
        let told = assistant(node, tool, json!({"app": "shop", "from": from, "to": to}));
        assert!(told.contains(nearest), "{tool}: {told}");
    }
}

#[test]
fn an_old_day_in_india_names_the_range_that_includes_its_first_hour() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    post(node, &[("2025-12-17T18:35:00Z", 200), ("2025-12-17T18:10:00Z", 200)]);
    let advice = "to include that hour, use the range from 2025-12-17T18:00:00Z to 2025-12-18T19:00:00Z";
    let hint = "events in the hours from 2025-12-17 23:30 to 2025-12-18 00:30";
    for command in ["query shop", "query shop --step day", "query shop --step total", "top"] {
        let range = ["--date", "2025-12-18", "--tz", "Asia/Kolkata", "--server", &node.http];
        let ran = hourmark(&command.split(' ').chain(range).collect::<Vec<_>>());
        let told = String::from_utf8_lossy(&ran.stderr);
        assert!(ran.status.code() == Some(3) && told.contains(advice), "{command}: {ran:?}");
        assert!(command == "top" || (told.contains(hint) && !told.contains("no events")), "{command}: {told}");
    }
    let day = json!({"app": "shop", "date": "2025-12-18", "tz": "Asia/Kolkata"});
    let by_hour = json!({"app": "shop", "date": "2025-12-18", "tz": "Asia/Kolkata", "step": "hour"});
    for (tool, arguments) in [("statistics", day.clone()), ("statistics", by_hour), ("rank", day)] {
        let told = assistant(node, tool, arguments);
        assert!(
            told.contains(advice) && !told.contains("no events") && !told.contains("No requests"),
            "{tool}: {told}"
        );
    }
}

#[test]
fn a_method_is_a_label_only_if_events_have_it() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let line = |app: &str, labels: Value| {
        let time = "2026-11-10T20:15:00Z";
        json!({"app_id": app, "timestamp": time, "response_time_ms": 1, "route": "POST /pay", "labels": labels})
            .to_string()
    };
    node.post_surely("test", 0, &[line("plain", json!({})), line("labeled", json!({"method": "POST"}))].join("\n"));
    for (metric, app, is_wrong) in
        [("route_requests", "plain", true), ("requests", "plain", true), ("requests", "labeled", false)]
    {
        let selector = format!("hourmark_{metric}_total%7Bapp_id='{app}',method='POST'%7D");
        let response = node.query(&format!("/api/v1/query?query=increase({selector}[1h])&time=2026-11-10T21:00:00Z"));
        assert_eq!(response["warnings"].to_string().contains("begins with its method"), is_wrong, "{response}");
    }
}

#[test]
fn a_day_in_grafana_has_its_own_requests_and_its_bars_add_up() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    let before = [("2026-11-09T23:10:00Z", 500), ("2026-11-09T23:59:30Z", 500)];
    let day = [
        ("2026-11-10T08:00:00Z", 500),
        ("2026-11-10T12:00:00Z", 200),
        ("2026-11-10T23:30:00Z", 200),
        ("2026-11-10T23:59:30Z", 200),
    ];
    post(node, &[&before[..], &day].concat());
    for (range, time) in [("86400s", "23:59:59.999"), ("86399s", "23:59:59")] {
        let query = format!(
            "query?query=sum%20by(outcome)(increase(hourmark_requests_total[{range}]))&time=2026-11-10T{time}Z"
        );
        assert_eq!(promql(node, &query), [1.0, 3.0]);
    }
    for step in [300, 600] {
        let week = format!("start=2026-11-05T00:00:00Z&end=2026-11-12T00:00:00Z&step={step}");
        let bars = promql(node, &format!("query_range?query=sum(increase(hourmark_requests_total[{step}s]))&{week}"));
        assert_eq!(bars.into_iter().filter(|bar| *bar > 0.0).collect::<Vec<_>>(), [2.0, 1.0, 1.0, 2.0]);
    }
}

#[test]
fn csv_names_the_local_day_and_its_times_can_be_asked_for() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    post(node, &[("2026-11-10T00:30:00+01:00", 200), ("2026-11-11T12:00:00+01:00", 500)]);
    for command in ["export", "query shop -o csv"] {
        let csv = node.run(0, &format!("{command} --from 2026-11-10 --to 2026-11-12 --step day --tz Europe/Berlin"));
        let days: Vec<&str> = csv.lines().map(|line| line.rsplit(',').next().unwrap()).collect();
        assert_eq!(days, ["day", "2026-11-10", "2026-11-11"], "{csv}");
    }

    let ask =
        |from, to| hourmark(&["query", "shop", "--step", "total", "--from", from, "--to", to, "--server", &node.http]);
    let total: Value = serde_json::from_slice(&ask("2026-11-09 23:00:00", "2026-11-10 23:00:00").stdout).unwrap();
    assert_eq!(total["count"], 1);
    assert!(String::from_utf8_lossy(&ask("2026-11-10", "2026-11-10T00").stderr).contains("the range is empty"));
}
