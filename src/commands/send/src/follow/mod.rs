//! `hourmark send --follow`: sends the lines of a growing log, each once, through its rotation and through restarts.
//!
//! One request is in flight at a time. Before it is sent, its body and the position behind its lines are made durable together
//! ([`state`]). After a crash that body is sent again under the same sequence, so it counts once whether it had arrived or not, and
//! reading goes on behind it. Which file has the lines behind that position by then is found by content ([`generations`]).
//!
//! No line may stop the log permanently. A request that is rejected because of some of its lines is sent in parts ([`split`]).

mod forms;
mod generations;
mod log_file;
mod split;
mod state;
mod stored;
mod track;

pub use split::first_event_of_each_app;

use super::arguments::Arguments;
use super::beginning::{self, Claims, was_sent_before};
use super::chunk::{Body, LINES_MAX};
use super::ledger::Ledger;
use super::report::Report;
use super::sender::{Prepared, Sender};
use bytes::Bytes;
use forms::Forms;
use generations::{Generation, Generations};
use hourmark_client::{Client, Error, ErrorResponse, LineError, Receipt, join_tokens};
use hourmark_console::body_format::BodyFormat;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::process::tell;
use hourmark_console::signals::Signals;
use hourmark_file_identity::{Beginning, DISTINCT_EVENTS, Reading};
use hourmark_readers::ndjson::LINE_BYTES_MAX;
use hourmark_readers::{HEAD_BYTES, Layout, LostLines, Plan, Records};
use log_file::History;
use split::{App, Skipped, Split};
use state::{Pending, Sample, State};
use std::borrow::Cow;
use std::cell::Cell;
use std::io;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;
use stored::Store;
use tokio::time::{Instant, sleep, timeout};
use track::Fit;

/// How often the log is looked at, unless there is a backlog.
const POLL: Duration = Duration::from_millis(100);

/// How long the request in flight may take after a signal. If that is too short, it is sent again at the next start.
const LAST_REQUEST: Duration = Duration::from_secs(5);

/// Bytes that are read at a time: a line of the longest kind, with CR and LF.
const READ_BYTES: usize = LINE_BYTES_MAX + 2;

/// How long the lines below an open quote wait for it to be closed.
const HELD_MAX: Duration = Duration::from_secs(1);

/// How long to wait if the cluster has no room for the app of `--fixed-app`. Only an operator can make room.
const APPS_LIMIT_PAUSE: Duration = Duration::from_secs(30);

/// Follows a log until a signal comes. Returns the producer.
pub async fn run(
    arguments: &Arguments,
    client: &Client,
    ledger: &mut Ledger,
    report: &mut Report,
) -> Result<String, Failure> {
    let mut signals = Signals::new()?;
    let given = &arguments.files[0];
    let log = absolute(given)
        .map_err(|error| Failure::new(Exit::Usage, format!("cannot open {}: {error}", given.display())))?;
    let path = arguments.state.clone().or_else(|| stored::usual_path(&log));
    let path = path.ok_or_else(|| {
        Failure::new(Exit::Usage, "there is no home directory in which to save the position; pass --state FILE")
    })?;
    let (store, state) = Store::open(&path)
        .map_err(|error| Failure::io(format!("opening the state file {}", path.display()), &error))?;
    let state = match state {
        Some(state) => state,
        None => {
            let history = History::of(&log).map_err(|error| Failure::io(log.display(), &error))?;
            State {
                producer: super::new_producer(),
                sequence: 0,
                pending: None,
                history,
                sample: Sample::default(),
                tracks: Vec::new(),
                split: None,
            }
        }
    };
    let missing = if log.exists() { "" } else { ", which does not exist yet" };
    tell(format_args!(
        "following {}{missing}; the position is saved in {}",
        given.display(),
        store.file.path().display()
    ));
    let generations = Generations::new(log, state.history.clone(), &state.tracks);
    let sender = arguments.sender(client, state.producer.clone(), READ_BYTES);
    let mut follower =
        Follower { arguments, sender, store, state, generations, ledger, report, forms: Forms::new(arguments) };
    follower.save()?;
    let is_ending = Cell::new(false);
    let ending = async {
        signals.next().await;
        is_ending.set(true);
        let _ = timeout(LAST_REQUEST, signals.next()).await;
    };
    tokio::select! {
        outcome = follower.follow(&is_ending) => outcome?,
        () = ending => tell("the last request was not acknowledged, and will be resent on the next run"),
    }
    Ok(follower.state.producer)
}

/// The path with its directory resolved. The file itself may be a link that rotation moves.
fn absolute(log: &Path) -> io::Result<PathBuf> {
    let log = std::path::absolute(log)?;
    let (directory, name) =
        log.parent().zip(log.file_name()).filter(|_| !log.is_dir()).ok_or(io::ErrorKind::IsADirectory)?;
    Ok(directory.canonicalize()?.join(name))
}

struct Follower<'a> {
    arguments: &'a Arguments,
    sender: Sender<'a>,
    store: Store,
    state: State,
    generations: Generations,
    ledger: &'a mut Ledger,
    report: &'a mut Report,
    forms: Forms<'a>,
}

/// The outcome of the pending request.
enum Delivered {
    /// The receipt for the body as it was.
    Whole(Receipt),
    /// The sum of the receipts for the parts of the body's batch, and the apps that no part had.
    InParts(Receipt, Vec<SkippedApp>),
}

/// An app whose events were not sent.
struct SkippedApp {
    /// See [`App::places`].
    places: Range<u64>,
    code: String,
    message: String,
}

impl Follower<'_> {
    async fn follow(&mut self, is_ending: &Cell<bool>) -> Outcome {
        if self.state.pending.is_some() {
            self.resend().await?;
        }
        let is_new = !self.state.tracks.iter().any(|track| track.has_events);
        // Other hosts can have the same first line, which must not stop a follower that runs unattended.
        let mut shared_min = (!self.arguments.again).then_some(if is_new { 1 } else { 2 });
        loop {
            // After a signal, what the log has by now is still read once.
            let is_last = is_ending.get();
            self.generations.survey().map_err(|error| Failure::io(self.arguments.files[0].display(), &error))?;
            let mut has_backlog = false;
            for number in 0..self.generations.all.len() {
                let Some((body, plan)) = self.read(number, is_last)? else {
                    self.reject_unfinished(number).await?;
                    continue;
                };
                let has_more = 2 * body.bytes.len() > READ_BYTES || 2 * body.lines as usize > LINES_MAX;
                has_backlog |= has_more;
                let had_events = self.generations.all[number].track.has_events;
                let body = self.join(number, body, &plan.layout);
                // An earlier claim was this follower's own, or its conflict was ignored. So only the first one can stop it.
                if let Some(beginning) = self.unclaimed_beginning(number, (!had_events).then_some(&body), &plan.layout)
                {
                    self.claim_beginning(&beginning, shared_min.filter(|_| !had_events)).await?;
                }
                self.send(body, &plan).await?;
                // A line or a request can continue in the next file, which therefore waits until this one has been read.
                if has_more && plan.layout.has_joins() {
                    break;
                }
            }
            if is_last {
                return self.save();
            }
            shared_min = shared_min.filter(|_| has_backlog);
            sleep(if has_backlog { Duration::ZERO } else { POLL }).await;
        }
    }

    /// The next whole records of a generation. Its track is moved behind them, in memory. `is_last`: no later call will read on.
    fn read(&mut self, number: usize, is_last: bool) -> Result<Option<(Body, Plan)>, Failure> {
        let Generation { track, file: Some(file), plan, read_at, held_since, .. } = &mut self.generations.all[number]
        else {
            return Ok(None);
        };
        let name = file.path.display().to_string();
        let failed = |error: io::Error| Failure::io(format!("reading {name}"), &error);
        let length = file.length().map_err(failed)?;
        if track.read_up_at == Some(length) && track.is_finished && !file.is_current {
            return Ok(None);
        }
        if plan.is_none() {
            *plan = self.forms.plan(file, track.header_at, &mut self.state.sample)?;
        }
        let bytes = if plan.is_some() { file.bytes(track.offset, READ_BYTES).map_err(failed)? } else { Vec::new() };
        // Checked after reading: if the file was truncated meanwhile, these bytes are of another generation.
        if !file.is_compressed && track.fit(file) != Fit::Whole {
            if file.is_current {
                self.generations.invalidate_survey();
            }
            return Ok(None);
        }
        // A writer that does not append leaves a hole when its file is truncated.
        let skipped = match track.is_mid_line {
            true => memchr::memchr(b'\n', &bytes).map_or(bytes.len(), |end| end + 1),
            false => bytes.iter().take_while(|byte| **byte == 0).count(),
        };
        if skipped > 0 {
            track.is_mid_line &= bytes[skipped - 1] != b'\n';
            track.advance(&bytes[..skipped]);
            return Ok(None);
        }
        let Some(known) = plan.clone() else { return Ok(None) };
        let is_over = is_last || !file.is_current || held_since.is_some_and(|since| since.elapsed() >= HELD_MAX);
        let Records { lines, used, is_before_header } = records(&known, &bytes, is_over);
        if is_before_header {
            (track.header_at, *plan) = (Some(track.offset + used as u64), None);
        } else if used == 0 {
            if !bytes.is_empty() && !file.is_current {
                tell(format_args!(
                    "line {} of {name} is incomplete, and will be sent when it ends with a newline",
                    track.lines + 1
                ));
            }
            *held_since = bytes.contains(&b'\n').then(|| held_since.unwrap_or_else(Instant::now));
            (track.read_up_at, track.is_finished) = (Some(length), !file.is_current);
        }
        if used == 0 {
            return Ok(None);
        }
        let first_line = track.lines + 1;
        track.advance(&bytes[..used]);
        (track.is_mid_line, track.read_up_at, track.is_finished) = (bytes[used - 1] != b'\n', None, false);
        (*read_at, *held_since) = (Instant::now(), None);
        Ok(Some((Body { bytes: lines.into(), first_line, lines: track.lines + 1 - first_line }, known)))
    }

    /// Returns the beginning of a generation if it has to be claimed: with its first events, and again until they are distinct.
    /// `first`: the lines that were just read, unless earlier ones had events.
    fn unclaimed_beginning(&mut self, number: usize, first: Option<&Body>, layout: &Layout) -> Option<Beginning> {
        let Generation { track, file, claimed_events, .. } = &mut self.generations.all[number];
        let (file, fields, claimed) = (file.as_ref()?, &self.arguments.fields, *claimed_events);
        let beginning = match first {
            Some(body) => beginning::of_lines(&body.bytes, file.inode, layout, fields),
            None if claimed >= DISTINCT_EVENTS => return None,
            None => {
                // Later lines cannot change the beginning, so the file is read for the last time.
                if track.offset >= HEAD_BYTES as u64 {
                    *claimed_events = DISTINCT_EVENTS;
                }
                // Rotation may have put another file at this path.
                let (found, inode) = beginning::of_file(&file.path, fields)?;
                (inode == file.inode && found.events() > claimed).then_some(found)
            }
        }?;
        *claimed_events = beginning.events().max(*claimed_events);
        Some(beginning)
    }

    /// Claims the first lines of a generation, so that `send` does not count its file again. Fails if another import has claimed
    /// `shared_min` of its events. That is `None` for a file that began while this process was running.
    async fn claim_beginning(&self, beginning: &Beginning, shared_min: Option<usize>) -> Outcome {
        let claims = Claims { arguments: self.arguments, client: self.sender.client };
        loop {
            let shared = claims.claim(beginning, &self.state.producer, Reading::Following).await;
            match (shared, shared_min) {
                (Ok(shared), Some(min)) if shared >= min => {
                    let name = self.arguments.files[0].display().to_string();
                    return Err(Failure::new(Exit::Failed, was_sent_before(&name, true)));
                }
                (Err(error @ Error::Unavailable { .. }), Some(_)) => tell(format_args!("{error}; retrying")),
                (Err(error), Some(_)) => return Err(error.into()),
                _ => return Ok(()),
            }
        }
    }

    /// Completes the lines that were just read from a generation.
    fn join(&mut self, number: usize, mut body: Body, layout: &Layout) -> Body {
        if body.first_line == 1 {
            self.generations.inherit_unfinished(number);
        }
        let track = &mut self.generations.all[number].track;
        if let Cow::Owned(joined) = layout.join(&body.bytes, &mut track.unfinished) {
            body.bytes = joined.into();
        }
        track.has_events = track.has_events || !track.unfinished.is_empty() || layout.encode(&body.bytes).events > 0;
        body
    }

    /// Reports the lines of a generation whose last part will not come.
    async fn reject_unfinished(&mut self, number: usize) -> Outcome {
        let Generation { track, plan, .. } = &self.generations.all[number];
        let Some(plan) = plan.as_ref().filter(|_| !track.unfinished.is_empty()).cloned() else { return Ok(()) };
        let first_line = track.lines;
        let bytes = Bytes::from(self.generations.abandon_unfinished(number));
        match bytecount::count(&bytes, b'\n') as u64 {
            0 => Ok(()),
            lines => self.send(Body { bytes, first_line, lines }, &plan).await,
        }
    }

    async fn send(&mut self, body: Body, plan: &Plan) -> Outcome {
        let prepared = self.sender.prepare(body.bytes.clone(), &plan.layout).await;
        self.state.pending =
            Some(Pending { body: prepared.bytes.clone(), is_batch: prepared.format == BodyFormat::Binary });
        self.save()?;
        let receipt = match self.deliver().await? {
            Delivered::Whole(receipt) => prepared.receipt(receipt)?,
            Delivered::InParts(mut receipt, skipped) => {
                for SkippedApp { places, code, message } in skipped {
                    receipt.rejected += places.end - places.start;
                    receipt.errors.extend(places.map(|line| LineError {
                        line,
                        code: code.clone(),
                        message: message.clone(),
                    }));
                }
                Prepared::batch(body.bytes.clone(), plan.layout.clone()).receipt(receipt)?
            }
        };
        self.report.begin(None, &plan.layout, None);
        self.report.acknowledge(self.ledger.first_open(), &body, receipt, self.ledger.totals.bytes, self.ledger)
    }

    /// Sends the request that an earlier run has left. Its line numbers are not known any more, so skipped lines are reported by app.
    async fn resend(&mut self) -> Outcome {
        let (receipt, skipped) = match self.deliver().await? {
            Delivered::Whole(receipt) => (receipt, Vec::new()),
            Delivered::InParts(receipt, skipped) => (receipt, skipped),
        };
        for SkippedApp { places, code, message } in skipped {
            let count = places.end - places.start;
            let lines = if count == 1 { "line" } else { "lines" };
            tell(format_args!("{count} {lines} of the previous run: {code}: {message}"));
            self.ledger.totals.rejected += count;
        }
        self.ledger.acknowledge(0, 1, 0, Receipt { errors: Vec::new(), ..receipt });
        Ok(())
    }

    /// Sends the pending request, in parts if some of its lines make a node reject it.
    async fn deliver(&mut self) -> Result<Delivered, Failure> {
        let Pending { body, is_batch } = self.state.pending.clone().expect("the callers have seen it");
        let format = if is_batch { BodyFormat::Binary } else { BodyFormat::Ndjson };
        let delivered = if self.state.split.is_some() {
            self.deliver_in_parts(body, None).await?
        } else {
            match self.request(body.clone(), format).await? {
                Ok(receipt) => Delivered::Whole(receipt),
                Err(rejection) if !split::may_be_caused_by_line(&rejection, format) => {
                    return Err(stopped(rejection));
                }
                Err(rejection) if is_batch => self.deliver_in_parts(body, Some(rejection)).await?,
                // The batch may be accepted as it is, because it has no invalid lines.
                Err(_) => self.deliver_in_parts(Prepared::batch(body, Layout::default()).bytes, None).await?,
            }
        };
        self.state.pending = None;
        self.state.split = None;
        // Also if all lines were skipped: an earlier attempt may have used the number.
        self.state.sequence += 1;
        self.save()?;
        Ok(delivered)
    }

    /// Sends a batch in parts, each of which is saved first. `known`: the response to the whole batch, if it was just sent.
    async fn deliver_in_parts(
        &mut self,
        body: Bytes,
        mut known: Option<Box<ErrorResponse>>,
    ) -> Result<Delivered, Failure> {
        let (mut losses, batch) = LostLines::split(&body);
        let apps = split::apps_of(&batch)
            .map_err(|error| Failure::new(Exit::Failed, format!("cannot decode the pending request: {error}")))?;
        self.state.pending = Some(Pending { body, is_batch: true });
        let mut total = Receipt::default();
        while let Some(part) = self.state.split.get_or_insert_with(|| Split::new(&apps)).current() {
            let response = match known.take() {
                Some(rejection) => Err(rejection),
                None => {
                    self.save()?;
                    // The losses count once, because they stay with the sequence number of the whole batch.
                    if !self.state.split.as_ref().is_some_and(|progress| progress.is_at_whole(&apps)) {
                        losses.clear();
                    }
                    self.request([losses.clone(), split::batch_of(&apps, &part)].concat().into(), BodyFormat::Binary)
                        .await?
                }
            };
            // If all lines have the same app, the fault is in the flags or in the key, and skipping would discard the whole log.
            let is_fixed_app = part.len() == 1 && self.arguments.fields.fixed_app.as_ref() == Some(&apps[part[0]].name);
            let progress = self.state.split.as_mut().expect("the loop's condition has set it");
            match response {
                Ok(receipt) => {
                    add_receipt(&mut total, receipt, &split::places_of(&apps, &part));
                    progress.acknowledge();
                    self.state.sequence += 1;
                }
                Err(rejection) if rejection.code == "sequence_reused" => {
                    let events = split::places_of(&apps, &progress.remove_stored()).len() as u64;
                    self.state.sequence += 1;
                    total.duplicate += events;
                    tell(format_args!(
                        "warning: {events} events were not resent, because an earlier attempt with them reached the cluster; \
                         if that attempt failed midway, some of them are missing"
                    ));
                }
                Err(rejection) if rejection.code == "too_large" && part.is_empty() && !losses.is_empty() => {
                    losses.clear()
                }
                Err(rejection) if is_fixed_app && rejection.code == "too_many_apps" => {
                    tell(format_args!("{}; retrying", rejection));
                    sleep(APPS_LIMIT_PAUSE).await;
                }
                Err(rejection)
                    if !is_fixed_app
                        && !part.is_empty()
                        && split::may_be_caused_by_line(&rejection, BodyFormat::Binary) =>
                {
                    progress.reduce(&apps, &rejection);
                }
                Err(rejection) => return Err(stopped(rejection)),
            }
        }
        let skipped = self.state.split.iter().flat_map(|progress| &progress.skipped);
        Ok(Delivered::InParts(total, skipped.flat_map(|skipped| skipped_apps(skipped, &apps)).collect()))
    }

    /// Sends a body under the current sequence number until there is a response: a log outlives any outage.
    async fn request(&self, body: Bytes, format: BodyFormat) -> Result<Result<Receipt, Box<ErrorResponse>>, Failure> {
        loop {
            self.sender.progressed_at.set(Instant::now());
            match self.sender.offer(self.state.sequence, body.clone(), format).await {
                Ok(response) => return Ok(response),
                Err(error @ Error::Unavailable { .. }) => tell(format_args!("{error}; retrying")),
                Err(error @ Error::Unreachable { .. }) => return Err(error.into()),
                Err(error) => return Err(stopped(error)),
            }
        }
    }

    fn save(&mut self) -> Outcome {
        self.state.tracks = self.generations.tracks();
        self.store.save(&self.state).map_err(|error| {
            Failure::io(format!("writing the state file {}", self.store.file.path().display()), &error)
        })
    }
}

/// The failure for an error that skipping lines would not fix.
fn stopped(error: impl std::fmt::Display) -> Failure {
    Failure::new(Exit::Failed, format!("{error}\nThese lines will be resent on the next run."))
}

/// Adds the receipt for a part to that for the whole batch. `places`: the position in that batch of each event of the part.
fn add_receipt(total: &mut Receipt, part: Receipt, places: &[u64]) {
    total.accepted += part.accepted;
    total.duplicate += part.duplicate;
    total.rejected += part.rejected;
    total.token = Some(join_tokens(total.token.iter().chain(&part.token).map(String::as_str)));
    total.errors.extend(part.errors.into_iter().filter_map(|error| {
        let index = usize::try_from(error.line.checked_sub(1)?).ok()?;
        Some(LineError { line: *places.get(index)?, ..error })
    }));
}

fn skipped_apps(skipped: &Skipped, apps: &[App]) -> Vec<SkippedApp> {
    let describe = |app: &App| SkippedApp {
        places: app.places.clone(),
        code: skipped.code.clone(),
        message: format!("skipped app {:?}: {}", app.name, skipped.reason),
    };
    skipped.apps.iter().map(|index| describe(&apps[*index])).collect()
}

/// The whole records at the start of these bytes. `is_over`: a quote that is open at the end of the file is not waited for.
fn records(plan: &Plan, bytes: &[u8], is_over: bool) -> Records {
    let is_full = bytes.len() == READ_BYTES;
    match memchr::memchr_iter(b'\n', bytes).take(LINES_MAX).last() {
        Some(end) => match plan.records(&bytes[..=end], is_over && !is_full && !bytes[end + 1..].contains(&b'\n')) {
            // A quote that nothing closes must not hold the log up.
            Records { used: 0, .. } if is_full => plan.records(&bytes[..=end], true),
            records => records,
        },
        // It is rejected as too long.
        None if is_full => Records { lines: bytes.to_vec(), used: bytes.len(), is_before_header: false },
        None => Records::default(),
    }
}
