//! The `hourmark` binary: parses the arguments, runs the subcommand, and returns its exit code.

use clap::{CommandFactory as _, Parser, Subcommand};
use hourmark_auth::KEY_PREFIX;
use hourmark_cli::commands::{
    apps, audit, certs, completions, dev, erase, export, join_token, key, man, nodes, query, send, settings, start,
    status, top, verify,
};
use hourmark_cli::runtime::{block_on, block_on_runtime};
use hourmark_tools::{bench, simulate};
use std::process::ExitCode;
use tokio::runtime::Builder;

/// musl's own allocator is slow when several threads allocate. glibc's keeps what each thread has freed, which takes half as much
/// memory again during an import.
#[cfg(target_os = "linux")]
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Response-time events in; exact counts, averages, extremes and quantiles per app and hour out
///
/// Services send events {app_id, timestamp, response_time_ms} to any node. Any node answers, for every app and every UTC
/// hour, with count, average, minimum, maximum, median and any other quantile: while the hour runs, after it ended, and
/// after late events. Every acked event is on disk on a majority of its replicas and counts exactly once.
#[derive(Debug, Parser)]
#[command(name = "hourmark", version, after_help = EXAMPLES, max_term_width = 100)]
struct Arguments {
    #[command(subcommand)]
    command: Command,
}

const EXAMPLES: &str = "\
Examples:
  hourmark dev                            a three-node cluster on this machine, to try things out
  hourmark send events.ndjson             send events, with safe retries
  hourmark top                            the slowest apps of the last hour
  hourmark top --compare week --by p95_change
  hourmark query checkout --last 24h      one app, hour by hour
  hourmark status

Exit codes: 0 done, 1 the work failed, 2 wrong usage or configuration, 3 not found, 4 unavailable,
5 the node was removed from its cluster (start)";

#[derive(Debug, Subcommand)]
enum Command {
    Start(start::Arguments),
    Dev(dev::Arguments),
    Send(send::Arguments),
    Top(top::Arguments),
    Query(query::Arguments),
    Apps(apps::Arguments),
    Export(export::Arguments),
    Erase(erase::Arguments),
    Settings(settings::Arguments),
    Status(status::Arguments),
    Verify(verify::Arguments),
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

/// clap repeats an argument that it does not expect, which may be a key.
fn parse() -> Arguments {
    Arguments::try_parse().unwrap_or_else(|error| {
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

fn main() -> ExitCode {
    let outcome = match parse().command {
        Command::Start(arguments) => start::run(&arguments),
        Command::Dev(arguments) => block_on(dev::run(&arguments)),
        Command::Send(arguments) => block_on(send::run(&arguments)),
        Command::Top(arguments) => block_on(top::run(&arguments)),
        Command::Query(arguments) => block_on(query::run(&arguments)),
        Command::Apps(arguments) => block_on(apps::run(&arguments)),
        Command::Export(arguments) => block_on(export::run(&arguments)),
        // One task drives all connections, so one thread avoids that threads wake each other.
        Command::Bench(arguments) => block_on_runtime(&mut Builder::new_current_thread(), bench::run(&arguments)),
        Command::Erase(arguments) => block_on(erase::run(&arguments)),
        Command::Settings(arguments) => block_on(settings::run(&arguments)),
        Command::Status(arguments) => block_on(status::run(&arguments)),
        Command::Verify(arguments) => block_on(verify::run(&arguments)),
        Command::Drain(arguments) => block_on(nodes::drain(&arguments)),
        Command::Remove(arguments) => block_on(nodes::remove(&arguments)),
        Command::Key(arguments) => block_on(key::run(&arguments)),
        Command::Certs(arguments) => certs::run(&arguments),
        Command::JoinToken(arguments) => block_on(join_token::run(&arguments)),
        Command::Audit(arguments) => block_on(audit::run(&arguments)),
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
}
