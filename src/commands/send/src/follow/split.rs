//! Splits a request that a node rejects because of some of its apps, so that the events of the other apps still count. Pure.
//!
//! A node accepts a request as a whole or not at all. It rejects apps outside the API key's scope, and new apps beyond a limit. If the
//! response has the scope, the other apps are skipped in one step. Otherwise the apps are halved until the rejected ones are alone.
//!
//! A rejection says only that this attempt stored nothing. An earlier attempt may have been stored, for example with another key. So an
//! empty request first uses up the sequence number of the rejected part. If the node returns `sequence_reused` instead, the part was
//! stored, and none of it may be sent again.

use bytes::Bytes;
use hourmark_auth::Scope;
use hourmark_client::ErrorResponse;
use hourmark_console::body_format::BodyFormat;
use hourmark_model::domain::{Annotation, Details, EventTime, ResponseTime};
use hourmark_model::format::{self, Batch, BatchBuilder, Detail};
use serde::{Deserialize, Serialize};
use std::ops::Range;
use std::sync::Arc;

/// The events of one app in a batch.
#[derive(Debug)]
pub struct App {
    pub name: String,
    /// The positions of its events in the batch, counted from 1 as in a receipt.
    pub places: Range<u64>,
    events: Vec<(EventTime, ResponseTime)>,
    /// One for each event, or none.
    details: Vec<Detail>,
    /// The routes of the whole batch.
    routes: Arc<[String]>,
    /// For each event or for none, indexes into `labels`.
    label_indexes: Vec<Vec<u32>>,
    /// The names and values of the labels of the whole batch.
    labels: Arc<[(String, String)]>,
    /// The trace ID and the message of each event.
    annotations: Vec<(String, String)>,
}

/// The progress of a batch that is sent in parts. Apps are given by their index in [`apps_of`] that batch.
#[derive(Debug, Serialize, Deserialize)]
pub struct Split {
    /// The parts without a receipt. The last one is sent next.
    parts: Vec<Vec<usize>>,
    /// Set if that part was rejected, until its sequence number is used up.
    replacement: Option<Replacement>,
    pub skipped: Vec<Skipped>,
}

/// What becomes of a rejected part.
#[derive(Debug, Serialize, Deserialize)]
struct Replacement {
    parts: Vec<Vec<usize>>,
    skipped: Option<Skipped>,
}

/// Apps whose events are not sent.
#[derive(Debug, Serialize, Deserialize)]
pub struct Skipped {
    pub apps: Vec<usize>,
    pub code: String,
    pub reason: String,
}

/// Returns whether a single line can make a node reject a whole request in this way.
pub fn may_be_caused_by_line(response: &ErrorResponse, format: BodyFormat) -> bool {
    match response.code.as_str() {
        "app_not_allowed" | "too_many_apps" | "too_large" => true,
        // A node detects other formats and compression from the first bytes of NDJSON. It does not do that with a batch.
        "unreadable_body" | "invalid_encoding" | "unsupported_media_type" => format == BodyFormat::Ndjson,
        _ => false,
    }
}

/// Decodes a batch. Lines without events are encoded as no bytes, which have no apps.
pub fn apps_of(batch: &[u8]) -> Result<Vec<App>, format::Error> {
    let mut apps: Vec<App> = Vec::new();
    if !batch.is_empty() {
        let batch = Batch::decode(batch)?;
        let routes: Arc<[String]> = batch.routes().iter().map(|route| (*route).to_owned()).collect();
        let table = batch.labels();
        let labels: Arc<[(String, String)]> =
            table.labels().iter().map(|&(name, value)| (name.to_owned(), value.to_owned())).collect();
        batch.for_each_app_with_labels(|name, events, details, sets| {
            let first = apps.last().map_or(1, |app| app.places.end);
            let annotations = (0..events.len()).map(|place| batch.annotation(first as usize - 1 + place));
            apps.push(App {
                name: name.to_owned(),
                places: first..first + events.len() as u64,
                events: events.to_vec(),
                details: details.to_vec(),
                routes: routes.clone(),
                label_indexes: sets.iter().map(|set| table.members(*set).to_vec()).collect(),
                labels: labels.clone(),
                annotations: annotations.map(|(id, message)| (id.to_string(), message.to_owned())).collect(),
            });
        });
    }
    Ok(apps)
}

/// Encodes the events of some apps. The same apps always give the same bytes, so a retry is recognized.
pub fn batch_of(apps: &[App], part: &[usize]) -> Bytes {
    let mut builder = BatchBuilder::default();
    for app in part.iter().map(|index| &apps[*index]) {
        for (place, (time, value)) in app.events.iter().enumerate() {
            builder.add(&app.name, *time, *value);
            let (trace_id, message) = &app.annotations[place];
            builder.annotate_last(Annotation { trace_id: trace_id.as_bytes(), message });
            if let Some(&Detail { route, outcome, weight }) = app.details.get(place) {
                let route = (route as usize).checked_sub(1).map_or("", |number| app.routes[number].as_str());
                builder.describe_last(&Details { method: "", route, outcome, weight });
            }
            if let Some(indexes) = app.label_indexes.get(place) {
                let labels = indexes.iter().map(|index| &app.labels[*index as usize]);
                let set = builder.label_sets().number(labels.map(|(name, value)| (name.as_str(), value.as_str())));
                builder.label_last(set);
            }
        }
    }
    builder.finish()
}

/// Returns a batch with only the first event of each app, or `None` if the batch is invalid.
pub fn first_event_of_each_app(batch: &[u8]) -> Option<Bytes> {
    let mut apps = apps_of(batch).ok()?;
    apps.iter_mut().for_each(|app| app.events.truncate(1));
    Some(batch_of(&apps, &Vec::from_iter(0..apps.len())))
}

/// Returns the position in the whole batch of each event of a part.
pub fn places_of(apps: &[App], part: &[usize]) -> Vec<u64> {
    part.iter().flat_map(|index| apps[*index].places.clone()).collect()
}

impl Split {
    /// Starts with all apps in one part.
    pub fn new(apps: &[App]) -> Split {
        let whole = (!apps.is_empty()).then(|| (0..apps.len()).collect());
        Split { parts: whole.into_iter().collect(), replacement: None, skipped: Vec::new() }
    }

    /// Returns the apps to send under the current sequence number, or `None` when the batch is finished. After a rejection, there are
    /// no apps.
    pub fn current(&self) -> Option<Vec<usize>> {
        self.parts.last().map(|part| if self.replacement.is_some() { Vec::new() } else { part.clone() })
    }

    /// Returns whether the current sequence number is that of the whole batch.
    pub fn is_at_whole(&self, apps: &[App]) -> bool {
        self.parts.last().is_some_and(|part| part.len() == apps.len())
    }

    /// Notes the receipt for [`Split::current`], which has used up its sequence number.
    pub fn acknowledge(&mut self) {
        self.parts.pop();
        if let Some(Replacement { parts, skipped }) = self.replacement.take() {
            self.parts.extend(parts);
            self.skipped.extend(skipped);
        }
    }

    /// Removes the current part, which an earlier attempt has stored. Returns its apps.
    pub fn remove_stored(&mut self) -> Vec<usize> {
        self.replacement = None;
        self.parts.pop().unwrap_or_default()
    }

    /// Plans smaller parts for the current part, which was rejected, or to skip it if it has only one app.
    pub fn reduce(&mut self, apps: &[App], rejection: &ErrorResponse) {
        assert!(self.replacement.is_none(), "a request without apps cannot be reduced");
        let part = self.parts.last().expect("a part was sent");
        let ErrorResponse { code, detail, .. } = rejection;
        let skip = |apps, reason: &str| Some(Skipped { apps, code: code.clone(), reason: reason.to_owned() });
        let scope = rejection.scope.as_deref().and_then(|patterns| Scope::parse(patterns).ok());
        let is_outside = |index: &usize| scope.as_ref().is_some_and(|scope| !scope.has(&apps[*index].name));
        let (outside, inside): (Vec<usize>, Vec<usize>) = part.iter().copied().partition(is_outside);
        let (mut parts, skipped) = if !outside.is_empty() {
            (vec![inside], skip(outside, "the app is outside the scope of the API key"))
        } else if part.len() > 1 {
            let (first, second) = part.split_at(part.len() / 2);
            (vec![second.to_vec(), first.to_vec()], None)
        } else {
            (Vec::new(), skip(inside, detail))
        };
        parts.retain(|part| !part.is_empty());
        self.replacement = Some(Replacement { parts, skipped });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeMap;

    /// One app for each letter, with one event for each occurrence.
    fn apps(letters: &str) -> Vec<App> {
        let mut builder = BatchBuilder::default();
        for letter in letters.chars() {
            builder.add(&letter.to_string(), EventTime(1), ResponseTime(1));
        }
        apps_of(&builder.finish()).unwrap()
    }

    fn rejection(code: &str, scope: Option<Vec<String>>) -> ErrorResponse {
        ErrorResponse {
            server: String::new(),
            status: 400,
            code: code.into(),
            detail: String::new(),
            cause: None,
            parameter: None,
            scope,
        }
    }

    fn names(apps: &[App], part: &[usize]) -> String {
        part.iter().map(|index| apps[*index].name.as_str()).collect()
    }

    #[test]
    fn a_scope_skips_the_other_apps_in_one_step() {
        let apps = apps("axbxa");
        let mut split = Split::new(&apps);
        split.reduce(&apps, &rejection("app_not_allowed", Some(vec!["a".into(), "b*".into()])));
        assert_eq!(split.current(), Some(Vec::new()), "an empty request shows whether an earlier attempt was stored");
        split.acknowledge();
        let part = split.current().unwrap();
        assert_eq!(names(&apps, &split.skipped[0].apps), "x");
        assert_eq!(places_of(&apps, &part), [1, 2, 5]);
        let sent = apps_of(&batch_of(&apps, &part)).unwrap();
        let sent: Vec<_> = sent.iter().map(|app| (app.name.as_str(), app.events.len())).collect();
        assert_eq!(sent, [("a", 2), ("b", 1)]);
    }

    #[test]
    fn a_part_keeps_the_optional_fields_of_its_events() {
        let line = |app: &str, route: &str, status: u16| {
            format!(
                r#"{{"app_id":"{app}","timestamp":0,"response_time_ms":1,"method":"GET","route":"{route}","status":{status},"n":7,"labels":{{"v":{status}}}}}"#
            ) + "\n"
        };
        let encode =
            |lines: &str| hourmark_readers::Layout::default().with_weights(Some("n")).encode(lines.as_bytes()).batch;
        let kept = line("b", "/cart/7", 500) + &line("b", "", 200);
        let apps = apps_of(&encode(&(line("a", "/x", 404) + &kept))).unwrap();
        assert!(Batch::has_weights(&encode(&kept)));
        assert_eq!(batch_of(&apps, &[1]), encode(&kept));
    }

    #[test]
    fn halving_sends_each_accepted_app_once_and_skips_exactly_the_others() {
        let apps = apps("abcdefg");
        for rejected_bits in 0..1u32 << apps.len() {
            let is_rejected = |index: &usize| (rejected_bits >> *index) & 1 == 1;
            let mut split = Split::new(&apps);
            let mut sent = Vec::new();
            while let Some(part) = split.current() {
                if part.iter().any(is_rejected) {
                    split.reduce(&apps, &rejection("too_many_apps", None));
                } else {
                    sent.extend(part);
                    split.acknowledge();
                }
            }
            let skipped: Vec<usize> = split.skipped.into_iter().flat_map(|skipped| skipped.apps).collect();
            let expected: (Vec<usize>, Vec<usize>) = (0..apps.len()).partition(is_rejected);
            assert_eq!((skipped, sent), expected);
        }
    }

    #[test]
    fn lost_responses_and_changing_rejections_neither_drop_nor_repeat_an_app() {
        let apps = apps("abcd");
        // Each digit decides one attempt: it is rejected, it is stored but its response is lost, or it gets its response.
        for script in 0..3u32.pow(8) {
            let mut outcomes = (0..8).map(|attempt| script / 3u32.pow(attempt) % 3);
            let mut split = Split::new(&apps);
            let mut sequence = 0;
            let mut stored: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
            while let Some(part) = split.current() {
                let outcome = outcomes.next().unwrap_or(2);
                if outcome == 0 && !part.is_empty() {
                    split.reduce(&apps, &rejection("too_large", None));
                    continue;
                }
                let is_reused = *stored.entry(sequence).or_insert_with(|| part.clone()) != part;
                match outcome {
                    1 => continue,
                    _ if is_reused => assert_eq!(split.remove_stored(), stored[&sequence]),
                    _ => split.acknowledge(),
                }
                sequence += 1;
            }
            let skipped = split.skipped.into_iter().flat_map(|skipped| skipped.apps);
            let mut all: Vec<usize> = stored.into_values().flatten().chain(skipped).collect();
            all.sort_unstable();
            assert_eq!(all, [0, 1, 2, 3], "script {script}");
        }
    }

    #[test]
    fn an_error_that_concerns_every_line_skips_none() {
        for code in ["not_allowed", "unknown_key", "key_expired", "sequence_reused", "http_403", "http_413"] {
            assert!(!may_be_caused_by_line(&rejection(code, None), BodyFormat::Ndjson), "{code}");
        }
    }
}
