//! Finds the values at a few paths in one pass over a line, and validates the whole line on the way.
//!
//! The path `a.b` is the field `b` within `a`, or a field named `a.b`.

use crate::json::{self, DEPTH_MAX, scalar};

/// A set of paths, with one bit for each.
type Set = u64;

/// The paths to look for, each with what it means to the caller.
#[derive(Debug, Clone)]
pub struct Paths<T> {
    paths: Vec<(String, T)>,
    /// For each [`bucket`], the paths that have a part that hashes to it. This lookup alone rules out most fields.
    candidates: Box<[Set; 256]>,
}

/// An object that is being read.
#[derive(Clone, Copy)]
struct Level {
    /// The paths that lead into this object.
    paths: Set,
    /// The length of the prefix of these paths that leads to this object.
    offset: usize,
    depth: usize,
}

impl<T: Copy> Paths<T> {
    pub fn new() -> Paths<T> {
        Paths { paths: Vec::new(), candidates: Box::new([0; 256]) }
    }

    /// Adds a path. There must be at most 63 (asserted).
    pub fn add(&mut self, path: &str, target: T) {
        assert!(self.paths.len() + 1 < Set::BITS as usize, "an event has fewer fields");
        for end in path.match_indices('.').map(|(dot, _)| dot).chain([path.len()]) {
            if let Some(last) = path.as_bytes()[..end].last() {
                self.candidates[bucket(end, *last)] |= 1 << self.paths.len();
            }
        }
        self.paths.push((path.to_owned(), target));
    }

    pub fn all(&self) -> &[(String, T)] {
        &self.paths
    }

    /// Removes the paths whose targets fail the test.
    pub fn retain(&mut self, is_kept: impl Fn(T) -> bool) {
        for (path, target) in std::mem::replace(self, Paths::new()).paths {
            if is_kept(target) {
                self.add(&path, target);
            }
        }
    }

    /// Calls `each` with the JSON of every value at one of the paths. Returns whether the line is one valid object.
    #[inline]
    pub fn find<'a>(&self, line: &'a str, each: &mut impl FnMut(T, &'a str)) -> bool {
        let text = line.as_bytes();
        let start = json::spaces(text, 0);
        let top = Level { paths: (1_u64 << self.paths.len()) - 1, offset: 0, depth: 1 };
        text.get(start) == Some(&b'{')
            && self.object(line, start, top, each).is_some_and(|end| json::spaces(text, end) == text.len())
    }

    /// Reads the object whose brace is at `start`. Returns the position after it.
    fn object<'a>(
        &self,
        line: &'a str,
        start: usize,
        level: Level,
        each: &mut impl FnMut(T, &'a str),
    ) -> Option<usize> {
        let text = line.as_bytes();
        let mut at = json::spaces(text, start + 1);
        if text.get(at) == Some(&b'}') {
            return Some(at + 1);
        }
        loop {
            let name = json::name(text, at)?;
            let (mut ending, inner) = match name.has_escapes {
                false => self.follow(&text[at + 1..name.end - 1], level),
                true => self.follow(scalar(&line[at..name.end]).as_bytes(), level),
            };
            let end = if inner.paths != 0 && inner.depth <= DEPTH_MAX && text.get(name.value) == Some(&b'{') {
                self.object(line, name.value, inner, each)?
            } else {
                json::value(text, name.value)?
            };
            while ending != 0 {
                each(self.paths[ending.trailing_zeros() as usize].1, &line[name.value..end]);
                ending &= ending - 1;
            }
            at = if text.get(end) == Some(&b',') { end } else { json::spaces(text, end) };
            match text.get(at)? {
                b',' => at = json::spaces(text, at + 1),
                b'}' => return Some(at + 1),
                _ => return None,
            }
        }
    }

    /// Returns the paths that end at the field with this name, and the level within the field.
    #[inline(always)]
    fn follow(&self, name: &[u8], level: Level) -> (Set, Level) {
        let end = level.offset + name.len();
        let mut candidates = level.paths & name.last().map_or(Set::MAX, |last| self.candidates[bucket(end, *last)]);
        let mut ending = 0;
        let mut inner = Level { paths: 0, offset: end + 1, depth: level.depth + 1 };
        while candidates != 0 {
            let number = candidates.trailing_zeros();
            candidates &= candidates - 1;
            let path = self.paths[number as usize].0.as_bytes();
            if path.get(level.offset..end).is_some_and(|part| is_same(part, name)) {
                match path.get(end) {
                    None => ending |= 1 << number,
                    Some(b'.') => inner.paths |= 1 << number,
                    Some(_) => {}
                }
            }
        }
        (ending, inner)
    }
}

/// A hash of where a part of a path ends, and of its last byte.
#[inline(always)]
fn bucket(end: usize, last: u8) -> usize {
    (end.wrapping_mul(29) ^ usize::from(last)) % 256
}

/// Compares two names of the same length. Most are short and need no call of `memcmp`.
#[inline(always)]
fn is_same(one: &[u8], other: &[u8]) -> bool {
    match one.len() {
        4..=7 => one.first_chunk::<4>() == other.first_chunk() && one.last_chunk::<4>() == other.last_chunk(),
        8..=16 => one.first_chunk::<8>() == other.first_chunk() && one.last_chunk::<8>() == other.last_chunk(),
        _ => one == other,
    }
}

#[cfg(test)]
mod tests {
    use super::super::entries;
    use super::*;
    use proptest::prelude::*;

    const PATHS: [&str; 7] = ["a", "a.b", "a.b.time", "time", "time", "a..b", "response_time"];

    /// The reference parser: `serde_json` reads each level again.
    fn reference<'a>(object: &'a str, prefix: &str, depth: usize, found: &mut Vec<(usize, &'a str)>) -> bool {
        entries(object, &mut |name, value| {
            let path = format!("{prefix}{name}");
            if depth < DEPTH_MAX {
                reference(value, &format!("{path}."), depth + 1, found);
            }
            found.extend((0..PATHS.len()).filter(|number| PATHS[*number] == path).map(|number| (number, value)));
        })
    }

    fn assert_agrees(paths: &Paths<usize>, line: &str) {
        let (mut found, mut expected) = (Vec::new(), Vec::new());
        let is_object = paths.find(line, &mut |number, value| found.push((number, value)));
        assert_eq!(is_object.then_some(found), reference(line, "", 1, &mut expected).then_some(expected), "{line}");
    }

    fn object(value: impl Strategy<Value = String>) -> impl Strategy<Value = String> {
        let names =
            vec!["a", "a", "b", "a.b", "b.time", "time", "tame", "t\\u0069me", "", "é", "response_time", "\\ud83d"];
        let field = (prop::sample::select(names), prop::sample::select(vec!["", "", " ", "\t\r"]), value)
            .prop_map(|(name, space, value)| format!("{space}\"{name}\"{space}:{space}{value}{space}"));
        prop::collection::vec(field, 0..5).prop_map(|fields| format!("{{{}}}", fields.join(",")))
    }

    fn line() -> impl Strategy<Value = String> {
        let scalars =
            vec!["0", "-12.5e+3", "1797970503123", "true", "null", "\"\"", r#""\"a\":1},\\""#, "\"/é/🚀/123456\""];
        object(prop::sample::select(scalars).prop_map(str::to_owned).prop_recursive(3, 12, 3, |inner| {
            let array =
                prop::collection::vec(inner.clone(), 0..3).prop_map(|values| format!("[{}]", values.join(", ")));
            prop_oneof![1 => array, 3 => object(inner)]
        }))
    }

    proptest! {
        #[test]
        fn the_scanner_finds_and_rejects_what_serde_does(line in line(), stray in "[\\[\\]{}\",:\\\\0 ]") {
            let mut paths = Paths::new();
            for (number, path) in PATHS.iter().enumerate() {
                paths.add(path, number);
            }
            assert_agrees(&paths, &line);
            for (at, letter) in line.char_indices() {
                assert!(!paths.find(&line[..at], &mut |_, _| {}), "truncated: {}", &line[..at]);
                if at % 5 == line.len() % 5 {
                    assert_agrees(&paths, &format!("{}{stray}{}", &line[..at], &line[at + letter.len_utf8()..]));
                }
            }
        }
    }
}
