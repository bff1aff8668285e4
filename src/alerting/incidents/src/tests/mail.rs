//! The progress of each address of an email receiver.

use super::{NOW, Stored, opened, receiver};
use crate::Apps;
use crate::mail::{LAG_MAX, Progress};
use hourmark_admin_api::ReceiverKind;
use hourmark_model::format::{codec, golden};
use hourmark_notify::{Destination, Mail};

/// Adds `mail` with the addresses `a` and `b`, and so many notifications.
fn with_mail(count: u64) -> Stored {
    let mut stored = Stored::new();
    let mut mail = receiver(2, "");
    let to = vec!["a".to_owned(), "b".to_owned()];
    mail.recipient.kind = ReceiverKind::Email;
    mail.recipient.apps = vec![Apps::with_prefix("app-"), Apps { text: "apple".to_owned(), is_prefix: false }];
    mail.recipient.destination =
        Some(Destination::Email(Mail { url: String::new(), password: None, from: String::new(), to }));
    stored.change(|state| state.add_receiver("mail", &mail, NOW).unwrap());
    stored.round(&Vec::from_iter((0..count).map(|number| opened(&format!("app-{number}")))), NOW);
    stored
}

fn delivered(sequence: u64, address: &str, error: Option<&str>) -> Progress {
    Progress { sequence, done: vec![address.to_owned()], is_delivered: true, error: error.map(str::to_owned) }
}

/// Returns the pending and the dropped notifications, and whether the receiver is failing.
fn status(stored: &Stored) -> (u64, u64, bool) {
    let mail = stored.state().receivers["mail"].clone();
    (mail.pending(), mail.dropped, mail.failure.is_some())
}

#[test]
fn a_notification_stays_until_each_address_has_it() {
    let mut stored = with_mail(2);
    for (progress, expected) in [
        (delivered(0, "a", Some("b is full")), (2, 0, true)),
        (delivered(1, "a", None), (2, 0, true)),
        (delivered(0, "b", None), (1, 0, true)),
        (delivered(1, "b", None), (0, 0, false)),
    ] {
        stored.change(|state| state.record_mail(2, &progress, NOW));
        assert_eq!(stored.change(|state| state.record_mail(2, &progress, NOW)), 0, "a repeat writes nothing");
        assert_eq!(status(&stored), expected);
        if progress.error.is_some() {
            golden::check("incident-records-v7", &codec::seal_value(1, &stored.0));
        }
    }
}

#[test]
fn an_address_that_stays_behind_does_not_fill_the_queue() {
    let mut stored = with_mail(LAG_MAX + 5);
    stored.change(|state| {
        (0..LAG_MAX + 5).for_each(|sequence| state.record_mail(2, &delivered(sequence, "a", Some("b is full")), NOW))
    });
    assert_eq!(status(&stored), (LAG_MAX, 5, true));
}
