//! Access logs of web servers, proxies and load balancers: words, some in quotes or brackets, one of which is the time taken.

use crate::Reason;
use crate::cells::number::without_unit;
use crate::cells::record::{APP, Cell, Cells, VALUE, shown};
use crate::cells::rules::{Detail, RowError};
use crate::cells::time::looks_like_time;
use crate::detect::columns::{AmbiguousColumns, Choice, Column, choose};
use crate::detect::tools::tool;
use crate::mapping::{Mapping, Unit};
use crate::stages::encoding::text;
use std::borrow::Cow;

/// Words of a line that are looked at.
const WORDS_MAX: usize = 64;

/// Names before a `=` that stand for the time taken, with their units where these are usual.
const KEYS: [(&str, Option<Unit>); 8] = [
    ("rt", Some(Unit::Seconds)),
    ("request_time", Some(Unit::Seconds)),
    ("req_time", Some(Unit::Seconds)),
    ("D", Some(Unit::Microseconds)),
    ("response_time", None),
    ("duration", None),
    ("time_taken", None),
    ("latency", None),
];

/// A whole number after Apache's usual fields is `%D`, microseconds, only if half of them reach the first of these, and one the second.
/// Smaller ones may as well be ports, lengths of requests, `%T`, or Tomcat's milliseconds.
const MICROSECONDS_MIN: (u64, u64) = (1000, 1 << 16);

/// Bytes sent exceed those of the body by the headers.
const HEADER_BYTES_MAX: u64 = 2000;

/// Where the cells are in a line.
#[derive(Debug, Clone)]
pub struct AccessLog {
    parts: [Option<Part>; 5],
    /// How the time taken was written in the lines that were recognised, and how many words these had.
    spelling: Option<NumberFormat>,
    words: usize,
    /// Whether the unit was concluded from that spelling.
    is_unit_guessed: bool,
}

/// How a number is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NumberFormat {
    Whole,
    Fraction,
    WithUnit,
}

impl NumberFormat {
    fn of(word: &[u8]) -> Option<NumberFormat> {
        match word {
            _ if is_whole(word) => Some(NumberFormat::Whole),
            [b'0'..=b'9', ..] if word.splitn(2, |byte| *byte == b'.').all(is_whole) => Some(NumberFormat::Fraction),
            [b'0'..=b'9', ..] if matches!(without_unit(&text(word)), Some((_, Some(_)))) => {
                Some(NumberFormat::WithUnit)
            }
            _ => None,
        }
    }
}

/// A field. Words are counted from the time, because what stands before it varies: prefixes of syslog, names with blanks.
#[derive(Debug, Clone)]
enum Part {
    Word(usize),
    /// The first word of the line, as in Apache's `vhost_combined`.
    First,
    /// What follows this name and a `=`.
    Keyed(String),
    /// Of the first word that is a request, the path without its query, or the first part of that.
    Path,
    Section,
    /// Of a word with slashes, what stands before the first or after the last.
    BeforeSlash(usize),
    AfterSlash(usize),
    /// The sum of three words of seconds, in nanoseconds.
    Sum(usize),
}

/// The words of a line.
struct Words<'a> {
    first: &'a [u8],
    /// From the time on, with their quotes.
    words: Vec<&'a [u8]>,
}

impl<'a> Words<'a> {
    /// `None` if the line has no time where logs have it.
    fn of(line: &'a [u8]) -> Option<Words<'a>> {
        let (mut words, mut rest) = (Vec::with_capacity(24), line.trim_ascii());
        while !rest.is_empty() && words.len() < WORDS_MAX {
            let (word, next) = rest.split_at(word_length(rest));
            words.push(word);
            rest = next.trim_ascii_start();
        }
        let is_date =
            |word: &[u8]| word.iter().filter(|byte| matches!(byte, b'/' | b'-')).count() >= 2 && word.contains(&b':');
        let in_brackets = words.iter().position(|word| matches!(word, [b'[', b'0'..=b'9', .., b']']) && is_date(word));
        // Load balancers of AWS: the time comes first, or after the protocol.
        let is_bare = |word: &&[u8]| matches!(word, [b'0'..=b'9', .., b'Z']) && is_date(word);
        let is_balancer = |time: &usize| words.get(time + 4).is_some_and(|word| is_seconds(word) || *word == b"-1");
        let time = words.iter().take(2).position(is_bare).filter(is_balancer).or(in_brackets)?;
        let first = words[0];
        words.drain(..time);
        Some(Words { first, words })
    }

    fn word(&self, number: usize) -> &'a [u8] {
        self.words.get(number).map_or(&[], |word| unquoted(word))
    }

    fn path(&self) -> &'a [u8] {
        let request = self.words.iter().filter(|word| word.starts_with(b"\"")).find_map(|word| {
            let mut parts = unquoted(word).split(|byte| *byte == b' ');
            parts
                .next()
                .filter(|method| !method.is_empty() && method.iter().all(u8::is_ascii_uppercase))
                .and(parts.next())
        });
        // What scanners and broken connections leave has no path, and has taken its time all the same.
        let Some(target) = request else { return b"-" };
        let target = target.split(|byte| matches!(byte, b'?' | b'#')).next().unwrap_or_default();
        match memchr::memmem::find(target, b"://").filter(|_| !target.starts_with(b"/")) {
            Some(scheme) => {
                memchr::memchr(b'/', &target[scheme + 3..]).map_or(b"/", |path| &target[scheme + 3 + path..])
            }
            None => target,
        }
    }

    fn part(&self, part: &Part) -> Cell<'a> {
        let is_slash = |byte: &u8| *byte == b'/';
        Cow::Borrowed(match part {
            Part::Word(number) => self.word(*number),
            Part::First => self.first,
            Part::Keyed(key) => self
                .words
                .iter()
                .find_map(|word| word.strip_prefix(key.as_bytes())?.strip_prefix(b"="))
                .map_or(&[], unquoted),
            Part::Path => self.path(),
            Part::Section => {
                let path = self.path();
                &path[..path.iter().skip(1).position(is_slash).map_or(path.len(), |end| end + 1)]
            }
            Part::BeforeSlash(number) => self.word(*number).split(is_slash).next().unwrap_or_default(),
            Part::AfterSlash(number) => self.word(*number).rsplit(is_slash).next().unwrap_or_default(),
            Part::Sum(first) => {
                let nanoseconds = |number| {
                    let read = crate::cells::number::response_time(
                        self.word(number),
                        Some(Unit::Seconds),
                        crate::cells::number::Marks::PointAssumed,
                    );
                    read.ok().map(|time| time.0)
                };
                // -1: no target has answered.
                let sum = (*first..first + 3).map(nanoseconds).sum::<Option<u64>>();
                return sum.map_or(Cow::Borrowed(b"-1"), |sum| Cow::Owned(sum.to_string().into_bytes()));
            }
        })
    }
}

/// A word ends at a blank outside of quotes and brackets.
fn word_length(text: &[u8]) -> usize {
    let (mut closing, mut at) = (None, 0);
    while let Some(byte) = text.get(at) {
        match (closing, byte) {
            (None, b' ' | b'\t') => return at,
            (None, b'"') => closing = Some(b'"'),
            (None, b'[') if at == 0 => closing = Some(b']'),
            (None, b'{') if at == 0 => closing = Some(b'}'),
            (Some(b'"'), b'\\') => at += 1,
            (Some(end), _) if end == *byte => closing = None,
            _ => {}
        }
        at += 1;
    }
    text.len()
}

fn unquoted(word: &[u8]) -> &[u8] {
    match word {
        [b'"', inside @ .., b'"'] | [b'[', inside @ .., b']'] => inside,
        _ => word,
    }
}

fn is_whole(word: &[u8]) -> bool {
    !word.is_empty() && word.iter().all(u8::is_ascii_digit)
}

/// Seconds as nginx and AWS write them. nginx's `$msec` has more digits before the point, and `$gzip_ratio` fewer after it.
fn is_seconds(word: &[u8]) -> bool {
    memchr::memchr(b'.', word).is_some_and(|point| {
        let (whole, fraction) = (&word[..point], &word[point + 1..]);
        is_whole(whole) && whole.len() < 7 && is_whole(fraction) && matches!(fraction.len(), 3 | 6)
    })
}

impl AccessLog {
    /// The cells of a line.
    pub fn cells<'a>(&self, line: &'a [u8], detail: Detail) -> Result<Cells<'a>, RowError> {
        let words = Words::of(line)
            .ok_or_else(|| detail.error(Reason::InvalidRow, || "the line is not an access log entry".to_owned()))?;
        let cells = self.parts.each_ref().map(|part| part.as_ref().map(|part| words.part(part)).unwrap_or_default());
        if self.is_of_other_form(&words, &cells[VALUE]) {
            return Err(detail.error(Reason::InvalidRow, || {
                let word = shown(&text(&cells[VALUE]));
                format!(
                    "the line has a different format from the first lines, so {word} may not be the response time; \
                     send such lines separately"
                )
            }));
        }
        Ok(cells)
    }

    /// Whether another number may stand where the time taken was, as after the server's format has gained a word.
    fn is_of_other_form(&self, words: &Words<'_>, value: &[u8]) -> bool {
        let (Some(known), Some(spelling)) = (self.spelling, NumberFormat::of(value)) else { return false };
        match self.parts[VALUE] {
            Some(Part::Word(number)) if words.words.len() != self.words => {
                spelling != known || NumberFormat::of(words.word(number + 1)) == Some(known)
            }
            _ => self.is_unit_guessed && spelling != known && spelling != NumberFormat::WithUnit && value != b"0",
        }
    }
}

/// What a line shows of its format.
struct Form {
    name: &'static str,
    /// The first is the app, unless the user names another.
    apps: Vec<(&'static str, Part)>,
    /// The time taken, if the line has one.
    value: Option<(String, Part, Option<Unit>)>,
    /// Otherwise the words each of which may be it.
    rivals: Vec<usize>,
}

impl Form {
    fn of(words: &Words<'_>) -> Option<Form> {
        let (ms, raw) =
            (Some(Unit::Milliseconds), |number: usize| words.words.get(number).copied().unwrap_or_default());
        let timers: Vec<&[u8]> = raw(3).split(|byte| *byte == b'/').collect();
        let (name, apps, value) = if !looks_like_time(&text(words.word(0))) {
            return None;
        } else if !raw(0).starts_with(b"[") {
            let value = ("the three processing times".to_owned(), Part::Sum(4), Some(Unit::Nanoseconds));
            ("an AWS load balancer log", vec![("balancer", Part::Word(1))], value)
        } else if matches!(timers.len(), 3 | 5) && timers.iter().all(|timer| text(timer).parse::<i64>().is_ok()) {
            let apps =
                vec![("backend", Part::BeforeSlash(2)), ("server", Part::AfterSlash(2)), ("frontend", Part::Word(1))];
            ("an HAProxy log", apps, ("the last timer".to_owned(), Part::AfterSlash(3), ms))
        } else if raw(1).starts_with(b"\"") && words.first == raw(0) && is_whole(raw(2)) && !is_whole(raw(3)) {
            // The bytes received and sent come before it; Istio has more words before those.
            let duration = (6..12).find(|last| (last - 2..=*last).all(|number| is_whole(raw(number))))?;
            (
                "an Envoy log",
                vec![("authority", Part::Word(duration + 5))],
                ("duration".to_owned(), Part::Word(duration), ms),
            )
        } else {
            return Form::combined(words);
        };
        Some(Form { name, apps, value: Some(value), rivals: Vec::new() })
    }

    /// The format of Apache and nginx, with whatever their operators have added.
    fn combined(words: &Words<'_>) -> Option<Form> {
        let request = words.words.iter().take(4).position(|word| word.starts_with(b"\""))?;
        let added = |fits: &dyn Fn(usize) -> bool| {
            (request + 3..words.words.len()).filter(|number| fits(*number)).collect::<Vec<_>>()
        };
        let keyed = KEYS
            .iter()
            .map(|(key, unit)| (Part::Keyed((*key).to_owned()), key, unit))
            .find(|(part, ..)| !words.part(part).is_empty());
        if let Some((part, key, unit)) = keyed {
            // nginx writes its seconds with decimals.
            let unit = unit.filter(|unit| *unit != Unit::Seconds || !is_whole(&words.part(&part)));
            return Some(Form {
                name: "an access log",
                apps: Vec::new(),
                value: Some(((*key).to_owned(), part, unit)),
                rivals: Vec::new(),
            });
        }
        let with_unit = added(&|number| NumberFormat::of(words.words[number]) == Some(NumberFormat::WithUnit));
        let (seconds, whole) =
            (added(&|number| is_seconds(words.word(number))), added(&|number| is_whole(words.word(number))));
        let (name, apps, rivals, unit) = match (&with_unit[..], &seconds[..]) {
            ([9], _) if whole == [6] => ("a Traefik log", vec![("router", Part::Word(7))], with_unit, None),
            ([_, ..], _) => ("an access log", Vec::new(), with_unit, None),
            // The ingress of Kubernetes: the name of the upstream follows in brackets, and then the upstream's own times.
            (_, [first, ..]) if words.words.get(first + 1).is_some_and(|word| word.starts_with(b"[")) => {
                (NGINX, Vec::new(), vec![*first], Some(Unit::Seconds))
            }
            (_, [_, ..]) => (NGINX, Vec::new(), seconds, Some(Unit::Seconds)),
            _ if whole.len() == 1 => (APACHE, Vec::new(), whole, Some(Unit::Microseconds)),
            _ => ("an access log", Vec::new(), Vec::new(), None),
        };
        Some(match rivals[..] {
            [number] => Form { name, apps, value: Some(word_at(number, unit)), rivals: Vec::new() },
            _ => Form { name, apps, value: None, rivals },
        })
    }
}

const APACHE: &str = "an Apache log";
const NGINX: &str = "an nginx log";

fn word_at(number: usize, unit: Option<Unit>) -> (String, Part, Option<Unit>) {
    (format!("word {number} after the time"), Part::Word(number), unit)
}

/// Whether the whole numbers in this part can hardly be anything but Apache's `%D`.
fn are_microseconds(entries: &[(Words<'_>, Form)], part: &Part) -> bool {
    const FEW: usize = 5;
    let number = |word: &[u8]| text(word).parse::<u64>().ok();
    let of_entry =
        |(words, _): &(Words<'_>, Form)| Some((number(&words.part(part))?, number(words.word(3)).unwrap_or(0)));
    let mut numbers: Vec<(u64, u64)> = entries.iter().filter_map(of_entry).collect();
    numbers.sort_unstable();
    let (Some((least, _)), Some((most, _))) = (numbers.first(), numbers.last()) else { return false };
    let are_sizes =
        numbers.iter().all(|(number, body)| number.checked_sub(*body).is_some_and(|more| more <= HEADER_BYTES_MAX));
    // Numbers of processes and connections lie close together.
    let are_serial = numbers.len() >= FEW && most - least < least / 10;
    numbers[numbers.len() / 2].0 >= MICROSECONDS_MIN.0 && *most >= MICROSECONDS_MIN.1 && !are_sizes && !are_serial
}

/// What the user has to say before a this log form can be read.
fn question(entries: &[(Words<'_>, Form)], (words, form): &(Words<'_>, Form), mapping: &Mapping) -> Option<String> {
    let option = |flag, value| mapping.voice.option(flag, value);
    let add_to_format = "add the response time to the log format ($request_time in nginx, %D in Apache)";
    match &form.value {
        _ if mapping.value.is_some() => None,
        None if form.rivals.is_empty() => Some(format!(
            "the log has no response time field; {add_to_format}, or pass {} with the field's position after the timestamp \
             (a quoted string counts as one word)",
            option("value", "NUMBER")
        )),
        None => {
            let rival = |number: &usize| {
                format!(
                    "{} for {}",
                    mapping.voice.option("value", &number.to_string()),
                    shown(&text(words.word(*number)))
                )
            };
            Some(format!(
                "several fields could be the response time; pass {}",
                form.rivals.iter().map(rival).collect::<Vec<_>>().join(", or ")
            ))
        }
        Some((name, part, _)) if form.name == APACHE && mapping.unit.is_none() && !are_microseconds(entries, part) => {
            Some(format!(
                "{name} (example value: {}) could be microseconds (Apache %D), milliseconds (Tomcat), a port or a \
                 size. If it is the response time, pass {}. Otherwise, {add_to_format}",
                shown(&text(&words.part(part))),
                option("unit", "us|ms|s"),
            ))
        }
        Some(_) => None,
    }
}

/// What the lines are as an access log. `None` if they are none; an error, with the log's name, if its fields are not clear.
pub fn recognise(lines: &[&[u8]], mapping: &Mapping) -> Option<Result<(AccessLog, Choice), AmbiguousColumns>> {
    let entries: Vec<(Words<'_>, Form)> = lines
        .iter()
        .filter_map(|line| Words::of(line).and_then(|words| Form::of(&words).map(|form| (words, form))))
        .collect();
    // The commonest form: a header that a client has sent may look like a time taken.
    let kind = |form: &Form| (form.name, form.value.as_ref().map(|(name, _, unit)| (name.clone(), *unit)));
    let kinds: Vec<_> = entries.iter().map(|(words, form)| (kind(form), words.words.len())).collect();
    let frequency = |one: &usize| {
        let alike = kinds.iter().filter(|other| other.0 == kinds[*one].0);
        (alike.clone().count(), alike.filter(|other| other.1 == kinds[*one].1).count())
    };
    let entry @ (words, Form { name, apps, value, rivals }) =
        &entries[(0..entries.len()).rev().max_by_key(frequency)?];
    if let Some(why) = question(&entries, entry, mapping) {
        return Some(Err((if *name == APACHE { "an access log" } else { name }, why)));
    }
    let named = rivals.iter().find(|number| mapping.value == Some(number.to_string()));
    let value = value.clone().or(named.map(|number| word_at(*number, (*name == NGINX).then_some(Unit::Seconds))));
    let unit =
        value.as_ref().and_then(|(_, part, unit)| unit.filter(|_| *name != APACHE || are_microseconds(&entries, part)));
    let parts = parts(words, apps, value.as_ref().map(|(name, part, _)| (name.clone(), part.clone())));
    let column = |(name, part): &(String, Part)| Column::new(name.clone(), text(&words.part(part)).into_owned());
    let columns: Vec<Column> = parts.iter().map(column).collect();
    let app = [apps.first().map_or("section", |(name, _)| name)];
    let tool = tool(name, &[], &app, ["time", value.as_ref().map_or("", |(name, ..)| name)], unit);
    Some(match choose(&columns, Some(&tool), mapping) {
        Ok(mut choice) => {
            let spelling = choice.columns[VALUE].and_then(|column| NumberFormat::of(columns[column].sample.as_bytes()));
            let parts = choice.columns.map(|column| column.map(|column| parts[column].1.clone()));
            if matches!(parts[APP], Some(Part::Section)) {
                // `--app section` selects this part, but the name alone does not explain it.
                choice.names[APP] = "first path segment".to_owned();
            }
            if let Some(Part::Word(number)) = parts[VALUE]
                && choice.names[VALUE] == word_at(number, None).0
            {
                choice.names[VALUE] = format!("field {number} after the timestamp");
            }
            let is_unit_guessed = mapping.unit.is_none() && choice.unit.is_some();
            Ok((AccessLog { parts, spelling, words: words.words.len(), is_unit_guessed }, choice))
        }
        Err(why) => Err((name, why)),
    })
}

/// All fields that a user may name. The words come first, so that their numbers are those of their columns.
fn parts(words: &Words<'_>, apps: &[(&str, Part)], value: Option<(String, Part)>) -> Vec<(String, Part)> {
    let numbered = (1..words.words.len()).map(|number| (format!("word {number} after the time"), Part::Word(number)));
    let keys = words.words.iter().filter(|word| word.first().is_some_and(u8::is_ascii_alphabetic));
    let keyed = keys.filter_map(|word| Some(text(&word[..memchr::memchr(b'=', word)?]).into_owned()));
    let usual = [("time", Part::Word(0)), ("section", Part::Section), ("path", Part::Path), ("first", Part::First)];
    let named = usual.iter().chain(apps).map(|(name, part)| ((*name).to_owned(), part.clone()));
    let mut parts: Vec<(String, Part)> = Vec::new();
    for (name, part) in numbered.chain(named).chain(value).chain(keyed.map(|key| (key.clone(), Part::Keyed(key)))) {
        if parts.iter().all(|(known, _)| *known != name) {
            parts.push((name, part));
        }
    }
    parts
}
