//! `hourmark send` with input that goes on: a pipe, and a log that is followed.

use crate::support::{Node, Nodes, binary, event, eventually, hourmark, request, single};
use std::fs::{self, File};
use std::io::Write as _;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

const T: &str = "2026-03-01T10:00:00Z";
const HEADER: &str = "app,time,latency_ms\n";

/// A process of `send`, which is killed when dropped.
struct Send(Child, PathBuf);

impl Send {
    fn start(cluster: &Nodes, arguments: &[&str]) -> Send {
        let (mut command, told) = (Command::new(binary()), cluster.directory.path().join("told"));
        command
            .arg("send")
            .args(arguments)
            .args(["--server", &cluster.nodes[0].http])
            .current_dir(cluster.directory.path());
        Send(
            command.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(File::create(&told).unwrap()).spawn().unwrap(),
            told,
        )
    }

    fn following(cluster: &Nodes) -> Send {
        Send::start(cluster, &["--follow", "app.log", "--state", "state"])
    }

    fn write(&mut self, text: &str) {
        self.0.stdin.as_mut().unwrap().write_all(text.as_bytes()).unwrap();
    }

    fn told(&self) -> String {
        fs::read_to_string(&self.1).unwrap()
    }

    fn interrupt(mut self) -> (Option<i32>, String) {
        assert!(Command::new("kill").args(["-INT", &self.0.id().to_string()]).status().unwrap().success());
        (eventually("its end", || self.0.try_wait().unwrap()).code(), self.told())
    }
}

impl Drop for Send {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Rows whose response times are their numbers, so that a sum tells a lost row with a doubled one from neither.
fn rows(numbers: Range<u64>) -> String {
    numbers.map(|number| format!("a,{T},{number}\n")).collect()
}

fn append(path: &Path, text: &str) {
    File::options().create(true).append(true).open(path).unwrap().write_all(text.as_bytes()).unwrap();
}

/// Waits until the rows below `end` have counted, and checks that each has once.
#[track_caller]
fn counted(node: &Node, end: u64) {
    let hour = eventually(&format!("{end} events"), || {
        Some(node.get("/v1/apps/a/hours/2026-03-01T10")?.body).filter(|hour| hour["count"].as_u64() >= Some(end))
    });
    assert_eq!((hour["count"].as_u64(), hour["sum_ms"].as_f64()), (Some(end), Some((0..end).sum::<u64>() as f64)));
}

#[test]
fn lines_of_an_open_pipe_count_and_an_interruption_loses_none_that_is_whole() {
    let cluster = single(&[]);
    let mut send = Send::start(&cluster, &[]);
    send.write(&[HEADER, &rows(0..2)].concat());
    counted(&cluster.nodes[0], 2);
    send.write(&format!("{}a,{T},12", rows(2..5)));
    let pipe = send.0.stdin.take().unwrap();
    eventually("an empty pipe", || (rustix::io::ioctl_fionread(&pipe).unwrap() == 0).then_some(()));
    let (code, told) = send.interrupt();
    assert!(code == Some(1) && told.contains("all complete lines that had been read were sent"), "{told}");
    counted(&cluster.nodes[0], 5);
}

#[test]
fn the_first_interrupt_stops_a_send_that_is_waiting_for_the_cluster() {
    let mut cluster = single(&[]);
    cluster.nodes[0].signal("KILL");
    let line = event("a", T, "1");
    fs::write(cluster.directory.path().join("events"), &line).unwrap();
    for input in ["events", "-"] {
        // The test gives up long before this timeout.
        let mut send = Send::start(&cluster, &[input, "--timeout", "1h"]);
        send.write(&line);
        eventually("the retry notice", || send.told().contains("retrying").then_some(()));
        let (code, told) = send.interrupt();
        assert!(code == Some(1) && told.contains("interrupted"), "{told}");
        // A file may have no producer yet, and is simply sent again.
        assert!(input != "-" || told.contains("--resume-at 0"), "{told}");
        assert_eq!(told.contains("lines from 1 on were read but not acknowledged"), input == "-", "{told}");
    }
}

#[test]
fn lines_from_a_pipe_outlast_an_outage_when_a_service_manager_stops_the_command() {
    let mut cluster = single(&[]);
    cluster.nodes[0].signal("KILL");
    let mut send = Send::start(&cluster, &["--timeout", "1h"]);
    send.write(&[HEADER, &rows(0..5)].concat());
    let pipe = send.0.stdin.take().unwrap();
    eventually("the retry notice", || send.told().contains("retrying").then_some(()));
    assert!(Command::new("kill").args(["-TERM", &send.0.id().to_string()]).status().unwrap().success());
    eventually("the notice of the signal", || send.told().contains("stopping").then_some(()));
    cluster.nodes[0].start();
    eventually("the exit", || send.0.try_wait().unwrap());
    drop(pipe);
    assert!(send.told().contains("all complete lines that had been read were sent"), "{}", send.told());
    counted(&cluster.nodes[0], 5);
}

#[test]
fn a_pipe_that_was_cut_by_time_goes_on_without_counting_twice() {
    let mut cluster = single(&[]);
    let lines = |numbers: Range<u64>| numbers.map(|number| event("a", T, &number.to_string())).collect::<String>();
    let mut send = Send::start(&cluster, &["--timeout", "10s"]);
    for end in [2, 4] {
        send.write(&lines(end - 2..end));
        counted(&cluster.nodes[0], end);
    }
    cluster.nodes[0].signal("KILL");
    send.write(&lines(4..7));
    assert_eq!(eventually("its end", || send.0.try_wait().unwrap()).code(), Some(4));
    let told = send.told();
    cluster.nodes[0].start();
    let mut again = Send::start(
        &cluster,
        &told.lines().find(|line| line.contains("--cuts")).unwrap().split_whitespace().collect::<Vec<_>>(),
    );
    again.write(&lines(0..9));
    assert!(again.0.wait().unwrap().success(), "{}", again.told());
    counted(&cluster.nodes[0], 9);
}

#[test]
fn a_log_counts_once_through_every_kind_of_rotation_and_kills() {
    let mut cluster = single(&[]);
    let directory = cluster.directory.path().to_owned();
    let [log, first, second, third] =
        ["app.log", "app.log.1", "app.log.2", "app.log.3"].map(|name| directory.join(name));
    append(&directory.join("app.log.9"), &[HEADER, &rows(900..901)].concat());
    // A second is enough for any file system to tell history from what is rotated later.
    let history = File::options().write(true).open(directory.join("app.log.9")).unwrap();
    history.set_modified(std::time::SystemTime::now() - std::time::Duration::from_secs(1)).unwrap();
    let send = Send::following(&cluster);
    append(&log, &format!("{HEADER}{}a,{T},1", rows(0..10)));
    counted(&cluster.nodes[0], 10);

    // Renamed, while its writer goes on in it.
    fs::rename(&log, &first).unwrap();
    append(&log, &[HEADER, &rows(11..20)].concat());
    append(&first, "0\n");
    counted(&cluster.nodes[0], 20);

    // Copied before its last lines came, truncated, and longer again at once, without a header.
    fs::copy(&log, &second).unwrap();
    append(&log, &rows(20..25));
    counted(&cluster.nodes[0], 25);
    fs::write(&log, rows(25..60)).unwrap();
    counted(&cluster.nodes[0], 60);

    // Killed with a request that has no answer; then rotated twice, and compressed.
    cluster.nodes[0].signal("KILL");
    append(&log, &rows(60..70));
    eventually("an attempt", || send.told().contains("no response yet").then_some(()));
    drop(send);
    append(&log, &rows(70..80));
    fs::write(directory.join("app.log.4.zst"), zstd::encode_all(File::open(&log).unwrap(), 1).unwrap()).unwrap();
    fs::remove_file(&log).unwrap();
    append(&third, &[HEADER, &rows(80..90)].concat());
    append(&log, &[HEADER, &rows(90..100)].concat());
    cluster.nodes[0].start();
    let send = Send::following(&cluster);
    counted(&cluster.nodes[0], 100);
    assert_eq!(send.interrupt().0, Some(0));

    let send = Send::following(&cluster);
    append(&log, &rows(100..101));
    counted(&cluster.nodes[0], 101);
    let mut second_follower = Send::following(&cluster);
    assert_eq!(second_follower.0.wait().unwrap().code(), Some(1), "the state is taken");
    assert_eq!(send.interrupt().0, Some(0));
    counted(&cluster.nodes[0], 101);
}

#[test]
fn an_open_quote_holds_no_rows_back() {
    let cluster = single(&[]);
    let (node, log, open) = (&cluster.nodes[0], cluster.directory.path().join("app.log"), format!("a,{T},\"cut\n"));
    let mut send = Send::start(&cluster, &[]);
    send.write(&[HEADER, &open, &rows(0..2)].concat());
    counted(node, 2);
    send.write(&[open.clone(), rows(2..4)].concat());
    let pipe = send.0.stdin.take().unwrap();
    eventually("an empty pipe", || (rustix::io::ioctl_fionread(&pipe).unwrap() == 0).then_some(()));
    send.interrupt();
    counted(node, 4);

    append(&log, &[HEADER, &rows(4..5), &open, &rows(5..7)].concat());
    let send = Send::following(&cluster);
    counted(node, 7);
    append(&log, &[open.clone(), rows(7..9)].concat());
    fs::rename(&log, log.with_extension("log.1")).unwrap();
    append(&log, &[HEADER, &rows(9..10)].concat());
    counted(node, 10);
    append(&log, &[rows(10..11), open, rows(11..13)].concat());
    send.interrupt();
    counted(node, 13);
}

fn objects(numbers: Range<u64>) -> String {
    numbers.map(|number| format!("{{\"service\":\"a\",\"time\":\"{T}\",\"took_ms\":{number}}}\n")).collect()
}

#[test]
fn a_line_of_a_programs_start_does_not_decide_the_fields() {
    let cluster = single(&[]);
    let (node, log) = (&cluster.nodes[0], cluster.directory.path().join("app.log"));
    let mut send = Send::start(&cluster, &[]);
    send.write(&objects(3000..3001).replace("took", "startup_duration"));
    eventually("a question", || send.told().contains("--value startup_duration_ms").then_some(()));
    send.write(&objects(0..2));
    counted(node, 2);
    drop(send);

    append(&log, &objects(2..4));
    let mut send = Send::following(&cluster);
    counted(node, 4);
    for (end, is_restarted) in [(6, false), (8, true)] {
        if is_restarted {
            send.interrupt();
            send = Send::following(&cluster);
        }
        fs::rename(&log, log.with_extension(format!("log.{end}"))).unwrap();
        append(&log, &objects(9000..9001).replace("took", "elapsed"));
        eventually("a refusal", || send.told().contains("took_ms is missing").then_some(()));
        append(&log, &objects(end - 2..end));
        counted(node, end);
    }
}

#[test]
fn a_followed_table_goes_by_its_latest_header() {
    let cluster = single(&[]);
    let (node, log) = (&cluster.nodes[0], cluster.directory.path().join("app.log"));
    append(&log, &format!("{HEADER}{}app,time,latency_us\na,{T},2000\n", rows(0..2)));
    let send = Send::following(&cluster);
    counted(node, 3);
    send.interrupt();
    append(&log, &format!("a,{T},3000\n{HEADER}{}", rows(4..6)));
    let _send = Send::following(&cluster);
    counted(node, 6);
}

#[test]
fn generations_are_found_behind_a_link_and_by_numbered_names_or_said_to_be_lost() {
    let cluster = single(&[]);
    let (node, real) = (&cluster.nodes[0], cluster.directory.path().join("real"));
    let log = real.join("web.log");
    fs::create_dir(&real).unwrap();
    std::os::unix::fs::symlink("real/web.log", cluster.directory.path().join("app.log")).unwrap();
    append(&log, &objects(0..2));
    let send = Send::following(&cluster);
    counted(node, 2);
    send.interrupt();

    append(&log, &objects(2..4));
    fs::write(real.join("web.2.log.zst"), zstd::encode_all(File::open(&log).unwrap(), 1).unwrap()).unwrap();
    append(&real.join("web.1.log"), &objects(4..6));
    append(&real.join("web-2.log"), &objects(900..901));
    fs::write(&log, objects(6..8)).unwrap();
    let send = Send::following(&cluster);
    counted(node, 8);
    assert!(!send.interrupt().1.contains("not found"));

    fs::write(&log, objects(8..9)).unwrap();
    let send = Send::following(&cluster);
    eventually("a warning", || send.told().contains("not found; any lines after line 2 ").then_some(()));
    counted(node, 9);
}

#[test]
fn history_that_is_compressed_later_stays_history() {
    let cluster = single(&[]);
    let (node, path) = (&cluster.nodes[0], |name: &str| cluster.directory.path().join(name));
    append(&path("app.log.1"), &objects(900..902));
    append(&path("app.log"), &objects(0..2));
    let send = Send::following(&cluster);
    counted(node, 2);
    fs::write(path("app.log.2.zst"), zstd::encode_all(File::open(path("app.log.1")).unwrap(), 1).unwrap()).unwrap();
    fs::remove_file(path("app.log.1")).unwrap();
    // Files are taken up in the order of their age, so this one counts after the other would have.
    append(&path("app.log.3"), &objects(2..4));
    counted(node, 4);
    send.interrupt();
    counted(node, 4);
}

/// Lines of an access log for these apps. The response times are `first`, `first + 1`, and so on, in seconds.
fn visits(apps: &[&str], first: u64) -> String {
    let line = |(seconds, app): (u64, &&str)| {
        format!(
            "127.0.0.1 - - [01/Mar/2026:10:00:00 +0000] \"GET /{app}/7 HTTP/1.1\" 200 512 \"-\" \"curl\" {seconds}.000\n"
        )
    };
    (first..).zip(apps).map(line).collect()
}

#[test]
fn lines_of_rejected_apps_are_reported_and_the_other_lines_count_once() {
    let mut cluster = single(&["--apps-max", "2"]);
    let server = cluster.nodes[0].http.clone();
    let create = |arguments: &[&str]| {
        let ran = hourmark(&[&["key", "create", "--server", server.as_str()][..], arguments].concat());
        assert!(ran.status.success(), "{ran:?}");
        String::from_utf8(ran.stdout).unwrap().trim().to_owned()
    };
    let writer = create(&["web", "--can", "write", "--apps", "/shop*"]);
    let admin = format!("Bearer {}", create(&["ops", "--can", "admin"]));
    let follow = ["--follow", "app.log", "--state", "state", "--key", &writer];
    let assert_counted = |app: &str, count: u64, seconds: u64| {
        let path = format!("/v1/apps/%2F{app}/hours/2026-03-01T10");
        let hour = eventually(&format!("{count} events of {app}"), || {
            let hour = request(&server, "GET", &path, &[("authorization", admin.as_str())], &[])?.body;
            Some(hour).filter(|hour| hour["count"].as_u64() >= Some(count))
        });
        assert_eq!((hour["count"].as_u64(), hour["sum_ms"].as_f64()), (Some(count), Some(1000.0 * seconds as f64)));
    };
    let log = cluster.directory.path().join("app.log");

    // One app is outside the key's scope.
    append(&log, &visits(&["shop", "wp-admin", "shop-eu", "shop"], 1));
    let send = Send::start(&cluster, &follow);
    eventually("the report", || {
        send.told().contains("line 2: app_not_allowed: skipped app \"/wp-admin\"").then_some(())
    });
    assert_counted("shop", 2, 1 + 4);

    // The cluster has no room for a third app.
    append(&log, &visits(&["shop", "shop-new", "shop-eu"], 5));
    eventually("the report", || send.told().contains("line 6: too_many_apps: skipped app \"/shop-new\"").then_some(()));
    assert_counted("shop-eu", 2, 3 + 7);
    assert_eq!(send.told().matches("warning: the app is the first path segment").count(), 1);

    // The request with the rejected app is found in the state file.
    let reported = send.told().len();
    cluster.nodes[0].signal("KILL");
    append(&log, &visits(&["cgi-bin", "shop", "cgi-bin"], 8));
    eventually("an attempt", || send.told()[reported..].contains("no response yet").then_some(()));
    drop(send);
    append(&log, &visits(&["shop"], 11));
    cluster.nodes[0].start();
    let send = Send::start(&cluster, &follow);
    assert_counted("shop", 5, 1 + 4 + 5 + 9 + 11);
    let (code, told) = send.interrupt();
    assert!(code == Some(0) && told.contains("2 lines of the previous run: app_not_allowed"), "{told}");
    assert_counted("shop", 5, 1 + 4 + 5 + 9 + 11);
    assert_counted("shop-eu", 2, 3 + 7);
}

/// A Rails log of the app `a`, in which conmon has split each line. Each request ends after the next one has started.
fn split_rails_log(requests: u64) -> Vec<String> {
    let started = |number: u64| format!("[{number:08x}] Started GET \"/r{}\"", number % 2);
    let completed = |number: u64| format!("[{number:08x}] Completed 200 OK in {number}ms");
    let lines = (0..=requests).flat_map(|number| {
        (number < requests).then(|| started(number)).into_iter().chain(number.checked_sub(1).map(completed))
    });
    lines
        .flat_map(|line| [format!("{T} stdout P {}\n", &line[..15]), format!("{T} stdout F {}\n", &line[15..])])
        .collect()
}

#[track_caller]
fn counted_with_routes(node: &Node, end: u64) {
    counted(node, end);
    for route in [0, 1] {
        let summary = node.query(&format!("/v1/summary?app_id=a&route=GET%20/r{route}"));
        assert_eq!(summary["sum_ms"].as_f64(), Some((route..end).step_by(2).sum::<u64>() as f64));
    }
}

#[test]
fn a_followed_line_or_request_continues_after_a_restart_and_in_the_next_file() {
    let cluster = single(&[]);
    cluster.nodes[0].wait_for_breakdowns();
    let log = cluster.directory.path().join("app.log");
    let follow = || Send::start(&cluster, &["--follow", "app.log", "--state", "state", "--fixed-app", "a"]);
    // The rotated file takes several reads, and both files end within a line.
    let records = split_rails_log(6000);
    append(&log, &records[..7].concat());
    let send = follow();
    counted(&cluster.nodes[0], 1);
    assert_eq!(send.interrupt().0, Some(0));
    append(&log, &records[7..23_001].concat());
    fs::rename(&log, log.with_extension("log.1")).unwrap();
    append(&log, &records[23_001..].concat());
    let send = follow();
    counted_with_routes(&cluster.nodes[0], 6000);
    assert_eq!(send.interrupt().0, Some(0));
}

#[test]
fn parts_are_not_joined_across_a_file_that_is_found_late() {
    let cluster = single(&[]);
    let log = cluster.directory.path().join("app.log");
    // As from an unbuffered program, each line is followed by a record with only its line feed.
    let records =
        String::from_iter((0..9).map(|ms| format!("{T} stdout P {}{T} stdout F \n", event("a", T, &ms.to_string()))));
    let records = Vec::from_iter(records.split_inclusive('\n'));
    append(&log, &records[..5].concat());
    let send = Send::following(&cluster);
    counted(&cluster.nodes[0], 2);
    assert_eq!(send.interrupt().0, Some(0));
    fs::rename(&log, log.with_extension("log.2")).unwrap();
    // The last line of the middle file is rejected, because the current file has been read before it.
    append(&log.with_extension("log.1"), &[&records[5..12].concat(), records[0]].concat());
    append(&log, &[records[1], &records[12..].concat()].concat());
    let send = Send::following(&cluster);
    eventually("the rejection", || send.told().contains("its parts are incomplete").then_some(()));
    counted(&cluster.nodes[0], 9);
}

#[test]
fn a_resumed_import_joins_lines_across_its_requests() {
    let cluster = single(&[]);
    cluster.nodes[0].wait_for_breakdowns();
    let log = cluster.directory.path().join("app.log");
    let send = |records: &[String], code: i32, resume: &str| {
        fs::write(&log, records.concat()).unwrap();
        // Each record is a request of its own.
        cluster.nodes[0]
            .run(code, &format!("send {} --fixed-app a --producer p --body-bytes 1B{resume}", log.display()))
    };
    let records = split_rails_log(6);
    send(&records[..10], 0, "");
    send(&records, 0, " --resume-at 10");
    counted_with_routes(&cluster.nodes[0], 6);
    send(&records, 0, "");
    send(&[&records[..], &records[..1]].concat(), 1, "");
    counted_with_routes(&cluster.nodes[0], 6);
}
