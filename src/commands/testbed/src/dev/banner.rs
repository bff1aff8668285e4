//! What `hourmark dev` prints: where the cluster is, what to type next, and what to do when a node ends.

use super::child::Plan;
use super::directory::Directory;
use cluster::environment::{SystemClock, WallClock};
use hourmark_console::escape::escaped_lines;
use hourmark_console::failure::Exit;
use hourmark_console::process::{program, quoted};
use std::process::ExitStatus;

/// The text that is printed once the cluster is complete. `hint` is a line about what to type, or empty.
pub fn text(plans: &[Plan], directory: &Directory, hint: &str) -> String {
    let now = jiff::Timestamp::from_millisecond(WallClock::new(SystemClock).now_ms().cast_signed()).unwrap_or_default();
    compose(plans, &escaped_lines(&directory.sentence()), &program(), &now.to_string())
        + hint
        + "Ctrl-C stops all nodes.\n"
}

fn compose(plans: &[Plan], data: &str, program: &str, now: &str) -> String {
    let (first, last) = (&plans[0], &plans[plans.len() - 1]);
    let addresses = addresses(plans);
    let nodes = if plans.len() == 1 { "One node is".to_owned() } else { format!("{} nodes are", plans.len()) };
    format!(
        "\n{nodes} up and ready for events.\n{data}\n\n{addresses}\n\
         Send an event:\n  \
         curl -sS {url}/v1/events -H 'Content-Type: application/x-ndjson' -d '{{\"app_id\":\"checkout\",\"timestamp\":\"{now}\",\"response_time_ms\":12.75}}'\n\
         Send your own log file or load test results:\n  {program} send FILE --server {url}\n\
         Send the spans of a service that uses OpenTelemetry. Start it after:\n  \
         export OTEL_EXPORTER_OTLP_ENDPOINT={url} OTEL_SERVICE_NAME=my-service\n\
         Find the slowest apps, and the apps that got slower this week:\n  {program} top --server {url}\n  \
         {program} top --compare week --by p95_change --server {url}\n\
         Show one app by hour:\n  {program} query checkout --server {last_url}\n\
         Show the cluster status:\n  {program} status --server {url}\n\n\
         To explore generated data instead, stop this cluster and run:\n  {program} dev --demo\n\n",
        url = first.url(),
        last_url = last.url(),
    )
}

/// The addresses of the nodes and of the dashboard, one per line.
pub fn addresses(plans: &[Plan]) -> String {
    let nodes: String = plans.iter().map(|plan| format!("  {:<10}  {}\n", plan.name, plan.url())).collect();
    format!("{nodes}  dashboard   {}/\n", plans[0].url())
}

/// The text that is printed when a node ended by itself.
pub fn death(plan: &Plan, status: ExitStatus, left: usize, all: usize) -> String {
    let command = || {
        let arguments: Vec<_> = plan.arguments().iter().map(|argument| quoted(argument)).collect();
        format!("{} {}", program(), arguments.join(" "))
    };
    if left == 0 {
        // The command is about to exit, and may delete the node's data.
        return format!("{} exited ({status})", plan.name);
    }
    if Exit::Removed.is_of(status) {
        let command = plan.join_port.map_or(String::new(), |_| format!(":\n  {}", command()));
        return removal(plan) + &command;
    }
    format!("{} exited ({status}); {}. To restart the node:\n  {}", plan.name, consequence(left, all), command())
}

/// Like [`death`], for a person who can type a command.
pub fn death_at_prompt(plan: &Plan, status: ExitStatus, left: usize, all: usize) -> String {
    if Exit::Removed.is_of(status) {
        return removal(plan);
    }
    let number = plan.name.trim_start_matches("node-");
    format!("{} exited ({status}); {}. Type `start {number}` to start it again.", plan.name, consequence(left, all))
}

fn consequence(left: usize, all: usize) -> String {
    if left * 2 > all {
        format!("the cluster continues with {left} of {all} nodes")
    } else {
        format!("{left} of {all} nodes are running, which is no majority, so writes are paused")
    }
}

/// The error that ends the command when its last node has exited.
pub fn all_stopped(directory: &Directory) -> String {
    if directory.is_temporary() {
        "all nodes have exited, and their temporary data was deleted. To keep data next time, use --data-dir DIR".into()
    } else {
        format!(
            "all nodes have exited. To continue with the data in {}, run this command again",
            directory.path().display()
        )
    }
}

/// What to do about a removed node. (An empty directory for the first node would create another cluster.)
pub fn removal(plan: &Plan) -> String {
    let (name, directory) = (&plan.name, plan.data_dir.display());
    let advice = match plan.join_port {
        Some(_) => format!("delete {directory} to start a new node in its place"),
        None => "run the other nodes with `hourmark start`, or create a new cluster with another --data-dir".into(),
    };
    format!("{name} was removed from the cluster; {advice}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::process::ExitStatusExt as _;

    fn plan(number: u16) -> Plan {
        Plan {
            name: format!("node-{number}"),
            http_port: 3590 + 10 * number,
            join_port: (number > 1).then_some(3601),
            data_dir: format!("/tmp/a b/node-{number}").into(),
            flags: vec!["--max-future".into(), "off".into()],
            is_verbose: false,
        }
    }

    #[test]
    fn the_banner_holds_addresses_and_commands_to_paste() {
        let text =
            compose(&[plan(1), plan(2)], "data in d, kept", "target/release/hourmark", "2026-11-22T20:15:03.123Z");
        for part in [
            "2 nodes are up",
            "node-1      http://127.0.0.1:3600\n",
            "node-2      http://127.0.0.1:3610\n",
            "dashboard   http://127.0.0.1:3600/\n",
            r#"-d '{"app_id":"checkout","timestamp":"2026-11-22T20:15:03.123Z","response_time_ms":12.75}'"#,
            "target/release/hourmark top --server http://127.0.0.1:3600\n",
            "target/release/hourmark query checkout --server http://127.0.0.1:3610\n",
            "target/release/hourmark dev --demo\n",
            "export OTEL_EXPORTER_OTLP_ENDPOINT=http://127.0.0.1:3600 ",
        ] {
            assert!(text.contains(part), "{part} is missing in:\n{text}");
        }
    }

    #[test]
    fn a_death_tells_the_consequence_and_the_way_back() {
        let killed = ExitStatus::from_raw(9);
        let text = death(&plan(2), killed, 2, 3);
        assert!(text.contains("node-2 exited (signal: 9 (SIGKILL)); the cluster continues with 2 of 3"), "{text}");
        assert!(text.ends_with(
            " start --data-dir '/tmp/a b/node-2' --http-addr 127.0.0.1:3610 --cluster-addr 127.0.0.1:3611 --node-name node-2 \
             --join 127.0.0.1:3601 --max-future off"
        ));
        assert!(death(&plan(2), killed, 1, 3).contains("no majority"));
        assert_eq!(
            death(&plan(2), killed, 0, 3),
            "node-2 exited (signal: 9 (SIGKILL))",
            "its data may be deleted next"
        );
    }

    #[test]
    fn a_removed_node_is_not_brought_back_but_followed_by_a_new_one() {
        let removed = ExitStatus::from_raw(5 << 8);
        let text = death(&plan(2), removed, 2, 3);
        assert!(text.contains("delete /tmp/a b/node-2 to start a new node in its place:\n"), "{text}");
        assert!(text.contains("--join 127.0.0.1:3601") && !text.contains("To restart the node"), "{text}");
        let text = death(&plan(1), removed, 2, 3);
        assert!(
            !text.contains("delete") && !text.contains("--data-dir '"),
            "an empty first node founds a cluster: {text}"
        );
    }
}
