//! Opens an input, detects its format, and converts it to one record per line.

use super::cut::{CheckedEnd, UntilCut};
use super::fields::Fields;
use super::parquet::Rows;
use super::pipe::{Stop, is_stop};
use super::source::ByteStream;
use super::uncounted::Uncounted;
use hourmark_console::failure::{Exit, Failure};
use hourmark_console::process::{quoted, tell};
use hourmark_readers::{ColumnsChange, DetectError, HEAD_BYTES, HELD_BYTES_MAX, Options, PARQUET_MAGIC, Plan, Watch};
use std::fs::File;
use std::io::{self, Cursor, Read};
use std::path::Path;
use std::sync::atomic::AtomicU64;
use std::sync::{Arc, OnceLock};

/// A live input fails after this many lines without an event. Programs print other lines when they start.
pub const LINES_WITHOUT_EVENT_MAX: usize = 100;

/// This many bytes tell a hole from the zeros that some binary formats and encodings begin with.
const HOLE_PROOF_BYTES: usize = 16;

/// Parquet is read from its end, so Parquet from a pipe is held in memory.
const PIPED_PARQUET_BYTES_MAX: u64 = 256 << 20;

/// An input whose format has been detected.
pub struct Input {
    /// The content, with one record per line. They must be cut by a [`Chunker`](crate::Chunker) that joins them.
    pub lines: Box<dyn Read + Send>,
    /// The detected format. Its layout parses `lines`.
    pub plan: Plan,
    pub(crate) uncounted: Uncounted,
    /// See [`ByteStream::position`].
    pub position: Arc<AtomicU64>,
    /// The length of a regular file.
    pub length: Option<u64>,
    pub(crate) is_compressed: bool,
    /// Set once `lines` have ended early, at a header with other columns.
    pub change: Arc<OnceLock<ColumnsChange>>,
}

/// Ends where the columns change, so that every command sees the same events before that.
struct UntilChange(Box<dyn Read + Send>, Arc<OnceLock<ColumnsChange>>);

impl Read for UntilChange {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).or_else(|error| {
            let change = ColumnsChange::of(&error).ok_or(error)?;
            self.1.get_or_init(|| change);
            Ok(0)
        })
    }
}

/// Prints the warnings of a [`Watch`] while the lines are read.
struct Watched {
    lines: Box<dyn Read + Send>,
    watch: Watch,
    name: String,
}

impl Read for Watched {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.lines.read(buffer)?;
        if !buffer.is_empty() {
            self.watch
                .see(&buffer[..length])
                .iter()
                .for_each(|warning| tell(format_args!("warning: {}: {warning}", self.name)));
        }
        Ok(length)
    }
}

/// Returns the name of an input for messages.
pub fn name_of(path: Option<&Path>) -> String {
    path.filter(|path| *path != Path::new("-")).map_or("stdin".into(), |path| path.display().to_string())
}

/// Returns the plan for an input, or a single error. `has_more` means that more text follows the examined lines.
pub fn plan_or_failure(
    recognised: Result<Plan, DetectError>,
    name: &str,
    fields: &Fields,
    has_more: bool,
) -> Result<Plan, Failure> {
    match recognised {
        Ok(plan) => Ok(plan),
        Err(unread) if fields.keep_going => Ok(unread.plan.map(|plan| *plan).unwrap_or_default()),
        Err(DetectError { message, plan }) => {
            let hint = match plan {
                _ if !has_more => "",
                Some(_) => "\nIf later lines are valid, add --keep-going.",
                None => "; if NDJSON follows these first lines, add --keep-going",
            };
            Err(Failure::new(Exit::Failed, format!("cannot read {name}: {message}{hint}")))
        }
    }
}

/// Explains why a live input is not being read yet, if the user needs to know.
pub fn waiting(recognised: &Result<Plan, DetectError>, name: &str, lines: usize) -> Option<String> {
    match recognised {
        Ok(plan) => plan.vague.as_ref().map(|field| {
            format!(
                "waiting for more lines of {name} to identify the response time field; if it is {field}, pass --value {}",
                quoted(field)
            )
        }),
        Err(unread) => (lines > 1).then(|| format!("waiting for a valid event in {name}; so far: {unread}")),
    }
}

impl Input {
    /// Opens a file, or stdin for `None` and `-`, and prints the detected format. A pipe is live if there is a `stop`.
    ///
    /// `prefetched` is the source that [`prefetch`](crate::prefetch()) has opened for this path, if any.
    pub fn open(
        path: Option<&Path>,
        prefetched: Option<ByteStream>,
        fields: &Fields,
        stop: Option<Stop>,
    ) -> Result<Input, Failure> {
        let input = Input::open_quietly(path, prefetched, fields, stop)?;
        input.plan.describe().into_iter().for_each(|what| tell(format_args!("reading {} as {what}", name_of(path))));
        Ok(Input {
            lines: Box::new(Watched { lines: input.lines, watch: Watch::new(&input.plan), name: name_of(path) }),
            ..input
        })
    }

    /// Like [`Input::open`], without messages.
    pub fn open_quietly(
        path: Option<&Path>,
        prefetched: Option<ByteStream>,
        fields: &Fields,
        stop: Option<Stop>,
    ) -> Result<Input, Failure> {
        let name = name_of(path);
        let source = prefetched.map_or_else(|| ByteStream::open_until(path, stop), Ok);
        let ByteStream { mut reader, position, length, is_compressed } =
            source.map_err(|error| Failure::new(Exit::Usage, format!("cannot open {name}: {error}")))?;
        if is_compressed {
            reader = Box::new(UntilCut::new(reader, &name));
        }
        let failed = |error: io::Error| Failure::io(format!("reading {name}"), &error);
        let (head, recognised) = read_head(&mut reader, &name, fields).map_err(failed)?;
        let mut uncounted = Uncounted::Nothing;
        let (lines, plan) = if head.starts_with(PARQUET_MAGIC) {
            let rows = match path.filter(|_| length.is_some() && !is_compressed) {
                Some(path) => File::open(path).and_then(Rows::new),
                None => whole(head, reader).and_then(Rows::new),
            };
            let (rows, recognised) = rows.and_then(|rows| rows.recognise(fields)).map_err(failed)?;
            uncounted = rows.uncounted.clone();
            let lines: Box<dyn Read + Send> = Box::new(rows.showing(position.clone(), length.unwrap_or(0)));
            (lines, plan_or_failure(recognised, &name, fields, false)?)
        } else {
            let is_cut = head.len() >= HEAD_BYTES
                || (length.is_none() && memchr::memchr_iter(b'\n', &head).count() >= LINES_WITHOUT_EVENT_MAX);
            let plan = plan_or_failure(recognised, &name, fields, is_cut && !head.contains(&0))?;
            let lines = plan.unjoined_lines(Cursor::new(head).chain(reader));
            (if plan.layout.is_text_log() { Box::new(CheckedEnd::new(lines)) } else { lines }, plan)
        };
        let plan = fields.applied_to(plan)?;
        let change = Arc::<OnceLock<ColumnsChange>>::default();
        Ok(Input {
            lines: Box::new(UntilChange(lines, change.clone())),
            uncounted: if plan.layout.has_tabbed_annotations() { Uncounted::Tabbed } else { uncounted },
            plan,
            position,
            length,
            is_compressed,
            change,
        })
    }

    /// Whether `lines` are generated from a document, such as a trace. Their lengths differ between versions, so the versions cut the
    /// same input into different requests.
    pub fn is_generated(&self) -> bool {
        let is_document = |name: &&str| self.plan.name.contains(name);
        !self.plan.is_by_lines() && ["spans", "HAR", "JMeter", "Gatling"].iter().any(is_document)
    }
}

/// After `copytruncate`, a program that does not append writes at its old position, so its log begins with zeros.
fn starts_with_hole(head: &[u8]) -> bool {
    let zeros = head.iter().take(HOLE_PROOF_BYTES).take_while(|byte| **byte == 0).count();
    let is_text = |after: &[u8]| after.iter().all(|byte| *byte == b' ' || byte.is_ascii_graphic());
    zeros == HOLE_PROOF_BYTES || (zeros > 0 && head.get(zeros..zeros + HOLE_PROOF_BYTES).is_some_and(is_text))
}

/// Reads the head of an input. The head of a live input ends with the first event whose fields are unambiguous.
fn read_head(reader: &mut dyn Read, name: &str, fields: &Fields) -> io::Result<(Vec<u8>, Result<Plan, DetectError>)> {
    let (options, mut head, mut tried, mut has_told) = (fields.options(), Vec::new(), 0, false);
    let (mut wanted, mut is_in_hole) = (HEAD_BYTES, false);
    loop {
        let missing = wanted - head.len();
        let (is_last, is_whole) = match reader.take(missing as u64).read_to_end(&mut head) {
            Ok(read) => (true, read < missing),
            Err(error) if is_stop(&error) => (true, false),
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => return Err(error),
            Err(_) if head.len() == tried || head.starts_with(PARQUET_MAGIC) => continue,
            Err(_) => (false, false),
        };
        if is_in_hole || starts_with_hole(&head) {
            let zeros = head.iter().take_while(|byte| **byte == 0).count();
            head.drain(..zeros);
            is_in_hole = head.is_empty();
            if zeros > 0 && !is_whole {
                continue;
            }
        }
        tried = head.len();
        let (recognised, lines) = (options.recognise(&head, is_whole), memchr::memchr_iter(b'\n', &head).count());
        match &recognised {
            Ok(Plan { has_event: false, .. }) | Err(_)
                if head.len() == HEAD_BYTES
                    && wanted == HEAD_BYTES
                    && Options::needs_longer_head(&head[..memchr::memrchr(b'\n', &head).unwrap_or(0)]) =>
            {
                wanted = HELD_BYTES_MAX;
                continue;
            }
            _ if is_last => {}
            Ok(plan) if plan.has_event && (plan.vague.is_none() || lines >= LINES_WITHOUT_EVENT_MAX) => {}
            Err(_) if lines >= LINES_WITHOUT_EVENT_MAX => {}
            _ if !has_told && let Some(why) = waiting(&recognised, name, lines) => {
                has_told = true;
                tell(why);
                continue;
            }
            _ => continue,
        }
        return Ok((head, recognised));
    }
}

fn whole(mut bytes: Vec<u8>, reader: impl Read) -> io::Result<bytes::Bytes> {
    let mut rest = reader.take(PIPED_PARQUET_BYTES_MAX);
    while let Err(error) = rest.read_to_end(&mut bytes) {
        if error.kind() != io::ErrorKind::WouldBlock {
            return Err(error);
        }
    }
    match bytes.len() as u64 > PIPED_PARQUET_BYTES_MAX {
        true => Err(io::Error::other(
            "Parquet input over 256 MiB cannot be piped or compressed; pass the plain .parquet file",
        )),
        false => Ok(bytes.into()),
    }
}
