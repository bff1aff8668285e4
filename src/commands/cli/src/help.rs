//! Shapes the help. `-h` fits on one screen, with the usual flags and one example, and `--help` has everything.

use clap::builder::StyledStr;
use clap::{Arg, Command};
use std::fmt::Write as _;

/// What a newcomer needs first, each with a line to try.
const FIRST_STEPS: [(&str, &str); 5] = [
    ("dev --demo", "Run three nodes with generated data, and try a failover"),
    ("start", "Run a node"),
    ("send FILE", "Send events from a file, stdin or a growing log"),
    ("query APP", "Show an app's response times and errors by hour"),
    ("simulate", "Test a simulated cluster under faults"),
];

/// The headings, each with the names of its commands.
const GROUPS: [(&str, &str); 7] = [
    ("Run", "dev start init"),
    ("Send and query", "report send source top query compare exemplars calls apps labels export events"),
    ("Incidents", "incidents notify slo link apply"),
    ("Manage data", "erase settings template otlp bad-records backup restore"),
    ("Manage the cluster", "status verify quarantine drain remove"),
    ("Security", "key certs join-token audit"),
    ("Tools", "bench simulate completions man"),
];

/// The commands with too many flags for one screen, each with those that `-h` lists. Commands share groups of flags, so a flag cannot
/// say by itself whether it is usual.
const USUAL_FLAGS: &[(&str, &str)] = &[
    ("start", "config data-dir http-addr cluster-addr join node-name"),
    ("report", "output html from baseline fail-if last app fixed-app time value unit"),
    ("send", "server dry-run rejects follow app fixed-app time value unit"),
    ("source add", "prometheus kafka topic from dry-run schema-registry server app fixed-app time value unit"),
    ("top", "attention by compare limit last app group-by output server"),
    ("query", "step output date hour last route label quantiles server"),
    ("compare", "version baseline fail-if last output server"),
    ("apps", "limit prefix contains output server"),
    ("labels", "limit last output server"),
    ("exemplars", "kind route label limit last output server"),
    ("calls", "callers route operations limit last output server"),
    ("export", "format step date last from to app group-by server"),
    ("events", "from last follow app route failed min-duration output state server"),
    ("incidents", "open app last limit output server"),
    ("notify add", "webhook slack teams email pagerduty secret min-severity prefix server"),
    ("erase", "prefix all file route label from to yes dry-run server"),
    ("settings", "retention prefix minute-retention event-retention environment replication-factor dry-run server"),
    ("backup", "keep list prune from-data-dir output server"),
    ("bench", "spawn events apps format connections rate server"),
    ("bench query", "spawn mix duration connections server"),
    ("bench local", "events apps format threads"),
    ("simulate", "seed scenario schedule runs list html shrink verbose"),
];

/// Gives `root` and all its commands their short and long help.
pub fn shape(root: Command) -> Command {
    let (short, long) = (first_page(&root), all_commands(&root));
    let heading = *root.get_styles().get_header();
    let template = format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\n{{before-help}}{heading}Options:{heading:#}\n{{options}}{{after-help}}"
    );
    let root = root.help_template(template).before_help(short).before_long_help(long);
    root.mut_subcommands(|command| shorten(command, ""))
}

/// Lists the first steps, and only the names of all commands.
fn first_page(root: &Command) -> StyledStr {
    let (heading, literal) = (root.get_styles().get_header(), root.get_styles().get_literal());
    let mut text = format!("{heading}Start here:{heading:#}\n");
    for (line, about) in FIRST_STEPS {
        let _ = writeln!(text, "  {literal}{line:10}{literal:#}  {about}");
    }
    let _ = write!(text, "\n{heading}All commands:{heading:#}");
    for (title, names) in GROUPS {
        let names: Vec<&str> = names.split(' ').collect();
        for (index, line) in names.chunks(7).enumerate() {
            let _ =
                write!(text, "\n  {:18}  {literal}{}{literal:#}", if index == 0 { title } else { "" }, line.join(" "));
        }
    }
    text.into()
}

/// Lists the commands by topic. clap itself can only print them as one list.
fn all_commands(root: &Command) -> StyledStr {
    let (heading, literal) = (root.get_styles().get_header(), root.get_styles().get_literal());
    let width = root.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or(0);
    let group = |(title, names): (&str, &str)| {
        let mut text = format!("{heading}{title}:{heading:#}");
        for command in names.split(' ').filter_map(|name| root.find_subcommand(name)) {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            let _ = write!(text, "\n  {literal}{:width$}{literal:#}  {about}", command.get_name());
        }
        text
    };
    GROUPS.map(group).join("\n\n").into()
}

/// Leaves only the usual flags and the first example in `-h`. `parents` are the words of the command line before the command's name.
fn shorten(mut command: Command, parents: &str) -> Command {
    let path = format!("{parents}{}", command.get_name());
    let usual = USUAL_FLAGS.iter().find(|(listed, _)| *listed == path).map(|(_, flags)| *flags);
    if let Some(flags) = usual {
        let is_usual = |flag: &Arg| flag.get_long().is_none_or(|name| flags.split(' ').any(|listed| listed == name));
        command = command.mut_args(|flag| {
            let is_hidden = !is_usual(&flag);
            flag.hide_short_help(is_hidden)
        });
    }
    let whole = command.get_after_help().map(ToString::to_string).unwrap_or_default();
    let more = format!("Run `hourmark {path} --help` for {}.", if usual.is_some() { "all options" } else { "more" });
    let short = match first_example(&whole) {
        Some(example) => Some(format!("Example:\n{example}\n\n{more}")),
        None => usual.map(|_| more),
    };
    if let Some(short) = short {
        command = command.after_help(short).after_long_help(whole);
    }
    command.mut_subcommands(|inner| shorten(inner, &format!("{path} ")))
}

/// Returns the first command after the heading of the examples, with the comment before it.
fn first_example(text: &str) -> Option<String> {
    let mut example = Vec::new();
    for line in text.lines().skip_while(|line| !line.starts_with("Example")).skip(1) {
        example.push(line);
        if !line.trim_start().starts_with('#') && !line.ends_with('\\') {
            return Some(example.join("\n"));
        }
    }
    None
}
