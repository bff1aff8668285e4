//! Access logs, and the logs of Gatling.

use super::*;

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
    assert_rejected(&outcome, &["3 invalid_row", "4 missing_response_time"]);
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
