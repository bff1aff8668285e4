//! Splits and validates lines of JSON.
//!
//! The text between two values, such as `,"status":`, is a *step*. A program writes the same steps again and again, so each step is
//! predicted from those before it, and confirmed by one vector comparison. A wrong prediction is parsed and replaced. Any order of
//! fields gives the same cells.

use super::lookalikes::{self, Lookalikes};
use super::plan::{Cell, Plan, SLOTS, Split, UNUSED};
use crate::Field;
use crate::cells::record::{APP, TIME, VALUE};
use crate::formats::target::Target;
use crate::json;
use crate::json::DEPTH_MAX;
use crate::optional::OptionalField;
use crate::vector::{find, first, load_32};
use fearless_simd::Simd;

/// Predictions are kept for this many positions in a line, and for [`HISTORIES`] different ways to reach each position.
const PLACES: usize = 64;
const HISTORIES: usize = 16;

/// A quote, a vector, and the byte after it.
const VALUE_BYTES: usize = 34;

/// The splitter.
pub struct Objects {
    steps: Box<[Step; PLACES * HISTORIES]>,
    /// The line's object, and the objects within it that lead to a used field.
    objects: Vec<Object>,
    /// For each slot, its *rivals*: the slots whose order in a line can change the result, including the slot itself.
    rivals: [u64; SLOTS],
    required: u64,
    /// The required slots, and the look-alikes that the reference reader has not seen in this text.
    watched: u64,
    lookalikes: Option<Lookalikes>,
    spans: [[u32; 2]; SLOTS],
    present: u64,
    /// The slots that came after a rival in this line, in their order. Each takes one byte, which holds the slot plus 1.
    order: u64,
}

struct Object {
    parent: Option<u8>,
    members: Vec<Member>,
}

/// A field that is used, or that contains a used field.
struct Member {
    name: String,
    slot: u8,
    object: Option<u8>,
}

/// The parser's position: twice the index of the current object, plus 1 before that object's opening brace.
type State = u16;

const NOWHERE: State = State::MAX;

#[derive(Clone, Copy)]
#[repr(align(64))]
struct Step {
    text: [u8; 32],
    length: u32,
    from: State,
    to: State,
    /// The index of the prediction for the next step.
    next: u32,
    /// Whether a value follows the step. Otherwise the step closes an object.
    has_value: bool,
    slot: u8,
    object: Option<u8>,
    /// `bit` is the set that has only this slot, and `rivals` is the set of its rivals. Both are empty for an unused field, except that a
    /// look-alike has a bit.
    bit: u64,
    rivals: u64,
}

const NO_STEP: Step = Step {
    text: [0; _],
    length: 0,
    from: NOWHERE,
    to: NOWHERE,
    next: 0,
    has_value: false,
    slot: UNUSED as u8,
    object: None,
    bit: 0,
    rivals: 0,
};

impl Objects {
    pub fn native(weight_field: Option<&str>) -> Option<(Plan, Objects)> {
        let required = [(Field::AppId, APP), (Field::Timestamp, TIME), (Field::ResponseTime, VALUE)];
        let required = required.map(|(field, place)| (field.name().to_owned(), Target::Cell(place)));
        let optional =
            OptionalField::native(weight_field).map(|(name, field)| (name.to_owned(), Target::Optional(field)));
        let (plan, mut splitter) = Objects::compile(&required.into_iter().chain(optional).collect::<Vec<_>>())?;
        let bit = |name: &str| {
            splitter.objects[0].member(format!("\"{name}\"").as_bytes(), false).map(|known| 1 << known.slot)
        };
        splitter.lookalikes = Some(Lookalikes::new(bit("route")?, bit("status")?));
        splitter.begin();
        Some((plan, splitter))
    }

    /// Prepares for another text.
    pub fn begin(&mut self) {
        self.watched = self.required | if self.lookalikes.is_some() { lookalikes::ALL } else { 0 };
    }

    /// Returns whether a line that has a watched look-alike, or lacks a required slot, can still be read without the reference reader.
    #[inline(never)]
    fn may_keep_unusual(&mut self) -> bool {
        let lookalikes = self.lookalikes.as_ref();
        let suspects = lookalikes.map_or(0, |known| known.suspects(self.present, self.watched));
        self.watched &= !suspects;
        suspects == 0 && self.present & self.required == self.required
    }

    pub fn compile(targets: &[(String, Target)]) -> Option<(Plan, Objects)> {
        let (plan, paths) = Plan::compile(targets)?;
        if paths.iter().any(|path| path.split('.').count() > DEPTH_MAX) {
            return None;
        }
        let slot = |path: &String| paths.iter().position(|known| known == path).unwrap_or(UNUSED);
        let mut rivals = [0; SLOTS];
        for (path, target) in targets {
            let others = targets.iter().filter(|other| other.0 == *path || are_rivals(*target, other.1));
            others.for_each(|other| rivals[slot(path)] |= 1 << slot(&other.0));
        }
        let mut splitter = Objects {
            steps: vec![NO_STEP; PLACES * HISTORIES].try_into().ok()?,
            objects: Vec::new(),
            rivals,
            required: 1 << plan.time | 1 << plan.value | plan.clock.map_or(0, |slot| 1 << slot),
            watched: 0,
            lookalikes: None,
            spans: [[0; 2]; SLOTS],
            present: 0,
            order: 0,
        };
        splitter.begin();
        splitter.add_object(None, &paths.iter().map(String::as_str).zip(0..).collect::<Vec<_>>())?;
        Some((plan, splitter))
    }

    /// Adds an object with these paths and their slots. The path `a.b` is the field `b` within `a`, or a field named `a.b`.
    fn add_object(&mut self, parent: Option<u8>, paths: &[(&str, u8)]) -> Option<u8> {
        let index = u8::try_from(self.objects.len()).ok()?;
        self.objects.push(Object { parent, members: Vec::new() });
        let mut names: Vec<&str> = paths.iter().map(|(path, _)| *path).collect();
        names.extend(paths.iter().flat_map(|(path, _)| path.match_indices('.').map(|(dot, _)| &path[..dot])));
        names.sort_unstable();
        names.dedup();
        for name in names {
            let inner =
                paths.iter().filter_map(|(path, slot)| Some((path.strip_prefix(name)?.strip_prefix('.')?, *slot)));
            let inner: Vec<_> = inner.collect();
            let object = if inner.is_empty() { None } else { Some(self.add_object(Some(index), &inner)?) };
            let slot = paths.iter().find(|(path, _)| *path == name).map_or(UNUSED as u8, |(_, slot)| *slot);
            self.objects[usize::from(index)].members.push(Member { name: name.to_owned(), slot, object });
        }
        Some(index)
    }

    /// Parses the step at the start of `text`, and makes it the prediction at `index`.
    #[inline(never)]
    fn learn(&mut self, index: usize, from: State, text: &[u8]) -> Option<()> {
        let object = &self.objects[usize::from(from / 2)];
        let mut step = Step { text: *text.first_chunk()?, from, ..NO_STEP };
        let mut at = spaces(text, 0);
        let is_start = from % 2 == 1;
        if is_start {
            at = after(text, at, b'{')?;
        }
        if let Some(end) = after(text, at, b'}') {
            step.to = object.parent.map_or(NOWHERE, |parent| 2 * State::from(parent));
            at = if step.to == NOWHERE { text[end..].starts_with(b"\n").then_some(end + 1)? } else { end };
        } else {
            at = if is_start { at } else { after(text, at, b',')? };
            let name = json::name(text, at).filter(|name| find(&text[..name.value], name.end, *b"\n").is_none())?;
            step.has_value = true;
            step.to = from & !1;
            if let Some(member) = object.member(&text[at..name.end], name.has_escapes) {
                step.slot = member.slot;
                step.object = member.object;
                step.rivals = self.rivals[usize::from(member.slot)];
                step.bit = step.rivals & (1 << member.slot);
            } else if let Some(lookalikes) = self.lookalikes.as_mut().filter(|_| object.parent.is_none()) {
                step.bit = lookalikes.bit_of(&json::scalar(str::from_utf8(&text[at..name.end]).ok()?));
            }
            at = name.value;
        }
        let history = text[..at].iter().take(6).fold(index / PLACES + at, |hash, byte| 5 * hash + usize::from(*byte));
        step.next = (history % HISTORIES * PLACES + (index + 1) % PLACES) as u32;
        step.length = at as u32;
        self.steps[index] = step;
        Some(())
    }
}

impl Object {
    fn member(&self, quoted: &[u8], has_escapes: bool) -> Option<&Member> {
        let find = |name: &[u8]| self.members.iter().find(|member| member.name.as_bytes() == name);
        if has_escapes {
            find(json::scalar(str::from_utf8(quoted).ok()?).as_bytes())
        } else {
            find(&quoted[1..quoted.len() - 1])
        }
    }
}

impl Split for Objects {
    const ESCAPES_SLASHES: bool = true;

    #[inline(always)]
    fn split<S: Simd>(&mut self, simd: S, text: &[u8]) -> Option<usize> {
        // With 32 bits, the end of a range needs no check for overflow. A run is far shorter than that.
        let mut at: u32 = 0;
        let mut index = 0;
        let mut steps = &*self.steps;
        let mut state: State = 1;
        let mut present = 0;
        self.order = 0;
        loop {
            let mut step = &steps[index];
            if load_32(simd, text, at as usize)?.common_prefix(&step.text) < step.length as usize || step.from != state
            {
                std::hint::cold_path();
                self.learn(index, state, &text[at as usize..])?;
                steps = &self.steps;
                step = &steps[index];
            }
            at += step.length;
            state = step.to;
            index = step.next as usize % (PLACES * HISTORIES);
            if !step.has_value {
                if state == NOWHERE {
                    self.present = present;
                    if present & self.watched == self.required {
                        return Some(at as usize);
                    }
                    std::hint::cold_path();
                    return self.may_keep_unusual().then_some(at as usize);
                }
                continue;
            }
            let mut start = at as usize;
            if let Some(length) = short_value(simd, text.get(start..start + VALUE_BYTES)?.as_array()?) {
                at += length as u32;
            } else {
                std::hint::cold_path();
                start = spaces(text, start);
                at = match (text.get(start)?, step.object) {
                    (b'{', Some(_)) if step.bit != 0 => return None,
                    (b'{', Some(object)) => {
                        state = 2 * State::from(object) + 1;
                        continue;
                    }
                    (b'"', _) => string_end(simd, text, start + 1)?,
                    _ => value_end(text, start)?,
                } as u32;
            }
            if present & step.rivals != 0 {
                std::hint::cold_path();
                if present & step.bit != 0 {
                    return None;
                }
                self.order = self.order.checked_mul(256)? + u64::from(step.slot) + 1;
            }
            present |= step.bit;
            self.spans[usize::from(step.slot) % SLOTS] = [start as u32, at];
        }
    }

    #[inline(always)]
    fn cell<'a>(&'a self, text: &'a [u8], slot: usize) -> Cell<'a> {
        let [start, end] = self.spans[slot % SLOTS];
        Cell::new(text, start as usize, end as usize)
    }

    /// As in [`json::scalar`], only strings and numbers have a text.
    #[inline(always)]
    fn content(cell: Cell<'_>) -> Cell<'_> {
        match cell.padded {
            [b'"', ..] => Cell::new(cell.padded, 1, cell.length - 1),
            [b'-' | b'0'..=b'9', ..] => cell,
            _ => Cell::default(),
        }
    }

    #[inline(always)]
    fn present(&self) -> u64 {
        self.present
    }

    #[inline(always)]
    fn remarks(&self) -> u64 {
        self.order
    }
}

/// Returns whether the order of two fields can matter.
fn are_rivals(one: Target, other: Target) -> bool {
    let effects = |target: Target| match target {
        Target::Cell(_) | Target::Label(_) | Target::Optional(OptionalField::Labels) => 0,
        Target::Optional(field) if field.only_annotates() => 0,
        Target::Optional(OptionalField::Route) => 0b0001,
        Target::Optional(OptionalField::Method) => 0b0010,
        Target::Optional(OptionalField::Request) => 0b0011,
        Target::Optional(OptionalField::Status) => 0b0100,
        Target::Optional(_) | Target::LeftOut(_) => 0b1000,
    };
    effects(one) & effects(other) != 0
}

/// Unlike [`json::spaces`], this stays within the line.
#[inline(always)]
fn spaces(text: &[u8], mut at: usize) -> usize {
    while let Some(b' ' | b'\t' | b'\r') = text.get(at) {
        at += 1;
    }
    at
}

/// Skips `byte` and the spaces after it.
#[inline]
fn after(text: &[u8], at: usize, byte: u8) -> Option<usize> {
    (*text.get(at)? == byte).then(|| spaces(text, at + 1))
}

/// Skips a string, starting after its opening quote. Returns `None` for a surrogate, because a lone surrogate in a query makes the whole
/// path invalid.
#[inline(always)]
fn string_end<S: Simd>(simd: S, text: &[u8], mut at: usize) -> Option<usize> {
    loop {
        let marks = load_32(simd, text, at)?.within_or(0..=0x1f, *b"\"\\");
        if marks == 0 {
            at += 32;
            continue;
        }
        at += first(marks);
        if text[at] == b'"' {
            return Some(at + 1);
        }
        if let [b'\\', b'u', b'd' | b'D', b'8'..=u8::MAX, ..] = text[at..] {
            return None;
        }
        at = json::escape(text, at)?;
    }
}

/// Returns the length of a short string without escapes, or of a short number without a sign and an exponent.
#[inline(always)]
fn short_value<S: Simd>(simd: S, text: &[u8; VALUE_BYTES]) -> Option<usize> {
    if text[0] == b'"' {
        let end = 1 + (load_32(simd, text, 1)?.within_or(0..=0x1f, *b"\"\\") as u32).trailing_zeros() as usize;
        return (text[end] == b'"').then_some(end + 1);
    }
    let block = load_32(simd, text, 0)?;
    let digits = block.within(b'0'..=b'9');
    // Whether a number has a fraction is seldom predictable, so this avoids a branch.
    let point = block.any_of(*b".") & (digits + 1) & (digits >> 1);
    let end = ((digits | point) as u32).trailing_ones() as usize;
    let leading_digits = digits & (1 | u64::from(text[0] == b'0') << 1);
    (leading_digits == 1 && (text[end] == b',' || text[end] == b'}')).then_some(end)
}

#[inline(never)]
fn value_end(text: &[u8], at: usize) -> Option<usize> {
    // A container must not continue in the next line.
    let end = if matches!(text[at], b'{' | b'[') { find(text, at, *b"\n")? } else { text.len() };
    json::value(&text[..end], at)
}
