//! Comparisons of apps that are counted from histograms: the gate of a deploy, and the verdicts in each interface.

use crate::support::{Node, eventually, hourmark, request, single};
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Prometheus's default buckets, in seconds.
const BOUNDS: [f64; 11] = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

/// Exponential buckets of this scale are 9% wide.
const SCALE: i32 = 3;

/// How long each version runs.
const MINUTES: u64 = 10;

/// The requests of a route in a minute. A canary gets a fifth of them.
const REQUESTS: u64 = 50;

const GATES: [&str; 2] = ["p95>+20%", "route:p95>+20%"];

/// The versions `old` and `new` of an app, whose response times are log-normal.
#[derive(Debug, Clone, Copy)]
struct Deploy {
    seed: u64,
    is_exponential: bool,
    routes: u64,
    /// Whether `new` runs beside `old`. Its smaller points get other values within the same buckets.
    is_canary: bool,
    slowdown: f64,
}

/// A node that counts all apps of [`Deploy`] from histograms.
struct Scene<'a> {
    node: &'a Node,
    /// The minute in which `old` starts, since the Unix epoch.
    start: u64,
}

impl Deploy {
    /// Returns a deploy of one of four shapes.
    fn new(seed: u64, is_exponential: bool, slowdown: f64) -> Deploy {
        Deploy { seed, is_exponential, routes: 1 + seed % 2 * 2, is_canary: seed % 4 >= 2, slowdown }
    }

    fn app(self) -> String {
        format!("{}-{}-{}", if self.is_exponential { "fine" } else { "coarse" }, self.seed, self.slowdown)
    }

    fn export(self, start: u64) -> Value {
        let mut drawn = 0_u64;
        let mut uniform = || {
            drawn += 1;
            ((xxh3_64_with_seed(&drawn.to_le_bytes(), self.seed) >> 11) as f64 + 0.5) / 53_f64.exp2()
        };
        // From 20 to 400 ms, so that the percentiles fall anywhere within their buckets.
        let medians: Vec<f64> = (0..self.routes).map(|_| 0.02 * 20_f64.powf(uniform())).collect();
        let (new_start, new_requests) =
            if self.is_canary { (start, REQUESTS / 5) } else { (start + MINUTES, REQUESTS) };
        let versions = [("old", start, REQUESTS, 1.0), ("new", new_start, new_requests, self.slowdown)];
        let resources = versions.map(|(version, start, requests, factor)| {
            let mut points = Vec::new();
            for minute in start..start + MINUTES {
                for (route, median) in medians.iter().enumerate() {
                    let mut normal = || (-2.0 * uniform().ln()).sqrt() * (std::f64::consts::TAU * uniform()).cos();
                    let times: Vec<f64> = (0..requests).map(|_| factor * median * (0.5 * normal()).exp()).collect();
                    points.push(self.point(minute, route, &times));
                }
            }
            let mut metric = json!({"name": "http.server.request.duration", "unit": "s"});
            let kind = if self.is_exponential { "exponentialHistogram" } else { "histogram" };
            metric[kind] = json!({"aggregationTemporality": 1, "dataPoints": points});
            let names = [attribute("service.name", &self.app()), attribute("service.version", version)];
            json!({"resource": {"attributes": names}, "scopeMetrics": [{"metrics": [metric]}]})
        });
        json!({"resourceMetrics": resources})
    }

    fn point(self, minute: u64, route: usize, times: &[f64]) -> Value {
        let [start, end] = [minute, minute + 1].map(|minute| (minute * 60_000_000_000).to_string());
        let mut point = json!({"startTimeUnixNano": start, "timeUnixNano": end, "count": times.len(),
            "sum": times.iter().sum::<f64>(), "attributes": [attribute("http.route", &format!("/{route}"))]});
        let bucket = |time: &f64| match self.is_exponential {
            true => (time.log2() * f64::from(SCALE).exp2()).ceil() as i64 - 1,
            false => BOUNDS.partition_point(|bound| bound < time) as i64,
        };
        let buckets: Vec<i64> = times.iter().map(bucket).collect();
        let counts = |first: i64, last: i64| {
            Vec::from_iter((first..=last).map(|place| buckets.iter().filter(|bucket| **bucket == place).count()))
        };
        if self.is_exponential {
            let [first, last] = [buckets.iter().min(), buckets.iter().max()].map(|end| *end.unwrap());
            point["scale"] = json!(SCALE);
            point["positive"] = json!({"offset": first, "bucketCounts": counts(first, last)});
        } else {
            point["explicitBounds"] = json!(BOUNDS);
            point["bucketCounts"] = json!(counts(0, BOUNDS.len() as i64));
        }
        point
    }
}

fn attribute(key: &str, value: &str) -> Value {
    json!({"key": key, "value": {"stringValue": value}})
}

impl Scene<'_> {
    fn new(node: &Node) -> Scene<'_> {
        let scene = Scene { node, start: (jiff::Timestamp::now().as_second().cast_unsigned() / 3600 - 1) * 60 };
        node.wait_for_breakdowns();
        node.run(0, &format!("otlp histograms --app coarse-*,fine-* --from {}", scene.time(0)));
        scene
    }

    fn time(&self, minutes: u64) -> jiff::Timestamp {
        jiff::Timestamp::from_second(((self.start + minutes) * 60).cast_signed()).unwrap()
    }

    fn post(&self, path: &str, body: &Value) -> Value {
        let headers = [("Content-Type", "application/json")];
        let post = || request(&self.node.http, "POST", path, &headers, body.to_string().as_bytes());
        let answer = eventually(path, || post().filter(|answer| answer.status != 503));
        assert_eq!(answer.status, 200, "{}", answer.body);
        answer.body
    }

    fn send(&self, deploy: Deploy) {
        let response = self.post("/v1/metrics", &deploy.export(self.start)).to_string();
        assert!(!response.contains("rejected"), "{response}");
    }

    /// Returns the exit code and stdout.
    fn run(&self, line: &str) -> (Option<i32>, String) {
        let output = hourmark(&line.split(' ').chain(["--server", &self.node.http]).collect::<Vec<_>>());
        (output.status.code(), String::from_utf8(output.stdout).unwrap())
    }

    fn compare(&self, deploy: Deploy, flags: &str) -> (Option<i32>, String) {
        self.run(&format!("compare {} --version new --baseline old --from {} {flags}", deploy.app(), self.time(0)))
    }

    /// Sends a deploy, and returns which of the [`GATES`] it fails.
    fn failures(&self, deploy: Deploy) -> [bool; 2] {
        self.send(deploy);
        let (code, report) = self.compare(deploy, &format!("--fail-if {} --fail-if {}", GATES[0], GATES[1]));
        let report: Value = serde_json::from_str(&report).unwrap();
        let failures = [0, 1].map(|gate| report["conditions"][gate]["failed"] == true);
        assert_eq!(code, Some(failures.contains(&true).into()), "{deploy:?}");
        failures
    }
}

#[test]
fn a_deploy_that_is_two_three_or_five_times_slower_fails_the_gate() {
    let cluster = single(&[]);
    let scene = Scene::new(&cluster.nodes[0]);
    for (seed, is_exponential) in (0..12).map(|seed| (seed, seed >= 8)) {
        for slowdown in [2.0, 3.0, 5.0] {
            let deploy = Deploy::new(seed, is_exponential, slowdown);
            assert_eq!(scene.failures(deploy), [true; 2], "{deploy:?}");
        }
    }
}

#[test]
fn at_most_5_of_100_unchanged_deploys_fail_the_gate() {
    let cluster = single(&[]);
    let scene = Scene::new(&cluster.nodes[0]);
    for is_exponential in [false, true] {
        let deploys = (0..100).map(|seed| Deploy::new(seed, is_exponential, 1.0));
        let failed: Vec<Deploy> = deploys.filter(|deploy| scene.failures(*deploy).contains(&true)).collect();
        println!("{} of 100 failed: {failed:?}", failed.len());
        assert!(failed.len() <= 5, "{failed:?}");
    }
}

#[test]
fn every_interface_calls_a_slower_deploy_worse_and_an_unchanged_one_undecided() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    let scene = Scene::new(node);
    let range = format!("from={}&to={}", scene.time(MINUTES), scene.time(2 * MINUTES));
    let flags = format!("--from {} --to {} --compare previous", scene.time(MINUTES), scene.time(2 * MINUTES));
    for (slowdown, verdict, words) in [(5.0, "worse", "p95 worse"), (1.0, "undecided_buckets", "(coarse buckets)")] {
        let deploy = Deploy::new(0, false, slowdown);
        let app = deploy.app();
        scene.send(deploy);

        let compared = node.query(&format!("/v1/compare?app_id={app}&version=new&baseline=old"));
        let summary = node.query(&format!("/v1/summary?app_id={app}&{range}&compare=previous&q=0.95"));
        let verdicts = [&compared["verdict"], &compared["total"]["verdicts"]["p95"], &summary["change"]["verdict"]];
        assert_eq!(verdicts, [verdict; 3], "{compared} {summary}");

        let (_, csv) = scene.run(&format!("top --prefix {app} {flags} -o csv"));
        assert_eq!(csv.trim_end().rsplit(',').nth(2), Some(verdict), "{csv}");

        for format in ["table", "markdown"] {
            let (code, report) = scene.compare(deploy, &format!("--fail-if {} -o {format}", GATES[0]));
            assert_eq!(code, Some((slowdown > 1.0).into()), "{report}");
            assert!(report.contains('≈') && (format == "table" || report.contains("histogram buckets")), "{report}");
        }
        for command in [format!("top --prefix {app} --by p95_change"), format!("query {app}")] {
            let (_, table) = scene.run(&format!("{command} {flags} -o table"));
            assert!(table.contains('≈') && (slowdown > 1.0 || table.contains("coarse buckets")), "{table}");
        }

        let call = json!({"name": "deploys", "arguments": {"app": app, "from": "-3h"}});
        let call = json!({"jsonrpc": "2.0", "id": 1, "method": "tools/call", "params": call});
        let text = scene.post("/mcp", &call)["result"]["content"][0]["text"].take();
        assert!(text.as_str().unwrap().contains(words), "{text}");
    }
}

#[test]
fn a_small_slowdown_fails_only_a_limit_that_the_buckets_cannot_check() {
    let cluster = single(&[]);
    let scene = Scene::new(&cluster.nodes[0]);
    for (is_exponential, gate, code) in [(false, "p95>+60%", 1), (false, "average>+60%", 0), (true, "p95>+60%", 0)] {
        let deploy = Deploy::new(0, is_exponential, 1.25);
        scene.send(deploy);
        let (found, report) = scene.compare(deploy, &format!("--fail-if {gate}"));
        assert_eq!((found, report.contains("too coarse")), (Some(code), code == 1), "{report}");
    }
}
