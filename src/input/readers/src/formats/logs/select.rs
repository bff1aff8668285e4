//! Selects the fields of a log: those that the user names, and otherwise the defaults of its layout.

use super::extract::Log;
use super::fields::{Part, Request};
use crate::Options;
use crate::cells::number::{Marks, response_time};
use crate::cells::record::{APP, CELLS};
use crate::columns::{Choice, Column, choose};
use crate::option_values::Unit;
use crate::optional::OptionalField;
use crate::outcome::Statuses;
use hourmark_model::domain::LabelName;

/// The name of the first path segment as a field.
pub const SECTION: &str = "section";

/// A detected log.
pub struct Recognised {
    pub log: Log,
    pub choice: Choice,
    /// What people call the log, such as "an nginx log".
    pub name: String,
}

/// The fields that a user can name. The three lists have the same order.
#[derive(Default)]
pub struct Candidates {
    pub columns: Vec<Column>,
    pub parts: Vec<Part>,
    /// The unit, if the layout proves it.
    pub units: Vec<Option<Unit>>,
}

impl Candidates {
    /// Adds a field, unless its name is taken.
    pub fn add(&mut self, name: &str, part: Part, sample: &str, unit: Option<Unit>) {
        if self.columns.iter().all(|column| column.name != name) {
            self.columns.push(Column::new(name.to_owned(), sample.to_owned()));
            self.parts.push(part);
            self.units.push(unit);
        }
    }

    /// The field with this name, or with this number counted from 1.
    pub fn find(&self, name: &str) -> Option<usize> {
        let by_number = || name.parse::<usize>().ok()?.checked_sub(1).filter(|number| *number < self.columns.len());
        let exact = self.columns.iter().position(|column| column.name == name);
        exact
            .or_else(|| self.columns.iter().position(|column| column.name.eq_ignore_ascii_case(name.trim())))
            .or_else(by_number)
    }

    /// Returns the user's options, with the defaults for the app, the timestamp, the response time and its unit filled in.
    pub fn complete(&self, options: &Options, [app, time, value]: [Option<&str>; 3]) -> Options {
        let mut options = options.clone();
        let app = app.filter(|_| options.fixed_app.is_none());
        for (given, default) in [(&mut options.app, app), (&mut options.time, time), (&mut options.value, value)] {
            *given = given.take().or(default.map(str::to_owned));
        }
        options.unit = options.unit.or(options.value.as_ref().and_then(|name| self.units[self.find(name)?]));
        options
    }

    /// Chooses the fields that the completed options name.
    pub fn choose(&self, options: &Options) -> Result<Choice, String> {
        let mut choice = choose(&self.columns, None, options)?.defined_as(Statuses::Http);
        self.explain_section(&mut choice);
        Ok(choice)
    }

    /// Replaces the field name `section` by "first path segment" for messages, because the name alone does not explain the field.
    pub fn explain_section(&self, choice: &mut Choice) {
        if choice.columns[APP].is_some_and(|column| self.parts.get(column) == Some(&Part::Section)) {
            choice.names[APP] = "first path segment".to_owned();
            choice.has_section_as_app = true;
        }
    }

    pub fn cells(&self, choice: &Choice) -> [Option<Part>; CELLS] {
        choice.columns.map(|column| column.map(|column| self.parts[column].clone()))
    }

    /// The labels that the user has selected.
    pub fn labels(&self, choice: &Choice) -> Vec<(LabelName, Part)> {
        choice.labels.iter().map(|(name, column)| (name.clone(), self.parts[*column].clone())).collect()
    }

    /// Returns the optional fields of the layout. A field that the user names replaces the layout's default.
    pub fn optional(&self, mut optional: Vec<(OptionalField, Part)>, options: &Options) -> Vec<(OptionalField, Part)> {
        for (field, name) in options.named_fields() {
            if let Some(column) = self.find(name) {
                let is_line = !Request::of_line(self.columns[column].sample.as_bytes()).method.is_empty();
                let field = match field.optional() {
                    OptionalField::Route if is_line => OptionalField::Request,
                    OptionalField::Status if self.columns[column].name.contains("grpc") => OptionalField::GrpcStatus,
                    field => field,
                };
                optional.retain(|(other, _)| *other != field);
                optional.push((field, self.parts[column].clone()));
            }
        }
        optional
    }
}

/// The message for a log that cannot be read without more options.
pub fn unclear(name: &str, why: &str) -> String {
    format!("the input looks like {name}, but {why}")
}

/// Shows a sample value in each possible unit, with the option that selects the unit. Each unit comes with the programs that write it.
pub fn readings(sample: &str, units: &[(Unit, &str)], options: &Options) -> String {
    let reading = |(unit, writers): &(Unit, &str)| {
        let option = options.voice.option("unit", &unit.to_string());
        match response_time(sample.as_bytes(), Some(*unit), Marks::PointAssumed) {
            Ok(time) => format!("{option} if it means {} ms ({writers})", time.as_ms()),
            Err(_) => format!("{option} ({writers})"),
        }
    };
    units.iter().map(reading).collect::<Vec<_>>().join(", or ")
}

/// The units that `%D` can have.
pub const PERCENT_D: [(Unit, &str); 2] = [
    (Unit::Microseconds, "%D of Apache, and of Tomcat 10 or later"),
    (Unit::Milliseconds, "%D of Tomcat 9 or earlier"),
];
