//! Compiles the format string of nginx, Apache or Tomcat, as it is pasted from the server's configuration.

use super::extract::{Log, RequestField, Splitter, Value, Writer};
use super::fields::{FIELDS_MAX, Fields, Part};
use super::select::{Candidates, PERCENT_D, Recognised, SECTION, readings, unclear};
use super::template::{Slot, Template};
use crate::Options;
use crate::cells::record::{VALUE, shown};
use crate::charset::text;
use crate::columns::Choice;
use crate::named_field::NamedField;
use crate::option_values::Unit;
use crate::optional::OptionalField;

const NAME: &str = "a log in the given format";
const GIN: &str = "a Gin log";

/// These limits bound the cost of matching a line.
const FORMAT_BYTES_MAX: usize = 8192;
const LITERAL_BYTES_MAX: usize = 128;

// The variables of each role, in order of preference.
const VALUES: [(&str, Unit); 10] = [
    ("request_time", Unit::Seconds),
    ("%{ns}T", Unit::Nanoseconds),
    ("%{us}T", Unit::Microseconds),
    ("%{ms}T", Unit::Milliseconds),
    ("%{fracsec}T", Unit::Seconds),
    ("%D", Unit::Microseconds),
    ("%T", Unit::Seconds),
    ("%{s}T", Unit::Seconds),
    ("upstream_response_time", Unit::Seconds),
    ("session_time", Unit::Seconds),
];
const TIMES: &[&str] = &["msec", "time_iso8601", "time_local", "%t"];
const REQUESTS: &[&str] = &["request", "%r"];
const TARGETS: &[&str] = &["request_uri", "uri", "document_uri", "%U"];
const METHODS: &[&str] = &["request_method", "%m"];
const STATUSES: &[&str] = &["status", "%>s", "%s"];
const HOSTS: &[&str] = &["host", "server_name", "http_host", "%v", "%V", "%{Host}i"];

/// A format string as a template, with the name of each slot: `request_time` for nginx, `%D` for Apache.
#[derive(Default)]
struct Format {
    template: Template,
    names: Vec<String>,
}

/// Builds the layout for a format string. At least one of the lines must match it.
pub fn recognise(pasted: &str, lines: &[&[u8]], options: &Options) -> Result<Recognised, String> {
    let option = options.voice.option("log-format", "FORMAT");
    let invalid = |why: &str| format!("the input cannot be read with {option}: {why}");
    if pasted.len() > FORMAT_BYTES_MAX {
        return Err(invalid(&format!("the format is longer than {FORMAT_BYTES_MAX} bytes")));
    }
    // Quotes can belong to the configuration file or to the log. Both interpretations are tried, and the one that matches the lines wins.
    let literal = unescape(pasted.trim().trim_end_matches(';'));
    let mut why = String::new();
    for string in [quoted_parts(pasted), Some(literal)].into_iter().flatten() {
        let failure = match Format::compile(&string) {
            Ok(format) => match format.example(lines) {
                Some(fields) => match build(&format, &fields, is_apache(pasted), options) {
                    Ok(recognised) => return Ok(recognised),
                    Err(why) => unclear(NAME, &why),
                },
                None => invalid(&format!(
                    "none of the first lines matches the format; check that it is the format of this log, which starts with {}",
                    shown(&text(lines.first().copied().unwrap_or_default()))
                )),
            },
            Err(why) => invalid(&why),
        };
        if why.is_empty() {
            why = failure;
        }
    }
    Err(why)
}

/// Builds the layout for the default log of the Go framework Gin.
pub fn gin(lines: &[&[u8]], options: &Options) -> Option<Result<Recognised, String>> {
    const FORMAT: &str =
        r#"[GIN] $time_local | $status | $request_time | $remote_addr | $request_method "$request_uri""#;
    let format = Format::compile(FORMAT).expect("the format is valid");
    let built = build(&format, &format.example(lines).filter(|_| !lines.is_empty())?, false, options)
        .map_err(|why| unclear(GIN, &why));
    Some(built.map(|Recognised { log, choice, .. }| Recognised {
        log,
        choice: Choice { unit: None, ..choice },
        name: GIN.to_owned(),
    }))
}

/// Returns whether the format has syntax that Apache has and Tomcat lacks. Only then is the unit of `%D` known.
fn is_apache(pasted: &str) -> bool {
    ["LogFormat", "CustomLog", "%>s", "%O"].iter().any(|sign| pasted.contains(sign))
}

fn build(format: &Format, fields: &Fields<'_>, is_apache: bool, options: &Options) -> Result<Recognised, String> {
    let position = |name: &str| format.names.iter().position(|known| known == name);
    let first_of = |names: &[&str]| names.iter().find_map(|name| position(name));
    let request = match first_of(REQUESTS) {
        Some(number) => Some(RequestField::Line(Part::Field(number))),
        None => first_of(TARGETS).map(|number| RequestField::Target(Part::Field(number))),
    };
    let mut candidates = Candidates::default();
    for (number, name) in format.names.iter().enumerate() {
        let is_upstream_time = name.starts_with("upstream_") && name.ends_with("_time");
        let unit = VALUES.iter().find(|(known, _)| *known == name.as_str()).map(|(_, unit)| *unit);
        let unit = unit.filter(|_| name != "%D" || is_apache).or(is_upstream_time.then_some(Unit::Seconds));
        // A repeated variable is named by its position instead of being dropped, so that numbers still select the right field.
        let name = if format.names[..number].contains(name) { (number + 1).to_string() } else { name.clone() };
        candidates.add(&name, Part::Field(number), &text(fields.get(number)), unit);
    }
    if let Some(request) = &request {
        for (name, part) in [(SECTION, Part::Section), ("path", Part::Path)] {
            let sample = text(fields.part(&part, request.read(fields)));
            candidates.add(name, part, &sample, None);
        }
    }
    let name_of = |number: usize| format.names[number].as_str();
    let app = if request.is_some() { Some(SECTION) } else { first_of(HOSTS).map(name_of) };
    let time = first_of(TIMES).or(format.names.iter().position(|name| is_custom_time(name))).map(name_of);
    let value = VALUES.iter().find_map(|(name, _)| position(name)).map(name_of);
    let options = candidates.complete(&without_dollars(options), [app, time, value]);
    match options.value.as_deref() {
        None => {
            return Err(format!(
                "the format has no response time; add $request_time (nginx) or %D (Apache) to the server's format, or \
                 select a variable with {}",
                options.voice.option("value", "NAME")
            ));
        }
        Some("%D") if options.unit.is_none() => {
            let sample = text(position("%D").map(|number| fields.get(number)).unwrap_or_default());
            let units = readings(&sample, &PERCENT_D, &options);
            return Err(format!(
                "the unit of %D depends on the server (example value: {}); pass {units}",
                shown(&sample)
            ));
        }
        Some(_) => {}
    }
    let choice = candidates.choose(&options)?;
    let cells = candidates.cells(&choice);
    let is_list = matches!(cells[VALUE], Some(Part::Field(number)) if format.template.slots[number].is_list);
    let value = Value { list_unit: choice.unit.filter(|_| is_list), ..Value::default() };
    let optional = [(OptionalField::Method, METHODS), (OptionalField::Status, STATUSES)]
        .into_iter()
        .filter_map(|(field, names)| Some((field, Part::Field(first_of(names)?))));
    let optional = candidates.optional(optional.collect(), &options);
    let splitter = Splitter::Template(format.template.clone());
    let labels = candidates.labels(&choice);
    let log = Log { splitter, request, cells, optional, labels, value, writer: Writer::Other };
    Ok(Recognised { log, choice, name: NAME.to_owned() })
}

/// Users may name a variable of nginx with or without its `$`.
fn without_dollars(options: &Options) -> Options {
    let mut options = options.clone();
    let trim = |name: &mut String| *name = name.trim_start_matches('$').to_owned();
    [&mut options.app, &mut options.time, &mut options.value].into_iter().flatten().for_each(trim);
    NamedField::ALL.into_iter().for_each(|field| options[field].iter_mut().for_each(trim));
    options.labels.iter_mut().for_each(|label| trim(&mut label.field));
    options.filter.iter_mut().for_each(|filter| trim(&mut filter.field));
    options
}

/// Joins the quoted strings of a directive. Returns `None` if a variable is outside of quotes, because then the text is the format itself.
fn quoted_parts(pasted: &str) -> Option<String> {
    let attribute = pasted.find("pattern=\"").filter(|_| !pasted.contains("log_format"));
    let mut rest = &pasted[attribute.unwrap_or(0)..];
    let mut joined = String::new();
    while let Some(start) = rest.find(['\'', '"', '$', '%']) {
        let quote = rest[start..].chars().next().filter(|quote| matches!(quote, '\'' | '"'))?;
        rest = &rest[start + 1..];
        let mut is_escaped = false;
        let length = rest.find(|letter: char| {
            let is_end = letter == quote && !is_escaped;
            is_escaped = letter == '\\' && !is_escaped;
            is_end
        })?;
        // The file name comes before the format.
        if pasted.contains("CustomLog") {
            joined.clear();
        }
        joined += &unescape(&rest[..length]);
        rest = if attribute.is_some() { "" } else { &rest[length + 1..] };
    }
    (!joined.is_empty()).then_some(joined)
}

fn unescape(string: &str) -> String {
    let escapes = [("\\\n", ""), ("\\\"", "\""), ("\\'", "'"), ("\\t", "\t"), ("&quot;", "\"")];
    escapes.iter().fold(string.to_owned(), |string, (escape, meaning)| string.replace(escape, meaning))
}

/// Whether a name is a directive such as `%{%Y-%m-%d}t`.
fn is_custom_time(name: &str) -> bool {
    name.starts_with("%{") && name.ends_with("}t")
}

/// The variable at the start of a text, and the rest.
fn variable(text: &str, is_nginx: bool) -> Option<(String, &str)> {
    if is_nginx {
        let text = text.strip_prefix('$')?;
        let length = text.find(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_').unwrap_or(text.len());
        let (name, rest) = text.strip_prefix('{').map_or(Some(text.split_at(length)), |text| text.split_once('}'))?;
        return (!name.is_empty()).then(|| (name.to_ascii_lowercase(), rest));
    }
    // Modifiers select the original or the final request, or restrict the directive to some statuses.
    let directive = text.strip_prefix('%')?;
    let rest = directive.trim_start_matches(['<', '>', '!', ',', '0', '1', '2', '3', '4', '5', '6', '7', '8', '9']);
    let argument = if rest.starts_with('{') { rest.find('}')? + 1 } else { 0 };
    let letters = if rest[argument..].starts_with('^') { 3 } else { 1 };
    let (name, after) = rest.split_at_checked(argument + letters)?;
    let name = if directive.starts_with(">s") { "%>s".to_owned() } else { format!("%{name}") };
    name.ends_with(|last: char| last.is_ascii_alphabetic()).then_some((name, after))
}

impl Format {
    fn compile(string: &str) -> Result<Format, String> {
        let is_nginx = string.matches('$').count() > string.matches('%').count();
        let mut format = Format::default();
        let mut rest = string;
        while let Some(letter) = rest.chars().next() {
            if let Some((name, after)) = variable(rest, is_nginx) {
                format.push_variable(name);
                rest = after;
            } else {
                format.literal().extend_from_slice(&rest.as_bytes()[..letter.len_utf8()]);
                rest = &rest[if !is_nginx && rest.starts_with("%%") { 2 } else { letter.len_utf8() }..];
            }
        }
        if format.names.is_empty() {
            return Err(
                "the format has no variables; pass the format string itself, in single quotes so that the shell \
                        does not expand it"
                    .to_owned(),
            );
        }
        if format.names.len() > FIELDS_MAX
            || format.template.slots.iter().any(|slot| slot.end.len() > LITERAL_BYTES_MAX)
        {
            return Err(format!(
                "the format has more than {FIELDS_MAX} variables, or more than {LITERAL_BYTES_MAX} bytes between two variables"
            ));
        }
        Ok(format)
    }

    /// The literal text at the end of the format so far.
    fn literal(&mut self) -> &mut Vec<u8> {
        match self.template.slots.last_mut() {
            Some(slot) => &mut slot.end,
            None => &mut self.template.start,
        }
    }

    fn push_variable(&mut self, name: String) {
        let is_bracketed = name == "%t";
        if is_bracketed {
            self.literal().push(b'[');
        }
        let blanks = match name.as_str() {
            "time_local" => 1,
            "request" | "%r" => 2,
            _ => name.matches(' ').count(),
        };
        if let (Some(slot), Some(last)) = (self.template.slots.last_mut(), self.names.last_mut()) {
            // Apache builds a timestamp from several directives: `%{%F %T}t.%{msec_frac}t %{%z}t`.
            let has_date = ["%Y", "%y", "%F", "yy", "sec}"].iter().any(|sign| name.contains(sign));
            if is_custom_time(last) && is_custom_time(&name) && !has_date && slot.end.len() <= 1 {
                slot.blanks += blanks + usize::from(slot.end == b" ");
                slot.end.clear();
                return;
            }
            if slot.end.is_empty() && TARGETS.contains(&name.as_str()) {
                slot.end.push(b'/');
                slot.shares_end = true;
            } else if slot.end.is_empty() {
                // Nothing separates the two values. A path is still usable, because its query is removed.
                if !TARGETS.contains(&last.as_str()) {
                    last.push_str(&name);
                }
                return;
            }
        }
        let is_list = name.starts_with("upstream_") || name.to_ascii_lowercase().contains("forwarded");
        let end = if is_bracketed { vec![b']'] } else { Vec::new() };
        self.template.slots.push(Slot { end, blanks, is_list, shares_end: false });
        self.names.push(name);
    }

    /// The fields of the first line that matches. Input without lines matches every format.
    fn example<'a>(&self, lines: &[&'a [u8]]) -> Option<Fields<'a>> {
        let split = |line: &&'a [u8]| {
            let mut fields = Fields::new(line);
            self.template.split(&mut fields).then_some(fields)
        };
        if lines.is_empty() { Some(Fields::new(b"")) } else { lines.iter().find_map(split) }
    }
}
