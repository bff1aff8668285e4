//! Keeps each generation of a log together with the file that has it now, through renaming, copying, truncating and compressing.

use super::log_file::{self, History, LogFile, Name};
use super::track::{Fit, Track};
use hourmark_console::process::tell;
use hourmark_readers::Plan;
use std::collections::BTreeSet;
use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::Instant;

/// How often the directory is looked at although the log's own file is still the same.
const SURVEY_EVERY: Duration = Duration::from_secs(1);

/// How long a file that has left the directory is read on after its last line: its writer may not have noticed.
const GRACE: Duration = Duration::from_secs(60);

/// Generations without a file that are remembered: one may turn up again, compressed.
const LOST_MAX: usize = 16;

/// A generation, and what this process knows of it.
pub struct Generation {
    pub track: Track,
    pub file: Option<LogFile>,
    pub plan: Option<Plan>,
    pub read_at: Instant,
    /// Since when its next lines wait for a quote to be closed.
    pub held_since: Option<Instant>,
    /// How many of its first events this process has claimed.
    pub claimed_events: usize,
    /// Since when no file in the directory is seen to have it.
    missed_since: Option<Instant>,
    /// Whether it was found under a name that rotation may give.
    was_recognized: bool,
}

/// The generations of a log, the oldest first.
pub struct Generations {
    log: PathBuf,
    history: History,
    pub all: Vec<Generation>,
    /// Rotated files that belong to no generation, and since when they are seen.
    untracked: Vec<(u64, Instant)>,
    /// When the directory was looked at, and the inode at the log's path then.
    surveyed: Option<(Instant, Option<u64>)>,
    /// Whether the user was told that rotated files may be missed.
    /// Whether one of the `untracked` files may still become a generation.
    has_candidates: bool,
    has_warned: bool,
    /// The patterns of the [similar](Name::Similar) names whose files the user was told are not read.
    reported_patterns: BTreeSet<u64>,
}

impl Generation {
    fn new(track: Track, file: Option<LogFile>) -> Generation {
        Generation {
            track,
            file,
            plan: None,
            read_at: Instant::now(),
            held_since: None,
            claimed_events: 0,
            missed_since: None,
            was_recognized: false,
        }
    }

    fn is_current(&self) -> bool {
        self.file.as_ref().is_some_and(|file| file.is_current)
    }

    /// Whether a file with its inode still has it.
    fn is_still_in(&self, file: &mut LogFile) -> bool {
        let is_unchanged =
            file.is_compressed && file.length().ok().is_some_and(|length| Some(length) == self.track.read_up_at);
        (is_unchanged && self.track.begins_like(file))
            || self.track.fit(file) == Fit::Whole
            || (!file.is_current && self.track.fit(file) == Fit::Start)
    }
}

impl Generations {
    pub fn new(log: PathBuf, history: History, tracks: &[Track]) -> Generations {
        // Only an open file keeps its inode from being used again, and without events no content tells that this has happened.
        let known = tracks.iter().filter(|track| track.has_events);
        let all = known.map(|track| Generation::new(track.clone(), None)).collect();
        Generations {
            log,
            history,
            all,
            untracked: Vec::new(),
            surveyed: None,
            has_candidates: false,
            has_warned: false,
            reported_patterns: BTreeSet::new(),
        }
    }

    pub fn tracks(&self) -> Vec<Track> {
        self.all.iter().map(|generation| generation.track.clone()).collect()
    }

    /// Lets a generation continue the lines and requests of the one before it, unless a file between them may still be found.
    pub fn inherit_unfinished(&mut self, number: usize) {
        let (earlier, rest) = self.all.split_at_mut(number);
        if let Some(before) = earlier.iter_mut().rfind(|before| !before.is_current()).filter(|_| !self.has_candidates) {
            rest[0].track.unfinished = std::mem::take(&mut before.track.unfinished);
        }
    }

    /// Returns the lines that a finished generation has left incomplete, once no other generation can continue them.
    pub fn abandon_unfinished(&mut self, number: usize) -> Vec<u8> {
        let mut lines = Vec::new();
        let have_all_begun = !self.has_candidates
            && self.all.iter().any(Generation::is_current)
            && self.all.iter().all(|generation| generation.track.offset > 0);
        let track = &mut self.all[number].track;
        if track.is_finished && have_all_begun {
            std::mem::take(&mut track.unfinished).finish(&mut lines);
        }
        lines
    }

    /// Has the next call of [`Generations::survey`] look at the directory.
    pub fn invalidate_survey(&mut self) {
        self.surveyed = None;
    }

    /// Finds the file of each generation, and new generations, if that is due.
    pub fn survey(&mut self) -> io::Result<()> {
        let current = self.log.metadata().ok().map(|file| file.ino());
        if self.surveyed.is_some_and(|(at, inode)| at.elapsed() < SURVEY_EVERY && inode == current) {
            return Ok(());
        }
        self.surveyed = Some((Instant::now(), current));
        let inodes: Vec<u64> = self.all.iter().map(|generation| generation.track.inode).collect();
        let mut files = log_file::open_all(&self.log, &self.history, &inodes)?;
        let mut unplaced: Vec<usize> = (0..self.all.len()).rev().collect();
        unplaced.retain(|number| !self.find_by_inode(*number, &mut files));
        for fit in [Fit::Whole, Fit::Start] {
            unplaced.retain(|number| !self.find_by_content(*number, fit, &mut files));
        }
        for (number, generation) in self.all.iter_mut().enumerate() {
            generation.missed_since =
                unplaced.contains(&number).then(|| generation.missed_since.unwrap_or_else(Instant::now));
        }
        self.warn_of_unknown_rotation();
        let mut lost = 0;
        for number in unplaced {
            let Generation { track, file, read_at, missed_since, .. } = &mut self.all[number];
            file.take_if(|file| {
                read_at.elapsed() > GRACE
                    || files.iter().any(|other| other.inode == file.inode)
                    || track.fit(file) != Fit::Whole
            });
            file.iter_mut().for_each(|file| file.is_current = false);
            // A look while rotation renames all files misses many. If they were forgotten, they would be read again.
            let is_gone = missed_since.is_some_and(|since| since.elapsed() > GRACE);
            let is_missed = missed_since.is_some_and(|since| since.elapsed() >= SURVEY_EVERY);
            if file.is_none() && is_missed && track.has_events && !std::mem::replace(&mut track.is_finished, true) {
                tell(format_args!(
                    "warning: {} was rotated, and the rotated file was not found; any lines after line {} of that file are not counted",
                    self.log.display(),
                    track.lines
                ));
            }
            lost += usize::from(file.is_none() && is_gone);
            if file.is_none() && (!track.has_events || (is_gone && lost > LOST_MAX)) {
                self.all.remove(number);
            }
        }
        self.adopt(files);
        Ok(())
    }

    /// An open file is read to its end wherever it goes. A file that goes the same way before it was opened is never seen.
    fn warn_of_unknown_rotation(&mut self) {
        let mut is_unknown = false;
        let mut similar_names = BTreeSet::new();
        for Generation { track, file, missed_since, was_recognized, .. } in &mut self.all {
            let Some(file) = file.as_ref().filter(|file| track.has_events && !file.is_current) else { continue };
            *was_recognized |= file.name != Name::Other;
            is_unknown |= !*was_recognized && missed_since.is_none_or(|since| since.elapsed() >= SURVEY_EVERY);
            if let Name::Similar(pattern) = file.name {
                similar_names.insert(pattern);
            }
        }
        if (is_unknown || similar_names.len() > 1) && !std::mem::replace(&mut self.has_warned, true) {
            tell(format_args!(
                "warning: the rotated files of {} cannot be recognized, so lines are not counted if it is rotated twice \
                 during an outage; keep them in its directory under its name with a number or a time, as text, gzip or zstd",
                self.log.display()
            ));
        }
    }

    fn find_by_inode(&mut self, number: usize, files: &mut Vec<LogFile>) -> bool {
        let generation = &mut self.all[number];
        let Some(place) = files.iter().position(|file| file.inode == generation.track.inode) else { return false };
        match &mut generation.file {
            // A compressed file does not change, and the one that is open knows where it is read.
            Some(open) if open.is_compressed && open.inode == files[place].inode => {
                let found = files.remove(place);
                (open.path, open.name) = (found.path, found.name);
            }
            _ => {
                if !generation.is_still_in(&mut files[place]) {
                    return false;
                }
                generation.file = Some(files.remove(place));
            }
        }
        true
    }

    fn find_by_content(&mut self, number: usize, fit: Fit, files: &mut Vec<LogFile>) -> bool {
        let Generation { track, file, .. } = &mut self.all[number];
        let has_it =
            |file: &mut LogFile| track.has_events && (fit == Fit::Whole || !file.is_current) && track.fit(file) == fit;
        let Some(found) = files.iter_mut().position(has_it).map(|place| files.remove(place)) else { return false };
        (track.inode, track.read_up_at) = (found.inode, None);
        *file = Some(found);
        true
    }

    /// Whether rotation has given a name. That it gives a similar name is known once a generation has turned up under one.
    fn is_rotated(&mut self, name: Name) -> bool {
        let shows_it = |Generation { track, file, .. }: &mut Generation| {
            track.has_events
                && file
                    .as_mut()
                    .is_some_and(|file| file.name == name && (file.is_compressed || track.fit(file) == Fit::Whole))
        };
        name == Name::Rotated || (name != Name::Other && self.all.iter_mut().any(shows_it))
    }

    /// A new file with a similar name may have lines of the log. An import would count them twice if the name is recognized later.
    fn report_unread(&mut self, unread: &mut LogFile) {
        let Name::Similar(pattern) = unread.name else { return };
        if !self.reported_patterns.contains(&pattern) && !self.is_known(unread) {
            self.reported_patterns.insert(pattern);
            tell(format_args!(
                "warning: {} and names that differ from it only in digits are not read; if they are rotated files, \
                 rename each to {}.NUMBER, as text, gzip or zstd, and this command reads them",
                unread.path.display(),
                self.log.display()
            ));
        }
    }

    /// Whether a file has lines from before the first start, or is a copy of a generation.
    fn is_known(&self, file: &mut LogFile) -> bool {
        self.history.has(file) || self.all.iter().any(|known| known.track.has_events && known.track.begins_like(file))
    }

    /// Begins generations for files that have none.
    fn adopt(&mut self, files: Vec<LogFile>) {
        let before = std::mem::take(&mut self.untracked);
        self.has_candidates = false;
        for mut file in files {
            if !file.is_current {
                // It was rotated while nobody looked, or it is a copy of a generation that is known. By the second look the log's own
                // file has been read, so that a copy of it is told by its start.
                let since = before
                    .iter()
                    .find(|(inode, _)| *inode == file.inode)
                    .map_or_else(Instant::now, |(_, since)| *since);
                let is_empty = file.length().is_ok_and(|length| length == 0);
                let is_due = !is_empty && since.elapsed() >= SURVEY_EVERY;
                self.has_candidates |= !is_empty && !is_due;
                let is_rotated = is_due && self.is_rotated(file.name);
                if is_due && !is_rotated {
                    self.report_unread(&mut file);
                }
                if !is_rotated || self.is_known(&mut file) {
                    self.untracked.extend((!is_empty).then_some((file.inode, since)));
                    continue;
                }
                if file.name != Name::Rotated {
                    tell(format_args!("reading {} as a rotated file of {}", file.path.display(), self.log.display()));
                }
            }
            self.all.push(Generation::new(Track::of(&file), Some(file)));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn generations_that_one_look_misses_are_not_forgotten() {
        let directory = tempfile::tempdir().unwrap();
        let mut read = Track::default();
        read.advance(b"an event\n");
        read.has_events = true;
        let mut generations =
            Generations::new(directory.path().join("app.log"), History::default(), &vec![read; 3 * LOST_MAX]);
        generations.survey().unwrap();
        assert_eq!(generations.tracks().len(), 3 * LOST_MAX);
    }

    #[test]
    fn a_file_that_has_got_the_inode_of_an_unread_generation_is_not_read_as_it() {
        let directory = tempfile::tempdir().unwrap();
        let other = directory.path().join("other.log");
        std::fs::write(&other, "lines of something else\n").unwrap();
        let mut unread = Track::default();
        unread.inode = other.metadata().unwrap().ino();
        let mut generations = Generations::new(directory.path().join("app.log"), History::default(), &[unread]);
        generations.survey().unwrap();
        assert!(generations.all.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn files_that_were_rotated_during_an_outage_are_found_or_warned_of() {
        for (pattern, is_found) in [
            ("app-2026-12-28T21-47-1#.671-size.log", true),
            ("app-2026-12-2#-daily.log", true),
            ("app.log.#.old", true),
            ("app.#.log", true),
            ("2026122#-app.log", true),
            ("archive-#", false),
            ("old/app.log.#", false),
        ] {
            let generations =
                after_outage([&pattern.replace('#', "1"), &pattern.replace('#', "2")], &[], &["app-errors.log"]).await;
            assert_eq!(
                (generations.all.len(), generations.has_warned),
                (2 + usize::from(is_found), !is_found),
                "{pattern}"
            );
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_missed_file_whose_suffix_varies_in_letters_is_reported() {
        for names in [
            ["app.log.Mon", "app.log.Tue"],
            ["app-3fa9.log", "app-b07c.log"],
            ["app.log-31Jan", "app.log-01Feb"],
            ["app.log.1", "app.log.bak"],
            ["app.log.1", "app.log.2.xz"],
            ["app-2026-12-29.log", "app-2026-12-29 (1).log"],
        ] {
            assert_eq!(after_outage(names, &[], &[]).await.reported_patterns.len(), 1, "{names:?}");
        }
        assert!(after_outage(["app.log.1", "app.log.2"], &["app-errors.log"], &[]).await.reported_patterns.is_empty());
    }

    #[tokio::test(start_paused = true)]
    async fn a_growing_neighbor_is_not_read_although_its_name_fits_the_rotation() {
        let generations =
            after_outage(["app-1.log", "app-2.log"], &["app-8080.log", "app-192.168.1.10.log"], &[]).await;
        assert_eq!(generations.all.len(), 3);
    }

    /// Reads a line of `app.log`, which is then rotated to both names before the next survey. Meanwhile the old neighbors grow,
    /// and the new ones appear.
    async fn after_outage(names: [&str; 2], old_neighbors: &[&str], new_neighbors: &[&str]) -> Generations {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| directory.path().join(name);
        std::fs::create_dir(path("old")).unwrap();
        std::fs::write(path("app.log"), "first\n").unwrap();
        for name in old_neighbors {
            std::fs::write(path(name), "another log\n").unwrap();
        }
        let mut generations = Generations::new(path("app.log"), History::of(&path("app.log")).unwrap(), &[]);
        generations.survey().unwrap();
        generations.all[0].track.advance(b"first\n");
        generations.all[0].track.has_events = true;
        for name in names {
            std::fs::rename(path("app.log"), path(name)).unwrap();
            std::fs::write(path("app.log"), format!("after {name}\n")).unwrap();
        }
        for name in old_neighbors.iter().chain(new_neighbors) {
            std::fs::write(path(name), "another log\nthat grows\n").unwrap();
        }
        for _ in 0..2 {
            generations.survey().unwrap();
            tokio::time::advance(SURVEY_EVERY).await;
        }
        generations
    }
}
