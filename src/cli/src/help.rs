//! Groups the commands by topic in `hourmark --help`. clap itself can only print them as one list.

use clap::Command;
use std::fmt::Write as _;

/// The headings, each with the names of its commands.
const GROUPS: [(&str, &[&str]); 7] = [
    ("Run", &["dev", "start"]),
    (
        "Send and query",
        &[
            "report",
            "send",
            "source",
            "top",
            "query",
            "compare",
            "exemplars",
            "calls",
            "apps",
            "labels",
            "export",
            "events",
        ],
    ),
    ("Incidents", &["incidents", "notify", "slo", "link", "apply"]),
    ("Manage data", &["erase", "settings", "template", "otlp", "bad-records", "backup", "restore"]),
    ("Manage the cluster", &["status", "verify", "drain", "remove"]),
    ("Security", &["key", "certs", "join-token", "audit"]),
    ("Tools", &["bench", "simulate", "completions", "man"]),
];

/// Replaces the list of subcommands in the help of `root` with one list per topic.
pub fn group_commands(root: Command) -> Command {
    let heading = *root.get_styles().get_header();
    let literal = *root.get_styles().get_literal();
    let width = root.get_subcommands().map(|command| command.get_name().len()).max().unwrap_or(0);
    let mut template = "{about-with-newline}\n{usage-heading} {usage}\n".to_owned();
    for (title, names) in GROUPS {
        let _ = writeln!(template, "\n{heading}{title}:{heading:#}");
        for command in names.iter().filter_map(|name| root.find_subcommand(name)) {
            let about = command.get_about().map(ToString::to_string).unwrap_or_default();
            let _ = writeln!(template, "  {literal}{:width$}{literal:#}  {about}", command.get_name());
        }
    }
    let _ = write!(template, "\n{heading}Options:{heading:#}\n{{options}}{{after-help}}");
    root.help_template(template)
}
