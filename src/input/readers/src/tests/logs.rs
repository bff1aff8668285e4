//! Access logs, logfmt, LTSV, the wrappers of containers, and the logs of Gatling.

use super::*;
use hourmark_model::domain::OutcomeKind;
use proptest::prelude::*;

const COMBINED: &str =
    r#"192.0.2.7 - jo doe [22/Dec/2026:21:15:03 +0100] "GET /cart/7?q=\"a HTTP/1.1" 200 512 "-" "curl/8 (x; y)""#;

#[test]
fn the_time_taken_is_found_where_each_server_writes_it() {
    let envoy = r#"[2026-12-22T20:15:03.000Z] "GET /cart HTTP/2" 200 -"#;
    let envoy_end = r#"154 0 460 100 "192.0.2.7" "curl/8" "id" "shop.example" "192.0.2.1:80""#;
    let aws = r#"2026-12-22T20:15:03.000186Z app/shop/50dc 192.0.2.7:28 192.0.2.1:80 0.001 0.457 0.002 200 200 34 366 "GET http://shop.example:80/cart HTTP/1.1""#;
    for (line, options, app) in [
        (format!("{COMBINED} 0.460"), "", "/cart"),
        (format!("{COMBINED} \"-\" 1797970503.123 81 0.460 [up] [] 192.0.2.1:80 9 0.100, 0.300"), "app=path", "/cart/7"),
        (format!("{COMBINED} uct=\"0.001\" rt=0.460 host=shop.example"), "app=host", "shop.example"),
        (format!("shop.example:443 {COMBINED} 460000"), "app=first", "shop.example:443"),
        (format!("{COMBINED} 81 460"), "value=7 unit=ms fixed=shop", "shop"),
        (format!("{COMBINED} 17 \"shop@file\" \"http://192.0.2.1\" 460ms"), "", "shop@file"),
        (format!("{envoy} {envoy_end}"), "", "shop.example"),
        (format!("{envoy} via_upstream - \"-\" {envoy_end} outbound|80||shop"), "", "shop.example"),
        (format!("https {aws}"), "", "app/shop/50dc"),
        (aws.to_owned(), "app=path", "/cart"),
        (
            r#"Dec 22 21:15:03 lb haproxy[14]: 192.0.2.7:33 [22/Dec/2026:21:15:03.000] in shop/s1 10/0/30/69/+460 200 2750 - - ---- 1/1/1/1/0 0/0 {a b} "GET / HTTP/1.1""#.to_owned(),
            "zone=+01:00",
            "shop",
        ),
    ] {
        assert_events(&format!("{line}\n{line}\n"), options, &[format!("{app} 2026-12-22T20:15:03.000Z 460").as_str(); 2]);
    }
}

#[test]
fn a_log_that_does_not_show_its_time_taken_is_a_question() {
    assert_unread(format!("{COMBINED}\n"), "", &["no response time field", "$request_time", "%D"]);
    assert_unread(format!("{COMBINED} 81 4096\n"), "", &["no response time field", "--value"]);
    assert_unread(format!("{COMBINED} 2\n{COMBINED} 0\n"), "", &["--unit"]);
    assert_unread("192.0.2.7:33 [22/Dec/2026:21:15:03.000] in shop/s1 0/0/5 212 --\n", "", &["HAProxy", "--timezone"]);
}

#[test]
fn a_line_of_another_form_is_refused_and_no_client_decides_the_form() {
    let forged = COMBINED.replace("curl/8 (x; y)", "9.999");
    let no_request = COMBINED.replace(r#"GET /cart/7?q=\"a HTTP/1.1"#, r"\x16\x03");
    let outcome = read(format!("{forged} 0.001\n{no_request} 0.002\nrestarted\n{COMBINED}\n{COMBINED} 0.003\n"), "");
    let expected =
        ["/cart 2026-12-22T20:15:03.000Z 1", "- 2026-12-22T20:15:03.000Z 2", "/cart 2026-12-22T20:15:03.000Z 3"];
    assert_eq!(outcome.events, expected);
    assert_rejected(&outcome, &["4 missing_response_time"]);
}

#[test]
fn requests_of_gatling_are_read_in_the_lines_of_all_versions() {
    for before in ["", "7\t", "Users\t7\t"] {
        let text = format!(
            "RUN\ta.B\tb\t1797970500000\t \t3.9.5\nUSER\tUsers\tSTART\t1797970503000\n\
             REQUEST\t{before}\tHome page\t1797970503123\t1797970503243\tKO\tstatus 500\n"
        );
        assert_events(&text, "", &["Home page 2026-12-22T20:15:03.123Z 120"]);
    }
}

fn log_of(start: &str, ends: &[&str]) -> String {
    ends.iter().map(|end| format!("{start} {end}\n")).collect()
}

fn values(outcome: &Outcome) -> Vec<&str> {
    outcome.events.iter().filter_map(|event| event.rsplit(' ').next()).collect()
}

#[test]
fn a_number_that_may_be_something_else_is_a_question() {
    let common = COMBINED.split(" \"-\"").next().unwrap();
    for (start, ends) in [
        (COMBINED, &["443", "443"][..]),
        (COMBINED, &["8443", "8443"]),
        (COMBINED, &["431", "388", "2000000"]),
        (COMBINED, &["700001", "700002", "700002", "700003", "700007"]),
        (&COMBINED.replace(" 512 ", " 90000 "), &["90230"]),
        (common, &["230", "450", "1200"]),
    ] {
        assert_unread(log_of(start, ends), "", &["Apache", "Tomcat", "a port or a size", "--unit"]);
    }
    assert_eq!(values(&read(log_of(common, &["230"]), "unit=ms")), ["230"]);
    assert_unread(log_of(COMBINED, &["rt=250000"]), "", &["--unit"]);
    let several = log_of(COMBINED, &["0.001 0.250 0.252"]);
    assert_unread(&several, "", &["--value 6 for \"0.001\"", "--value 8 for \"0.252\""]);
    assert_eq!(values(&read(&several, "value=8")), ["252"]);
    assert_unread(log_of(COMBINED, &["3ms 250ms"]), "", &["--value 7 for \"250ms\""]);
}

#[test]
fn a_format_that_gains_a_word_is_not_read_as_before() {
    for (old, new, options) in [
        ("0.250", "431 0.250", ""),
        ("0.250", "0.001 0.250", ""),
        ("0.250", "250000", ""),
        ("250000", "443 250000", ""),
        ("250", "443 250", "unit=ms"),
        ("rt=0.250", "rt=250", ""),
    ] {
        let outcome = read(log_of(COMBINED, &[old, old, new, &format!("{old} \"more\"")]), options);
        assert_eq!(values(&outcome), ["250"; 3], "{new}");
        assert_rejected(&outcome, &["3 invalid_row: the line has a different format"]);
    }
}

fn with_format(format: &str, options: &str) -> Options {
    Options { log_format: Some(format.to_owned()), ..all_options(options) }
}

/// Each request as `app ms method route status`, with ` failed` if it has. Also the number of rejected lines.
fn requests_of(layout: &Layout, log: &str) -> (Vec<String>, u64) {
    let mut requests = Vec::new();
    let (rejections, _) = layout.for_each_event(log.as_bytes(), &mut |_, event| {
        let details = &event.details;
        let status = details.outcome.status().map_or(String::new(), |status| status.to_string());
        let failed = if details.outcome.kind().is_some_and(|kind| kind != OutcomeKind::Ok) { " failed" } else { "" };
        let ms = event.response_time.as_ms();
        requests.push(format!("{} {ms} {} {} {status}{failed}", event.app_id, details.method, details.route));
    });
    (requests, rejections.count)
}

/// The requests of a log in which no line is rejected.
#[track_caller]
fn requests(log: &str, options: &Options) -> Vec<String> {
    let plan = options.recognise(log.as_bytes(), true).unwrap_or_else(|error| panic!("{error}\n{log}"));
    let (requests, rejected) = requests_of(&plan.layout, log);
    assert_eq!(rejected, 0, "{log}");
    requests
}

#[test]
fn units_lists_and_punctuation_belong_to_the_response_time() {
    for (ends, options, expected) in [
        (&["12.345 ms", "260.403 ms"][..], "", &["12.345", "260.403"][..]),
        (&["12 ms \"x\"", "2 s \"x\""], "", &["12", "2000"]),
        (&["rt=12.345 ms"], "", &["12.345"]),
        (
            &["0.023", "3.001, 0.048", "0.004 : 2.095", "-, 0.001 : 0.002", "0.001"],
            "",
            &["23", "3049", "2099", "3", "1"],
        ),
        (&["\"0.023\"", "\"3.001, 0.048\""], "", &["23", "3049"]),
        (&["rt=0.023, cache=MISS", "rt=1.204, cache=HIT"], "", &["23", "1204"]),
        (&["urt=0.001, a=b", "urt=0.001, 0.002, a=b"], "value=urt unit=s", &["1", "3"]),
        (&["0.001 0.002", "0.003, 0.004 0.008"], "value=7", &["2", "8"]),
    ] {
        let outcome = read(log_of(COMBINED, ends), options);
        assert_eq!(values(&outcome), expected, "{outcome:?}");
    }
}

#[test]
fn upstream_times_are_summed_in_json_too() {
    let line = |times: &str| format!("{{\"app\":\"a\",\"time\":1797970503,\"upstream\":\"{times}\"}}\n");
    let outcome = read(["0.023", "3.001, 0.048", "- : 2.095"].map(line).concat(), "value=upstream unit=s");
    assert_eq!(values(&outcome), ["23", "3049", "2095"], "{outcome:?}");
}

#[test]
fn the_response_time_of_ltsv_is_one_that_most_lines_have() {
    let log = log_of(
        "time:1797970503\tapp:a\tua:b",
        &["\tapptime:0.001", "\tapptime:0.002", "\tapptime:0.003\treqtime:0.004"],
    );
    assert_eq!(values(&read(log, "")), ["1", "2", "3"]);
}

#[test]
fn a_layout_with_two_readings_shows_both() {
    assert_unread(log_of(COMBINED, &["12.345", "8.120", "260.403"]), "", &["--unit ms if it means 12.345 ms"]);
    assert_unread(log_of(COMBINED, &["0.023, 0.021", "0.050, 0.048"]), "", &["--value 6", "--value 7", "--log-format"]);
    let before_size = COMBINED.replace(" 512 ", " 0.120 512 ");
    assert_unread(log_of(&before_size, &["0.001"]), "", &["--value 3 for \"0.120\"", "--value 7 for \"0.001\""]);
    assert_unread(log_of(COMBINED, &["230"]), "", &["--unit us if it means 0.23 ms", "--unit ms if it means 230 ms"]);
    let express = log_of(&COMBINED.replace("192.0.2.7", "::ffff:192.0.2.7"), &["12.345", "0.812"]);
    assert_unread(express, "", &["--unit s if it means 12345 ms", "--unit ms if it means 12.345 ms"]);
}

#[test]
fn every_log_has_its_route_and_outcome() {
    let haproxy = |end: &str| format!("lb haproxy[7]: 192.0.2.1:53 [22/Dec/2026:20:15:01.143] in shop/s1 {end}");
    let aws = "https 2026-12-22T20:16:40.100000Z lb 192.0.2.1:28 - -1 -1 -1 504 - 34 366 \"GET https://a:443/b?c HTTP/1.1\" \
               \"curl\" - - arn \"Root\" \"a\" \"-\" 0 2026-12-22T20:15:40.100000Z";
    let envoy = r#"[2026-12-22T20:15:03Z] "PUT /a HTTP/2" 0 DC 1 0 5 - "-" "curl" "id" "shop" "-""#;
    let heroku = "2026-12-22T20:15:02.000001+00:00 app[web.1]: started\n2026-12-22T20:15:03.000001+00:00 heroku[router]: \
                  at=error code=H12 method=GET path=\"/a?b=c\" host=shop dyno=web.1 connect=1ms service=30000ms status=503";
    for (log, expected) in [
        (format!("{COMBINED} 0.460"), "/cart 460 GET /cart/7 200"),
        (
            format!("lb haproxy[1]: Proxy in started.\n{}", haproxy("0/0/1/-1/9 -1 0 - - SH-- \"GET /a HTTP/1.1\"")),
            "shop 9 GET /a  failed",
        ),
        (haproxy("0/0/5 512 --"), "shop 5   "),
        (aws.replace("15:40.100000Z", "15:40.099500Z"), "lb 60000.5 GET /b 504 failed"),
        (aws.to_owned(), "lb 60000 GET /b 504 failed"),
        (envoy.to_owned(), "shop 5 PUT /a 0 failed"),
        (heroku.to_owned(), "shop 30000 GET /a 503 failed"),
        (
            r#"ts=2026-12-22T20:15:03Z msg="a took=9s" app=shop path=/a took=1.5s err="no db""#.to_owned(),
            "shop 1500  /a  failed",
        ),
        (
            "host:192.0.2.7\ttime:[22/Dec/2026:21:15:03 +0100]\treq:POST /a/b HTTP/1.1\tstatus:502\treqtime:0.057"
                .to_owned(),
            "/a 57 POST /a/b 502 failed",
        ),
    ] {
        assert_eq!(requests(&log, &all_options("zone=UTC")), [expected], "{log}");
    }
}

#[test]
fn an_outbound_request_is_left_out_only_if_its_receiver_logs_too() {
    let line = |flags: &str, authority: &str, direction: &str| {
        format!(
            "[2026-12-22T20:15:03Z] \"GET / HTTP/2\" 200 {flags} via_upstream - \"-\" 0 6 14 13 \"-\" \"curl\" \"id\" \
             \"{authority}\" \"192.0.2.1:80\" {direction}|80||\n"
        )
    };
    let outbound =
        [line("-", "stock", "outbound"), line("-", "bank", "outbound"), line("UF", "stock", "outbound")].concat();
    assert_eq!(requests(&outbound, &Options::default()).len(), 3);
    let both = requests(&(outbound + &line("-", "stock", "inbound")), &Options::default());
    assert_eq!(both, ["bank 14 GET / 200", "stock 14 GET / 200", "stock 14 GET / 200"]);
}

#[test]
fn a_format_string_is_read_as_it_is_pasted() {
    let nginx = r#"$remote_addr - $remote_user [$time_local] "$request" $status $body_bytes_sent "$http_referer" "$http_user_agent""#;
    let apache = r#"%h %l %u %t \"%r\" %>s %b \"%{Referer}i\" \"%{User-Agent}i\""#;
    let tomcat = apache.replace("%>s", "%s").replace("\\\"", "&quot;");
    for (format, line, options) in [
        (format!("{nginx} $upstream_response_time $request_time"), format!("{COMBINED} 0.1, 0.2 : - 0.460"), ""),
        (
            format!("log_format main '{nginx} '\n  'u=${{upstream_response_time}}';"),
            format!("{COMBINED} u=0.400, 0.060"),
            "",
        ),
        (format!("{nginx} $a $b"), format!("{COMBINED} 1 460"), "value=$b unit=ms"),
        (format!("LogFormat \"{apache} %T/%D\" timed"), format!("{COMBINED} 0/460000"), ""),
        (format!("{apache} %{{ms}}T"), format!("{COMBINED} 460"), ""),
        (format!("<Valve prefix=\"log\" pattern=\"{tomcat} %D\" />"), format!("{COMBINED} 460"), "unit=ms"),
        (
            "%{%F %T}t.%{msec_frac}t %{%z}t %m %U%q %>s %D".to_owned(),
            "2026-12-22 21:15:03.000 +0100 GET /cart/7?a 200 460000".to_owned(),
            "",
        ),
        (
            "$msec|$request_method|$host$request_uri|$request_time|$status".to_owned(),
            "1797970503.000|GET|shop/cart/7|0.460|200".to_owned(),
            "",
        ),
    ] {
        assert_eq!(requests(&line, &with_format(&format, options)), ["/cart 460 GET /cart/7 200"], "{format}");
    }
    for (format, part) in [
        (format!("{tomcat} %D"), "--unit us if it means 0.46 ms"),
        (nginx.to_owned(), "no response time"),
        ("$msec|$request_time".to_owned(), "none of the first lines matches"),
        ("combined".to_owned(), "no variables"),
        ("$a ".repeat(65), "more than 64 variables"),
    ] {
        let error = with_format(&format, "").recognise(format!("{COMBINED} 460\n").as_bytes(), true).unwrap_err();
        assert!(error.message.contains(part), "{error}");
    }
}

#[test]
fn container_wrappers_are_removed_from_any_line_format() {
    const TIME: &str = "2026-12-22T20:15:04.325744791Z";
    let docker = |line: &str| {
        let log = serde_json::Value::from(format!("{line}\n")).to_string().replace("/c", "/\\u0063");
        format!(r#"{{"log":{log},"stream":"stdout","time":"{TIME}"}}"#)
    };
    let json = r#"{"service":"/cart","time":"2026-12-22T20:15:03Z","took_ms":460}"#.to_owned();
    let logfmt = "time=2026-12-22T20:15:03Z service=/cart took=460ms".to_owned();
    for line in [format!("{COMBINED} 0.460"), json, logfmt] {
        for wrapped in [
            docker(&line),
            format!("{TIME} stdout F {line}"),
            format!("web-1  | {line}"),
            format!("\x1b[36mweb_1  |\x1b[0m {TIME} {line}"),
            format!("[pod/web-0/nginx] {TIME} {line}"),
            format!("{TIME} {line}"),
        ] {
            assert_eq!(events(format!("{wrapped}\n{wrapped}\n"), ""), ["/cart 2026-12-22T20:15:03.000Z 460"; 2]);
        }
    }
    let outcome = read(format!("{TIME} stdout F {COMBINED} 0.460\n{TIME} stdout P {COMBINED} 0.4\n"), "");
    assert_rejected(&outcome, &["2 invalid_row: the container runtime has split"]);
}

#[test]
fn tables_are_not_taken_for_logs_or_wrappers() {
    for table in [
        "app | time | took_ms\nweb-1 | 2026-12-22T20:15:03Z | 460\n",
        "app,time,took_ms,note\nweb-1,2026-12-22T20:15:03Z,460,a b=1 c=2 d=3\n",
        "time\tapp\ttook_ms\n2026-12-22T20:15:03.000000000Z\tweb-1\t460\n",
    ] {
        assert_eq!(events(table, ""), ["web-1 2026-12-22T20:15:03.000Z 460"]);
    }
}

const NGINX_FORMAT: &str =
    r#"$remote_addr - $remote_user [$time_local] "$request" $status $size "$referer" "$agent" $upstream_response_time"#;

/// The reference parser for [`NGINX_FORMAT`]. It returns a request as [`requests_of`] shows it.
fn reference(line: &str) -> String {
    // The even pieces are outside of quotes.
    let mut pieces = vec![String::new()];
    let mut is_escaped = false;
    for letter in line.split_once("] ").unwrap().1.chars() {
        match letter {
            '"' if !is_escaped => pieces.push(String::new()),
            _ => pieces.last_mut().unwrap().push(letter),
        }
        is_escaped = letter == '\\' && !is_escaped;
    }
    let (method, path) = match pieces[1].split(' ').collect::<Vec<_>>()[..] {
        [method, target, ..] if !method.is_empty() && method.chars().all(|letter| letter.is_ascii_uppercase()) => {
            (method, target.split(['?', '#']).next().unwrap())
        }
        _ => ("", ""),
    };
    let app = path.split('/').nth(1).map_or("-".to_owned(), |segment| format!("/{segment}"));
    let status: u16 = pieces[2].split_whitespace().next().unwrap().parse().unwrap();
    let ms: u64 = pieces[6].split([' ', ',', ':']).filter_map(|time| time.replace('.', "").parse::<u64>().ok()).sum();
    format!("{app} {ms} {method} {path} {status}{}", if status >= 500 { " failed" } else { "" })
}

fn nginx_line() -> impl Strategy<Value = String> {
    const HEADER: &str = r#"-|([a-z0-9 .,:=\[\]{]|\\"|\\\\){0,40}"#;
    let client = r"(192\.0\.2\.7|2001:db8::1|\[::1\]:80|192\.0\.2\.7, 2001:db8::1) - (-|jo|jo van doe)";
    let request = r#"(GET|POST) (/([a-z0-9]|\\"|\\\\){0,9}){1,3}(\?[a-z=/]{0,9})? HTTP/1\.1|-?|(\\x16|[a-z ]){1,9}"#;
    let times = r"[0-9]\.[0-9]{3}((, | : )(-|[0-9]\.[0-9]{3})){0,2}";
    (client, request, 200..600_u16, HEADER, HEADER, times).prop_map(
        |(client, request, status, referer, agent, times)| {
            format!(r#"{client} [22/Dec/2026:21:15:03 +0100] "{request}" {status} 5 "{referer}" "{agent}" {times}"#)
        },
    )
}

fn layout_of(log: &str, options: &Options) -> Layout {
    options.recognise(log.as_bytes(), true).unwrap().layout
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn the_fast_splitters_agree_with_the_reference(lines in prop::collection::vec(nginx_line(), 8)) {
        let expected: Vec<String> = lines.iter().map(|line| reference(line)).collect();
        for options in [Options::default(), with_format(NGINX_FORMAT, "")] {
            let layout = layout_of(&format!("{COMBINED} 0.460\n"), &options);
            prop_assert_eq!(requests_of(&layout, &lines.join("\n")), (expected.clone(), 0));
        }
    }

    #[test]
    fn damaged_lines_and_formats_do_not_panic(
        line in nginx_line(),
        noise in r#"[\[\]"\\ \t,:={}$%a1é-]{0,8}"#,
        cut in any::<prop::sample::Index>(),
    ) {
        let damage = |text: &str| format!("{}{noise}", &text[..cut.index(text.len())]);
        let docker = format!(r#"{{"log":{},"stream":"stdout"}}"#, serde_json::Value::from(line.as_str()));
        for good in [line.as_str(), docker.as_str(), "ts=2026-12-22T20:15:03Z app=a took=1s", "time:1797970503\tapp:a\ttook:1s"] {
            let log = format!("{good}\n{good}\n{}\n", damage(good));
            for options in [Options::default(), with_format(NGINX_FORMAT, ""), with_format(&damage(NGINX_FORMAT), "")] {
                if let Ok(plan) = options.recognise(log.as_bytes(), true) {
                    plan.layout.encode(log.as_bytes());
                }
            }
        }
    }
}

/// A splitter that searched the rest of the line for each of these pieces would take 10^10 steps.
#[test]
fn long_lines_of_separators_take_linear_time() {
    let access = format!("{COMBINED} 0.460\n");
    let layouts = [
        layout_of(&access, &Options::default()),
        layout_of(&access, &with_format(NGINX_FORMAT, "")),
        layout_of("ts=2026-12-22T20:15:03Z app=a took=1s\n", &Options::default()),
    ];
    for piece in [" [1", "a=[1 ", "\\\"", "1, "] {
        let line = piece.repeat(100_000);
        assert!(layouts.iter().all(|layout| layout.encode(line.as_bytes()).events == 0));
    }
}

#[test]
fn a_log_with_a_comma_in_its_times_is_not_called_a_table() {
    for start in ["2026-12-22 20:15:03,123 INFO", "[2026-12-22 20:15:03,123]", "INFO 2026-12-22 20:15:03,123 a, b"] {
        let log = format!("{start} GET /cart 200 12.5\n").repeat(3);
        assert_unread(&log, "", &["text in an unknown format", "--log-format"]);
    }
    assert_unread("2026-12-22 20:15:03,123,cart\n".repeat(3), "", &["CSV", "no header"]);
}
