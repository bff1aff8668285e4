//! Chooses the fields of an event: the fields that the user names, the fields of a known tool, or a guess from their names and values.

mod ends;
mod labels;
mod optional;
pub mod tools;

use crate::cells::number::{Marks, has_unit, response_time};
use crate::cells::record::{APP, CELLS, CLOCK, FILTER, KIND, KindField, TIME, UTC_SUFFIX, VALUE, shown};
use crate::cells::time::looks_like_time;
use crate::option_values::{OptionStyle, Unit};
use crate::optional::OptionalField;
use crate::options::{LabelField, Options};
use crate::outcome::Statuses;
use hourmark_model::domain::LabelName;
pub use optional::EXACT_NAMES;
use std::net::IpAddr;
use tools::{
    APP_NAMES, CLIENT_NAMES, MESSAGE_NAMES, Numbers, ROUTE_NAMES, STATUS_NAMES, TIME_NAMES, TOOLS, Tool, VALUE_NAMES,
    VALUE_WORDS, WRAPPERS,
};

/// The maximum number of fields of a record that are examined.
pub const COLUMNS_MAX: usize = 2048;

/// A field of an input.
#[derive(Debug, Clone)]
pub struct Column {
    pub name: String,
    /// One of its values; empty if none was seen.
    pub sample: String,
    /// How many of the first records have the field. It is 0 in formats where all records have the same fields.
    pub records: usize,
}

impl Column {
    /// A field that all records have.
    pub fn new(name: String, sample: String) -> Column {
        Column { name, sample, records: 0 }
    }
}

/// The fields that events are made of.
#[derive(Debug, Clone, Default)]
pub struct Choice {
    /// The program that has written the input, if it is known.
    pub tool: Option<&'static str>,
    /// The number of the column for each of the [cells](crate::cells::record::Cells).
    pub columns: [Option<usize>; CELLS],
    /// The names of these columns, formatted for messages.
    pub names: [String; CELLS],
    /// The unit of the response time. `None` if each value has its own unit.
    pub unit: Option<Unit>,
    /// Whether the cell of the response time holds an end time, from which the timestamp must be subtracted.
    pub is_value_end: bool,
    /// Whether the app is only the first segment of the path in its cell.
    pub is_app_section: bool,
    /// Whether the app is the field `section` of a log, which is the first segment of the path.
    pub has_section_as_app: bool,
    /// What the cell [`KIND`] has.
    pub kind: Option<KindField>,
    /// What the statuses are; `None` if the format is not known.
    pub statuses: Option<Statuses>,
    /// The names of the fields with the status and the route, formatted for messages.
    pub status_name: Option<String>,
    pub route_name: Option<String>,
    /// Whether a record without a method, a path and a response is a TCP connection.
    pub has_connections: bool,
    /// See [`Tool::omits_failures`].
    pub omits_failures: bool,
    /// See [`Tool::caveat`].
    pub caveat: Option<&'static str>,
    /// Whether the response time was chosen by a part of its name alone.
    pub is_vague: bool,
    /// The optional fields and the numbers of their columns. A column may also be one of `columns`.
    pub optional: Vec<(OptionalField, usize)>,
    /// The optional fields that the first records do not have, with their names; see [`Choice::add_unseen`].
    pub unseen: Vec<(OptionalField, String)>,
    /// The labels that the user has selected, and the numbers of their columns. A column may have other purposes too.
    pub labels: Vec<(LabelName, usize)>,
    /// Other fields that look like labels. They are only suggested to the user.
    pub likely_labels: Vec<LabelField>,
    /// The name of the field that the tool counts requests in.
    pub weight_name: Option<String>,
    /// The name of a field that looks like a weight, but is not read as a weight.
    pub unread_weight: Option<String>,
    /// See [`Tool::has_messages`].
    pub has_messages: bool,
    /// Whether a request can have several records, with the fields of [`request_rows`](crate::formats::request_rows).
    pub has_request_rows: bool,
    /// Whether `unit` holds only if some value has a fraction.
    pub needs_fractions: bool,
    /// See [`Tool::is_load_test`].
    pub is_load_test: bool,
    /// The unit of the times, if they count from [`Options::start`].
    pub offset_unit: Option<Unit>,
}

impl Choice {
    /// Returns whether a server has written the records for its own purposes, unlike a load test or a sender of native lines.
    pub fn is_log(&self) -> bool {
        !self.is_load_test && self.statuses != Some(Statuses::Native)
    }

    /// Turns off the rules that guess from the names of fields, for a format that defines its records.
    pub fn defined_as(self, statuses: Statuses) -> Choice {
        Choice { statuses: Some(statuses), kind: None, has_messages: false, ..self }
    }

    /// Adds the optional fields that only later records may have, such as `error`, to `columns` and to [`Choice::optional`]. This is only
    /// for formats in which each record names its fields.
    pub fn add_unseen(&mut self, columns: &mut Vec<Column>) {
        for (field, name) in self.unseen.drain(..) {
            self.optional.push((field, columns.len()));
            columns.push(Column::new(name, String::new()));
        }
    }
}

/// The name of an input's format, and why its fields cannot be chosen.
pub type AmbiguousColumns = (&'static str, String);

/// The known tool that has these fields.
pub fn tool_of(columns: &[Column]) -> Option<&'static Tool<'static>> {
    let has = |name: &&str| name.is_empty() || columns.iter().any(|column| column.name == *name);
    let has_fraction = |name: &str| columns.iter().any(|column| column.name == name && column.sample.contains('.'));
    let is_precise = |name: &str| columns.iter().any(|column| column.name == name && has_subseconds(&column.sample));
    TOOLS.iter().find(|tool| {
        tool.signs.iter().chain([&tool.time, &tool.value]).all(has)
            && !(tool.numbers == Numbers::Whole && has_fraction(tool.value))
            && (tool.numbers != Numbers::EndTimes || is_precise(tool.time) || is_precise(tool.value))
    })
}

/// Returns whether a timestamp is more precise than a second: it has a fraction, or a digit other than 0 after the first ten of a Unix
/// time.
fn has_subseconds(time: &str) -> bool {
    time.contains('.') || (time.parse::<u64>().is_ok() && time.trim_end_matches('0').len() > 10)
}

/// Chooses the fields. The error says what is missing, and how to give it.
pub fn choose(columns: &[Column], tool: Option<&Tool<'_>>, options: &Options) -> Result<Choice, String> {
    let fields = Fields { columns, keys: columns.iter().map(|column| Key::of(&column.name)).collect(), options };
    let of_tool = |name: &str| columns.iter().position(|column| column.name == name && !name.is_empty());

    // Choose the required fields. The user's names win over the tool's, and the tool's names win over guesses. The named fields come first,
    // so that no guess takes their columns.
    let mut chosen = [None; CELLS];
    chosen[VALUE] = fields.named(&options.value, "value")?;
    let outer = &options.context.outer;
    chosen[APP] = fields.named(&options.app.clone().filter(|_| outer[APP].is_none()), "app")?;
    (chosen[TIME], chosen[CLOCK]) = match (&options.time, tool.and_then(|tool| of_tool(tool.time))) {
        _ if outer[TIME].is_some() => (None, None),
        (Some(name), _) => fields.named_time(name)?,
        (None, Some(time)) => (Some(time), None),
        (None, None) => fields.time(&chosen),
    };
    chosen[VALUE] = chosen[VALUE].or(tool.and_then(|tool| of_tool(tool.value))).or_else(|| fields.value(&chosen));
    let vague = fields.vague_value(&chosen).filter(|_| chosen[VALUE].is_none());
    chosen[VALUE] = chosen[VALUE].or(vague);
    let start_and_end = fields.start_and_end(&chosen).filter(|_| tool.is_none() && outer[TIME].is_none());
    if let Some([start, end]) = start_and_end {
        (chosen[TIME], chosen[CLOCK], chosen[VALUE]) = (Some(start), None, Some(end));
    }
    if options.fixed_app.is_none() && outer[APP].is_none() {
        let of_tool = tool.and_then(|tool| tool.app.iter().find_map(|name| of_tool(name)));
        chosen[APP] = chosen[APP].or(of_tool).or_else(|| fields.app(&chosen));
    }
    let value = fields.check(&chosen, outer)?;

    // Find the unit of the response time. None is needed if the field is an end time, or if its values have their own units.
    let unit_of_tool = tool.filter(|tool| tool.value == columns[value].name).and_then(|tool| tool.unit);
    let unit = options.unit.or(unit_of_tool).or(fields.keys[value].unit);
    let is_value_end = start_and_end.is_some()
        || tool.is_some_and(|tool| {
            tool.numbers == Numbers::EndTimes && [chosen[TIME], chosen[VALUE]] == [tool.time, tool.value].map(of_tool)
        });
    if unit.is_none() && !is_value_end && !has_unit(&columns[value].sample) {
        return Err(unknown_unit(&fit_name(&columns[value].name), &columns[value].sample, options.voice));
    }

    // Record these fields, and what is known about the tool.
    let is_unit_of_tool = options.unit.is_none() && unit_of_tool.is_some();
    let mut choice = Choice {
        tool: tool.map(|tool| tool.name),
        columns: chosen,
        is_value_end,
        statuses: tool.map(|_| Statuses::Http),
        omits_failures: tool.is_some_and(|tool| tool.omits_failures),
        caveat: tool.filter(|tool| tool.value == columns[value].name).and_then(|tool| tool.caveat),
        is_vague: vague.is_some(),
        needs_fractions: is_unit_of_tool && tool.is_some_and(|tool| tool.numbers == Numbers::Fractions),
        is_load_test: tool.is_some_and(|tool| tool.is_load_test),
        has_messages: tool.is_some_and(|tool| tool.has_messages)
            || fields.has_messages()
            || options.context.has_messages,
        has_request_rows: is_export_of_vercel(|name| of_tool(name).is_some()),
        offset_unit: chosen[TIME].map_or(Ok(None), |time| fields.offset_unit(time, tool, options))?,
        unit,
        ..Choice::default()
    };

    // Choose the optional fields and the labels. If the guessed app is really the client, the route gives a better app.
    fields.choose_optional(&mut choice, tool, options)?;
    let route = choice.optional.iter().find(|(field, _)| *field == OptionalField::Request);
    if let Some((_, route)) =
        route.filter(|_| options.app.is_none() && chosen[APP].is_some_and(|app| fields.is_client(app)))
    {
        (choice.columns[APP], choice.is_app_section) = (Some(*route), true);
    }
    choice.labels = fields.labels(&options.labels)?;
    choice.likely_labels = fields.likely_labels(&choice);

    // Choose the fields of the filter and of the kind last, because they may also be any other field.
    let filter = fields.named(
        &options.filter.as_ref().filter(|_| outer[FILTER].is_none()).map(|filter| filter.field.clone()),
        "where",
    )?;
    let kind = match tool.and_then(|tool| tool.kind) {
        Some((name, kind)) => of_tool(name).zip(Some(kind)),
        // The user's condition replaces the rules for its field.
        None => fields.kind(&chosen).filter(|(column, _)| Some(*column) != filter),
    };
    choice.columns[FILTER] = filter;
    (choice.columns[KIND], choice.kind) = kind.unzip();

    // Keep the names of the chosen fields for messages.
    let name_of = |place: usize| choice.columns[place].map(|column| &columns[column].name).or(outer[place].as_ref());
    choice.names = std::array::from_fn(|place| name_of(place).map_or(String::new(), |name| fit_name(name)));
    Ok(choice)
}

/// Returns the fields of native lines that look like labels.
pub fn likely_labels(columns: &[Column]) -> Vec<LabelField> {
    let keys = columns.iter().map(|column| Key::of(&column.name)).collect();
    Fields { columns, keys, options: &Options::default() }.likely_labels(&Choice::default())
}

/// Returns the message for a field with an unknown unit. The message shows what `sample` would mean in each unit.
pub fn unknown_unit(name: &str, sample: &str, option_style: OptionStyle) -> String {
    let reading = |unit: Unit| {
        let value = response_time(sample.as_bytes(), Some(unit), Marks::PointAssumed).ok()?;
        Some(format!("{} ms if the unit is {unit}", value.as_ms()))
    };
    let units = [Unit::Seconds, Unit::Milliseconds, Unit::Microseconds, Unit::Nanoseconds];
    let readings: Vec<String> = units.into_iter().filter_map(reading).collect();
    let example = match readings.is_empty() {
        true => format!("example value: {}", shown(sample)),
        false => format!("{} is {}", shown(sample), readings.join(", ")),
    };
    format!("the unit of {name} is unknown ({example}); pass {}", option_style.option("unit", "s|ms|us|ns"))
}

/// Returns whether a name is common in the header of a table.
pub fn is_usual_name(name: &str) -> bool {
    let (whole, unit) = stem(without_wrapper(name));
    (unit.is_some() && !name.starts_with(|first: char| first.is_ascii_digit()))
        || [APP_NAMES, TIME_NAMES, VALUE_NAMES].iter().any(|names| names.contains(&whole.as_str()))
}

/// What a field probably holds, judging by its name.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    Route,
    Status,
    Duration,
    Message,
    Service,
}

/// Returns the role of a field with this name or path.
pub fn role_of(name: &str) -> Option<Role> {
    let Key { whole, last, unit } = Key::of(name);
    let is_any = |names: &[&str]| names.contains(&whole.as_str()) || names.contains(&last.as_str());
    let is_duration = is_any(VALUE_NAMES) || (unit.is_some() && VALUE_WORDS.iter().any(|word| whole.contains(word)));
    let is_status = is_any(STATUS_NAMES) || is_any(tools::VAGUE_STATUS_NAMES);
    let roles = [
        (Role::Route, is_any(ROUTE_NAMES)),
        (Role::Status, is_status),
        (Role::Duration, is_duration),
        (Role::Message, is_any(MESSAGE_NAMES)),
        (Role::Service, is_any(&["app", "appname", "service", "servicename"])),
    ];
    roles.into_iter().find_map(|(role, fits)| fits.then_some(role))
}

/// Adds the named fields that the first records need not have: those that only failures have, and those of labels that appear later.
pub fn add_later_fields<'a>(
    columns: &mut Vec<Column>,
    of_failures: impl Iterator<Item = &'a String>,
    options: &'a Options,
) {
    for name in of_failures.chain(&options.context.later_fields) {
        if name.parse::<usize>().is_err() && !columns.iter().any(|column| column.name.eq_ignore_ascii_case(name)) {
            columns.push(Column::new(name.clone(), String::new()));
        }
    }
}

fn fit_name(name: &str) -> String {
    let shown = shown(name);
    shown[1..shown.len() - 1].to_owned()
}

/// A name without its case, its separators and its unit.
struct Key {
    whole: String,
    /// Of a path such as `fields.duration`, the last part.
    last: String,
    unit: Option<Unit>,
}

impl Key {
    fn of(name: &str) -> Key {
        let name = name.strip_suffix(UTC_SUFFIX).unwrap_or(name);
        let (whole, unit) = stem(without_wrapper(name));
        Key { whole, last: stem(name.rsplit('.').next().unwrap_or(name)).0, unit }
    }
}

fn without_wrapper(name: &str) -> &str {
    WRAPPERS.iter().find_map(|wrapper| name.strip_prefix(wrapper)).unwrap_or(name)
}

fn stem(name: &str) -> (String, Option<Unit>) {
    let (mut spaced, mut is_after_lower) = (String::new(), false);
    for letter in name.chars() {
        if letter.is_uppercase() && is_after_lower {
            spaced.push(' ');
        }
        spaced.extend(letter.to_lowercase());
        is_after_lower = letter.is_lowercase();
    }
    let mut words: Vec<&str> =
        spaced.split(|letter: char| !letter.is_alphanumeric()).filter(|word| !word.is_empty()).collect();
    let unit = words.last().and_then(|word| Unit::named(word));
    if unit.is_some() {
        words.pop();
        words.pop_if(|word| *word == "in");
    }
    (words.concat(), unit)
}

struct Fields<'a> {
    columns: &'a [Column],
    keys: Vec<Key>,
    options: &'a Options,
}

type Chosen = [Option<usize>; CELLS];

impl Fields<'_> {
    /// Returns the column that the user names: by its exact name, by its name in another case, or by its number, counted from 1.
    fn find(&self, name: &str) -> Option<usize> {
        let by = |is_it: &dyn Fn(&str) -> bool| self.columns.iter().position(|column| is_it(&column.name));
        let by_number = || name.parse::<usize>().ok()?.checked_sub(1).filter(|number| *number < self.columns.len());
        by(&|known| known == name).or_else(|| by(&|known| known.eq_ignore_ascii_case(name.trim()))).or_else(by_number)
    }

    fn named(&self, name: &Option<String>, option: &str) -> Result<Option<usize>, String> {
        name.as_ref().map(|name| self.find(name).ok_or_else(|| self.unknown(name, option))).transpose()
    }

    fn named_time(&self, name: &str) -> Result<(Option<usize>, Option<usize>), String> {
        // A bare `+` in a query string arrives as a space.
        let pair = name.split_once('+').or(name.split_once(' '));
        let pair = pair.and_then(|(date, clock)| Some((Some(self.find(date)?), Some(self.find(clock)?))));
        self.find(name).map(|time| (Some(time), None)).or(pair).ok_or_else(|| self.unknown(name, "time"))
    }

    fn unknown(&self, name: &str, option: &str) -> String {
        let (option_style, name) = (self.options.voice, fit_name(name));
        let fixed =
            format!(". To use this name as the app of all events, pass {}", option_style.option("fixed-app", &name));
        let fixed = if option == "app" { &fixed } else { "" };
        format!(
            "{} does not match any field. Available fields: {}{fixed}",
            option_style.option(option, &name),
            self.listed()
        )
    }

    fn listed(&self) -> String {
        const LISTED_MAX: usize = 30;
        let names = self.columns.iter().filter(|column| !column.name.is_empty()).map(|column| fit_name(&column.name));
        let more = (self.columns.len() > LISTED_MAX).then(|| "…".to_owned());
        names.take(LISTED_MAX).chain(more).collect::<Vec<_>>().join(", ")
    }

    fn free<'c>(&self, chosen: &'c Chosen) -> impl Iterator<Item = usize> + use<'c> {
        (0..self.columns.len()).filter(|column| !chosen.contains(&Some(*column)))
    }

    /// Returns the free column with the likeliest of these names. A column that few records have is skipped, such as a field of a startup
    /// message. A nested field, such as `db.duration`, ranks after the record's own fields.
    fn likeliest(&self, names: &[&str], chosen: &Chosen, fits: impl Fn(usize) -> bool) -> Option<usize> {
        let rank = |column: usize| {
            let Key { whole, last, unit } = &self.keys[column];
            let place = |key: &str| names.iter().position(|name| *name == key);
            Some((place(whole).is_none(), place(whole).or_else(|| place(last))?, unit.is_none(), column))
        };
        let ranked: Vec<_> = self.free(chosen).filter_map(rank).filter(|(.., column)| fits(*column)).collect();
        let records = |column: usize| self.columns[column].records;
        let most = ranked.iter().map(|(.., column)| records(*column)).max()?;
        // Requests may be a small part of a log, so a column is not rare if it is as common as the response time.
        let most = chosen[VALUE].map_or(most, |value| most.min(records(value)));
        let is_rare = |column: usize| records(column) < most && records(column) <= (most / 10).max(1);
        ranked.into_iter().filter(|(.., column)| !is_rare(*column)).min().map(|(.., column)| column)
    }

    fn time(&self, chosen: &Chosen) -> (Option<usize>, Option<usize>) {
        let sample = |column: usize| self.columns[column].sample.as_str();
        let is_time = |column: usize| looks_like_time(sample(column));
        if let Some(time) = self.likeliest(TIME_NAMES, chosen, is_time) {
            return (Some(time), None);
        }
        let is_pair = |&(date, clock): &(usize, usize)| {
            !chosen.contains(&Some(clock))
                && sample(date).contains(|letter: char| letter.is_ascii_digit())
                && self.columns.get(clock).is_some_and(|clock| clock.sample.contains(':'))
                && !is_time(clock)
                && looks_like_time(&format!("{} {}", sample(date), sample(clock)))
        };
        let named = |name: &str| self.free(chosen).find(|column| self.keys[*column].whole == name);
        let beside = |offset: isize| self.free(chosen).map(move |date| (date, date.wrapping_add_signed(offset)));
        let pair = only(beside(1).filter(is_pair))
            .or_else(|| only(beside(-1).filter(is_pair)))
            .or_else(|| named("date").zip(named("time")).filter(is_pair));
        if let Some((date, clock)) = pair {
            return (Some(date), Some(clock));
        }
        // A large number alone may be anything. A matching name is accepted even with an invalid value, so that the error names the problem.
        let spelled = only(self.free(chosen).filter(|column| sample(*column).contains(':') && is_time(*column)));
        (spelled.or_else(|| self.likeliest(TIME_NAMES, chosen, |column| self.keys[column].unit.is_none())), None)
    }

    fn value(&self, chosen: &Chosen) -> Option<usize> {
        self.likeliest(VALUE_NAMES, chosen, |column| {
            let sample = &self.columns[column].sample;
            if self.is_part_of_duration(column) {
                return false;
            }
            // A .NET duration looks like a time of day, so only the column's name can distinguish them.
            !sample.contains(':') || (!["time", "value"].contains(&self.keys[column].last.as_str()) && has_unit(sample))
        })
    }

    /// Whether a column has only the seconds or only the nanoseconds of a Protocol Buffers duration.
    fn is_part_of_duration(&self, column: usize) -> bool {
        let name = &self.columns[column].name;
        let is_related = |whole: &str, other: &str| {
            other != name && matches!(other.strip_prefix(whole), Some("" | ".seconds" | ".secs" | ".nanos"))
        };
        let whole = name.strip_suffix(".seconds").or(name.strip_suffix(".secs")).or(name.strip_suffix(".nanos"));
        whole.is_some_and(|whole| self.columns.iter().any(|other| is_related(whole, &other.name)))
    }

    /// The unit of the times in this column, if they count from a start.
    fn offset_unit(&self, time: usize, tool: Option<&Tool<'_>>, options: &Options) -> Result<Option<Unit>, String> {
        let Column { name, sample, .. } = &self.columns[time];
        let of_tool = tool.filter(|tool| tool.time == name.as_str()).and_then(|tool| tool.offset_unit);
        let (name, start) = (fit_name(name), self.options.voice.option("start", "2026-11-22T20:15:03Z"));
        match (options.start, of_tool.or(self.keys[time].unit)) {
            (None, _) if of_tool.is_some() => Err(format!(
                "{name} counts from the start of the run, which the input does not have; pass that time, as in {start}"
            )),
            (None, _) => Ok(None),
            (Some(_), _) if looks_like_time(sample) => Ok(None),
            (Some(_), None) => Err(format!(
                "the unit of the offsets in {name} is unknown; end the name of the field with the unit, as in offset_ms"
            )),
            (Some(_), unit) => Ok(unit),
        }
    }

    /// Returns the only column with a unit in its name, if the rest of the name is empty or has a word for a response time. A unit alone is
    /// not enough, because `timeout_ms` has a unit too.
    fn vague_value(&self, chosen: &Chosen) -> Option<usize> {
        let names_unit = |column: &usize| {
            let Column { name, sample, .. } = &self.columns[*column];
            self.keys[*column].unit.is_some()
                && !name.starts_with(|first: char| first.is_ascii_digit())
                && !looks_like_time(sample)
                && !self.is_part_of_duration(*column)
        };
        only(self.free(chosen).filter(names_unit)).filter(|column| {
            let name = &self.keys[*column].whole;
            name.is_empty() || (VALUE_WORDS.iter().any(|word| name.contains(word)) && !name.contains("timeout"))
        })
    }

    fn app(&self, chosen: &Chosen) -> Option<usize> {
        let rest = || only(self.free(chosen).filter(|column| !self.columns[*column].name.is_empty()));
        let is_text = |column: &usize| {
            self.columns[*column].sample.starts_with(|first: char| first.is_alphabetic() || first == '/')
        };
        // `service_ms` is a duration, but Azure appends `_s` to the name of every text.
        let is_name = |column: usize| self.keys[column].unit.is_none() || is_text(&column);
        self.likeliest(APP_NAMES, chosen, is_name).or_else(|| rest().filter(is_text))
    }

    /// Returns whether a column named `host` holds the client's address, as in the logs for alp and in Fluent Bit's records.
    fn is_client(&self, column: usize) -> bool {
        self.keys[column].whole == "host"
            && self.columns[column].sample.parse::<IpAddr>().is_ok()
            && !self.keys.iter().any(|key| CLIENT_NAMES.contains(&key.last.as_str()))
    }

    /// Returns whether the user could select a field for the timestamp or the response time, as far as the samples show.
    fn could_have(&self, place: usize, chosen: &Chosen) -> bool {
        self.free(chosen).any(|column| {
            let Column { name, sample, records } = &self.columns[column];
            match place {
                _ if sample.is_empty() => *records == 0,
                // A field with a unit can have offsets from a start.
                TIME => {
                    looks_like_time(sample)
                        || looks_like_time(&format!("{sample} 00:00:00"))
                        || self.keys[column].unit.is_some()
                }
                _ => {
                    role_of(name) != Some(Role::Status)
                        && (has_unit(sample)
                            || self.is_end(column)
                            || sample.replace(',', "").trim().parse::<f64>().is_ok())
                }
            }
        })
    }

    /// Checks that all required fields are chosen and unambiguous, and returns the column of the response time.
    fn check(&self, chosen: &Chosen, outer: &[Option<String>; CELLS]) -> Result<usize, String> {
        let lacks = |place: usize| chosen[place].is_none() && outer[place].is_none();
        if let Some((_, what)) = [(VALUE, "response time"), (TIME, "timestamp")]
            .into_iter()
            .find(|(place, _)| lacks(*place) && !self.could_have(*place, chosen))
        {
            return Err(format!(
                "no field has a {what}, which the record of each request needs. Available fields: {}",
                self.listed()
            ));
        }
        let option_style = self.options.voice;
        let app = format!("{} or {}", option_style.option("app", "FIELD"), option_style.option("fixed-app", "NAME"));
        let needs = [
            (lacks(APP) && self.options.fixed_app.is_none(), "the app", app),
            (lacks(TIME), "the timestamp", option_style.option("time", "FIELD")),
            (lacks(VALUE), "the response time", option_style.option("value", "FIELD")),
        ];
        let (parts, options): (Vec<_>, Vec<_>) =
            needs.into_iter().filter(|(is_missing, ..)| *is_missing).map(|(_, part, option)| (part, option)).unzip();
        let Some(value) = chosen[VALUE].filter(|_| parts.is_empty()) else {
            let (parts, options) = (parts.join(" or "), options.join(", "));
            return Err(format!(
                "no field was recognized as {parts}; pass {options}. Available fields: {}",
                self.listed()
            ));
        };
        let is_repeated = |column: &&Column| self.columns.iter().filter(|other| other.name == column.name).count() > 1;
        let guessed = [(APP, &self.options.app), (TIME, &self.options.time), (VALUE, &self.options.value)];
        let by_name =
            guessed.into_iter().filter(|(_, given)| given.as_ref().is_none_or(|name| name.parse::<usize>().is_err()));
        match by_name.filter_map(|(place, _)| Some(&self.columns[chosen[place]?])).find(is_repeated) {
            Some(column) => {
                Err(format!("several columns are named {}; select one by its column number", shown(&column.name)))
            }
            None => Ok(value),
        }
    }
}

/// Returns whether the fields of an input prove that rows with the same request ID are one request. In other logs, a retry or a second
/// service can have the same ID. `has` says whether the input has a field.
fn is_export_of_vercel(has: impl Fn(&str) -> bool) -> bool {
    ["requestId", "requestPath", "responseStatusCode"].into_iter().all(&has)
        && (has("durationMs") || has("lambdaDurationInMs"))
        && (has("TimeUTC") || has("timestampInMs"))
}

fn only<T>(mut items: impl Iterator<Item = T>) -> Option<T> {
    items.next().filter(|_| items.next().is_none())
}
