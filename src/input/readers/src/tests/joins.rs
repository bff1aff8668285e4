//! Lines that belong together: the parts of a line in a container's log, and the two lines of a request.

use super::cases::results;
use super::*;
use proptest::prelude::*;

const TIME: &str = "2026-12-22T20:15:03.000000000Z";

fn request(ms: usize, padding: usize) -> String {
    format!(r#"{{"service":"shop","path":"/cart","status":200,"duration_ms":{ms},"note":"{}"}}"#, "x".repeat(padding))
}

fn cri(stream: &str, text: &str, is_last: bool) -> String {
    format!("{TIME} {stream} {} {text}\n", if is_last { 'F' } else { 'P' })
}

fn docker(stream: &str, text: &str, is_last: bool) -> String {
    let log = serde_json::Value::from(format!("{text}{}", if is_last { "\n" } else { "" }));
    format!("{{\"log\":{log},\"stream\":\"{stream}\",\"time\":\"{TIME}\"}}\n")
}

/// Returns the totals and the routes of an input without rejected lines.
fn counted(input: &str, options: &str) -> (Vec<String>, Vec<String>) {
    let (said, found) = results(input.as_bytes(), options).unwrap();
    assert_eq!((found.rejected, &found.warnings[..]), (0, &[][..]), "{said}");
    (found.totals.into_iter().filter(|total| !total.starts_with("left out")).collect(), Vec::from_iter(found.routes))
}

proptest! {
    #[test]
    fn the_parts_of_a_line_count_once_wherever_the_reader_has_stopped(
        lines in prop::collection::vec((any::<bool>(), prop::collection::vec(0_usize..80, 0..4)), 1..8),
        order in prop::collection::vec(any::<bool>(), 40),
        lines_at_a_time in 1_usize..5,
    ) {
        let mut streams = [Vec::new(), Vec::new()];
        for (ms, (is_stderr, cuts)) in lines.iter().enumerate() {
            let (line, stream) = (request(ms, 0), if *is_stderr { "stderr" } else { "stdout" });
            let mut rest = line.as_str();
            for cut in cuts {
                let part;
                (part, rest) = rest.split_at(rest.len().min(*cut));
                streams[usize::from(*is_stderr)].push(cri(stream, part, false));
            }
            streams[usize::from(*is_stderr)].push(cri(stream, rest, true));
        }
        let mut streams = streams.map(Vec::into_iter);
        let mut records = Vec::from_iter(order.iter().filter_map(|is_stderr| streams[usize::from(*is_stderr)].next()));
        records.extend(streams.into_iter().flatten());

        let input = records.concat();
        let mut found = events(&input, "");
        found.sort();
        prop_assert_eq!(found, Vec::from_iter((0..lines.len()).map(|ms| format!("shop 2026-12-22T20:15:03.000Z {ms}"))));

        let plan = all_options("").recognise(input.as_bytes(), true).unwrap();
        let (mut whole, mut resumed, mut saved) = (Vec::new(), Vec::new(), serde_json::to_vec(&Unfinished::default()).unwrap());
        plan.lines(input.as_bytes()).read_to_end(&mut whole).unwrap();
        for text in records.chunks(lines_at_a_time).map(<[String]>::concat) {
            let mut unfinished = serde_json::from_slice(&saved).unwrap();
            resumed.extend_from_slice(&plan.layout.join(text.as_bytes(), &mut unfinished));
            saved = serde_json::to_vec(&unfinished).unwrap();
        }
        prop_assert_eq!(whole.iter().filter(|byte| **byte == b'\n').count(), records.len());
        prop_assert_eq!(whole, resumed);
    }
}

#[test]
fn long_lines_are_joined_up_to_the_limit_and_an_unfinished_one_is_rejected() {
    for record in [cri, docker] {
        let split = |line: String| {
            let parts = Vec::from_iter(line.as_bytes().chunks(16 << 10).map(|part| str::from_utf8(part).unwrap()));
            let record = |(at, part): (usize, &&str)| {
                record("stdout", part, at + 1 == parts.len()) + &record("stderr", "a", true)
            };
            String::from_iter(parts.iter().enumerate().map(record))
        };
        let unfinished = record("stdout", &request(4, 20_000)[..16 << 10], false);
        let outcome = read(
            [split(request(1, 40_000)), split(request(2, 2 << 20)), split(request(3, 0)), unfinished].concat(),
            "",
        );
        assert_eq!(outcome.events, ["shop 2026-12-22T20:15:03.000Z 1", "shop 2026-12-22T20:15:03.000Z 3"]);
        assert_eq!(outcome.rejected.len(), 2);
        assert!(
            outcome.rejected.iter().all(|why| why.contains("the container runtime has split")),
            "{:?}",
            outcome.rejected
        );
    }
}

#[test]
fn the_two_lines_of_a_request_are_joined_in_any_wrapper() {
    let rails = [
        r#"[a1b2c3d4] Started GET "/cart/7?q=\"a,b\"" for 198.51.100.7 at 2026-12-22 20:15:03 +0000"#,
        r#"[a1b2c3d5] [198.51.100.7] Started POST "/orders/a,b\c" for 198.51.100.7 at 2026-12-22 20:15:03 +0000"#,
        "[a1b2c3d5] [198.51.100.7] Processing by OrdersController#create as HTML",
        "[a1b2c3d5] [198.51.100.7] Completed 500 Internal Server Error in 30ms (Views: 1.2ms)",
        "[a1b2c3d4] Completed 200 OK in 20ms (Views: 1.2ms | Allocations: 1859)",
    ];
    let phoenix = [
        "20:15:03.100 request_id=F5mNDJuUoqQA-Ah [info] GET /cart/7",
        r"20:15:03.100 request_id=F5mNDJuUoqQA_Bh remote_ip=198.51.100.7 [info] POST /orders/a,b\c",
        "20:15:03.100 [info] Sent 200 in 9ms to the subscribers",
        "20:15:03.130 request_id=F5mNDJuUoqQA_Bh remote_ip=198.51.100.7 [info] Chunked 500 in 30ms",
        "20:15:03.120 request_id=F5mNDJuUoqQA-Ah [info] Sent 200 in 20000µs",
    ];
    let wrappers: [fn(&str) -> String; 4] = [
        |line| format!("{TIME} {line}\n"),
        |line| docker("stdout", line, true),
        |line| cri("stdout", &line[..20], false) + &cri("stdout", &line[20..], true),
        |line| format!("{{\"timestamp\":\"{TIME}\",\"message\":{}}}\n", serde_json::Value::from(line)),
    ];
    for (lines, wrap) in [rails, phoenix].into_iter().flat_map(|lines| wrappers.map(|wrap| (lines, wrap))) {
        let input = lines.map(wrap).concat();
        let (totals, routes) = counted(&input, "");
        assert_eq!(totals, ["/cart 1 0 20 20", "/orders 1 1 30 30"], "{input}");
        assert_eq!(routes, ["GET /cart/{id}", "POST /orders/a%2Cb%5Cc"], "{input}");
        assert_eq!(counted(&input, "exclude=/cart*").0, ["/orders 1 1 30 30"]);
    }
}

#[test]
fn a_request_gets_no_route_unless_its_id_or_its_order_proves_it() {
    let lines = [
        "[a1b2c3d0] Completed 200 OK in 1ms",
        "[12] Started GET \"/short-tag\"",
        "[12] Completed 200 OK in 2ms",
        "[web-1-production] Started GET \"/one\"",
        "[web-1-production] Started GET \"/other\"",
        "[web-1-production] Completed 200 OK in 4ms",
        "[web-1-production] Completed 200 OK in 8ms",
        "[web-1-production] Started GET \"/alone\"",
        "[web-1-production] Completed 200 OK in 16ms",
    ];
    let input = lines.map(|line| format!("{TIME} {line}\n")).concat();
    let (_, found) = results(input.as_bytes(), "").unwrap();
    assert_eq!(found.totals[..3], ["- 3 0 13 8", "/alone 1 0 16 16", "/short-tag 1 0 2 2"]);
    assert!(found.warnings[0].starts_with("some requests count without a route"), "{:?}", found.warnings);
}

proptest! {
    /// Each request has a route of its own, which its duration identifies.
    #[test]
    fn a_request_without_an_id_never_gets_the_route_of_another(
        turns in prop::collection::vec(0_usize..3, 30..90),
        is_reversed in any::<bool>(),
    ) {
        let (mut lines, mut threads, mut started, mut completed) = (Vec::new(), [(0, 0); 3], 0, 0);
        for (second, thread) in [0; 3].into_iter().chain(turns).enumerate() {
            let (request, phase) = &mut threads[thread];
            if *phase == 0 {
                started += 1;
                *request = started;
            }
            let time = format!("2026-12-22 20:15:{:02} +0000", second / 4);
            let has_route = *request % 5 != 0;
            lines.push(match *phase {
                0 => format!("Started GET \"/r{request}\" for ::1 at {time}\n"),
                1 if !has_route => format!("ActionController::RoutingError (No route matches [GET] \"/r{request}\"):\n"),
                1 => "Processing by ItemsController#show as HTML\n".to_owned(),
                _ => format!("Completed 200 OK in {request}ms\n"),
            });
            completed += usize::from(*phase == 2);
            *phase = if *phase == 1 && !has_route { 0 } else { (*phase + 1) % 3 };
        }
        if is_reversed {
            lines.truncate(lines.iter().rposition(|line| line.starts_with("Completed")).unwrap() + 1);
            lines.reverse();
        }
        let found = events(lines.iter().map(|line| format!("{TIME} {line}")).collect::<String>(), "");
        prop_assert_eq!(found.len(), completed);
        for event in &found {
            let [app, _, ms] = Vec::from_iter(event.split(' '))[..] else { panic!("{event}") };
            prop_assert!(app == "-" || app == format!("/r{ms}"), "{event} in {lines:?}");
        }
        prop_assert!(is_reversed || found[0].starts_with("/r1 "));
    }
}

#[test]
fn an_unclear_request_has_the_time_of_the_last_start() {
    let start =
        |path: &str, second: u32| format!("Started GET \"{path}\" for ::1 at 2026-12-22 20:15:0{second} +0000\n");
    let end = |ms: u32| format!("Completed 200 OK in {ms}ms\n");
    let outcome = read([start("/a", 1), start("/b", 2), end(1), end(2), start("/c", 3), end(3)].concat(), "");
    let event = |app: &str, second: u32, ms: u32| format!("{app} 2026-12-22T20:15:0{second}.000Z {ms}");
    assert_eq!(outcome.events, [event("-", 2, 1), event("-", 2, 2), event("/c", 3, 3)]);
    assert!(outcome.warnings.iter().any(|warning| warning.contains("config.log_tags")), "{:?}", outcome.warnings);
}

#[test]
fn the_parameters_assets_and_sockets_in_a_log_of_rails_cost_no_request() {
    let start = |path: &str| format!("Started GET \"{path}\" for ::1 at 2026-12-22 20:15:03 +0000\n");
    for parameters in [r#"{"id"=>"7"}"#, r#"{"id" => "7"}"#] {
        let rest = format!(
            "Processing by ItemsController#show as HTML\n  Parameters: {parameters}\nCompleted 200 OK in 20ms\n"
        );
        let input = [start("/cable"), start("/assets/app.css"), start("/items/7"), rest].concat().repeat(2);
        assert_events(&input, "", &["/items 2026-12-22T20:15:03.000Z 20"; 2]);
    }
}

#[test]
fn an_object_of_nestjs_gets_the_time_in_its_prefix() {
    let record =
        "[Nest] 12  - 12/22/2026, 8:15:03 PM     LOG [HTTP] {\n  \"service\": \"shop\",\n  \"durationMs\": 20\n}\n";
    assert_events(&record.repeat(2), "zone=UTC", &["shop 2026-12-22T20:15:03.000Z 20"; 2]);
}

#[test]
fn an_indented_object_is_read_like_one_on_a_single_line() {
    let fields =
        "\n  \"service\": \"shop\",\n  \"path\": \"/a {b\",\n  \"tags\": [\n    {\n    }\n  ],\n  \"durationMs\": 20\n";
    for (open, close) in [(" {", "}"), ("\n{", "}"), (" \x1b[32m{\x1b[39m", "\x1b[32m}\x1b[39m +2ms")] {
        let record = format!("2026-12-22T20:15:03Z INFO done{open}{fields}{close}\n");
        assert_events(&format!("ready\n{record}{record}"), "", &["shop 2026-12-22T20:15:03.000Z 20"; 2]);
        let outcome = read(format!("{record}2026-12-22T20:15:03Z INFO done{open}{fields}{record}"), "");
        assert_eq!((outcome.events.len(), outcome.rejected.len()), (2, 1), "{outcome:?}");
    }
}

#[test]
fn a_request_without_any_other_time_has_that_of_its_first_line() {
    let lines = [
        r#"[shop-web-01] [a1b2c3d3] Started GET "/favicon.ico" for ::1 at 2026-12-22 21:15:00 +0100"#,
        r#"[shop-web-01] [a1b2c3d4] Started GET "/cart?request_id=7" for ::1 at 2026-12-22 21:15:01 +0100"#,
        "[shop-web-01] [a1b2c3d4] Completed 200 OK in 20ms (ActiveRecord: 0.4ms (1 query, 0 cached) | GC: 0.0ms)",
    ];
    for (prefix, second) in [("", 1), ("web-1  | ", 1), (&format!("{TIME} "), 3), (&format!("{TIME} stdout F "), 3)] {
        let input = lines.map(|line| format!("{prefix}{line}\n")).concat();
        assert_eq!(events(&input, ""), [format!("/cart 2026-12-22T20:15:0{second}.000Z 20")], "{input}");
    }
    let rows = lines.map(|line| format!("1797970503000,\"{}\"\n", line.replace('"', "\"\""))).concat();
    assert_eq!(events(format!("timestamp,message\n{rows}"), ""), ["/cart 2026-12-22T20:15:03.000Z 20"]);
    assert_unread("20:15:03.120 request_id=F5mNDJuUoqQA [info] Sent 200 in 20ms\n", "", &["no date", "--timestamps"]);
}
