//! Keeps the `-h` of a command with many options to one screen.

use clap::Arg;

/// Returns a function for [`clap::Command::mut_args`] that hides all options from `-h`, except those with these long names.
///
/// Commands share groups of options, so an option cannot say by itself whether it is common.
pub fn short_help_lists(common: &'static [&'static str]) -> impl Fn(Arg) -> Arg {
    |argument| {
        let is_hidden = argument.get_long().is_some_and(|name| !common.contains(&name));
        argument.hide_short_help(is_hidden)
    }
}
