//! The constant that declares a parameter.

use super::reply::{Describe, reference};
use std::borrow::Cow;
use utoipa::ToSchema;

/// A parameter of a route. Unless it says otherwise, it is an optional part of the query string that must not be repeated.
///
/// [`Given::flag`](super::Given::flag) and [`Given::count`](super::Given::count) check a value against its declaration. All other limits
/// only describe what the handler's parser accepts.
#[derive(Clone, Copy)]
pub struct Parameter {
    pub(super) name: &'static str,
    pub(super) description: &'static str,
    /// What one route adds to a shared description.
    pub(super) note: &'static str,
    pub(super) place: Place,
    pub(super) kind: Kind,
    pub(super) is_required: bool,
    pub(super) minimum: usize,
    pub(super) maximum: Option<usize>,
    pub(super) default: Option<usize>,
    pub(super) length_min: Option<usize>,
    pub(super) length_max: Option<usize>,
    pub(super) pattern: Option<&'static str>,
    pub(super) example: Option<&'static str>,
    pub(super) count_max: usize,
}

#[derive(Clone, Copy)]
pub(super) enum Place {
    Query,
    Hidden,
    Header,
    Path,
    /// With the description for a route whose path lacks it.
    PathOrQuery(&'static str),
    Table(fn() -> Vec<Parameter>),
}

#[derive(Clone, Copy)]
pub(super) enum Kind {
    Text,
    Flag,
    /// With the format that OpenAPI calls it.
    Number(Option<&'static str>),
    Schema(Describe),
}

impl Parameter {
    /// A parameter whose value is text.
    pub const fn text(name: &'static str, description: &'static str) -> Parameter {
        Parameter {
            name,
            description,
            note: "",
            place: Place::Query,
            kind: Kind::Text,
            is_required: false,
            minimum: 0,
            maximum: None,
            default: None,
            length_min: None,
            length_max: None,
            pattern: None,
            example: None,
            count_max: 1,
        }
    }

    /// A parameter that is `true` or `false`.
    pub const fn flag(name: &'static str, description: &'static str) -> Parameter {
        Parameter { kind: Kind::Flag, ..Parameter::text(name, description) }
    }

    /// A whole number that is not negative.
    pub const fn number(name: &'static str, description: &'static str) -> Parameter {
        Parameter { kind: Kind::Number(None), ..Parameter::text(name, description) }
    }

    /// A number for which generated clients use 32 bits.
    pub const fn int32(name: &'static str, description: &'static str) -> Parameter {
        Parameter::number(name, description).with_format("int32")
    }

    /// One of the values of the enum `T`.
    pub const fn one_of<T: ToSchema>(name: &'static str, description: &'static str) -> Parameter {
        Parameter { kind: Kind::Schema(reference::<T>), ..Parameter::text(name, description) }
    }

    /// A parameter that the route accepts, and that its description leaves out.
    pub const fn hidden(name: &'static str) -> Parameter {
        Parameter { place: Place::Hidden, ..Parameter::text(name, "") }
    }

    /// Stands for the parameters that another table declares.
    pub const fn table(parameters: fn() -> Vec<Parameter>) -> Parameter {
        Parameter { place: Place::Table(parameters), ..Parameter::text("", "") }
    }

    /// Makes it a header.
    pub const fn in_header(self) -> Parameter {
        Parameter { place: Place::Header, ..self }
    }

    /// Makes it a segment of the path.
    pub const fn in_path(self) -> Parameter {
        Parameter { place: Place::Path, ..self.required() }
    }

    /// Makes it a segment of the paths that have it. Other routes need it in the query string, with this description.
    pub const fn in_path_or_query(self, description: &'static str) -> Parameter {
        Parameter { place: Place::PathOrQuery(description), ..self.required() }
    }

    /// Says that a request must have it.
    pub const fn required(self) -> Parameter {
        Parameter { is_required: true, ..self }
    }

    /// Adds a sentence to the description.
    pub const fn noting(self, note: &'static str) -> Parameter {
        Parameter { note, ..self }
    }

    /// Sets OpenAPI's format of a number.
    pub const fn with_format(self, format: &'static str) -> Parameter {
        Parameter { kind: Kind::Number(Some(format)), ..self }
    }

    /// Sets the least and the greatest number.
    pub const fn between(self, minimum: usize, maximum: usize) -> Parameter {
        Parameter { minimum, maximum: Some(maximum), ..self }
    }

    /// Sets the number that applies if the parameter is not given.
    pub const fn by_default(self, default: usize) -> Parameter {
        Parameter { default: Some(default), ..self }
    }

    /// Says that the text has at least one character.
    pub const fn not_empty(self) -> Parameter {
        Parameter { length_min: Some(1), ..self }
    }

    /// Sets the greatest length of the text.
    pub const fn no_longer_than(self, length: usize) -> Parameter {
        Parameter { length_max: Some(length), ..self }
    }

    /// Sets the regular expression that the text matches.
    pub const fn matching(self, pattern: &'static str) -> Parameter {
        Parameter { pattern: Some(pattern), ..self }
    }

    /// Sets an example of the value.
    pub const fn example(self, example: &'static str) -> Parameter {
        Parameter { example: Some(example), ..self }
    }

    /// Lets a request give it up to `count_max` times.
    pub const fn repeatable(self, count_max: usize) -> Parameter {
        Parameter { count_max, ..self }
    }

    /// Returns its name, for an error.
    pub fn name(&self) -> &'static str {
        self.name
    }

    pub(super) fn is_in_query(&self) -> bool {
        matches!(self.place, Place::Query | Place::Hidden | Place::PathOrQuery(_))
    }
}

/// Replaces each [table](Parameter::table) with its parameters.
pub(crate) fn expanded(declared: &[Parameter]) -> Cow<'_, [Parameter]> {
    if !declared.iter().any(|parameter| matches!(parameter.place, Place::Table(_))) {
        return declared.into();
    }
    let mut all = Vec::new();
    for parameter in declared {
        match parameter.place {
            Place::Table(parameters) => all.extend(parameters()),
            _ => all.push(*parameter),
        }
    }
    all.into()
}
