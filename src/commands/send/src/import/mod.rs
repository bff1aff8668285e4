//! Runs the command: sends the inputs one after the other, and prints the totals and the advice.

mod producer;

use crate::arguments::{Arguments, BODY_BYTES};
use crate::fields::Fields;
use crate::flow::{Abort, Flow, InputFacts};
use crate::input::{self, Input};
use crate::ledger::{Ledger, Totals};
use crate::pipe::Stop;
use crate::prefetch::prefetch;
use crate::rejects::Written;
use crate::report::Report;
use crate::source::ByteStream;
use crate::undo::{self, Undo};
use crate::{advice, encode, follow, new_producer, preview, tasks};
use hourmark_client::Client;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output;
use hourmark_console::process::{quoted, tell};
use hourmark_console::runtime::block_on;
use hourmark_console::signals::Signals;
use hourmark_model::domain::format_bytes;
use hourmark_readers::ColumnsChange;
use std::io::{self, IsTerminal as _};
use std::path::{Path, PathBuf};

/// Sends all inputs and prints the totals.
pub fn run(arguments: &Arguments) -> Outcome {
    block_on(execute(arguments))
}

async fn execute(arguments: &Arguments) -> Outcome {
    arguments.check()?;
    let stdin = [PathBuf::from("-")];
    let paths = if arguments.files.is_empty() { &stdin } else { &arguments.files[..] };
    if arguments.dry_run {
        return preview::run(paths, &arguments.fields, arguments.output.format());
    }
    let connection = &arguments.connection;
    let client =
        if arguments.follow { connection.patient_client()? } else { connection.client_with(arguments.timeout)? };
    let create = |path: &Option<PathBuf>, flag| {
        path.as_ref().map(|path| Written::create(path, flag, arguments.follow, paths)).transpose()
    };
    let mut report =
        Report::new(create(&arguments.rejects, "--rejects")?, create(&arguments.rejected_lines, "--rejected-lines")?);
    if arguments.follow {
        let mut ledger = Ledger::default();
        let producer = follow::run(arguments, &client, &mut ledger, &mut report).await?;
        return output::print(&report.finish(&ledger, &producer, arguments.output.format()));
    }
    let signals = Signals::new()?;
    let mut run = Run {
        arguments,
        client: &client,
        signals,
        report,
        all: Ledger::default(),
        producer: String::new(),
        advice: Vec::new(),
        imports: Vec::new(),
        next_steps: Vec::new(),
    };
    let (mut failure, mut is_any_unread) = (None, false);
    for (number, (path, prefetched)) in (1..).zip(prefetch(paths)) {
        // A pipe under a given producer is cut by its content alone, so that it makes the same requests each time.
        let stop = (arguments.producer.is_none() && (path == &stdin[0] || !path.is_file())).then(Stop::default);
        match run.open(path, prefetched, stop.clone()).await? {
            Ok(input) => failure = run.send(path, input, stop).await.err(),
            Err(unread) if number == paths.len() => failure = Some(unread),
            Err(unread) => {
                let _ = unread.report();
                is_any_unread = true;
            }
        }
        if failure.is_some() {
            let others =
                paths[number..].iter().map(|path| quoted(&path.to_string_lossy())).collect::<Vec<_>>().join(" ");
            run.next_steps.extend(
                (!others.is_empty()).then(|| {
                    format!("The remaining files were not sent. Send them with a separate command:\n  {others}")
                }),
            );
            break;
        }
    }
    run.next_steps.extend(run.report.lost_hours.how_to_clear(&connection.flags()));
    let contents = std::mem::take(&mut run.report.contents);
    if !run.producer.is_empty() || failure.as_ref().is_none_or(|failure| failure.exit != Exit::Usage) {
        output::print(&run.report.finish(&run.all, &run.producer, arguments.output.format()))?;
    }
    let summary = if run.all.totals.accepted > 0 { contents.summary(connection) } else { Vec::new() };
    let undoing = undo::messages(run.imports, &client).await;
    run.advice
        .into_iter()
        .chain(undoing)
        .chain(contents.left_out())
        .chain(summary)
        .chain(run.next_steps)
        .for_each(tell);
    let is_partial = is_any_unread || run.all.totals.rejected > 0;
    failure.or(is_partial.then(|| Failure::reported(Exit::Failed))).map_or(Ok(()), Err)
}

/// Sends inputs one after the other.
struct Run<'a> {
    arguments: &'a Arguments,
    client: &'a Client,
    signals: Signals,
    report: Report,
    /// The sums of all inputs so far, and the producer of the last.
    all: Ledger,
    producer: String,
    /// The messages that are printed after the totals.
    advice: Vec<String>,
    /// The inputs that have counted events.
    imports: Vec<Undo>,
    /// What the user has to do to count the remaining lines. It is printed last.
    next_steps: Vec<String>,
}

impl Run<'_> {
    /// The inner error concerns this input alone.
    async fn open(
        &mut self,
        path: &Path,
        prefetched: Option<ByteStream>,
        stop: Option<Stop>,
    ) -> Result<Result<Input, Failure>, Failure> {
        if self.arguments.files.is_empty() && io::stdin().is_terminal() {
            tell("reading events from the terminal, one per line; press Ctrl-D to finish");
        }
        let (tasks, path, fields, its_stop) = (tasks(), path.to_owned(), self.arguments.fields.clone(), stop.clone());
        let mut opening =
            std::pin::pin!(tasks.blocking(move || Input::open(Some(&path), prefetched, &fields, its_stop)));
        loop {
            tokio::select! {
                opened = &mut opening => return Ok(opened),
                () = self.signals.next() => match stop.as_ref().filter(|stop| !stop.is_set()) {
                    Some(stop) => stop.set(),
                    None => return Err(Failure::new(Exit::Failed, "interrupted")),
                }
            }
        }
    }

    /// Rejects the flags that do not work for this input.
    fn check(&self, input: &Input, name: &str) -> Outcome {
        let arguments = self.arguments;
        if !input.plan.layout.is_usual() && arguments.is_body_too_large_for_batch() {
            let max = format_bytes(encode::LINES_BYTES_MAX);
            let why =
                format!("{name} is sent as binary batches, so --body-bytes must be at most {max}, or exactly 16MiB");
            return Err(Failure::new(Exit::Usage, why));
        }
        // This version always prints `--cuts` for such an input.
        if input.is_generated() && arguments.resume_at > 0 && arguments.cuts.is_empty() {
            let why = format!(
                "cannot resume {name}: these flags are from an older version, which cut this format into other requests.\n\
                 Resume with that version, or undo the import with its `hourmark erase --file` and start over with --again."
            );
            return Err(Failure::new(Exit::Usage, why));
        }
        Ok(())
    }

    /// Sends one input, and notes the advice for it.
    async fn send(&mut self, path: &Path, input: Input, stop: Option<Stop>) -> Outcome {
        let arguments = self.arguments;
        let name = input::name_of(Some(path));
        let file = input.length.map(|_| path);
        let is_mapped = !input.plan.layout.is_usual();
        self.check(&input, &name)?;

        // Choose the producer. One that comes from the content makes a file count once, however often it is sent.
        let whole = self.producer_of(path, &input).await?;
        let of_content = whole.as_deref().filter(|_| !arguments.again).map(|whole| arguments.for_selected_lines(whole));
        let is_of_content = of_content.is_some();
        let named = arguments.producer.as_ref().map(|producer| producer.as_str().to_owned());
        self.producer = named.or(of_content).unwrap_or_else(new_producer);
        let facts = InputFacts { path, file, name: &name, is_of_content };
        self.claim_beginning(facts, &input, whole.as_deref()).await?;

        // Send the events.
        let one_of_several = (arguments.files.len() > 1).then(|| name.clone());
        self.report.begin(one_of_several, &input.plan.layout, input.length);
        let (ledger, change) = self.send_bodies(facts, input, stop).await?;

        // Tell the user if there was nothing to send.
        if arguments.lines.is_some() && ledger.totals == Totals::default() {
            return Err(Failure::new(Exit::Usage, format!("{name} has no events on the lines given in --lines")));
        }
        if is_mapped && ledger.totals.accepted + ledger.totals.duplicate + ledger.totals.rejected == 0 {
            self.advice.push(format!("{name} contains no requests."));
        }

        // If the file was sent under another producer, make sure that it is recognised under its own as well.
        if let Some(producer) = whole.filter(|whole| *whole != self.producer && ledger.totals.accepted > 0) {
            self.use_first_sequence(producer).await?;
        }

        change.map_or(Ok(()), |line| Err(self.columns_changed(facts, line)))
    }

    /// Sends all bodies of an input, and starts over with small bodies if the cluster needs those. Returns the results, and the line at
    /// which the input ended because its columns change.
    async fn send_bodies(
        &mut self,
        facts: InputFacts<'_>,
        mut input: Input,
        stop: Option<Stop>,
    ) -> Result<(Ledger, Option<u64>), Failure> {
        let InputFacts { path, file, .. } = facts;
        let arguments = self.arguments;
        let learned = arguments.fields.with_learned(&input.plan.layout);
        let mut body_bytes = arguments.body_bytes_for(&input);
        loop {
            let sender = arguments.sender(self.client, self.producer.clone(), body_bytes);
            let flow = Flow::new(&sender, arguments, facts, &input, body_bytes, stop.clone());
            let mut ledger = Ledger::default();
            let change = input.change.clone();
            let outcome = flow.run(input, &mut self.signals, &mut ledger, &mut self.report).await;

            // An attempt that is repeated with small bodies has counted nothing, so it is left out of the totals.
            if !matches!(outcome, Err(Abort::NeedsSmallBodies)) {
                self.all.add(&ledger);
                self.report.rejected(&ledger.remaining())?;
            }
            match outcome {
                Ok(()) => {
                    self.advise(file, &flow, &ledger, &learned);
                    return Ok((ledger, change.get().map(|ColumnsChange { line }| *line)));
                }
                Err(Abort::NeedsSmallBodies) => {
                    input = Input::open_quietly(Some(path), None, &arguments.fields, None)?;
                    body_bytes = BODY_BYTES;
                }
                Err(Abort::Final(failure)) => return Err(failure),
                Err(Abort::Resumable(failure)) => {
                    self.next_steps.push(flow.how_to_continue(&ledger));
                    return Err(failure);
                }
            }
        }
    }

    /// The failure of an input whose columns change at `line`, with the command that sends the rest.
    fn columns_changed(&self, InputFacts { file, name, .. }: InputFacts<'_>, line: u64) -> Failure {
        let servers = self.arguments.connection.flags();
        let rest = file.map_or(String::new(), |file| {
            format!(":\n  tail -n +{line} {} | hourmark send{servers}", quoted(&file.to_string_lossy()))
        });
        let why = format!(
            "the columns change at line {line} of {name}. The lines before it were sent. Send the remaining lines separately{rest}"
        );
        Failure::new(Exit::Failed, why)
    }

    fn advise(&mut self, file: Option<&Path>, flow: &Flow<'_>, ledger: &Ledger, learned: &Fields) {
        let arguments = self.arguments;
        let in_file = arguments.rejects.as_ref().filter(|_| arguments.files.len() < 2);
        let in_file = in_file.map(|path| quoted(&format!("@{}", path.display())));
        let rejected_line_numbers = self.report.rejected_line_numbers().map(|lines| lines.to_string()).or(in_file);
        let run = advice::Run {
            file,
            flags: arguments.fields.flags() + &arguments.fields.template_flags() + &arguments.connection.flags(),
            same_requests: ledger.open_cuts().is_none().then(|| flow.same_requests("")),
            is_selected: arguments.lines.is_some(),
            is_resumed: arguments.resume_at > 0,
            totals: &ledger.totals,
            rejected_line_numbers: rejected_line_numbers.filter(|_| ledger.unlisted == 0 && arguments.resume_at == 0),
            rejected_lines_file: arguments
                .rejected_lines
                .as_deref()
                .map(|path| (path, learned.flags() + &learned.template_flags() + &arguments.connection.flags())),
            is_any_rejected_for_time: self.report.is_any_rejected_for_time(),
        };
        self.advice.extend(run.advice());
        self.next_steps.extend(run.how_to_fix());
        if let Some(command) = run.undo_command() {
            let footprint = std::mem::take(&mut self.report.footprint);
            let events = (!run.is_resumed).then_some(ledger.totals.accepted + ledger.totals.duplicate);
            self.imports.push(Undo { name: flow.name.to_owned(), command, footprint, events });
        }
    }
}
