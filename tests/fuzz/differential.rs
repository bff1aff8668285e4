//! Compares the executor with the reference reader of the native format: same result and same value, for generated and damaged lines.
//!
//! By default this takes 300,000 lines. To run more of them:
//!
//! ```console
//! HOURMARK_DIFFERENTIAL_LINES=100000000 HOURMARK_DIFFERENTIAL_SEED=7 cargo test --release --test parsers differential --
//! --nocapture
//! ```

use cluster::PartitionId;
use hourmark_ingest::Request;
use hourmark_model::domain::{EventTime, SLOTS, TimeLimits};
use hourmark_model::format::BatchBuilder;
use hourmark_readers::{Expired, Format, Layout, Reason, Sink};

const LINES_DEFAULT: u64 = 300_000;
const BODY_LINES: u64 = 500;

/// SplitMix64.
struct Random(u64);

impl Random {
    fn next(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        mixed ^ (mixed >> 31)
    }

    fn below(&mut self, end: usize) -> usize {
        (self.next() % end as u64) as usize
    }

    fn one_in(&mut self, count: usize) -> bool {
        self.below(count) == 0
    }

    fn pick<'a>(&mut self, from: &[&'a str]) -> &'a str {
        from[self.below(from.len())]
    }
}

/// How a program formats its lines.
struct Form {
    order: [usize; 3],
    before_colon: &'static str,
    behind_colon: &'static str,
    behind_comma: &'static str,
    extra: &'static str,
    end: &'static str,
    has_time_numbers: bool,
    /// The optional fields, each with the position at which it is inserted.
    optional: Vec<(&'static str, usize)>,
}

fn form(random: &mut Random) -> Form {
    const ORDERS: [[usize; 3]; 6] = [[0, 1, 2], [0, 2, 1], [1, 0, 2], [1, 2, 0], [2, 0, 1], [2, 1, 0]];
    const EXTRAS: [&str; 8] = [
        "",
        "",
        "",
        "\"region\":\"eu\",",
        "\"n\":1.50,",
        "\"ok\":true,",
        "\"long\":\"a value of more than thirty-two bytes\",",
        "\"tags\":[1,{}],",
    ];
    Form {
        order: ORDERS[random.below(6)],
        before_colon: random.pick(&["", "", " "]),
        behind_colon: random.pick(&["", " "]),
        behind_comma: random.pick(&["", " ", "\t"]),
        extra: EXTRAS[random.below(EXTRAS.len())],
        end: random.pick(&["\n", "\n", "\r\n", " \n"]),
        has_time_numbers: random.one_in(4),
        optional: (0..random.below(2) * random.below(6))
            .map(|count| (random.pick(&["route", "method", "status", "error"]), random.below(4 + count)))
            .collect(),
    }
}

fn optional_value(random: &mut Random, name: &str) -> String {
    let values: &[&str] = match name {
        _ if random.one_in(12) => {
            &["null", "true", "-1", "5e2", "200.5", "[500]", "{}", "\"\"", "\"\\/a\"", "\"\\ud800\"", "\"\u{7f}\""]
        }
        "route" => &["\"/cart\"", "\"/cart/7?a=b\"", "\"/\u{fc}ber\"", "\"https://shop.example/\""],
        "method" => &["\"GET\"", "\"post\""],
        "status" => &["200", "404", "503", "500.0", "\"502\"", "1006"],
        _ => &["false", "false", "true", "\"false\"", "\"timeout\""],
    };
    random.pick(values).to_owned()
}

fn app_id(random: &mut Random) -> String {
    match random.below(40) {
        0 => random.pick(&["", "a\\\"b", "a\\\\b", "\\u0061bc", "a\\nb", "\\ud800", "a\u{7f}", "\u{1}"]).to_owned(),
        1 => "x".repeat(250 + random.below(10)),
        2..6 => random.pick(&["\u{fc}ber", "checkout service/eu", "\u{65e5}\u{672c}", "\u{1f680}", "a"]).to_owned(),
        _ => format!("app-{:04}", random.below(30)),
    }
}

fn timestamp(random: &mut Random, is_number: bool) -> String {
    if is_number {
        return match random.below(20) {
            0 => random.pick(&["-1", "1e12", "1.5", "01", "9214646400000", "99999999999999999999", "-0"]).to_owned(),
            _ => (1_700_000_000_000 + random.next() % 10_000_000_000).to_string(),
        };
    }
    let date = random.pick(&[
        "2024-02-29",
        "2024-02-29",
        "2023-12-31",
        "2016-12-31",
        "2026-02-30",
        "1969-12-31",
        "2261-12-31",
    ]);
    let (hour, minute, second) = (random.below(25), random.below(61), random.below(62));
    let fraction = match random.below(8) {
        0 => String::new(),
        1 => format!(".{}", random.below(100)),
        2 => format!(".{:06}", random.below(1_000_000)),
        3 => random.pick(&[".", ".12x", ",123", ".123456789012"]).to_owned(),
        _ => format!(".{:03}", random.below(1000)),
    };
    let zone = match random.below(12) {
        0 => random.pick(&["z", "+01:30", "-23:59", "+24:00", "", "+0100"]),
        _ => "Z",
    };
    let mark = if random.one_in(30) { random.pick(&["t", " ", "_"]) } else { "T" };
    format!("\"{date}{mark}{hour:02}:{minute:02}:{second:02}{fraction}{zone}\"")
}

fn response_time(random: &mut Random) -> String {
    match random.below(12) {
        0 => random
            .pick(&[
                "-1",
                "1e3",
                "1.5E-2",
                "01",
                "1.",
                ".5",
                "100000000000",
                "100000000000.1",
                "1e400",
                "-0",
                "null",
                "\"1\"",
            ])
            .to_owned(),
        1 => format!("{}.{}", random.below(1_000_000), random.next()),
        2 => (random.next() >> random.below(40)).to_string(),
        3 => format!("0.{:07}", random.below(10_000_000)),
        4 => format!("{}.{}", random.below(100_000), random.below(1_000_000)),
        _ => format!("{}.{:02}", random.below(1000), random.below(100)),
    }
}

fn line(random: &mut Random, form: &Form) -> Vec<u8> {
    let (is_number, Form { before_colon, behind_colon, .. }) = (form.has_time_numbers != random.one_in(50), form);
    let field = |name: &str, value: String| format!("\"{name}\"{before_colon}:{behind_colon}{value}");
    let fields = [
        field("app_id", format!("\"{}\"", app_id(random))),
        field("timestamp", timestamp(random, is_number)),
        field("response_time_ms", response_time(random)),
    ];
    let mut fields: Vec<String> = form.order.iter().map(|place| fields[*place].clone()).collect();
    for (name, place) in &form.optional {
        fields.insert(*place, field(name, optional_value(random, name)));
    }
    format!("{{{}{}}}{}", form.extra, fields.join(&format!(",{}", form.behind_comma)), form.end).into_bytes()
}

/// Changes one or two bytes of a line.
fn spoil(random: &mut Random, line: &mut Vec<u8>) {
    for _ in 0..1 + random.below(2) {
        let place = random.below(line.len());
        let special = b"\"\\{}[]:,.-+eEZT0159 \t\r\n\x00\x1f\x7f\xff\xc3";
        let byte = if random.one_in(3) { random.next() as u8 } else { special[random.below(special.len())] };
        match random.below(3) {
            0 => line[place] = byte,
            1 => line.insert(place, byte),
            _ if line.len() > 1 => drop(line.remove(place)),
            _ => {}
        }
    }
}

fn body(random: &mut Random) -> Vec<u8> {
    let mut body = Vec::new();
    let mut own = form(random);
    for _ in 0..BODY_LINES {
        if random.one_in(100) {
            own = form(random);
        }
        let mut line = line(random, &own);
        if random.one_in(12) {
            spoil(random, &mut line);
        }
        body.extend_from_slice(&line);
    }
    if random.one_in(4) {
        body.pop();
    }
    body
}

/// What the reference reader makes of a body: its batch, and the refused lines.
fn exact(body: &[u8], limits: &TimeLimits) -> (Vec<u8>, Vec<(u64, Reason)>) {
    let mut builder = BatchBuilder::default();
    let mut sink = Sink::new(&mut builder, *limits, Expired::default(), &|_| 0);
    Layout::default().read_by_reference(body, &mut sink);
    let (batches, rejections) = sink.finish();
    (batches.first().map_or_else(Vec::new, |(_, _, batch)| batch.to_vec()), rejections.listed)
}

fn number(name: &str, default: u64) -> u64 {
    std::env::var(name).map_or(default, |text| text.parse().unwrap_or_else(|_| panic!("{name} is no number")))
}

#[test]
fn quick_ways_agree_with_the_exact_one() {
    let usual = if std::env::var_os("EXHAUSTIVE").is_some() { LINES_DEFAULT } else { LINES_DEFAULT / 10 };
    let (lines, seed) = (number("HOURMARK_DIFFERENTIAL_LINES", usual), number("HOURMARK_DIFFERENTIAL_SEED", 1));
    let slots: Vec<PartitionId> = (0..SLOTS).map(|_| PartitionId(0)).collect();
    let latest = EventTime(4_000_000_000_000);
    let (mut good, mut bad) = (0, 0);
    for round in 0..lines.div_ceil(BODY_LINES) {
        let mut random = Random(seed.wrapping_mul(1 << 40) + round);
        let body = body(&mut random);
        let limits = if round % 8 == 0 { TimeLimits { latest, ..TimeLimits::NONE } } else { TimeLimits::NONE };
        let request = Request::read(&mut BatchBuilder::default(), &body, Format::Lines, limits, &slots)
            .expect("one body is no batch too large");
        let (events, read) =
            request.partitions.first().map_or((0, &[][..]), |events| (events.events, &events.batch[..]));
        let (batch, refused) = exact(&body, &limits);
        assert!(
            read == batch && request.rejections.listed == refused,
            "seed {seed}, round {round}: {:?} instead of {refused:?} in\n{}",
            request.rejections.listed,
            String::from_utf8_lossy(&body)
        );
        good += u64::from(events);
        bad += refused.len();
        if round % 100_000 == 99_999 {
            println!("{} lines agree, {good} of them good, {bad} bad", (round + 1) * BODY_LINES);
        }
    }
    println!("seed {seed}: all agree, {good} good, {bad} bad");
    assert!(good > lines / 3 && bad as u64 > lines / 50, "{good} good, {bad} bad");
}
