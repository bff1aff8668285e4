//! Where pages of events go, and the state from which a later run resumes.
//!
//! The output is synced before the state names its length. A later run cuts the output back to that length, and reads the same events
//! again. So each event is in the output once, wherever a crash happens.

use super::page::FetchedPage;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::state_file::{StateFile, lock, sync_name};
use serde::{Deserialize, Serialize};
use std::fs::File;
use std::io::{self, ErrorKind};
use std::ops::ControlFlow;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

/// How often the state is saved while more events are waiting. Saving takes three syncs.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);
/// This much of its end identifies the output.
const ENDING_BYTES: u64 = 4096;
const COMMAND: &str = "hourmark events";

/// The content of the state file, in JSON.
#[derive(Default, Clone, PartialEq, Serialize, Deserialize)]
struct State {
    cursor: Option<String>,
    /// The filters, as a query string.
    filters: String,
    /// The absolute path of the state itself. A copy of it must not cut the output of the original.
    own_path: Option<PathBuf>,
    /// The absolute path of the output.
    output: Option<PathBuf>,
    /// The length of the output at the cursor.
    length: u64,
    /// A hash of its last bytes, so that no other file is ever cut.
    ending: u64,
}

pub struct Sink {
    /// `None` for stdout.
    output: Option<File>,
    state: State,
    state_file: Option<StateFile>,
    /// What the state file has, and since when.
    saved: State,
    saved_at: Instant,
}

impl Sink {
    /// Opens the output, and undoes what an earlier run has written after it last saved the state.
    pub fn open(output: Option<&Path>, state: Option<&Path>, filters: String) -> Result<Sink, Failure> {
        let absolute = |path: &Path| std::path::absolute(path).map_err(at(path));
        let output = output.map(absolute).transpose()?;
        let state = state.map(absolute).transpose()?;
        output.as_deref().map_or(Ok(()), |output| check_output(output, state.as_deref()))?;
        let (state_file, saved) = state.as_deref().map(load).transpose()?.unzip();
        let saved = saved.unwrap_or_default();
        if saved.cursor.is_some() && saved.filters != filters {
            let earlier = saved.filters.strip_prefix('?').filter(|text| !text.is_empty()).unwrap_or("none");
            return Err(Failure::new(
                Exit::Usage,
                format!("--state was saved with other filters ({earlier}): pass the same, or a new --state"),
            ));
        }
        let (file, length) = output.as_deref().map(|path| resume(path, &saved)).transpose()?.unzip();
        if let Some(earlier) = saved.output.as_ref().filter(|_| saved.output != output && saved.own_path == state)
            && let Ok(file) = File::options().read(true).write(true).open(earlier)
        {
            cut_back(&file, &saved).map_err(at(earlier))?;
        }
        let mut sink = Sink {
            output: file,
            state: State { filters, own_path: state, output, length: length.unwrap_or(0), ..saved.clone() },
            state_file,
            saved,
            saved_at: Instant::now(),
        };
        sink.save()?;
        Ok(sink)
    }

    /// Returns where the next page begins; `None` before the first one.
    pub fn cursor(&self) -> Option<&str> {
        self.state.cursor.as_deref()
    }

    /// Appends a page. Breaks if nobody reads the output any more.
    pub fn write(&mut self, page: FetchedPage) -> Result<ControlFlow<()>, Failure> {
        match self.output.as_ref().map_or_else(|| page.write_to(io::stdout().lock()), |file| page.write_to(file)) {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(ControlFlow::Break(())),
            written => written.map_err(at(self.state.output.as_deref().unwrap_or(Path::new("stdout"))))?,
        }
        self.state.length += page.bytes as u64;
        let is_first = self.state.cursor.replace(page.next).is_none();
        if is_first || !page.has_more || self.saved_at.elapsed() >= SAVE_INTERVAL {
            self.save()?;
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Makes the output and then the state durable. After an error it must not be called again, because a repeated sync can hide a loss.
    pub fn save(&mut self) -> Outcome {
        let Some(state_file) = self.state_file.as_ref().filter(|_| self.saved != self.state) else {
            return Ok(());
        };
        if let Some((file, path)) = self.output.as_ref().zip(self.state.output.as_ref()) {
            self.state.ending = file.sync_data().and_then(|()| ending(file, self.state.length)).map_err(at(path))?;
        }
        let json = serde_json::to_vec(&self.state).map_err(io::Error::from);
        json.and_then(|json| state_file.replace(&json)).map_err(at(state_file.path()))?;
        self.saved = self.state.clone();
        self.saved_at = Instant::now();
        Ok(())
    }
}

fn load(path: &Path) -> Result<(StateFile, State), Failure> {
    let (file, content) = StateFile::open(path, COMMAND).map_err(at(path))?;
    let invalid =
        |error| Failure::new(Exit::Usage, format!("{} is not a state of `{COMMAND}`: {error}", path.display()));
    match content.filter(|json| !json.is_empty()) {
        Some(json) => Ok((file, serde_json::from_slice(&json).map_err(invalid)?)),
        None => Ok((file, State::default())),
    }
}

fn check_output(output: &Path, state: Option<&Path>) -> Outcome {
    let problem = if state.into_iter().flat_map(StateFile::paths_of).any(|path| path == output) {
        "is needed for --state: pass another name to --output"
    } else if output.exists() && !output.is_file() {
        "is not a regular file: to print the events, omit --output"
    } else {
        return Ok(());
    };
    Err(Failure::new(Exit::Usage, format!("{} {problem}", output.display())))
}

/// Opens the output, which is either that of the saved state or a new one, and returns it with its length.
fn resume(path: &Path, saved: &State) -> Result<(File, u64), Failure> {
    let file = File::options().read(true).append(true).create(true).open(path).map_err(at(path))?;
    lock(&file, COMMAND).map_err(at(path))?;
    let has_same_path = saved.output.as_deref() == Some(path);
    // An output that was moved is recognized by its content.
    if (has_same_path || saved.length > 0) && cut_back(&file, saved).map_err(at(path))? {
        return Ok((file, saved.length));
    }
    let problem = if has_same_path {
        "was changed or removed after --state was saved"
    } else if file.metadata().map_err(at(path))?.len() > 0 {
        "already exists, and no --state says where it ends"
    } else {
        return sync_name(path).map(|()| (file, 0)).map_err(at(path));
    };
    Err(Failure::new(Exit::Usage, format!("{} {problem}: pass a new file to --output", path.display())))
}

/// Cuts a file to the saved length, and returns true, if it is the saved output.
fn cut_back(file: &File, saved: &State) -> io::Result<bool> {
    let is_same = file.metadata()?.len() >= saved.length && ending(file, saved.length)? == saved.ending;
    if is_same {
        file.set_len(saved.length)?;
        file.sync_data()?;
    }
    Ok(is_same)
}

fn ending(file: &File, length: u64) -> io::Result<u64> {
    let mut bytes = vec![0; length.min(ENDING_BYTES) as usize];
    file.read_exact_at(&mut bytes, length.saturating_sub(ENDING_BYTES))?;
    Ok(xxh3_64(&bytes))
}

fn at(path: &Path) -> impl Fn(io::Error) -> Failure {
    move |error| Failure::io(path.display(), &error)
}
