//! Opens an input, finds out what it is, and gives it as one record a line.

use super::fields::Fields;
use super::parquet::Rows;
use super::pipe::{Stop, is_stop};
use super::source::Source;
use crate::cli::failure::{Exit, Failure};
use crate::cli::process::tell;
use hourmark::ingest::readers::{HEAD_BYTES, PARQUET_MAGIC, Plan, Unread, recognise};
use std::fs::File;
use std::io::{self, Cursor, Read};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

/// Lines of a live input after which it is given up if none is an event. Programs print other lines when they start.
pub const LINES_WITHOUT_EVENT_MAX: usize = 100;

/// Parquet is read from its end, so a pipe of it is held in memory.
const PIPED_PARQUET_BYTES_MAX: u64 = 256 << 20;

/// An input that is recognised.
pub struct Input {
    /// One record a line.
    pub lines: Box<dyn Read + Send>,
    pub plan: Plan,
    /// See [`Source::position`].
    pub position: Arc<AtomicU64>,
    /// The length of a regular file.
    pub length: Option<u64>,
}

/// What messages call an input.
pub fn name_of(path: Option<&Path>) -> String {
    path.filter(|path| *path != Path::new("-")).map_or("stdin".into(), |path| path.display().to_string())
}

/// The plan for an input, or the one message about it.
pub fn plan_or_failure(recognised: Result<Plan, Unread>, name: &str, fields: &Fields) -> Result<Plan, Failure> {
    match recognised {
        Ok(plan) => Ok(plan),
        Err(unread) if fields.keep_going => Ok(unread.plan.map(|plan| *plan).unwrap_or_default()),
        Err(Unread { message, plan }) => {
            let hint = if plan.is_some() { "\nIf later lines are better, --keep-going reads on." } else { "" };
            Err(Failure::new(Exit::Failed, format!("{name} is not read: {message}{hint}")))
        }
    }
}

impl Input {
    /// Opens a file, or stdin for `None` and `-`, and says what it is taken for. A pipe is live if there is a `stop`.
    pub fn open(path: Option<&Path>, fields: &Fields, stop: Option<Stop>) -> Result<Input, Failure> {
        let name = name_of(path);
        let source = Source::open_until(path, stop);
        let Source { mut reader, position, length, is_compressed } =
            source.map_err(|error| Failure::new(Exit::Usage, format!("opening {name}: {error}")))?;
        let failed = |error: io::Error| Failure::io(format!("reading {name}"), &error);
        let (head, recognised) = read_head(&mut reader, &name, fields).map_err(failed)?;
        let (lines, plan) = if head.starts_with(PARQUET_MAGIC) {
            let rows = match path.filter(|_| length.is_some() && !is_compressed) {
                Some(path) => File::open(path).and_then(Rows::new),
                None => whole(head, reader).and_then(Rows::new),
            };
            let (rows, recognised) = rows.and_then(|rows| rows.recognise(&fields.mapping())).map_err(failed)?;
            let lines: Box<dyn Read + Send> = Box::new(rows.showing(position.clone(), length.unwrap_or(0)));
            (lines, plan_or_failure(recognised, &name, fields)?)
        } else {
            let plan = plan_or_failure(recognised, &name, fields)?;
            (plan.lines(Cursor::new(head).chain(reader)), plan)
        };
        plan.describe().into_iter().for_each(|what| tell(format_args!("reading {name} as {what}")));
        Ok(Input { lines, plan, position, length })
    }
}

/// Reads the head of an input. That of a live one ends with its first event.
fn read_head(reader: &mut dyn Read, name: &str, fields: &Fields) -> io::Result<(Vec<u8>, Result<Plan, Unread>)> {
    let (mapping, mut head, mut tried, mut has_told) = (fields.mapping(), Vec::new(), 0, false);
    loop {
        let missing = HEAD_BYTES - head.len();
        let (is_last, is_whole) = match reader.take(missing as u64).read_to_end(&mut head) {
            Ok(read) => (true, read < missing),
            Err(error) if is_stop(&error) => (true, false),
            Err(error) if error.kind() != io::ErrorKind::WouldBlock => return Err(error),
            Err(_) if head.len() == tried || head.starts_with(PARQUET_MAGIC) => continue,
            Err(_) => (false, false),
        };
        tried = head.len();
        let (recognised, lines) = (recognise(&head, is_whole, &mapping), memchr::memchr_iter(b'\n', &head).count());
        match &recognised {
            _ if is_last => {}
            Ok(plan) if plan.has_event => {}
            Err(_) if lines >= LINES_WITHOUT_EVENT_MAX => {}
            Err(unread) if lines > 1 && !has_told => {
                has_told = true;
                tell(format_args!("waiting for an event in {name}; so far {unread}"));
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
        true => {
            Err(io::Error::other("Parquet of more than 256 MiB is read from a file only, and not compressed again"))
        }
        false => Ok(bytes.into()),
    }
}
