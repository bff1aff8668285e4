//! Draws requests, hides some of them, and checks budgets, comparisons and gates against the full set.

use crate::baseline::Baseline;
use crate::condition::Condition;
use crate::pair::run_of;
use hourmark_model::domain::{MS_PER_MINUTE, Minute, NS_PER_MS, Outcome, ResponseTime, Rollup, SketchConfig};
use hourmark_query::judge::HIDDEN_CHANGE_MAX;
use hourmark_query::pair::{CompareResponse, EncodedRollup, GroupPair, GroupRollups, Verdicts};
use hourmark_query::request::measures::{MeasureParameters, Measures};
use hourmark_result_rows::{Missing, SloState, Times, Verdict};

/// A hidden request takes at most this long, which is within the assumption for the average.
const TIMEOUT_MS: u64 = 25_000;

const OBJECTIVES: [&str; 3] = ["90", "97", "99.9"];

const GATES: [&str; 10] = [
    "errors>3%",
    "errors>250",
    "errors>+50%",
    "p95>300ms",
    "p95>+20%",
    "p99>+20%",
    "median<-20%",
    "average>200ms",
    "average>+20%",
    "count<-20%",
];

/// A seeded source of numbers.
struct Dice(u64);

/// The requests of one version.
#[derive(Default)]
struct Side {
    all: Rollup,
    seen: Rollup,
    lost: u64,
}

/// What Hourmark says about two versions.
struct Results {
    budgets: [SloState; OBJECTIVES.len()],
    verdicts: Verdicts,
    passed: [bool; GATES.len()],
}

#[test]
fn hidden_requests_contradict_no_verdict() {
    let mut kept = [0, 0];
    for seed in 0..150 {
        let mut dice = Dice(seed);
        let count = dice.pick([400, 2000, 5000]);
        let ms = dice.pick([100, 100, 110, 150, 60]);
        let sides = [100, ms].map(|ms| {
            let hidden = [(); 2].map(|()| dice.pick([0, 0, 0, 1, 5, count / 100, count / 10]));
            Side::draw(&mut dice, count, ms, hidden)
        });
        let [still, decided] = check(&sides, seed);
        kept = [kept[0] + still, kept[1] + decided];
    }
    assert!(4 * kept[0] > kept[1] && kept[0] < kept[1], "{} of {} verdicts are still decided", kept[0], kept[1]);
}

#[test]
fn one_loss_in_ten_thousand_leaves_ordinary_verdicts_decided() {
    let mut kept = [0, 0];
    for seed in 0..20 {
        let mut dice = Dice(seed);
        let ms = dice.pick([100, 100, 160]);
        let sides = [100, ms].map(|ms| Side::draw(&mut dice, 10_000, ms, [1, 0]));
        let [still, decided] = check(&sides, seed);
        kept = [kept[0] + still, kept[1] + decided];
    }
    assert!(10 * kept[0] > 9 * kept[1], "{} of {} verdicts are still decided", kept[0], kept[1]);
}

/// Asserts that the full set contradicts nothing. Returns how many of its decided verdicts and passed gates remain so, and how many it has.
fn check(sides: &[Side; 2], seed: u64) -> [usize; 2] {
    let truth = Results::of(sides.each_ref().map(|side| (&side.all, 0)));
    let said = Results::of(sides.each_ref().map(|side| (&side.seen, side.lost)));
    for ((said, truth), objective) in said.budgets.iter().zip(&truth.budgets).zip(OBJECTIVES) {
        assert!(said == truth || *said == SloState::WithinBounds, "seed {seed}: {objective}% is not {said:?}");
    }
    for ((said, truth), gate) in said.passed.into_iter().zip(truth.passed).zip(GATES) {
        assert!(truth || !said, "seed {seed}: {gate} must not pass");
    }
    for (said, truth) in said.bounded().into_iter().zip(truth.bounded()) {
        let agrees = said == truth || !is_decided(said) || !is_decided(truth);
        assert!(agrees, "seed {seed}: {said:?} instead of {truth:?}");
    }
    let [before, now] = sides.each_ref().map(|side| side.all.average_ms(&SketchConfig::default()));
    let change = now / before - 1.0;
    let is_right = match said.verdicts.average {
        Verdict::Worse => change > 0.0,
        Verdict::Better => change < 0.0,
        Verdict::Same => change.abs() <= HIDDEN_CHANGE_MAX,
        _ => true,
    };
    assert!(is_right, "seed {seed}: the average has changed by {change}, and is not {:?}", said.verdicts.average);
    let still = said.decided().zip(truth.decided()).filter(|(said, truth)| *said && *truth).count();
    [still, truth.decided().filter(|truth| *truth).count()]
}

fn is_decided(verdict: Verdict) -> bool {
    verdict == Verdict::Same || verdict.is_difference()
}

impl Dice {
    fn below(&mut self, end: u64) -> u64 {
        self.0 = xxhash_rust::xxh3::xxh3_64(&self.0.to_le_bytes());
        self.0 % end
    }

    fn pick<const N: usize>(&mut self, choices: [u64; N]) -> u64 {
        choices[self.below(N as u64) as usize]
    }
}

impl Side {
    /// Draws `count` requests that take about `ms`. The first ones are lost, and the next ones have no outcome.
    fn draw(dice: &mut Dice, count: u64, ms: u64, [lost, unknown]: [u64; 2]) -> Side {
        let sketch = SketchConfig::default();
        let hidden_failed_percent = dice.pick([0, 50, 100, 100]);
        let lost_ms = dice.pick([1, ms, 10 * ms, TIMEOUT_MS]);
        let mut side = Side { lost, ..Side::default() };
        for number in 0..count {
            let is_hidden = number < lost + unknown;
            let has_failed = dice.below(100) < if is_hidden { hidden_failed_percent } else { 1 };
            let taken_ms = if number < lost { lost_ms } else { ms / 2 + dice.below(ms) };
            let time = std::iter::once(ResponseTime(taken_ms * NS_PER_MS));
            side.all.record_with(Outcome::new(None, Some(has_failed)), time.clone(), 0, &sketch);
            if number >= lost {
                side.seen.record_with(Outcome::new(None, (!is_hidden).then_some(has_failed)), time, 0, &sketch);
            }
        }
        side
    }
}

impl Results {
    /// Each side is given as its counted requests and the number of its lost ones. The baseline comes first.
    fn of(sides: [(&Rollup, u64); 2]) -> Results {
        let sketch = SketchConfig::default();
        let missing = |side: usize| Missing { lost: sides[side].1, ..Missing::default() };
        let version = |side: usize| GroupRollups {
            total: Some(EncodedRollup(sides[side].0.clone())),
            windows_ms: Vec::from_iter(Some(0..MS_PER_MINUTE)),
            missing: missing(side),
            ..GroupRollups::default()
        };
        let measures = |objective: &str| {
            let parameters = MeasureParameters { below: Some("400".into()), slo: Some(objective.into()), apdex: None };
            Measures::parse(None, &parameters, &sketch).unwrap()
        };
        let times = Times::from(&(Minute(0)..Minute(1)));
        let pair = GroupPair::new("shop", times, [0, 1].map(version), sketch.relative_accuracy());
        let run = run_of("shop", None, version(1)).unwrap();
        let baseline = Baseline::new(vec![run_of("shop", None, version(0)).unwrap()], &sketch);
        Results {
            budgets: OBJECTIVES
                .map(|objective| measures(objective).with_missing(sides[1].0, missing(1)).slo.unwrap().state),
            verdicts: CompareResponse::new(pair, &measures(OBJECTIVES[0]), &sketch).total.verdicts.unwrap(),
            passed: GATES.map(|gate| !gate.parse::<Condition>().unwrap().check(&run, Some(&baseline), &sketch).failed),
        }
    }

    /// Returns the verdicts that need no assumption about the hidden requests.
    fn bounded(&self) -> [Verdict; 4] {
        [self.verdicts.errors.unwrap(), self.verdicts.median, self.verdicts.p95, self.verdicts.p99]
    }

    /// Returns for each budget and verdict whether it is decided, and for each gate whether it has passed.
    fn decided(&self) -> impl Iterator<Item = bool> {
        let verdicts = self.bounded().into_iter().chain([self.verdicts.average]).map(is_decided);
        self.budgets.map(|state| state != SloState::WithinBounds).into_iter().chain(verdicts).chain(self.passed)
    }
}
