//! Detects how each file of a followed log is read.
//!
//! A table has its columns in its header. Any other log keeps the layout that was detected first, because the first lines after a rotation
//! often come from the start of a program, and have other fields.

use super::log_file::LogFile;
use super::state::Sample;
use crate::arguments::Arguments;
use crate::input::{LINES_WITHOUT_EVENT_MAX, plan_or_failure, waiting};
use bytes::Bytes;
use hourmark_console::failure::{Exit, Failure};
use hourmark_console::process::tell;
use hourmark_readers::{HEAD_BYTES, Options, Plan, Unfinished};

/// Bytes of a [`Sample`], unless it takes more to show the form.
const SAMPLE_BYTES: usize = 8 << 10;

const APP_FROM_PATH_WARNING: &str = "warning: the app is the first path segment, so any visitor can create apps by requesting \
    other paths. Pass --fixed-app NAME, or limit the apps with the scope of an API key. To keep this default, pass --app section.";

/// Makes the plans for the files of a log, and describes them to the user.
pub struct Forms<'a> {
    arguments: &'a Arguments,
    /// What was last said about the form of the log, so that it is not repeated after each rotation.
    said: Option<String>,
    /// The inodes of the files that were said to be waited for.
    awaited: Vec<u64>,
    has_warned_of_apps: bool,
}

impl Forms<'_> {
    pub fn new(arguments: &Arguments) -> Forms<'_> {
        Forms { arguments, said: None, awaited: Vec::new(), has_warned_of_apps: false }
    }

    /// The plan for a file, or for its lines from a later header on; `None` while they are too few to tell.
    pub fn plan(
        &mut self,
        file: &mut LogFile,
        header_at: Option<u64>,
        sample: &mut Sample,
    ) -> Result<Option<Plan>, Failure> {
        let (name, fields) = (file.path.display().to_string(), &self.arguments.fields);
        let (options, flags) = (fields.options(), fields.flags());
        let read = file
            .bytes(header_at.unwrap_or(0), HEAD_BYTES)
            .map_err(|error| Failure::io(format!("reading {name}"), &error))?;
        let head = &read[read.iter().take_while(|byte| **byte == 0).count()..];
        let lines = memchr::memchr_iter(b'\n', head).count();
        let is_enough = lines >= LINES_WITHOUT_EVENT_MAX || read.len() == HEAD_BYTES;
        let before = options.recognise(&sample.head, false).ok().filter(|plan| plan.has_event && header_at.is_none());
        // A rotated table may go on without a header, and after a hole the first lines may be out of reach.
        let fits = |plan: &Plan| {
            (head.is_empty() && is_enough)
                || plan.layout.encode(&plan.layout.join(head, &mut Unfinished::default())).events > 0
        };
        let plan = match (before, options.recognise(head, false)) {
            (Some(plan), _) if !plan.layout.is_table() && sample.flags == flags => plan,
            (_, Ok(plan)) if (plan.has_event && (plan.vague.is_none() || is_enough)) || head.len() == HEAD_BYTES => {
                *sample = Sample { head: showing(&plan, head, &options), flags };
                plan
            }
            (Some(plan), _) if fits(&plan) => plan,
            (_, Err(unread)) if is_enough => plan_or_failure(Err(unread), &name, fields, true)?,
            (_, recognised) => {
                if let Some(why) = waiting(&recognised, &name, lines).filter(|_| !self.awaited.contains(&file.inode)) {
                    self.awaited.push(file.inode);
                    tell(why);
                }
                return Ok(None);
            }
        };
        self.awaited.retain(|inode| *inode != file.inode);
        let plan = fields.applied_to(plan)?;
        let what = plan.describe();
        if !plan.is_by_lines() {
            let what = what.unwrap_or_default();
            let why = format!(
                "cannot follow {name}: --follow requires UTF-8 with one record per line, but the file is {what}\nUse `tail -F FILE | hourmark send` instead."
            );
            return Err(Failure::new(Exit::Usage, why));
        }
        if let Some(what) = what.filter(|what| self.said.as_ref() != Some(what)) {
            tell(format_args!("reading {} as {what}", self.arguments.files[0].display()));
            if options.app.is_none() && plan.layout.has_section_as_app() && !self.has_warned_of_apps {
                self.has_warned_of_apps = true;
                tell(APP_FROM_PATH_WARNING);
            }
            self.said = Some(what);
        }
        Ok(Some(plan))
    }
}

/// A short start of `head` that leads to the same plan. The state is written twice for each request.
fn showing(plan: &Plan, head: &[u8], options: &Options) -> Bytes {
    let is_alike = |other: Plan| {
        other.has_event
            && other.archive == plan.archive
            && other.describe() == plan.describe()
            && other.layout.has_same_repetitions(&plan.layout)
    };
    let mut starts =
        std::iter::successors(Some(SAMPLE_BYTES), |bytes| Some(2 * bytes)).map_while(|bytes| head.get(..bytes));
    Bytes::copy_from_slice(starts.find(|start| options.recognise(start, false).is_ok_and(is_alike)).unwrap_or(head))
}
