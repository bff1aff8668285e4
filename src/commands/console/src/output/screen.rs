//! What stdout can show: whether a person looks at it, how wide it is, and whether charts and colours work there.

use crate::escape::escaped;
use crate::wrap::wrap_line;
use std::io::IsTerminal as _;
use std::path::PathBuf;
use unicode_width::{UnicodeWidthChar as _, UnicodeWidthStr as _};

/// The width where none is known.
const WIDTH_USUAL: usize = 80;
/// Nothing can be laid out in less.
const WIDTH_MIN: usize = 40;

/// How many processes may stand between `watch` and this one: its shell, a script, `sudo`.
const ANCESTORS_MAX: usize = 5;

/// Where tables are shown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Screen {
    /// Whether it is a terminal, or `watch`.
    pub is_seen: bool,
    /// Its columns.
    pub width: usize,
    /// Whether it shows block characters.
    pub has_charts: bool,
    /// Whether it shows colours, and they are wanted.
    pub has_colours: bool,
}

/// What stdout is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Target {
    Terminal,
    Watch,
    Other,
}

impl Screen {
    /// That of this process.
    pub fn of_stdout() -> Screen {
        let target = match () {
            () if std::io::stdout().is_terminal() => Target::Terminal,
            () if is_watched() => Target::Watch,
            () => Target::Other,
        };
        let width = terminal_size::terminal_size_of(std::io::stdout()).map(|(width, _)| usize::from(width.0));
        Screen::new(target, width, |name| std::env::var(name).ok().filter(|value| !value.is_empty()))
    }

    fn new(target: Target, width: Option<usize>, variable: impl Fn(&str) -> Option<String>) -> Screen {
        // `watch` tells its width in this way.
        let width = width.or_else(|| variable("COLUMNS")?.parse().ok()).filter(|width| *width > 0);
        let locale = ["LC_ALL", "LC_CTYPE", "LANG"].into_iter().find_map(&variable).unwrap_or_default();
        let kind = variable("TERM").filter(|kind| kind != "dumb");
        // The fonts of Linux's console and of real terminals have no eighths of blocks.
        let has_blocks = kind.as_ref().is_some_and(|kind| kind != "linux" && !kind.starts_with("vt"));
        let is_seen = target != Target::Other;
        Screen {
            is_seen,
            width: width.unwrap_or(WIDTH_USUAL).max(WIDTH_MIN),
            has_charts: is_seen && has_blocks && locale.to_lowercase().replace('-', "").contains("utf8"),
            has_colours: target == Target::Terminal && kind.is_some() && variable("NO_COLOR").is_none(),
        }
    }

    /// A name in at most `width` columns, escaped. Its middle is left out, because names often differ in their ends alone.
    pub fn clip(&self, name: &str, width: usize) -> String {
        let name = escaped(name);
        if name.width() <= width {
            return name;
        }
        let gap = if self.has_charts { "…" } else { ".." };
        let room = width.saturating_sub(gap.width());
        let mut head = fitting(name.chars(), room.div_ceil(2));
        let tail: String = fitting(name.chars().rev(), room / 2).chars().rev().collect();
        // Some sequences are wider than their characters one by one.
        while !head.is_empty() && format!("{head}{gap}{tail}").width() > width {
            head.pop();
        }
        format!("{head}{gap}{tail}")
    }

    /// Wraps a title to the width of the screen, and ends it with a line break. Longer words are clipped.
    pub fn wrap(&self, text: &str) -> String {
        let words: Vec<_> = text.split(' ').map(|word| self.clip(word, self.width)).collect();
        wrap_line(&words.join(" "), self.width) + "\n"
    }
}

fn fitting(letters: impl Iterator<Item = char>, width: usize) -> String {
    let mut used = 0;
    let fits = |letter: &char| {
        used += letter.width().unwrap_or(0);
        used <= width
    };
    letters.take_while(fits).collect()
}

/// Whether stdout is the very pipe that a `watch` above this process reads. In `watch 'hourmark top | jq'` it is another one, so
/// programs get what they always get. Only systems with Linux's `/proc` tell.
fn is_watched() -> bool {
    let Ok(pipe) = std::fs::read_link("/proc/self/fd/1") else { return false };
    let parent = |process: &PathBuf| {
        let status = std::fs::read_to_string(process.join("status")).ok()?;
        Some(PathBuf::from("/proc").join(status.lines().find_map(|line| line.strip_prefix("PPid:"))?.trim()))
    };
    let reads_it = |process: PathBuf| {
        let files = || std::fs::read_dir(process.join("fd")).into_iter().flatten().flatten();
        std::fs::read_to_string(process.join("comm")).is_ok_and(|name| name == "watch\n")
            && files().any(|file| std::fs::read_link(file.path()).is_ok_and(|target| target == pipe))
    };
    let ancestors = std::iter::successors(Some(PathBuf::from("/proc/self")), parent).skip(1);
    pipe.to_string_lossy().starts_with("pipe:") && ancestors.take(ANCESTORS_MAX).any(reads_it)
}

impl Screen {
    /// Returns a terminal without colours, for tests.
    pub fn plain(width: usize, has_charts: bool) -> Screen {
        Screen { is_seen: true, width, has_charts, has_colours: false }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn charts_and_colours_are_for_where_they_work() {
        let screen = |target, variables: &str| {
            let variable =
                |name: &str| variables.split(' ').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('='));
            let screen = Screen::new(target, None, |name| variable(name).map(str::to_owned));
            (screen.width, screen.has_charts, screen.has_colours)
        };
        assert_eq!(screen(Target::Terminal, "TERM=xterm LANG=de_DE.UTF-8"), (80, true, true));
        assert_eq!(screen(Target::Terminal, "TERM=xterm LANG=C.utf8 NO_COLOR=1"), (80, true, false));
        assert_eq!(screen(Target::Terminal, "TERM=xterm LANG=C.UTF-8 LC_ALL=C"), (80, false, true));
        assert_eq!(screen(Target::Terminal, "TERM=linux LANG=C.UTF-8"), (80, false, true));
        assert_eq!(screen(Target::Terminal, "TERM=dumb LANG=C.UTF-8 COLUMNS=0"), (80, false, false));
        assert_eq!(screen(Target::Watch, "TERM=xterm LANG=C.UTF-8 COLUMNS=132"), (132, true, false));
        assert_eq!(screen(Target::Other, "TERM=xterm LANG=C.UTF-8"), (80, false, false));
    }

    #[test]
    fn a_long_name_keeps_both_ends() {
        assert_eq!(Screen::plain(80, true).clip("checkout-europe-17", 9), "chec…e-17");
        assert_eq!(Screen::plain(80, false).clip("決済サービス東京", 9), "決済..京");
        assert_eq!(Screen::plain(80, true).clip("a\u{9b}2J", 9), r"a\u{9b}2J");
    }

    proptest! {
        #[test]
        fn any_text_is_wrapped_to_the_width(text in "[a 決é\u{301}😀]{0,200}") {
            prop_assert!(Screen::plain(40, true).wrap(&text).lines().all(|line| line.width() <= 40));
        }
    }
}
