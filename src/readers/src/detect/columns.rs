//! Chooses the fields of an event: those that the user names, those of a known tool, or by their names and values.

use super::tools::{
    APP_NAMES, METHOD_NAMES, Numbers, ROUTE_NAMES, STATUS_NAMES, TIME_NAMES, TOOLS, Tool, VALUE_NAMES, VALUE_WORDS,
    WEIGHT_NAMES, WRAPPERS,
};
use crate::cells::number::{Marks, has_unit, response_time};
use crate::cells::record::{APP, CLOCK, KIND, TIME, VALUE, shown};
use crate::cells::time::looks_like_time;
use crate::mapping::{Mapping, OptionStyle, Unit};
use crate::optional::{OptionalField, request_parts};
use crate::options::Options;

/// Fields of a record that are looked at.
pub const COLUMNS_MAX: usize = 2048;

/// A field of an input.
#[derive(Debug, Clone)]
pub struct Column {
    pub name: String,
    /// One of its values; empty if none was seen.
    pub sample: String,
    /// How many of the first records have it; 0 where all have the same fields.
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
    pub columns: [Option<usize>; 5],
    /// Their names, fit for messages.
    pub names: [String; 5],
    /// `None` if each value names its own.
    pub unit: Option<Unit>,
    /// See [`Tool::only`].
    pub kinds: &'static [&'static str],
    /// Whether the response time was chosen by a part of its name alone.
    pub is_vague: bool,
    /// The optional fields and the numbers of their columns. A column may also be one of `columns`.
    pub optional: Vec<(OptionalField, usize)>,
    /// The optional fields that the first records do not have, with their names; see [`Choice::add_unseen`].
    pub unseen: Vec<(OptionalField, String)>,
    /// The name of the field that the tool counts requests in.
    pub weight_name: Option<String>,
    /// The name of a field that looks like a weight, but is not read as one.
    pub unread_weight: Option<String>,
    /// See [`Tool::has_messages`].
    pub has_messages: bool,
    /// Whether `unit` holds only if some value has a fraction.
    pub needs_fractions: bool,
    /// See [`Tool::is_load_test`].
    pub is_load_test: bool,
    /// The unit of the times, if they count from [`Options::start`].
    pub offset_unit: Option<Unit>,
}

impl Choice {
    /// For records that name their fields: adds the optional fields that only later records may have, such as `error`, to `columns` and
    /// to [`Choice::optional`].
    pub fn add_unseen(&mut self, columns: &mut Vec<Column>) {
        for (field, name) in self.unseen.drain(..) {
            self.optional.push((field, columns.len()));
            columns.push(Column::new(name, String::new()));
        }
    }
}

/// What people call an input, and why its fields cannot be chosen.
pub type AmbiguousColumns = (&'static str, String);

/// The known tool that has these fields.
pub fn tool_of(columns: &[Column]) -> Option<&'static Tool<'static>> {
    let has = |name: &&str| name.is_empty() || columns.iter().any(|column| column.name == *name);
    let has_fraction = |name: &str| columns.iter().any(|column| column.name == name && column.sample.contains('.'));
    TOOLS.iter().find(|tool| {
        tool.signs.iter().chain([&tool.time, &tool.value]).all(has)
            && !(tool.numbers == Numbers::Whole && has_fraction(tool.value))
    })
}

/// Chooses the fields. The error says what is missing, and how to give it.
pub fn choose(columns: &[Column], tool: Option<&Tool<'_>>, options: &Options) -> Result<Choice, String> {
    let mapping = &options.mapping;
    let fields = Fields { columns, keys: columns.iter().map(|column| Key::of(&column.name)).collect(), mapping };
    let of_tool = |name: &str| columns.iter().position(|column| column.name == name && !name.is_empty());
    let mut chosen = [None; 5];
    chosen[KIND] = tool.and_then(|tool| of_tool(tool.only?.0));
    chosen[VALUE] = fields.named(&mapping.value, "value")?;
    chosen[APP] = fields.named(&mapping.app, "app")?;
    (chosen[TIME], chosen[CLOCK]) = match (&mapping.time, tool.and_then(|tool| of_tool(tool.time))) {
        (Some(name), _) => fields.named_time(name)?,
        (None, Some(time)) => (Some(time), None),
        (None, None) => fields.time(&chosen),
    };
    chosen[VALUE] = chosen[VALUE].or(tool.and_then(|tool| of_tool(tool.value))).or_else(|| fields.value(&chosen));
    let vague = fields.vague_value(&chosen).filter(|_| chosen[VALUE].is_none());
    chosen[VALUE] = chosen[VALUE].or(vague);
    if mapping.fixed_app.is_none() {
        let of_tool = tool.and_then(|tool| tool.app.iter().find_map(|name| of_tool(name)));
        chosen[APP] = chosen[APP].or(of_tool).or_else(|| fields.app(&chosen));
    }
    let value = fields.check(&chosen)?;
    let unit_of_tool = tool.filter(|tool| tool.value == columns[value].name).and_then(|tool| tool.unit);
    let unit = mapping.unit.or(unit_of_tool).or(fields.keys[value].unit);
    let names = chosen.map(|column| column.map_or(String::new(), |column| fit_name(&columns[column].name)));
    if unit.is_none() && !has_unit(&columns[value].sample) {
        return Err(unknown_unit(&names[VALUE], &columns[value].sample, mapping.voice));
    }
    let is_unit_of_tool = mapping.unit.is_none() && unit_of_tool.is_some();
    let mut choice = Choice {
        tool: tool.map(|tool| tool.name),
        columns: chosen,
        kinds: tool.and_then(|tool| tool.only).map_or(&[][..], |(_, kinds)| kinds),
        is_vague: vague.is_some(),
        needs_fractions: is_unit_of_tool && tool.is_some_and(|tool| tool.numbers == Numbers::Fractions),
        is_load_test: tool.is_some_and(|tool| tool.is_load_test),
        has_messages: tool.is_some_and(|tool| tool.has_messages),
        offset_unit: chosen[TIME].map_or(Ok(None), |time| fields.offset_unit(time, tool, options))?,
        names,
        unit,
        ..Choice::default()
    };
    fields.choose_optional(&mut choice, tool, options)?;
    Ok(choice)
}

/// The message for a field whose unit nothing shows. It has the value of `sample` in each unit.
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

/// What a field tells about a request. Only one field is read for each.
fn purpose(field: OptionalField) -> OptionalField {
    match field {
        OptionalField::Request => OptionalField::Route,
        OptionalField::Exception => OptionalField::Error,
        other => other,
    }
}

/// Whether headers have such a name.
pub fn is_usual_name(name: &str) -> bool {
    let (whole, unit) = stem(without_wrapper(name));
    (unit.is_some() && !name.starts_with(|first: char| first.is_ascii_digit()))
        || [APP_NAMES, TIME_NAMES, VALUE_NAMES].iter().any(|names| names.contains(&whole.as_str()))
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
    mapping: &'a Mapping,
}

type Chosen = [Option<usize>; 5];

impl Fields<'_> {
    /// The column that the user names: exactly, in another case, or by its number from 1.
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
        let (option_style, name) = (self.mapping.voice, fit_name(name));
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

    /// The free column with the likeliest of these names. One that few records have comes last, like that of a line at a program's
    /// start; one within another comes after the record's own, like `db.duration`.
    fn likeliest(&self, names: &[&str], chosen: &Chosen, fits: impl Fn(usize) -> bool) -> Option<usize> {
        let rank = |column: usize| {
            let Key { whole, last, unit } = &self.keys[column];
            let place = |key: &str| names.iter().position(|name| *name == key);
            Some((place(whole).is_none(), place(whole).or_else(|| place(last))?, unit.is_none(), column))
        };
        let ranked: Vec<_> = self.free(chosen).filter_map(rank).filter(|(.., column)| fits(*column)).collect();
        let records = |column: usize| self.columns[column].records;
        let most = ranked.iter().map(|(.., column)| records(*column)).max()?;
        // Requests may be a small part of a log.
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
        let is_pair = |date: &usize| {
            !chosen.contains(&Some(date + 1))
                && sample(*date).contains(|letter: char| letter.is_ascii_digit())
                && self.columns.get(date + 1).is_some_and(|clock| clock.sample.contains(':'))
                && !is_time(date + 1)
                && looks_like_time(&format!("{} {}", sample(*date), sample(date + 1)))
        };
        if let Some(date) = only(self.free(chosen).filter(is_pair)) {
            return (Some(date), Some(date + 1));
        }
        // A large number alone may be anything. A name without a fitting value is taken, so that the refusal says what is wrong.
        let spelled = only(self.free(chosen).filter(|column| sample(*column).contains(':') && is_time(*column)));
        (spelled.or_else(|| self.likeliest(TIME_NAMES, chosen, |column| self.keys[column].unit.is_none())), None)
    }

    fn value(&self, chosen: &Chosen) -> Option<usize> {
        self.likeliest(VALUE_NAMES, chosen, |column| {
            let sample = &self.columns[column].sample;
            // A duration of .NET looks like a time of day, so only its name can tell.
            !sample.contains(':') || (!["time", "value"].contains(&self.keys[column].last.as_str()) && has_unit(sample))
        })
    }

    /// The unit of the times in this column, if they count from a start.
    fn offset_unit(&self, time: usize, tool: Option<&Tool<'_>>, options: &Options) -> Result<Option<Unit>, String> {
        let Column { name, sample, .. } = &self.columns[time];
        let of_tool = tool.filter(|tool| tool.time == name.as_str()).and_then(|tool| tool.offset_unit);
        let (name, start) = (fit_name(name), self.mapping.voice.option("start", "2026-11-22T20:15:03Z"));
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

    /// Chooses the optional fields: those that the user names, those of the tool, those with the native names, then common names.
    fn choose_optional(&self, choice: &mut Choice, tool: Option<&Tool<'_>>, options: &Options) -> Result<(), String> {
        use OptionalField::{Error, Method, OtherApp, Request, Route, Status, Success, Weight};
        let chosen = choice.columns;
        let sample = |column: usize| self.columns[column].sample.as_str();
        let exactly = |name: &str| self.columns.iter().rposition(|column| column.name == name);
        // Loggers put the fields of a request into one object, as in `Properties.Elapsed` and `Properties.StatusCode`.
        let object = |column: usize| self.columns[column].name.rsplit_once('.').map(|(object, _)| object);
        let is_beside_value = |column: usize| chosen[VALUE].is_some_and(|value| object(value) == object(column));
        let common = |names: &[&str], fits: &dyn Fn(&str) -> bool| {
            let named = |name: &&str| self.free(&chosen).find(|at| self.keys[*at].whole == *name && fits(sample(*at)));
            let beside = |name: &&str| {
                self.free(&chosen).find(|at| self.keys[*at].last == *name && is_beside_value(*at) && fits(sample(*at)))
            };
            names.iter().find_map(named).or_else(|| names.iter().find_map(beside))
        };
        let is_request = |text: &str| request_parts(text).is_some();
        let is_status = |text: &str| text.len() == 3 && text.bytes().all(|byte| byte.is_ascii_digit());
        let is_app_given = self.mapping.app.is_some() || self.mapping.fixed_app.is_some();
        let of_tool = tool.map_or(&[][..], |tool| tool.optional).iter().copied();
        let of_tool = of_tool.filter(|(field, _)| *field != OtherApp || !is_app_given);
        let native = [(Route, "route"), (Method, "method"), (Status, "status"), (Error, "error")];
        let free_native = native.map(|(field, name)| (field, exactly(name).filter(|at| !chosen.contains(&Some(*at)))));

        let route = self.named(&options.route, "route-field")?;
        let mut found = vec![
            (if route.is_some_and(|route| is_request(sample(route))) { Request } else { Route }, route),
            (Status, self.named(&options.status, "status-field")?),
        ];
        found.extend(of_tool.clone().map(|(field, name)| (field, exactly(name))));
        // Loggers also use `status` for a level, such as "info", beside a field with the code.
        let is_code = |(field, column): &(OptionalField, Option<usize>)| {
            *field != Status
                || column.is_some_and(|column| sample(column).starts_with(|first: char| first.is_ascii_digit()))
        };
        found.extend(free_native.into_iter().filter(is_code));
        found.extend([
            (Request, common(ROUTE_NAMES, &is_request)),
            (Method, common(METHOD_NAMES, &|_| true)),
            (Status, common(STATUS_NAMES, &is_status)),
            (Success, common(&["success"], &|_| true)),
        ]);
        found.extend(free_native);
        found.push((Status, common(STATUS_NAMES, &|_| true)));

        let mut purposes = Vec::new();
        for (field, column) in found {
            let Some(column) = column else { continue };
            if !purposes.contains(&purpose(field)) && choice.optional.iter().all(|(_, other)| *other != column) {
                purposes.push(purpose(field));
                choice.optional.push((field, column));
            }
        }
        for (field, name) in of_tool.chain(native) {
            if !purposes.contains(&purpose(field)) && exactly(name).is_none() {
                purposes.push(purpose(field));
                choice.unseen.push((field, name.to_owned()));
            }
        }
        let weight = choice.optional.iter().find(|(field, _)| matches!(*field, Weight | OptionalField::Samples));
        choice.weight_name = weight.map(|(_, column)| fit_name(&self.columns[*column].name));
        let is_count = |text: &str| text.parse::<u32>().is_ok();
        let unread = common(WEIGHT_NAMES, &is_count).filter(|_| tool.is_none());
        choice.unread_weight = unread.map(|column| fit_name(&self.columns[column].name));
        Ok(())
    }

    /// The only column with a unit, if its name has a word for a response time, or nothing else: `timeout_ms` has a unit, too.
    fn vague_value(&self, chosen: &Chosen) -> Option<usize> {
        let names_unit = |column: &usize| {
            let Column { name, sample, .. } = &self.columns[*column];
            self.keys[*column].unit.is_some()
                && !name.starts_with(|first: char| first.is_ascii_digit())
                && !looks_like_time(sample)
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
        self.likeliest(APP_NAMES, chosen, |_| true).or_else(|| rest().filter(is_text))
    }

    /// Returns the column of the response time, if all that an event needs is chosen and clear.
    fn check(&self, chosen: &Chosen) -> Result<usize, String> {
        let option_style = self.mapping.voice;
        let app = format!("{} or {}", option_style.option("app", "FIELD"), option_style.option("fixed-app", "NAME"));
        let needs = [
            (chosen[APP].is_none() && self.mapping.fixed_app.is_none(), "the app", app),
            (chosen[TIME].is_none(), "the timestamp", option_style.option("time", "FIELD")),
            (chosen[VALUE].is_none(), "the response time", option_style.option("value", "FIELD")),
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
        let guessed = [(APP, &self.mapping.app), (TIME, &self.mapping.time), (VALUE, &self.mapping.value)];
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

fn only(mut columns: impl Iterator<Item = usize>) -> Option<usize> {
    columns.next().filter(|_| columns.next().is_none())
}
