//! Tests of the layout of checkpoints, and of their size.

use super::*;
use crate::domain::{Details, Event, EventTime, MS_PER_HOUR, Outcome, ResponseTime, SketchConfig, Weight};
use crate::format::rollup::tests::{rollup_of, with_outcomes};
use crate::format::{BatchBuilder, golden};
use proptest::prelude::*;
use std::collections::BTreeMap;

fn checkpoint() -> Checkpoint {
    let app = |name| AppId::new(name).unwrap();
    Checkpoint {
        base: Some(41),
        through: 99,
        watermark_ms: 1_795_464_903_123,
        tally: Tally { counted: 4, duplicate: 2, quarantined: 1 },
        deltas: vec![
            (app("a"), Hour(498_739), rollup_of(&[5, 7])),
            (app("a"), Hour(498_740), rollup_of(&[0])),
            (app("b"), Hour(0), rollup_of(&[1_000_000])),
        ],
        quarantined: vec![Quarantined {
            offset: 77,
            events: 1,
            reason: "batch: checksum".to_owned(),
            payload: Bytes::from_static(b"\x01\x02"),
        }],
    }
}

#[test]
fn layout_never_changes() {
    golden::check("checkpoint-v1", &checkpoint().encode());
    assert_eq!(Checkpoint::decode(&golden::read("checkpoint-v1")), Ok(checkpoint()));
}

fn with_breakdowns() -> (Checkpoint, Breakdowns) {
    let cell = |route, minute, rollup| Cell { route: Route::new(route), minute, rollup };
    let mut checkpoint = checkpoint();
    checkpoint.deltas[1].2 = with_outcomes(100);
    let cells = vec![
        vec![cell("GET /cart", Some(59), rollup_of(&[5])), cell("", Some(0), rollup_of(&[7]))],
        vec![cell("(other)", None, with_outcomes(100))],
        vec![],
    ];
    (checkpoint, Breakdowns { limits: Some(MinuteLimits { first_hour: Hour(498_700), bytes_max: 1 << 30 }), cells })
}

#[test]
fn the_layout_with_breakdowns_never_changes() {
    let (checkpoint, breakdowns) = with_breakdowns();
    golden::check("checkpoint-v2", &checkpoint.encode_with(Some(&breakdowns)));
    assert_eq!(Checkpoint::decode_with(&golden::read("checkpoint-v2")), Ok((checkpoint, Some(breakdowns))));
}

#[test]
fn cells_that_contradict_their_hour_are_rejected() {
    let changes: [fn(&mut Vec<Cell>); 3] =
        [|cells| cells.push(cells[0].clone()), |cells| cells[0].minute = Some(60), |cells| cells[1].minute = None];
    for change in changes {
        let (checkpoint, mut breakdowns) = with_breakdowns();
        change(&mut breakdowns.cells[0]);
        let decoded = Checkpoint::decode(&checkpoint.encode_with(Some(&breakdowns)));
        assert_eq!(decoded, Err(Error::Invalid(LAYOUT, "cell")));
    }
}

#[test]
fn the_deltas_of_a_batch_with_details_stay_within_their_ratios() {
    let config = SketchConfig::default();
    for (weight, ratio) in [(1, DELTA_RATIO), (64, DETAILED_DELTA_RATIO), (127, DETAILED_DELTA_RATIO)] {
        // One event for each app, with short names, is smallest in the batch.
        let (mut batch, mut deltas) = (BatchBuilder::default(), Vec::new());
        let details = Details {
            outcome: Outcome::new(Some(500), None),
            weight: Weight(u16::try_into(weight).unwrap()),
            ..Details::default()
        };
        let (time, response_time) = (EventTime(1_795_464_903_123), ResponseTime(127_000_000));
        for app in (0x1000..0x1100).map(|name| char::from_u32(name).unwrap().to_string()) {
            batch.add_event(&Event::new(&app, time, response_time, details));
            let (event, mut delta) =
                (Rollup::weighted(response_time, details.weight, details.outcome, true, &config), Rollup::default());
            delta.merge_in(Some(0), &event, &config);
            deltas.push((AppId::new(&app).unwrap(), time.hour(), delta));
        }
        let checkpoint = Checkpoint { deltas, ..Checkpoint::default() }.encode_with(Some(&Breakdowns::default()));
        let (batch, checkpoint) = (batch.finish().len(), checkpoint.len());
        assert!(checkpoint <= ratio * batch, "weight {weight}: {batch} bytes became {checkpoint}");
    }
}

#[test]
fn any_flipped_bit_is_refused() {
    let good = checkpoint().encode();
    for place in 0..good.len() {
        for bit in 0..8 {
            let mut bytes = good.to_vec();
            bytes[place] ^= 1 << bit;
            assert!(Checkpoint::decode(&bytes).is_err(), "byte {place}, bit {bit}");
        }
    }
}

#[test]
fn unordered_deltas_are_refused() {
    let mut unordered = checkpoint();
    unordered.deltas.swap(1, 2);
    assert!(Checkpoint::decode(&unordered.encode()).is_err());
}

fn deltas() -> impl Strategy<Value = Vec<(AppId, Hour, Rollup)>> {
    let values = prop::collection::vec(0u64..1 << 56, 0..90);
    prop::collection::btree_map(("[a-c]{1,3}", any::<u32>()), values, 0..12).prop_map(|deltas| {
        let delta = |((app, hour), values): ((String, u32), Vec<u64>)| {
            (AppId::new(&app).unwrap(), Hour(hour), rollup_of(&values))
        };
        deltas.into_iter().map(delta).collect()
    })
}

/// The bytes that events take as a batch, and as a checkpoint.
fn sizes(events: &[(String, u64, u64)]) -> (usize, usize) {
    let mut batch = BatchBuilder::default();
    let mut values: BTreeMap<(AppId, Hour), Vec<u64>> = BTreeMap::new();
    for (app, time, value) in events {
        let time = EventTime(*time);
        batch.add(app, time, ResponseTime(*value));
        values.entry((AppId::new(app).unwrap(), time.hour())).or_default().push(*value);
    }
    let deltas = values.into_iter().map(|((app, hour), values)| (app, hour, rollup_of(&values))).collect();
    (batch.finish().len(), Checkpoint { deltas, ..Checkpoint::default() }.encode().len())
}

#[test]
fn the_deltas_of_a_batch_stay_within_their_ratio_with_quarters() {
    let (config, hour) = (SketchConfig::default(), Hour(498_716));
    for (values, quarters) in
        [1, 2, 4, 65, 66, 128, 256].into_iter().flat_map(|values| [1, 2, 3, 4].map(|quarters| (values, quarters)))
    {
        let (mut batch, mut deltas) = (BatchBuilder::default(), Vec::new());
        for name in 0..100 {
            let (app, mut delta) = (char::from_u32(0x100 + name).unwrap().to_string(), Rollup::default());
            // Neighbouring times and small whole values are smallest in the batch, and values far apart largest in a delta.
            for place in 0..quarters {
                for index in (place..values).step_by(quarters as usize) {
                    let time =
                        hour.start().0 + place * MS_PER_HOUR / 4 + if place == 0 { MS_PER_HOUR / 4 - 1 } else { 0 };
                    let value = ResponseTime((1 + index * 126 / values) * 1_000_000);
                    batch.add(&app, EventTime(time), value);
                    delta.record_in(Some(place as u8), [value].into_iter(), 0, &config);
                }
            }
            deltas.push((AppId::new(&app).unwrap(), hour, delta));
        }
        let (batch, checkpoint) = (batch.finish().len(), Checkpoint { deltas, ..Checkpoint::default() }.encode().len());
        assert!(
            checkpoint <= DELTA_RATIO * batch,
            "{values} values in {quarters} quarters: {batch} bytes became {checkpoint}"
        );
    }
}

#[test]
fn the_deltas_of_a_batch_stay_within_their_ratio() {
    const MS: u64 = 1_000_000;
    let now = 1_795_464_903_123;
    // App ids of one byte: events are at their smallest in the batch.
    let app = |index: usize| char::from(b'!' + u8::try_from(index).unwrap()).to_string();
    let mut worst = 0;
    for apps in [1, 20, 60] {
        for hours in [1, 2, 9] {
            for values in [1, 2, 65] {
                for unit in [1, MS] {
                    let events: Vec<_> = (0..apps * hours * values)
                        .map(|index| {
                            let (hour, value) = (index % hours, index % values);
                            (
                                app(index % apps),
                                now + hour as u64 * MS_PER_HOUR,
                                value as u64 * 127 / values as u64 * unit,
                            )
                        })
                        .collect();
                    let (batch, checkpoint) = sizes(&events);
                    assert!(checkpoint <= DELTA_RATIO * batch, "{batch} bytes became {checkpoint}");
                    worst = worst.max(checkpoint * 100 / batch);
                }
            }
        }
    }
    // Far below the ratio, it would be higher than needed.
    assert!(worst > 150, "{worst} %");
}

proptest! {
    #[test]
    fn checkpoints_round_trip(
        base: Option<u32>,
        numbers: [u64; 5],
        deltas in deltas(),
        quarantined in prop::collection::vec((any::<u64>(), any::<u64>(), ".{0,20}", any::<Vec<u8>>()), 0..3),
    ) {
        let [through, watermark_ms, counted, duplicate, quarantined_events] = numbers;
        let set_aside = |(offset, events, reason, payload): (u64, u64, String, Vec<u8>)| {
            Quarantined { offset, events, reason, payload: payload.into() }
        };
        let checkpoint = Checkpoint {
            base: base.map(u64::from),
            through,
            watermark_ms,
            tally: Tally { counted, duplicate, quarantined: quarantined_events },
            deltas,
            quarantined: quarantined.into_iter().map(set_aside).collect(),
        };
        let bytes = checkpoint.encode();
        let decoded = Checkpoint::decode(&bytes);
        prop_assert_eq!(decoded.as_ref(), Ok(&checkpoint));
        prop_assert_eq!(decoded.unwrap().encode(), bytes);
    }

    #[test]
    fn any_bytes_behind_a_good_checksum_are_read_without_panic(bytes: Vec<u8>, version in 1u8..=2) {
        let mut sealed = codec::begin(version);
        sealed.extend_from_slice(&bytes);
        let _ = Checkpoint::decode(&codec::seal(sealed));
    }
}
