//! Where pages of events go, and the state from which a later run resumes.
//!
//! The output is synced before the state names its length. A later run cuts the output back to that length, and reads the same events
//! again. So each event is in the output once, wherever a crash happens.

use bytes::Bytes;
use hourmark_console::failure::{Exit, Failure, Outcome};
use serde::{Deserialize, Serialize};
use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Seek as _, Write};
use std::ops::ControlFlow;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::Instant;
use xxhash_rust::xxh3::xxh3_64;

/// The rest of a larger page waits in a temporary file.
const PAGE_MEMORY_BYTES: usize = 32 << 20;
/// How often the state is saved while more events are waiting. Saving takes three syncs.
const SAVE_INTERVAL: Duration = Duration::from_secs(1);
/// This much of its end identifies the output.
const ENDING_BYTES: u64 = 4096;
/// The state has two more files beside it.
const LOCK_EXTENSION: &str = "lock";
const NEW_EXTENSION: &str = "new";

/// A response. It is written only when it is complete, because a pipe cannot take lines back.
#[derive(Default)]
pub struct Page {
    pub next: String,
    pub has_more: bool,
    pub events: u64,
    parts: Vec<Bytes>,
    bytes: usize,
    rest: Option<File>,
}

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
}

struct StateFile {
    path: PathBuf,
    saved: Option<State>,
    saved_at: Instant,
    _lock: File,
}

impl Page {
    pub fn push(&mut self, part: Bytes) -> io::Result<()> {
        self.events += memchr::memchr_iter(b'\n', &part).count() as u64;
        self.bytes += part.len();
        match &mut self.rest {
            Some(rest) => rest.write_all(&part)?,
            None if self.bytes > PAGE_MEMORY_BYTES => self.rest.insert(tempfile::tempfile()?).write_all(&part)?,
            None => self.parts.push(part),
        }
        Ok(())
    }

    fn write_to(&self, mut out: impl Write) -> io::Result<()> {
        self.parts.iter().try_for_each(|part| out.write_all(part))?;
        if let Some(mut rest) = self.rest.as_ref() {
            rest.rewind()?;
            io::copy(&mut rest, &mut out)?;
        }
        out.flush()
    }
}

impl Sink {
    /// Opens the output, and undoes what an earlier run has written after it last saved the state.
    pub fn open(output: Option<&Path>, state: Option<&Path>, filters: String) -> Result<Sink, Failure> {
        let absolute = |path: &Path| std::path::absolute(path).map_err(at(path));
        let output = output.map(absolute).transpose()?;
        let state = state.map(absolute).transpose()?;
        output.as_deref().map_or(Ok(()), |output| check_output(output, state.as_deref()))?;
        let state_file = state.clone().map(StateFile::open).transpose()?;
        let saved = state_file.as_ref().and_then(|file| file.saved.clone()).unwrap_or_default();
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
            state: State { filters, own_path: state, output, length: length.unwrap_or(0), ..saved },
            state_file,
        };
        sink.save()?;
        Ok(sink)
    }

    /// Returns where the next page begins; `None` before the first one.
    pub fn cursor(&self) -> Option<&str> {
        self.state.cursor.as_deref()
    }

    /// Appends a page. Breaks if nobody reads the output any more.
    pub fn write(&mut self, page: Page) -> Result<ControlFlow<()>, Failure> {
        match self.output.as_ref().map_or_else(|| page.write_to(io::stdout().lock()), |file| page.write_to(file)) {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => return Ok(ControlFlow::Break(())),
            written => written.map_err(at(self.state.output.as_deref().unwrap_or(Path::new("stdout"))))?,
        }
        self.state.length += page.bytes as u64;
        let is_first = self.state.cursor.replace(page.next).is_none();
        if is_first
            || !page.has_more
            || self.state_file.as_ref().is_some_and(|file| file.saved_at.elapsed() >= SAVE_INTERVAL)
        {
            self.save()?;
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Makes the output and then the state durable. After an error it must not be called again, because a repeated sync can hide a loss.
    pub fn save(&mut self) -> Outcome {
        let Some(state_file) = self.state_file.as_mut().filter(|file| file.saved.as_ref() != Some(&self.state)) else {
            return Ok(());
        };
        if let Some((file, path)) = self.output.as_ref().zip(self.state.output.as_ref()) {
            self.state.ending = file.sync_data().and_then(|()| ending(file, self.state.length)).map_err(at(path))?;
        }
        state_file.replace(&self.state).map_err(at(&state_file.path))
    }
}

impl StateFile {
    fn open(path: PathBuf) -> Result<StateFile, Failure> {
        let lock = File::create(path.with_added_extension(LOCK_EXTENSION)).map_err(at(&path))?;
        try_lock(&lock, &path)?;
        let invalid = |error| {
            Failure::new(Exit::Usage, format!("{} is not a state of `hourmark events`: {error}", path.display()))
        };
        let saved = match fs::read(&path) {
            Ok(json) if !json.is_empty() => Some(serde_json::from_slice(&json).map_err(invalid)?),
            Err(error) if error.kind() != ErrorKind::NotFound => return Err(at(&path)(error)),
            _ => None,
        };
        Ok(StateFile { path, saved, saved_at: Instant::now(), _lock: lock })
    }

    fn replace(&mut self, state: &State) -> io::Result<()> {
        let new = self.path.with_added_extension(NEW_EXTENSION);
        let mut file = File::create(&new)?;
        file.write_all(&serde_json::to_vec(state)?)?;
        file.sync_data()?;
        fs::rename(new, &self.path)?;
        sync_name(&self.path)?;
        self.saved = Some(state.clone());
        self.saved_at = Instant::now();
        Ok(())
    }
}

fn check_output(output: &Path, state: Option<&Path>) -> Outcome {
    let is_of = |state: &Path| {
        ["", LOCK_EXTENSION, NEW_EXTENSION].iter().any(|extension| state.with_added_extension(extension) == output)
    };
    let problem = if state.is_some_and(is_of) {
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
    try_lock(&file, path)?;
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

fn try_lock(file: &File, path: &Path) -> Outcome {
    file.try_lock().map_err(|error| match error {
        TryLockError::WouldBlock => {
            Failure::new(Exit::Failed, format!("{} is in use by another `hourmark events`", path.display()))
        }
        TryLockError::Error(error) => at(path)(error),
    })
}

fn sync_name(path: &Path) -> io::Result<()> {
    path.parent().map_or(Ok(()), |directory| File::open(directory)?.sync_all())
}

fn at(path: &Path) -> impl Fn(io::Error) -> Failure {
    move |error| Failure::io(path.display(), &error)
}
