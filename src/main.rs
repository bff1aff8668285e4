//! The `hourmark` binary: parses the arguments, runs the subcommand, and returns its exit code.

use clap::error::{ContextKind, ContextValue, ErrorKind};
use clap::{CommandFactory as _, FromArgMatches as _, Parser, Subcommand};
use hourmark_auth::KEY_PREFIX;
use hourmark_cli::commands::{
    apply, apps, audit, backup, bad_records, calls, certs, compare, completions, erase, events, exemplars, export,
    incidents, init, join_token, key, labels, link, man, nodes, notify, otlp, quarantine, query, report, restore,
    settings, slo, source, start, status, template, top, verify,
};
use hourmark_cli::{guesses, help};
use hourmark_send as send;
use hourmark_server::dashboard::report_page;
use hourmark_testbed::{bench, dev, simulate};
use std::process::ExitCode;

/// musl's own allocator is slow when several threads allocate. glibc's keeps what each thread has freed, which takes half as much
/// memory again during an import.
#[cfg(target_os = "linux")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A replicated database for response times
///
/// Services send one event per request to any node. Hourmark reports the exact count, errors, average, minimum and maximum for each
/// app and route, by UTC hour and minute, and any percentile within 1%.
#[derive(Debug, Parser)]
#[command(name = "hourmark", version, after_help = MORE_HELP, after_long_help = EXAMPLES, max_term_width = 100)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

const MORE_HELP: &str = "\
Run `hourmark COMMAND -h` for the usual options of a command, and
`hourmark --help` for what each command does.";

const EXAMPLES: &str = "\
Examples:
  # Run three nodes with generated data
  hourmark dev --demo
  # Send a file of events
  hourmark send events.ndjson
  # Summarize a load test or an access log, without a server
  hourmark report results.jtl
  # Find the slowest apps, and the apps that got slower this week
  hourmark top
  hourmark top --compare week --by p95_change
  # Show one app by hour
  hourmark query checkout --last 24h
  # List the incidents of the last week, and post new ones to Slack
  hourmark incidents
  hourmark notify add team --slack @slack-url.txt
  # Watch a simulated cluster survive a network split and a crash
  hourmark simulate --scenario split-and-crash

Run `hourmark help COMMAND` for the options and examples of a command.

Exit codes:
  0  success
  1  the command failed, lines were rejected, or a --fail-if condition is true
  2  invalid usage or configuration
  3  not found, or no events in the range
  4  the cluster is unavailable
  5  the node was removed from its cluster (`start` only)";

#[derive(Debug, Subcommand)]
enum Command {
    Start(start::Arguments),
    Init(init::Arguments),
    Dev(dev::Arguments),
    Report(report::Arguments),
    Send(send::Arguments),
    Source(source::Arguments),
    Top(top::Arguments),
    Query(query::Arguments),
    Compare(compare::Arguments),
    Apps(apps::Arguments),
    Labels(labels::Arguments),
    Exemplars(exemplars::Arguments),
    Calls(calls::Arguments),
    Export(export::Arguments),
    Events(events::Arguments),
    Incidents(incidents::Arguments),
    Notify(notify::Arguments),
    Slo(slo::Arguments),
    Link(link::Arguments),
    Apply(apply::Arguments),
    Erase(erase::Arguments),
    Settings(settings::Arguments),
    Template(template::Arguments),
    Otlp(otlp::Arguments),
    BadRecords(bad_records::Arguments),
    Backup(backup::Arguments),
    Restore(restore::Arguments),
    Status(status::Arguments),
    Verify(verify::Arguments),
    Quarantine(quarantine::Arguments),
    Drain(nodes::DrainArguments),
    Remove(nodes::RemoveArguments),
    Key(key::Arguments),
    Certs(certs::Arguments),
    JoinToken(join_token::Arguments),
    Audit(audit::Arguments),
    Bench(Box<bench::Arguments>),
    Simulate(simulate::Arguments),
    Completions(completions::Arguments),
    Man(man::Arguments),
}

/// Parses the arguments, or exits. clap's errors repeat an unexpected argument, so secrets are masked in them.
fn parse() -> Arguments {
    let matches = help::shape(Arguments::command()).try_get_matches();
    matches.and_then(|matches| Arguments::from_arg_matches(&matches)).unwrap_or_else(|mut error| {
        let command = std::env::args_os().nth(1).unwrap_or_default();
        guesses::improve(&mut error, &command.to_string_lossy());
        if command == "notify" {
            mask_unexpected_value(&mut error);
        }
        let mut words = std::env::args_os().map(|word| word.to_string_lossy().into_owned());
        let message = error.to_string();
        match words.find(|word| word.starts_with(KEY_PREFIX) && message.contains(word)) {
            Some(secret) => {
                clap::Error::raw(error.kind(), message.replace(&secret, "***").trim_start_matches("error: ")).exit()
            }
            None => error.exit(),
        }
    })
}

/// Masks a value whose flag was forgotten. Unlike API keys, the URLs and keys of receivers have no prefix that identifies them.
fn mask_unexpected_value(error: &mut clap::Error) {
    let is_value =
        matches!(error.get(ContextKind::InvalidArg), Some(ContextValue::String(word)) if !word.starts_with('-'));
    if error.kind() == ErrorKind::UnknownArgument && is_value {
        error.insert(ContextKind::InvalidArg, ContextValue::String("***".to_owned()));
    }
}

fn main() -> ExitCode {
    #[cfg(feature = "planted-bugs")]
    cluster::planted::plant_from_environment();
    let outcome = match parse().command {
        Command::Start(arguments) => start::run(&arguments),
        Command::Init(arguments) => init::run(&arguments),
        Command::Dev(arguments) => dev::run(&arguments),
        Command::Report(arguments) => report::run(&arguments, report_page),
        Command::Send(arguments) => send::run(&arguments),
        Command::Source(arguments) => source::run(&arguments),
        Command::Top(arguments) => top::run(&arguments),
        Command::Query(arguments) => query::run(&arguments),
        Command::Compare(arguments) => compare::run(&arguments),
        Command::Apps(arguments) => apps::run(&arguments),
        Command::Labels(arguments) => labels::run(&arguments),
        Command::Exemplars(arguments) => exemplars::run(&arguments),
        Command::Calls(arguments) => calls::run(&arguments),
        Command::Export(arguments) => export::run(&arguments),
        Command::Events(arguments) => events::run(&arguments),
        Command::Incidents(arguments) => incidents::run(&arguments),
        Command::Notify(arguments) => notify::run(&arguments),
        Command::Slo(arguments) => slo::run(&arguments),
        Command::Link(arguments) => link::run(&arguments),
        Command::Apply(arguments) => apply::run(&arguments),
        Command::Bench(arguments) => bench::run(&arguments),
        Command::Erase(arguments) => erase::run(&arguments),
        Command::Settings(arguments) => settings::run(&arguments),
        Command::Template(arguments) => template::run(&arguments),
        Command::Otlp(arguments) => otlp::run(&arguments),
        Command::BadRecords(arguments) => bad_records::run(&arguments),
        Command::Backup(arguments) => backup::run(&arguments),
        Command::Restore(arguments) => restore::run(&arguments),
        Command::Status(arguments) => status::run(&arguments),
        Command::Verify(arguments) => verify::run(&arguments),
        Command::Quarantine(arguments) => quarantine::run(&arguments),
        Command::Drain(arguments) => nodes::drain(&arguments),
        Command::Remove(arguments) => nodes::remove(&arguments),
        Command::Key(arguments) => key::run(&arguments),
        Command::Certs(arguments) => certs::run(&arguments),
        Command::JoinToken(arguments) => join_token::run(&arguments),
        Command::Audit(arguments) => audit::run(&arguments),
        Command::Simulate(arguments) => simulate::run(&arguments),
        Command::Completions(arguments) => completions::run(&arguments, &mut Arguments::command()),
        Command::Man(arguments) => man::run(&arguments, Arguments::command()),
    };
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(),
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    #[test]
    fn the_command_line_is_consistent() {
        super::Arguments::command().debug_assert();
    }

    #[test]
    fn the_help_lists_every_command_once_in_80_columns() {
        let help = super::help::shape(super::Arguments::command()).render_long_help().to_string();
        for command in super::Arguments::command().get_subcommands() {
            let start = format!("  {} ", command.get_name());
            let lines: Vec<_> = help.lines().filter(|line| line.starts_with(&start)).collect();
            assert!(matches!(lines[..], [line] if line.len() <= 80), "{start}:\n{help}");
        }
    }
}
