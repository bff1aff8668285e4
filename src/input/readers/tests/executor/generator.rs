//! Generates lines from `grammar.txt`.
//!
//! A pattern is a line whose digits are still open. The lines of one pattern tend to share a cache entry, however odd they are.

use std::collections::BTreeMap;

/// SplitMix64, so that a seed gives the same lines with any version of any library.
pub struct Random(pub u64);

impl Random {
    pub fn below(&mut self, end: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9E37_79B9_7F4A_7C15);
        let mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xBF58_476D_1CE4_E5B9);
        let mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94D0_49BB_1331_11EB);
        ((mixed ^ (mixed >> 31)) % end as u64) as usize
    }

    pub fn chance(&mut self, percent: usize) -> bool {
        self.below(100) < percent
    }

    pub fn pick<'a, T>(&mut self, choices: &'a [T]) -> &'a T {
        &choices[self.below(choices.len())]
    }
}

/// The rules by their names.
pub struct Grammar(BTreeMap<&'static str, Rule>);

#[derive(Default)]
struct Rule {
    operator: &'static str,
    clean: Vec<&'static str>,
    odd: Vec<&'static str>,
}

impl Grammar {
    pub fn load() -> Grammar {
        let mut rules: BTreeMap<&'static str, Rule> = BTreeMap::new();
        for line in include_str!("grammar.txt").lines().filter(|line| !line.is_empty() && !line.starts_with('#')) {
            let (name, rest) = line.split_once(' ').unwrap();
            let (operator, choices) = rest.split_once(' ').unwrap();
            let rule = rules.entry(name).or_default();
            if operator == "~" {
                rule.odd.extend(choices.split(" | "));
            } else {
                rule.operator = operator;
                rule.clean.extend(choices.split(" | "));
            }
        }
        Grammar(rules)
    }

    /// Returns the header, if there is one, and 400 lines of 40 clean patterns. The seed is fixed, so detection always succeeds.
    pub fn clean_text(&self, name: &str) -> Vec<u8> {
        let random = &mut Random(0);
        let mut text = Vec::new();
        if let Some(header) = self.0.get(format!("{name}-header").as_str()) {
            self.expand(header.clean[0], 0, random, &mut text);
        }
        let patterns: Vec<_> = (0..40).map(|_| self.pattern(name, 0, random)).collect();
        for pattern in patterns.iter().cycle().take(400) {
            write_line(pattern, random, &mut text);
        }
        text
    }

    /// Returns clean, odd and damaged lines. Most of them repeat one of the `patterns`, which change slowly.
    pub fn mixed_text(&self, name: &str, lines: usize, patterns: &mut Vec<Vec<u8>>, random: &mut Random) -> Vec<u8> {
        const PATTERNS_MAX: usize = 24;
        let mut text = Vec::new();
        for _ in 0..lines {
            if patterns.is_empty() || random.chance(12) {
                let odd_percent = *random.pick(&[0, 3, 8, 20]);
                patterns.push(self.pattern(name, odd_percent, random));
            } else if random.chance(8) {
                let original = random.below(patterns.len());
                patterns.push(mutated(&patterns[original], random));
            }
            if patterns.len() > PATTERNS_MAX {
                patterns.remove(0);
            }
            let chosen = random.below(patterns.len());
            write_line(&patterns[chosen], random, &mut text);
        }
        // One invalid byte may send a whole text to the reference reader, so most texts have none.
        if random.chance(70) {
            text = String::from_utf8_lossy(&text).into_owned().into_bytes();
        }
        if random.chance(20) {
            text.pop();
        }
        text
    }

    fn pattern(&self, name: &str, odd_percent: usize, random: &mut Random) -> Vec<u8> {
        let mut pattern = Vec::new();
        self.expand(&format!("<{name}><end>"), odd_percent, random, &mut pattern);
        pattern
    }

    fn expand(&self, mut choice: &str, odd_percent: usize, random: &mut Random, pattern: &mut Vec<u8>) {
        while let Some((literal, rest)) = choice.split_once('<') {
            pattern.extend_from_slice(literal.as_bytes());
            let (name, rest) = rest.split_once('>').unwrap();
            if let Some(hex) = name.strip_prefix('x') {
                pattern.push(u8::from_str_radix(hex, 16).unwrap());
            } else if let Some(name) = name.strip_prefix('"') {
                let mut inner = Vec::new();
                self.expand(&format!("<{name}>"), odd_percent, random, &mut inner);
                write_escaped(&inner, pattern);
            } else if !name.is_empty() {
                let chosen = self.0[name].choose(odd_percent, random);
                self.expand(&chosen, odd_percent, random, pattern);
            }
            choice = rest;
        }
        pattern.extend_from_slice(choice.as_bytes());
    }
}

impl Rule {
    fn choose(&self, odd_percent: usize, random: &mut Random) -> String {
        let is_odd = random.chance(odd_percent) && !self.odd.is_empty();
        if self.operator == "=" {
            let choices = if is_odd { &self.odd } else { &self.clean };
            return choices[random.below(choices.len())].to_owned();
        }
        let mut members = self.clean.clone();
        if is_odd {
            members.push(self.odd[random.below(self.odd.len())]);
        }
        if random.chance(odd_percent) {
            members.push(self.clean[random.below(self.clean.len())]);
        }
        if random.chance(2 * odd_percent) {
            members.push("<member>");
        }
        if random.chance(2 * odd_percent) {
            members.remove(random.below(members.len()));
        }
        if random.chance(3 * odd_percent) || self.operator == "*" {
            for last in 1..members.len() {
                members.swap(last, random.below(last + 1));
            }
        }
        let space = if random.chance(2 * odd_percent) { "<space>" } else { "" };
        let separator = format!("{space},{space}");
        format!("{{{space}{}{space}}}", members.join(separator.as_str()))
    }
}

fn write_line(pattern: &[u8], random: &mut Random, text: &mut Vec<u8>) {
    const DIGITS: &[u8] = b"0123456789abcdef";
    let start = text.len();
    text.extend_from_slice(pattern);
    for byte in &mut text[start..] {
        match *byte {
            b'^' => *byte = DIGITS[random.below(10)],
            b'`' => *byte = DIGITS[random.below(16)],
            _ => {}
        }
    }
}

fn write_escaped(text: &[u8], pattern: &mut Vec<u8>) {
    for &byte in text {
        match byte {
            b'"' | b'\\' => pattern.extend([b'\\', byte]),
            b'\n' => pattern.extend_from_slice(br"\n"),
            _ if byte < b' ' => pattern.extend_from_slice(format!("\\u{byte:04x}").as_bytes()),
            _ => pattern.push(byte),
        }
    }
}

/// Inserts, removes or replaces one byte.
fn mutated(original: &[u8], random: &mut Random) -> Vec<u8> {
    const SPECIAL: &[u8] = b"^^^`\"\"\\,:;={}[]/?#@%.- \t\r\n\x00\x1F\x7F\x80\xC3\xFF";
    let byte = if random.chance(75) { *random.pick(SPECIAL) } else { random.below(256) as u8 };
    let (before, after) = original.split_at(random.below(original.len() + 1));
    let rest = after.get(1..).unwrap_or_default();
    match random.below(3) {
        0 => [before, &[byte], after].concat(),
        1 => [before, rest].concat(),
        _ => [before, &[byte], rest].concat(),
    }
}
