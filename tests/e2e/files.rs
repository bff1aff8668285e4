//! Files as people have them, through `hourmark send` and through `POST /v1/events`.

use crate::support::{Node, binary, event, hourmark, request, single};
use serde_json::Value;
use std::path::Path;
use std::process::Command;

const QUICK: [&str; 4] = ["--checkpoint-interval", "100ms", "--max-future", "off"];

/// Runs a command against a node. Returns its exit code and stderr.
fn run(node: &Node, arguments: &[&str]) -> (i32, String) {
    let ran = hourmark(&[arguments, &["--server", &node.http]].concat());
    (ran.status.code().unwrap(), String::from_utf8(ran.stderr).unwrap())
}

/// All that a node has, as `app hour count sum`.
fn hours(node: &Node) -> Vec<String> {
    let apps = node.get("/v1/apps").unwrap().body["apps"].as_array().unwrap().clone();
    let of_app = |app: &Value| {
        let app = app["app_id"].as_str().unwrap();
        let page = node.get(&format!("/v1/hours?app_id={}", hourmark_client::encode(app))).unwrap().body;
        let text = |hour: &Value| {
            format!(
                "{app} {} {} {}",
                &hour["hour"].as_str().unwrap()[..13],
                hour["count"],
                hour["sum_ms"].as_f64().unwrap()
            )
        };
        page["hours"].as_array().unwrap().iter().map(text).collect::<Vec<_>>()
    };
    let mut hours: Vec<_> = apps.iter().flat_map(of_app).collect();
    hours.sort();
    hours
}

fn post(node: &Node, query: &str, body: &[u8]) -> Value {
    request(&node.http, "POST", &format!("/v1/events{query}"), &[], body).unwrap().body
}

/// Sends a file twice, and takes it back; then the same over HTTP. Returns what it gave, and what `send` said.
fn both_ways(node: &Node, path: &Path, zone: Option<&str>) -> (Vec<String>, String) {
    let (file, flags) = (path.to_str().unwrap(), zone.map_or(Vec::new(), |zone| vec!["--timezone", zone]));
    let with_flags = |arguments: &[&str]| {
        let (code, told) = run(node, &[arguments, &flags].concat());
        assert_eq!(code, 0, "{arguments:?}: {told}");
        told
    };
    let told = with_flags(&["send", file]);
    assert!(with_flags(&["send", file]).contains("sent before"));
    let sent = hours(node);
    with_flags(&["erase", "--file", file, "--yes"]);
    assert_eq!(hours(node), [""; 0], "{file}");
    if !file.ends_with(".parquet") {
        let receipt =
            post(node, &zone.map_or(String::new(), |zone| format!("?timezone={zone}")), &std::fs::read(path).unwrap());
        assert_eq!((hours(node), &receipt["rejected"]), (sent.clone(), &0.into()), "{file}: {receipt}");
        assert_eq!(receipt["warnings"].is_array(), told.contains("warning: "), "{file}: {receipt}");
        with_flags(&["erase", "--file", file, "--yes"]);
    }
    (sent, told)
}

#[test]
fn what_real_tools_wrote_counts_once_and_can_be_taken_back() {
    let cluster = single(&QUICK);
    let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/formats/samples");
    let expected = std::fs::read_to_string(samples.join("expected.txt")).unwrap();
    for line in expected.lines().filter(|line| !line.starts_with('#')) {
        let &[name, zone, tool, ref hours @ ..] = &line.split(" | ").collect::<Vec<_>>()[..] else { panic!("{line}") };
        let (sent, told) = both_ways(&cluster.nodes[0], &samples.join(name), Some(zone).filter(|zone| *zone != "-"));
        assert_eq!(sent, hours, "{name}");
        assert!(told.contains(&format!("{name} as {tool} (app: ")), "{told}");
    }
}

#[test]
fn common_variants_of_input_give_the_expected_rollups() {
    let cases = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/formats/cases");
    let table = std::fs::read_to_string(cases.join("expected.txt")).unwrap();
    let lines: Vec<&str> = table.lines().filter(|line| !line.starts_with('#')).collect();
    assert!(!lines.is_empty());
    let cluster = single(&QUICK);
    for line in lines {
        let (name, hours) = line.split_once(" | ").unwrap();
        let expected: Vec<&str> = hours.split(" | ").collect();
        let (sent, told) = both_ways(&cluster.nodes[0], &cases.join(name), None);
        assert_eq!(sent, expected, "{name}");
        assert_eq!(told.contains("warning: ") && told.contains("--unit"), name.starts_with("24"), "{told}");
    }
    let node = &cluster.nodes[0];
    assert_eq!(run(node, &["send", cases.join("11-two-values.ndjson").to_str().unwrap(), "--again"]).0, 0);
    assert_eq!(node.get("/v1/apps/f11/hours/2026-12-22T20").unwrap().body["median_ms"].as_f64(), Some(15.0));
    let lost = node.get("/v1/apps/GET%20/f23/%7Bid%7D/hours/2026-12-22T20").unwrap();
    let detail = lost.body["detail"].as_str().unwrap();
    assert!(lost.status == 404 && detail.contains("%2F") && detail.contains("/v1/hours?app_id="), "{detail}");
}

#[test]
fn rejected_lines_are_written_as_they_were_mended_and_sent_alone() {
    let cluster = single(&[]);
    let (node, path) = (&cluster.nodes[0], |name: &str| cluster.directory.path().join(name).display().to_string());
    let (file, rejected) = (path("export.csv"), path("rejected.csv"));
    let header = "Dienst;Zeit;Dauer;Notiz\n";
    let bad = "b;01.03.2026 11:00;x;\"zwei\r\nZeilen\"\r\nc;01.03.2261 11:00;0,25;\r\n";
    std::fs::write(&file, format!("Bericht\n{header}a;01.03.2026 11:00;1,5;\r\n{bad}")).unwrap();
    let flags = ["--app", "Dienst", "--value", "Dauer", "--unit", "s", "--timezone", "+01:00"];
    let (code, told) = run(node, &[&["send", &file, "--rejected-lines", &rejected], &flags[..]].concat());
    assert!(
        code == 1 && told.contains("line 4: bad_response_time") && told.contains("line 6: timestamp_in_future"),
        "{told}"
    );
    assert_eq!(std::fs::read_to_string(&rejected).unwrap(), [header, bad].concat());
    let metrics = node.get("/metrics").unwrap().body;
    assert!(
        metrics.as_str().unwrap().contains("rejections_total{app_id=\"c\",reason=\"timestamp_in_future\"} 1\n"),
        "{metrics}"
    );

    std::fs::write(&rejected, [header, &bad.replace(";x;", ";2;").replace("2261", "2026")].concat()).unwrap();
    let advised =
        told.lines().find_map(|line| line.strip_prefix("  hourmark ").filter(|rest| rest.starts_with("send ")));
    let advised: Vec<&str> = advised.unwrap().split_whitespace().collect();
    assert!(hourmark(&advised).status.success(), "{told}");
    assert_eq!(hours(node), ["a 2026-03-01T10 1 1500", "b 2026-03-01T10 1 2000", "c 2026-03-01T10 1 250"]);
}

#[test]
fn of_several_files_each_counts_once_and_a_stranger_costs_one_line() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    let write = |name: &str, text: &str| {
        let path = cluster.directory.path().join(name);
        std::fs::write(&path, text).unwrap();
        path.display().to_string()
    };
    let table = write("a.csv", &format!("app,time,latency_ms\n{}", "a,2026-03-01T10:00:00Z,1\n".repeat(50)));
    let stranger = write("notes.txt", &"Dear all\n".repeat(20_000));
    let lines = write("b.ndjson", &crate::support::event("b", "2026-03-01T10:00:00Z", "2"));
    assert_eq!(run(node, &["send", &table, "--body-bytes", "20"]).0, 0);
    assert!(
        run(node, &["send", &table]).1.contains("sent before"),
        "also in other bodies, the first of which had no event"
    );
    let (code, told) = run(node, &["send", &table, &stranger, &lines, "--body-bytes", "20"]);
    assert_eq!((code, told.lines().filter(|line| line.contains("notes.txt")).count()), (1, 1), "{told}");
    assert_eq!(hours(node), ["a 2026-03-01T10 50 50", "b 2026-03-01T10 1 2"]);
}

/// Each snippet of the manual has a URL; the bodies are those that the agents' own manuals describe for these settings.
#[test]
fn the_urls_of_the_manual_take_what_agents_send() {
    let cluster = single(&[]);
    let manual = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/docs/guides/files.md")).unwrap();
    let own = r#""service":"APP","took":0.25"#;
    for (agent, media_type, body) in [
        ("Vector", "application/x-ndjson", format!(r#"{{"host":"h",{own},"source_type":"file","timestamp":"2026-03-01T10:00:00.123456789Z"}}"#)),
        ("Fluent Bit", "application/x-ndjson", format!("{{\"date\":1772359200.123456,{own}}}\n")),
        (
            "Telegraf",
            "text/plain; charset=utf-8",
            r#"{"metrics":[{"fields":{"took":0.25},"name":"tail","tags":{"host":"h","service":"APP"},"timestamp":1772359200}]}"#.to_owned(),
        ),
        ("Logstash", "application/json", format!(r#"[{{"@timestamp":"2026-03-01T10:00:00.123Z","@version":"1",{own},"host":{{"name":"h"}}}}]"#)),
    ] {
        let section = manual.split_once(&format!("## {agent}\n")).unwrap().1;
        let path = section[section.find("/v1/events?").unwrap()..].split(['"', '\n']).next().unwrap();
        let body = body.replace("APP", agent);
        let answer = request(&cluster.nodes[0].http, "POST", path, &[("content-type", media_type)], body.as_bytes()).unwrap();
        assert!(hours(&cluster.nodes[0]).contains(&format!("{agent} 2026-03-01T10 1 250")), "{answer:?}");
    }
}

#[test]
fn rejected_lines_are_read_with_what_the_whole_file_has_shown() {
    let cluster = single(&[]);
    let (node, path) = (&cluster.nodes[0], |name: &str| cluster.directory.path().join(name).display().to_string());
    let (file, rejected) = (path("export.tsv"), path("rejected.tsv"));
    std::fs::write(&file, "app\ttime\tduration_ms\na\t13/02/2026 10:00\t12,5\n\t01/03/2026 10:00\t2.500\n").unwrap();
    let (_, told) = run(node, &["send", &file, "--rejected-lines", &rejected, "--timezone", "UTC"]);
    std::fs::write(&rejected, std::fs::read_to_string(&rejected).unwrap().replace("\n\t", "\nb\t")).unwrap();
    let advised =
        told.lines().find_map(|line| line.strip_prefix("  hourmark ").filter(|rest| rest.starts_with("send ")));
    let advised: Vec<&str> = advised.unwrap().split_whitespace().collect();
    assert!(hourmark(&advised).status.success(), "{told}");
    assert_eq!(hours(node), ["a 2026-02-13T10 1 12.5", "b 2026-03-01T10 1 2500"]);
}

#[test]
fn a_file_is_sent_up_to_where_its_columns_change_and_can_be_taken_back() {
    let cluster = single(&QUICK);
    let (node, file) = (&cluster.nodes[0], cluster.directory.path().join("both.csv").display().to_string());
    let text = "app,time,duration_ms\na,2026-03-01T10:00:00Z,12\napp,time,duration_s\na,2026-03-01T10:00:00Z,2\n";
    std::fs::write(&file, text).unwrap();
    assert!(post(node, "", text.as_bytes())["detail"].as_str().unwrap().contains("the columns change at line 3"));
    let (code, told) = run(node, &["send", &file]);
    assert!(code == 1 && told.contains("the columns change at line 3") && told.contains("tail -n +3"), "{told}");
    assert_eq!(hours(node), ["a 2026-03-01T10 1 12"]);
    assert_eq!((run(node, &["erase", "--file", &file, "--yes"]).0, hours(node).len()), (0, 0));
}

#[test]
fn events_behind_a_long_text_are_reached_as_the_message_says() {
    let cluster = single(&[]);
    let (node, file) = (&cluster.nodes[0], cluster.directory.path().join("app.log").display().to_string());
    let text = format!("INFO starting, {}\n", "and so on ".repeat(100)).repeat(1100);
    std::fs::write(&file, text + &crate::support::event("a", "2026-03-01T10:00:00Z", "2")).unwrap();
    assert!(run(node, &["send", &file]).1.contains("--keep-going"));
    run(node, &["send", &file, "--keep-going"]);
    assert_eq!(hours(node), ["a 2026-03-01T10 1 2"]);
}

#[test]
fn a_body_without_the_named_field_shows_in_the_metrics() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    let body = crate::support::event("a", "2026-03-01T10:00:00Z", "2").repeat(3);
    assert_eq!(post(node, "?value=took", body.as_bytes())["code"], "unreadable_body");
    let metrics = node.get("/metrics").unwrap().body;
    assert!(metrics.as_str().unwrap().contains("reason=\"unreadable_body\"} 3\n"), "{metrics}");
}

#[test]
fn the_scope_of_a_key_comes_before_strictness_and_keeps_other_apps_out_of_the_metrics() {
    let cluster = single(&[]);
    let node = &cluster.nodes[0];
    let key = |arguments: &[&str]| {
        let ran = hourmark(&[&["key", "create"], arguments, &["--server", &node.http]].concat());
        format!("Bearer {}", String::from_utf8(ran.stdout).unwrap().trim())
    };
    let shop = key(&["shop", "--can", "write", "--apps", "cart"]);
    let bodies = |values: &[(&str, &str)]| {
        let each = |form: &dyn Fn(&str, &str) -> String| {
            values.iter().map(|(app, value)| form(app, value)).collect::<String>()
        };
        let lines = each(&|app, value| crate::support::event(app, "2026-03-01T10:00:00Z", value));
        [
            ("application/json", format!("[{}]", lines.trim().replace('\n', ","))),
            ("text/plain", lines.replace("app_id", "service")),
            ("application/x-ndjson", lines),
            ("text/csv", format!("app,time,took_ms\n{}", each(&|app, value| format!("{app},1772359200,{value}\n")))),
            (
                "text/plain",
                each(&|app, value| {
                    format!("REQUEST\t\t{app}\t1772359200005\t177235920000{}\tOK\t \n", value.replace("-1", "0"))
                }),
            ),
        ]
    };
    for (query, values, status) in [
        ("?strict=true", &[("cart", "7"), ("login", "7")][..], 403),
        ("?strict=true", &[("cart", "7"), ("login", "7"), ("cart", "-1")], 403),
        ("?strict=true", &[("cart", "7"), ("login", "-1")], 400),
        ("", &[("login", "-1")], 400),
    ] {
        for (media_type, body) in bodies(values) {
            let headers = [
                ("authorization", &shop[..]),
                ("content-type", media_type),
                ("hourmark-producer", "p"),
                ("hourmark-sequence", "1"),
            ];
            for headers in [&headers[..2], &headers[..if query.is_empty() { 2 } else { 4 }]] {
                let answer =
                    request(&node.http, "POST", &format!("/v1/events{query}"), headers, body.as_bytes()).unwrap();
                assert_eq!(answer.status, status, "{body}: {answer:?}");
            }
        }
    }
    assert_eq!(hours(node), [""; 0]);
    let metrics = node.get("/metrics").unwrap().body;
    assert!(
        metrics.as_str().unwrap().contains("reason=\"negative\"") && !metrics.as_str().unwrap().contains("login"),
        "{metrics}"
    );
}

fn archive() -> String {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/formats/cases/132-archive-with-weights.ndjson");
    std::fs::read_to_string(path).unwrap()
}

#[test]
fn an_archive_has_its_weights_without_a_flag_or_causes_a_warning() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let report = |text: &str| {
        std::fs::write(file.path(), text).unwrap();
        let ran = hourmark(&["report", file.path().to_str().unwrap(), "-o", "json"]);
        let total = serde_json::from_slice::<Value>(&ran.stdout).unwrap()["total"].clone();
        let has_warned = String::from_utf8(ran.stderr).unwrap().contains("pass --replay");
        (total["count"].as_u64().unwrap(), total["error_count"].as_u64().unwrap(), has_warned)
    };
    assert_eq!(report(&archive()), (100, 1, false));
    assert_eq!(report(&archive().replace("\":", "\": ")), (4, 1, true));
    let named = archive().replace("/items", "/items/2024");
    std::fs::write(file.path(), named).unwrap();
    let run = |arguments: &[&str]| {
        String::from_utf8(hourmark(&[arguments, &[file.path().to_str().unwrap(), "-o", "json"]].concat()).stdout)
            .unwrap()
    };
    for command in [&["report"][..], &["send", "--dry-run"]] {
        assert!(run(command).contains("GET /items/2024"), "{command:?}");
        assert!(run(&[command, &["--weight-field", "none"]].concat()).contains("GET /items/{id}"), "{command:?}");
    }
    let unweighted = archive().replace(",\"weight\":33", "").repeat(2500);
    assert_eq!(report(&(unweighted + &archive())), (10_004, 2501, true));
}

#[test]
fn an_archive_counts_once_whether_or_not_it_is_compressed_and_whichever_version_has_sent_it() {
    let cluster = single(&QUICK);
    let node = &cluster.nodes[0];
    node.wait_for_breakdowns();
    let files = |app: &str| {
        let text = archive().replace("shop", app);
        let compressed = zstd::encode_all(text.as_bytes(), 1).unwrap();
        [("ndjson", text.into_bytes()), ("zst", compressed)].map(|(ending, bytes)| {
            let path = cluster.directory.path().join(format!("{app}.{ending}"));
            std::fs::write(&path, bytes).unwrap();
            path.display().to_string()
        })
    };
    for (app, order) in [("a", [0, 1, 1]), ("b", [1, 0, 1])] {
        for file in order.map(|place| files(app)[place].clone()) {
            let (code, told) = run(node, &["send", &file]);
            assert_eq!(code, 0, "{told}");
        }
    }

    // Versions before 0.4.0 hash the compressed bytes. With `--again`, they mark that producer with an empty request.
    for (app, body) in [("c", archive().replace("shop", "c")), ("d", String::new())] {
        let [_, compressed] = files(app);
        let hashed = [std::fs::read(&compressed).unwrap(), std::env::var("USER").unwrap_or_default().into()].concat();
        node.post_surely(&format!("file-{:032x}", xxhash_rust::xxh3::xxh3_128(&hashed)), 0, &body);
        let (code, told) = run(node, &["send", &compressed]);
        assert!(code == 1 && told.contains("was not counted again"), "{told}");
    }
    assert_eq!(hours(node), ["a 2026-12-22T20 100 5840", "b 2026-12-22T20 100 5840", "c 2026-12-22T20 4 2000"]);
}

#[test]
fn a_damaged_log_gives_its_whole_lines() {
    let line = |number: usize| {
        format!(
            "192.0.2.7 - - [22/Dec/2026:20:15:03 +0000] \"GET /cart/{number} HTTP/1.1\" 200 512 \"-\" \"curl\" 0.020\n"
        )
    };
    let log: String = (0..5000).map(line).collect();
    let gzip = |bytes: &[u8]| {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        std::io::Write::write_all(&mut encoder, bytes).unwrap();
        encoder.finish().unwrap()
    };
    let after_zeros = |count: usize| [&vec![0; count], log.as_bytes()].concat();
    let compressed = gzip(log.as_bytes());
    let rows = "2026-12-22T20:15:03Z,shop,20\n".repeat(4);
    let cut_table = gzip(format!("timestamp,app,duration_ms\n{}", &rows[..rows.len() - 2]).as_bytes());
    let directory = tempfile::tempdir().unwrap();
    for (name, bytes, counts, told) in [
        ("one-zero.log", after_zeros(1), 5000..=5000, ""),
        ("cut-row.csv.gz", cut_table[..cut_table.len() - 8].to_vec(), 3..=3, "is cut off"),
        ("few-zeros.log", after_zeros(100), 5000..=5000, ""),
        ("many-zeros.log.gz", gzip(&after_zeros(3 << 20)), 5000..=5000, ""),
        ("no-trailer.log.gz", compressed[..compressed.len() - 4].to_vec(), 5000..=5000, "is cut off"),
        ("half.log.gz", compressed[..compressed.len() / 2].to_vec(), 2000..=3000, "is cut off"),
        ("no-line-break.log", log.trim_end().into(), 5000..=5000, ""),
        ("cut-number.log", log[..log.len() - 3].into(), 4999..=4999, "(cut)"),
    ] {
        let path = directory.path().join(name);
        std::fs::write(&path, bytes).unwrap();
        let output = hourmark(&["report", path.to_str().unwrap(), "-o", "json"]);
        let total = serde_json::from_slice::<Value>(&output.stdout).unwrap_or_default()["total"].take();
        assert!(total["count"].as_u64().is_some_and(|count| counts.contains(&count)), "{name}: {output:?}");
        assert!(
            total["min_ms"] == 20.0 && String::from_utf8_lossy(&output.stderr).contains(told),
            "{name}: {output:?}"
        );
    }
}

#[test]
fn a_request_for_the_server_as_a_whole_is_not_taken_for_a_gateways_rule() {
    let file =
        Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/data/formats/cases/184-asterisk-is-taken-for-a-gateway.log");
    let output = hourmark(&["report", file.to_str().unwrap()]);
    assert!(output.status.success() && !format!("{output:?}").contains("gateway. "), "{output:?}");
}

/// Sends a file with only these variables. Returns the exit code, and the numbers of accepted and of duplicate events.
fn send_as(node: &Node, file: &Path, variables: &[(&str, &str)]) -> [u64; 3] {
    let mut command = Command::new(binary());
    command.env_clear().envs(variables.iter().copied()).arg("send").arg(file).args(["--server", &node.http]);
    let output = command.output().unwrap();
    let totals: Value = serde_json::from_slice(&output.stdout).unwrap();
    let code = u64::try_from(output.status.code().unwrap()).unwrap();
    [code, totals["accepted"].as_u64().unwrap(), totals["duplicate"].as_u64().unwrap()]
}

#[test]
fn a_file_counts_once_whoever_sends_it_again() {
    let cluster = single(&QUICK);
    let node = &cluster.nodes[0];
    let file = cluster.directory.path().join("events");
    let lines =
        |app, count| (1..=count).map(|took| event(app, "2026-03-01T10:15:03Z", &format!("{took}"))).collect::<String>();
    let (user, sudo) = (&[("USER", "ada")][..], &[("USER", "root"), ("SUDO_USER", "ada")][..]);
    let (other, nobody) = (&[("USER", "bob")][..], &[][..]);

    std::fs::write(&file, lines("a", 500)).unwrap();
    assert_eq!(send_as(node, &file, user), [0, 500, 0]);
    for variables in [sudo, other, nobody, user] {
        assert_eq!(send_as(node, &file, variables), [0, 0, 500], "{variables:?}");
    }
    std::fs::write(&file, lines("a", 600)).unwrap();
    assert_eq!(send_as(node, &file, &[("USER", "eve")]), [1, 0, 0]);

    // Up to 0.7.0, the producer is a hash of the file and of the user's name.
    for (app, name, senders) in [("b", "ada", [user, sudo]), ("c", "root", [user, other]), ("d", "", [nobody, nobody])]
    {
        let text = lines(app, 500);
        std::fs::write(&file, &text).unwrap();
        let hash = xxhash_rust::xxh3::xxh3_128(format!("{text}{name}").as_bytes());
        node.post_surely(&format!("file-{hash:032x}"), 0, &text);
        for variables in senders {
            assert_eq!(send_as(node, &file, variables), [0, 0, 500], "{name}: {variables:?}");
        }
    }
    assert_eq!(hours(node), ["a", "b", "c", "d"].map(|app| format!("{app} 2026-03-01T10 500 125250")));
}
