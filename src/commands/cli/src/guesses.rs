//! Answers a command that does not exist with the one that was probably meant.

use clap::error::{ContextKind, ContextValue, ErrorKind};

/// Words that people try, and the command line that does what they want.
const GUESSES: &[(&str, &str)] = &[
    ("error errors failures", "top --by error_rate"),
    ("trace traces", "exemplars APP"),
    ("logs tail", "events --follow"),
    ("ack acknowledge", "incidents ack ID"),
    ("mute silence", "notify mute"),
    ("unmute", "notify unmute"),
    ("alert alerts incident pages", "incidents"),
    ("cluster nodes partitions health", "status"),
    ("leader leaders partition", "apps"),
    ("demo failover kill", "dev --demo"),
    ("delete purge stop", "--help"),
    ("run serve server", "start"),
    ("import ingest load", "send FILE"),
    ("routes", "top --app APP --group-by route"),
    ("stats hours", "query APP"),
    ("list ls services", "apps"),
    ("objective objectives", "slo"),
    ("config", "settings"),
];

/// A similar spelling is no reason to run one of these.
const DESTRUCTIVE: [&str; 4] = ["erase", "remove", "drain", "restore"];

/// Improves the tip of an error about `word`, the first argument of the command line.
pub fn improve(error: &mut clap::Error, word: &str) {
    let is_about_word =
        matches!(error.get(ContextKind::InvalidSubcommand), Some(ContextValue::String(invalid)) if invalid == word);
    if error.kind() != ErrorKind::InvalidSubcommand || !is_about_word {
        return;
    }
    let similar = error.remove(ContextKind::SuggestedSubcommand);
    if let Some((_, line)) = GUESSES.iter().find(|(words, _)| words.split(' ').any(|listed| listed == word)) {
        error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![format!("try 'hourmark {line}'").into()]));
    } else if let Some(ContextValue::Strings(mut names)) = similar {
        // The most similar name is the last. If that is destructive, the others are not what was meant either.
        if names.last().is_some_and(|name| !DESTRUCTIVE.contains(&name.as_str())) {
            names.retain(|name| !DESTRUCTIVE.contains(&name.as_str()));
            error.insert(ContextKind::SuggestedSubcommand, ContextValue::Strings(names));
        }
    }
}
