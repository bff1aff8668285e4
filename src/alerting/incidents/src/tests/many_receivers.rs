//! Hundreds of receivers, whose notifications about one incident fill several commits.

use super::{LATER, NOW, Stored, all_of, closed, escalated, incident, opened, receiver};
use crate::outbox::{OUTBOX_MAX, PENDING_MIN};
use crate::settings::RECEIVERS_MAX;
use crate::{Apps, Declaration, State};
use hourmark_detect::{Acknowledgement, Watch};
use hourmark_model::domain::EventTime;

/// Replaces `ops` by the most receivers, each with a reminder and the apps `cart` and `shop-*`.
fn with_all_receivers(dashboard_url: &str) -> Stored {
    let mut recipient = receiver(0, "").recipient;
    recipient.apps = vec![Apps { text: "cart".to_owned(), is_prefix: false }, Apps::with_prefix("shop-")];
    recipient.dashboard_url = Some(dashboard_url.to_owned());
    recipient.policy.reminder_ms = Some(600_000);
    let receivers = (0..RECEIVERS_MAX).map(|number| (format!("team-{number}"), recipient.clone())).collect();
    let wanted = Declaration { receivers, prunes: true, ..Declaration::default() };
    let mut stored = Stored::new();
    stored.change(|state| state.declare(&wanted, 10, NOW).unwrap());
    stored
}

#[test]
fn each_receiver_gets_all_notifications_of_its_apps_once_and_in_order() {
    let mut stored = with_all_receivers(&"x".repeat(2000));
    stored.round(&["cart", "cart-2", "shop", "shop-1"].map(opened), NOW);
    for at in [NOW, EventTime(NOW.0 + 600_000)] {
        stored.change(|state| state.record_round(&[], &Watch { checked: Some(at), ..Watch::default() }, 0, at));
    }
    stored.round(&[escalated("cart")], NOW);
    let acknowledgement = Acknowledgement { by: String::new(), at: String::new(), ..Default::default() };
    stored.change(|state| state.acknowledge(&[incident("cart").id], &acknowledgement));
    stored.round(&[closed("cart")], LATER);
    stored.change(|state| state.erase(&all_of("shop-1"), None, LATER));

    let state = stored.state();
    assert!(state.backlog.is_empty() && !stored.has_text("shop-1"));
    assert_eq!(state.receivers.len(), RECEIVERS_MAX);
    for receiver in state.receivers.values() {
        let events_of = |app: &str| {
            let all = state.batch(receiver, usize::MAX).into_iter();
            Vec::from_iter(
                all.filter(|one| one.incident.finding.app.as_str() == app).map(|one| format!("{:?}", one.event)),
            )
        };
        assert_eq!(events_of("cart"), ["Opened", "Reminder", "Escalated", "Acknowledged", "Closed"]);
        assert_eq!(events_of("(erased)"), ["Opened", "Reminder", "Closed"]);
        assert_eq!(receiver.pending(), 8);
    }
}

#[test]
fn receivers_that_hang_neither_fill_the_records_nor_take_the_room_of_others() {
    let mut state = State { writes_bytes_max: usize::MAX, ..State::empty() };
    for id in 0..40 {
        state.add_receiver(&id.to_string(), &receiver(id, "shop-"), NOW).unwrap();
    }
    state.add_receiver("cart", &receiver(99, "cart"), NOW).unwrap();
    state.apply(&Vec::from_iter((0..600).map(|number| opened(&format!("shop-{number}")))), NOW);
    assert_eq!(state.outbox.len(), OUTBOX_MAX);
    state.apply(&Vec::from_iter((0..30).map(|number| opened(&format!("cart-{number}")))), NOW);
    assert_eq!(state.receivers["cart"].pending(), PENDING_MIN);
}
