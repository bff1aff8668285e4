//! Chooses the producer by which a cluster recognizes a file that is sent again, whichever version has sent it first.

use super::Run;
use crate::arguments::BODY_BYTES;
use crate::beginning::{self, Claims, was_sent_before};
use crate::chunk::{Body, Chunker, Piece};
use crate::encode::encode;
use crate::fields::Fields;
use crate::flow::{Flow, InputFacts};
use crate::follow::first_event_of_each_app;
use crate::input::Input;
use crate::ledger::Ledger;
use crate::{source, tasks, users};
use bytes::Bytes;
use hourmark_client::Error;
use hourmark_console::body_format::BodyFormat;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_file_identity::{Beginning, PRODUCER_PREFIX, Reading, SHARED_USER, producer_of};
use hourmark_model::format::Overflow;
use hourmark_readers::Archive;
use std::io;
use std::path::Path;
use twox_hash::XxHash3_128;

/// A way to hash a file.
type Fingerprint = fn(&Path) -> io::Result<XxHash3_128>;

/// Returns the first body with events of a file, and a batch with one event of each of its apps.
fn first_apps(file: &Path, fields: &Fields, body_bytes: usize) -> Option<(Body, Bytes)> {
    let Input { lines, plan, uncounted, .. } = Input::open_quietly(Some(file), None, fields, None).ok()?;
    let mut chunker = Chunker::new(lines, body_bytes).not_counting(uncounted).joining(&plan.layout);
    loop {
        let Piece::Body(body) = chunker.next_piece().ok()?? else { continue };
        let batch = encode(body.bytes.clone(), plan.layout.clone(), Overflow::Merge).0.batch;
        if !batch.is_empty() {
            return Some((body, first_event_of_each_app(&batch)?));
        }
    }
}

impl Run<'_> {
    /// Uses up the first sequence number of a producer with an empty request. A rejection means that the number is already used.
    pub(super) async fn use_first_sequence(&mut self, producer: String) -> Outcome {
        let sender = self.arguments.sender(self.client, producer, BODY_BYTES);
        tokio::select! {
            _ = sender.request(0, Bytes::new(), BodyFormat::Ndjson) => Ok(()),
            () = self.signals.next() => Err(Failure::new(Exit::Failed, "interrupted")),
        }
    }

    /// The producer that comes from the content of a file, unless the user names one.
    pub(super) async fn producer_of(&mut self, path: &Path, input: &Input) -> Result<Option<String>, Failure> {
        let arguments = self.arguments;
        if input.length.is_none() || arguments.producer.is_some() {
            return Ok(None);
        }
        let of_bytes = self.identify(path, source::fingerprint).await?;
        // Hashing the content means decompressing the file twice, so only archives pay for that.
        let is_archive = arguments.fields.replay || input.plan.archive != Archive::No;
        // Versions before 0.4.0 hash the compressed bytes. If the cluster knows that producer, another one would count twice.
        if !(is_archive && input.is_compressed) || self.is_used(arguments.for_selected_lines(&of_bytes)).await? {
            return Ok(Some(of_bytes));
        }
        self.identify(path, source::fingerprint_of_content).await.map(Some)
    }

    /// Fails if another import began like this file. `whole` is the producer that comes from its content.
    pub(super) async fn claim_beginning(
        &mut self,
        facts: InputFacts<'_>,
        input: &Input,
        whole: Option<&str>,
    ) -> Outcome {
        let arguments = self.arguments;
        // A resumed import names the producer that came from the content.
        let resumed = Some(self.producer.as_str()).filter(|producer| producer.starts_with(PRODUCER_PREFIX));
        let owner = whole.or(resumed).filter(|_| facts.file.is_some() && arguments.lines.is_none());
        let Some(owner) = owner.map(str::to_owned) else { return Ok(()) };
        let (tasks, path, fields) = (tasks(), facts.path.to_owned(), arguments.fields.clone());
        let Some((beginning, _)) = tasks.blocking(move || beginning::of_file(&path, &fields)).await else {
            return Ok(());
        };
        if arguments.resume_at == 0 && arguments.connection.credentials()?.key.is_some() {
            self.check_scope(&beginning, facts, input).await?;
        }
        if self.claim(&beginning, &owner, facts, input).await? || arguments.again {
            return Ok(());
        }
        // Rotation compresses a log that was sent already. Under its earlier producer, all of its events are duplicates.
        if input.is_compressed && facts.is_of_content {
            let of_content = self.identify(facts.path, source::fingerprint_of_content).await?;
            if self.claim(&beginning, &of_content, facts, input).await? {
                self.producer = of_content;
                return Ok(());
            }
        }
        Err(Failure::new(Exit::Failed, was_sent_before(facts.name, false)))
    }

    /// Fails if the API key's scope rules out the first request. The file is then not claimed, so a corrected version can be sent.
    async fn check_scope(&mut self, beginning: &Beginning, facts: InputFacts<'_>, input: &Input) -> Outcome {
        let arguments = self.arguments;
        let (tasks, path, fields) = (tasks(), facts.path.to_owned(), arguments.fields.clone());
        let body_bytes = arguments.body_bytes_for(input);
        let Some((body, batch)) = tasks.blocking(move || first_apps(&path, &fields, body_bytes)).await else {
            return Ok(());
        };
        let claims = Claims { arguments, client: self.client };
        let failure = tokio::select! {
            checked = claims.check_scope(beginning, batch) => match checked {
                Ok(()) => return Ok(()),
                Err(Error::Refused(response)) if response.code == "app_not_allowed" => {
                    let (first, last) = (body.first_line, body.first_line + body.lines.saturating_sub(1));
                    let error = Error::Refused(response);
                    Failure::new(Exit::Failed, format!("lines {first} to {last} of {}: {error}", facts.name))
                }
                Err(error @ Error::Refused(_)) => return Err(error.into()),
                Err(error) => error.into(),
            },
            () = self.signals.next() => Failure::new(Exit::Failed, "interrupted"),
        };
        self.advise_to_resume(facts, input);
        Err(failure)
    }

    /// Returns whether the beginning was free, or was claimed for `owner` before.
    async fn claim(
        &mut self,
        beginning: &Beginning,
        owner: &str,
        facts: InputFacts<'_>,
        input: &Input,
    ) -> Result<bool, Failure> {
        let claims = Claims { arguments: self.arguments, client: self.client };
        let failure = tokio::select! {
            shared = claims.claim(beginning, owner, Reading::Once) => match shared {
                Ok(shared) => return Ok(shared == 0),
                Err(error @ Error::Refused(_)) => return Err(error.into()),
                Err(error) => error.into(),
            },
            () = self.signals.next() => Failure::new(Exit::Failed, "interrupted"),
        };
        self.advise_to_resume(facts, input);
        Err(failure)
    }

    /// Notes the flags that continue an import of which no event was sent.
    fn advise_to_resume(&mut self, facts: InputFacts<'_>, input: &Input) {
        let arguments = self.arguments;
        let body_bytes = arguments.body_bytes_for(input);
        let sender = arguments.sender(self.client, self.producer.clone(), body_bytes);
        self.next_steps
            .push(Flow::new(&sender, arguments, facts, input, body_bytes, None).how_to_continue(&Ledger::default()));
    }

    /// Returns the producer of a file: the one under which an older version has sent it, or else the one that all users share.
    async fn identify(&mut self, file: &Path, fingerprint: Fingerprint) -> Result<String, Failure> {
        let (tasks, path) = (tasks(), file.to_owned());
        let hasher = tokio::select! {
            hashed = tasks.blocking(move || fingerprint(&path)) => {
                hashed.map_err(|error| Failure::io(format!("reading {}", file.display()), &error))?
            }
            () = self.signals.next() => return Err(Failure::new(Exit::Failed, "interrupted")),
        };
        for user in users::earlier() {
            let producer = producer_of(hasher.clone(), &user);
            if self.is_used(self.arguments.for_selected_lines(&producer)).await? {
                return Ok(producer);
            }
        }
        Ok(producer_of(hasher, SHARED_USER))
    }

    /// Returns whether the first sequence number of a producer was used for anything but this check.
    async fn is_used(&mut self, producer: String) -> Result<bool, Failure> {
        // No import begins with this body, and neither does `use_first_sequence`.
        let blank_line = Bytes::from_static(b"\n");
        let sender = self.arguments.sender(self.client, producer, BODY_BYTES);
        tokio::select! {
            response = sender.request(0, blank_line, BodyFormat::Ndjson) => match response {
                Ok(_) => Ok(false),
                Err(Error::Refused(response)) if response.code.starts_with("sequence_") => Ok(true),
                Err(error) => Err(error.into()),
            },
            () = self.signals.next() => Err(Failure::new(Exit::Failed, "interrupted")),
        }
    }
}
