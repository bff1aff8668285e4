//! `POST /v1/events?file=true`: imports a whole file, such as one that was dropped on the dashboard.
//!
//! The file has the producer and makes the claims that it would have with `hourmark send`, so its lines count once, whichever way they
//! come. It is one request, which for a file of up to 1 MiB is the one that the command sends too. For a larger file, the second import
//! finds its first sequence number used.

use super::errors;
use crate::http::Problem;
use axum::http::StatusCode;
use bytes::Bytes;
use hourmark_auth::account::{Account, Denied, RequestQuota};
use hourmark_file_identity::{Beginning, Reading, SHARED_USER, Sequences, producer_of_bytes};
use hourmark_ingest::intake::{Declared, Deduplication, Error, Intake, Receipt, Sent, Translation, catching_panics};
use hourmark_ingest::{Permit, decompress};
use hourmark_model::domain::{EventTime, ProducerId, RouteKind, Sequence};
use hourmark_readers::{Clock, Encoding, Format, OptionStyle, Options, PARQUET_MAGIC, compression_of};
use std::sync::Arc;

const HAS_CHANGED: &str = "the beginning of this file was imported before, so nothing was counted. The file may since have grown, or \
    been corrected. To count only its new or corrected lines, run `hourmark send FILE --lines FIRST-LAST`";

const WAS_IMPORTED: &str = "this file was imported before, and was not counted again. If that import did not finish, repeat it in the \
    same way. If you have erased its events, run `hourmark send FILE --again`";

/// A file, and how to read it.
#[derive(Clone)]
pub struct Upload {
    /// Its `Content-Encoding`. A compressed file is recognized without one.
    pub encoding: Encoding,
    pub bytes: Bytes,
    pub options: Option<Box<Options>>,
    pub weight_field: Option<String>,
}

/// What a cluster may know a file by.
struct Identity {
    /// The producer for its bytes, and if those are compressed, the one for its content.
    producers: Vec<String>,
    beginning: Option<Beginning>,
}

/// The requests that an import makes with its caller's key.
struct Requests<'a> {
    intake: &'a Intake,
    account: Option<Arc<Account>>,
}

/// Counts the events of a file, unless it or its beginning was imported before. `permit` must have reserved its bytes.
pub async fn import(
    intake: &Intake,
    account: Option<Arc<Account>>,
    upload: Upload,
    permit: Permit,
) -> Result<(Receipt, Translation), Problem> {
    let requests = Requests { intake, account };
    let bytes_max = intake.settings().body_bytes_max;
    let now = EventTime(intake.now().as_millis() as u64);
    let identify = move |permit: &mut Permit| catching_panics(|| upload.identify(bytes_max, now, permit));
    let ((upload, identity), permit) = intake.prepare(permit, identify).await.map_err(errors::rejection)?;
    let Some(producer) = requests.claim(&upload, identity).await.map_err(errors::rejection)? else {
        return Err(Problem::new(StatusCode::CONFLICT, "sequence_reused", HAS_CHANGED));
    };
    upload.submit(intake, Declared::Other, &producer, 0, permit).await.map_err(|error| match error {
        Error::SequenceReused => Problem::new(StatusCode::CONFLICT, "sequence_reused", WAS_IMPORTED),
        Error::SequenceExpired => Problem::new(StatusCode::CONFLICT, "sequence_expired", WAS_IMPORTED),
        error => errors::rejection(error),
    })
}

impl Upload {
    /// Decompresses it, and derives its identity.
    ///
    /// A file that cannot be read fails here. It must not use up its sequence number, because it may then be sent with options.
    fn identify(mut self, bytes_max: usize, now: EventTime, permit: &mut Permit) -> Result<(Upload, Identity), Error> {
        let file = decompress(self.bytes, self.encoding, bytes_max, permit)?;
        let compression = compression_of(&file);
        let mut producers = vec![producer_of_bytes(&file)];
        self.bytes = decompress(file, compression, bytes_max, permit)?;
        self.encoding = Encoding::Identity;
        producers.extend((compression != Encoding::Identity).then(|| producer_of_bytes(&self.bytes)));
        if self.bytes.starts_with(PARQUET_MAGIC) {
            // The intake rejects it with advice.
            return Ok((self, Identity { producers, beginning: None }));
        }

        // The dashboard has no parameters, so its users need the flags of `hourmark send`.
        let mut options = self.options.as_deref().cloned().unwrap_or_else(|| Options::new(OptionStyle::Both));
        options.clock = Some(Clock::new(move || now));
        let plan = options.recognise(&self.bytes, true).map_err(|unread| Error::Unread(unread.message))?;
        let beginning =
            Beginning::read(plan.unjoined_lines(&self.bytes[..]), &plan.layout, options.fixed_app.as_deref());
        Ok((self, Identity { producers, beginning }))
    }

    async fn submit(
        self,
        intake: &Intake,
        declared: Declared,
        producer: &str,
        sequence: u64,
        permit: Permit,
    ) -> Result<(Receipt, Translation), Error> {
        let Upload { encoding, bytes, options, weight_field } = self;
        let sent = Sent { declared, encoding, bytes, is_strict: false, is_periodic: false };
        let producer = ProducerId::new(producer).expect("a prefix and a hash are a valid ID");
        let numbered = Deduplication::Numbered(producer, Sequence(sequence));
        intake.detect_and_submit(RouteKind::Raw, sent, options, weight_field, numbered, permit).await
    }
}

impl Requests<'_> {
    /// Claims the beginning of a file, and returns its producer. Returns `None` if another import has that beginning.
    async fn claim(
        &self,
        upload: &Upload,
        Identity { producers, beginning }: Identity,
    ) -> Result<Option<String>, Error> {
        let Some(beginning) = beginning else { return Ok(producers.into_iter().next()) };
        // A file that the key may not write is not claimed, so that a corrected version can be imported.
        if self.quota().scope().is_some()
            && let Some((producer, sequence)) = beginning.used_sequence(self).await?
            && let Err(error @ Error::Denied(Denied::OutOfScope { .. })) =
                self.submit(upload.clone(), Declared::Other, &producer, sequence).await
        {
            return Err(error);
        }
        // Rotation compresses a log that was imported already. Under its earlier producer, all of its events are duplicates.
        for producer in producers {
            if beginning.claim(self, SHARED_USER, &producer, Reading::Once).await? == 0 {
                return Ok(Some(producer));
            }
        }
        Ok(None)
    }

    fn quota(&self) -> RequestQuota {
        RequestQuota::of(self.account.clone())
    }

    async fn submit(&self, upload: Upload, declared: Declared, producer: &str, sequence: u64) -> Result<(), Error> {
        let mut permit = self.intake.admit().map_err(Error::Overloaded)?.within(self.quota());
        permit.grow(upload.bytes.len()).map_err(Error::Overloaded)?;
        upload.submit(self.intake, declared, producer, sequence, permit).await.map(drop)
    }
}

impl Sequences for Requests<'_> {
    type Error = Error;

    async fn is_taken(&self, producer: &str, sequence: u64, bytes: Bytes) -> Result<bool, Error> {
        let blank = Upload { encoding: Encoding::Identity, bytes, options: None, weight_field: None };
        match self.submit(blank, Declared::Format(Format::Lines), producer, sequence).await {
            Ok(()) | Err(Error::SequenceExpired) => Ok(false),
            Err(Error::SequenceReused) => Ok(true),
            Err(error) => Err(error),
        }
    }
}
