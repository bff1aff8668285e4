//! The files for rejected lines: `--rejects` has their numbers and reasons, and `--rejected-lines` has unchanged copies.

use super::chunk::Body;
use hourmark_client::LineError;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_readers::Layout;
use serde::Serialize;
use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufWriter, Write as _};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};

/// An output file.
pub struct Written {
    file: BufWriter<File>,
    flag: &'static str,
    is_empty: bool,
}

impl Written {
    /// Creates the file that a flag names, or appends to it if `appends` is set. The file must not be one of the `inputs`.
    pub fn create(path: &Path, flag: &'static str, appends: bool, inputs: &[PathBuf]) -> Result<Written, Failure> {
        let identity =
            |path: &Path| path.metadata().ok().filter(|file| file.is_file()).map(|file| (file.dev(), file.ino()));
        let input = |input: &PathBuf| identity(if input == Path::new("-") { Path::new("/dev/stdin") } else { input });
        if identity(path).is_some_and(|own| inputs.iter().any(|other| input(other) == Some(own))) {
            return Err(Failure::new(
                Exit::Usage,
                format!("{flag} {} would overwrite the input; choose another file", path.display()),
            ));
        }
        let opened = File::options().create(true).write(true).append(appends).truncate(!appends).open(path);
        let file =
            opened.map_err(|error| Failure::io(format!("creating the {flag} file {}", path.display()), &error))?;
        let is_empty = file.metadata().is_ok_and(|file| file.len() == 0);
        Ok(Written { file: BufWriter::new(file), flag, is_empty })
    }

    /// Writes a reason as a line of JSON. `file` names the input if there are several.
    pub fn reason(&mut self, error: &LineError, file: Option<&str>) -> Outcome {
        #[derive(Serialize)]
        struct Reason<'a> {
            #[serde(skip_serializing_if = "Option::is_none")]
            file: Option<&'a str>,
            #[serde(flatten)]
            error: &'a LineError,
        }
        self.line(&serde_json::to_vec(&Reason { file, error }).expect("numbers and texts are always JSON"))
    }

    /// Writes the bytes and a line feed.
    pub fn line(&mut self, line: &[u8]) -> Outcome {
        self.is_empty = false;
        let written = self.file.write_all(line).and_then(|()| self.file.write_all(b"\n"));
        written.map_err(|error| self.failure(&error))
    }

    /// Writes the buffered lines to the file.
    pub fn flush(&mut self) -> Outcome {
        self.file.flush().map_err(|error| self.failure(&error))
    }

    fn failure(&self, error: &io::Error) -> Failure {
        Failure::io(format!("writing the {} file", self.flag), error)
    }
}

/// Copies rejected lines below the header of their table, so that the file can be fixed and sent separately.
pub struct RejectedLines {
    pub file: Written,
    pub layout: Layout,
    /// Rejected lines that are held back until earlier requests have a response.
    waiting: BTreeMap<u64, Vec<u8>>,
}

impl RejectedLines {
    pub fn new(file: Written) -> RejectedLines {
        RejectedLines { file, layout: Layout::default(), waiting: BTreeMap::new() }
    }

    /// Keeps the lines of a body that its receipt lists.
    pub fn keep(&mut self, body: &Body, errors: &[LineError]) {
        let lines: Vec<&[u8]> =
            if errors.is_empty() { Vec::new() } else { body.bytes.split(|byte| *byte == b'\n').collect() };
        for place in errors.iter().map(|error| error.line.saturating_sub(1)) {
            self.waiting
                .extend(lines.get(place as usize).map(|line| (body.first_line + place, self.layout.as_written(line))));
        }
    }

    /// Writes a line, unless it was too long to be held.
    pub fn write(&mut self, number: u64) -> Outcome {
        let Some(line) = self.waiting.remove(&number) else { return Ok(()) };
        if let Some(header) = self.layout.header().filter(|_| self.file.is_empty) {
            self.file.line(header)?;
        }
        self.file.line(&line)
    }
}
