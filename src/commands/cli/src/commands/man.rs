//! `hourmark man`: writes the manual pages of all commands.

use hourmark_console::failure::{Failure, Outcome};
use std::path::PathBuf;

/// Generate man pages for all commands
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  # Install the man pages for the current user, then read one
  hourmark man ~/.local/share/man/man1
  man -M ~/.local/share/man hourmark-start")]
pub struct Arguments {
    /// Output directory, created if it does not exist
    #[arg(value_name = "DIRECTORY")]
    directory: PathBuf,
}

/// Writes the pages. `command`: the whole command line.
pub fn run(arguments: &Arguments, command: clap::Command) -> Outcome {
    // clap_mangen omits the text of an option that `-h` hides.
    let command = command.mut_subcommands(|command| command.mut_args(|argument| argument.hide_short_help(false)));
    let directory = &arguments.directory;
    std::fs::create_dir_all(directory)
        .and_then(|()| clap_mangen::generate_to(command, directory))
        .map_err(|error| Failure::io(format!("writing man pages to {}", directory.display()), &error))
}
