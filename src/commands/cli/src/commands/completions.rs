//! `hourmark completions`: prints a completion script for a shell.

use hourmark_console::failure::Outcome;
use hourmark_console::output;

/// Print a shell completion script
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  # Install completions for Bash
  directory=~/.local/share/bash-completion/completions
  mkdir -p $directory && hourmark completions bash > $directory/hourmark

  # Install completions for Zsh
  hourmark completions zsh > \"${fpath[1]}/_hourmark\"

  # Install completions for fish
  mkdir -p ~/.config/fish/completions
  hourmark completions fish > ~/.config/fish/completions/hourmark.fish")]
pub struct Arguments {
    /// Shell to generate the script for
    #[arg(value_enum)]
    shell: clap_complete::Shell,
}

/// Prints the script. `command`: the whole command line.
pub fn run(arguments: &Arguments, command: &mut clap::Command) -> Outcome {
    let mut script = Vec::new();
    clap_complete::generate(arguments.shell, command, "hourmark", &mut script);
    output::print(&String::from_utf8_lossy(&script))
}
