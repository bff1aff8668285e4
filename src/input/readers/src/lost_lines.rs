//! The losses among the lines that a client has encoded as a batch. A node never sees these lines.
//!
//! They are one line of JSON in front of the batch, so they count once with it. They are no part of the hash that identifies the request.
//! `docs/reference/formats.md` has the layout.

use crate::sink::Sink;
use bytes::Bytes;
use hourmark_model::domain::{EventTime, Loss, LossReason, Minute};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// How the line begins. A batch begins with its version.
const START: &[u8] = b"{\"losses\":";

/// The losses that go with one batch.
#[derive(Debug, Serialize, Deserialize)]
pub struct LostLines {
    losses: Vec<Row>,
    /// The same for a cluster that splits environments, if they differ.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    by_environment: Option<Vec<Row>>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Row {
    app_id: String,
    /// A minute in the future stands for the present.
    minute: Minute,
    reason: String,
    requests: u64,
}

impl LostLines {
    /// Takes the numbers of requests in each loss, for apps that are named as they were sent, and for those named by their environment.
    pub fn new(as_sent: &BTreeMap<Loss, u64>, by_environment: &BTreeMap<Loss, u64>) -> LostLines {
        let row = |(loss, requests): (&Loss, &u64)| Row {
            app_id: loss.app.clone(),
            minute: loss.minute,
            reason: loss.reason.as_str().to_owned(),
            requests: *requests,
        };
        LostLines {
            losses: as_sent.iter().map(row).collect(),
            by_environment: (by_environment != as_sent).then(|| by_environment.iter().map(row).collect()),
        }
    }

    /// Returns the body with these losses and a batch, which may be empty.
    pub fn before(&self, batch: &[u8]) -> Bytes {
        let line = serde_json::to_vec(self).expect("numbers and texts are always JSON");
        [&line[..], b"\n", batch].concat().into()
    }

    /// Divides a body into the line with its losses, which is empty if it has none, and its batch.
    pub fn split(body: &Bytes) -> (Bytes, Bytes) {
        let end = body.starts_with(START).then(|| memchr::memchr(b'\n', body)).flatten().map_or(0, |end| end + 1);
        (body.slice(..end), body.slice(end..))
    }

    /// Reads the line that [`LostLines::split`] has returned.
    pub fn parse(line: &[u8]) -> Result<LostLines, serde_json::Error> {
        serde_json::from_slice(line)
    }
}

impl Sink<'_> {
    /// Adds the losses that came with a batch, if losses are kept. Call it before the batch is pushed.
    pub fn push_lost_lines(&mut self, lost: LostLines) {
        let Some(now) = self.losses.as_ref().map(|losses| Minute::at(losses.now)) else { return };
        let rows = lost.by_environment.filter(|_| self.splits_environments).unwrap_or(lost.losses);
        for Row { app_id, minute, reason, requests } in rows {
            let minute = if minute.start() > self.limits().latest { now } else { minute };
            let reason = if reason == LossReason::Time.as_str() { LossReason::Time } else { LossReason::Invalid };
            self.lose(Loss::new(app_id, minute, reason), requests);
        }
    }

    /// Keeps the losses of all apps for [`LostLines`]. The node decides whose it stores, and what time it is.
    pub(crate) fn keep_lost_lines(&mut self) {
        self.keep_losses(EventTime(u64::MAX), &|_| true);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use hourmark_model::format::BatchBuilder;

    const BODY: &str = concat!(
        r#"{"losses":[{"app_id":"shop","minute":4294967295,"reason":"invalid","requests":3}],"#,
        r#""by_environment":[{"app_id":"prod/shop","minute":7,"reason":"time","requests":3}]}"#,
        "\nbatch"
    );

    #[test]
    fn a_node_takes_the_losses_of_its_naming_and_supplies_the_present() {
        let one = |app, minute, reason| BTreeMap::from([(Loss::new(app, Minute(minute), reason), 3)]);
        let by_environment = one("prod/shop", 7, LossReason::Time);
        let body = LostLines::new(&one("shop", u32::MAX, LossReason::Invalid), &by_environment).before(b"batch");
        assert_eq!(body, BODY);

        let (line, batch) = LostLines::split(&body);
        assert_eq!(LostLines::split(&batch), (Bytes::new(), Bytes::from_static(b"batch")));
        for (is_split, expected) in [(false, one("shop", 9, LossReason::Invalid)), (true, by_environment)] {
            let mut builder = BatchBuilder::default();
            let mut sink = Sink::unlimited(&mut builder);
            sink.keep_losses(Minute(9).start(), &|_| true);
            sink.splits_environments = is_split;
            sink.push_lost_lines(LostLines::parse(&line).unwrap());
            assert_eq!(sink.take_losses(), expected);
        }
    }
}
