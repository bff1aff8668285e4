//! The table of reader options: the name of each, its description, and how its text becomes a member of [`Options`].
//!
//! Query strings, the fields of a Kafka source and the settings for Kafka producers use these names. Each of them words its own errors,
//! and limits the length of texts. The rows of the optional fields come from [`NamedField`].

use crate::named_field::NamedField;
use crate::option_values::OptionStyle;
use crate::options::{LABEL_FIELDS_MAX, Options};
use hourmark_model::domain::{AppId, Hour};
use std::fmt::Display;
use std::str::FromStr;

/// The most patterns that a node accepts for `exclude`. Each is compared with the route of every event.
pub const EXCLUDES_MAX: usize = 32;

/// An option of the readers.
#[derive(Clone, Copy)]
pub struct ReaderOption {
    /// The name in a query string.
    pub name: &'static str,
    /// The description in the API reference.
    pub description: &'static str,
    /// What its text looks like.
    pub shape: OptionShape,
    /// How many values a node accepts.
    pub count_max: usize,
    setter: Setter,
}

/// What the text of an option looks like.
#[derive(Clone, Copy)]
pub enum OptionShape {
    /// The name of a field. [`Options::set`] accepts any length.
    FieldName,
    /// The format string of a log. [`Options::set`] accepts any length.
    LogFormat,
    /// A text of which [`Options::set`] accepts at most so many bytes.
    Short(usize),
    /// A text whose usual spelling matches this regular expression.
    Pattern(&'static str),
    /// A text that only its description explains.
    Other,
}

#[derive(Clone, Copy)]
enum Setter {
    Named(NamedField),
    Function(fn(&mut Options, &str) -> Result<(), String>),
}

impl Options {
    /// Sets the option with this [name](ReaderOption::name), or adds a value if the option can be repeated. The error says what is wrong,
    /// without naming the option.
    pub fn set(&mut self, name: &str, text: &str) -> Result<(), String> {
        match ReaderOption::find(name).ok_or("is not an option")?.setter {
            Setter::Named(field) => give(&mut self[field], text),
            Setter::Function(set) => set(self, text),
        }
    }
}

impl ReaderOption {
    /// Returns all options in the order of `/openapi.json`. Generated clients depend on that order, so a new option must come last.
    pub fn all() -> impl Iterator<Item = ReaderOption> {
        let later =
            NamedField::ALL.into_iter().filter(|field| !matches!(field, NamedField::Route | NamedField::Status));
        Self::FIRST.iter().copied().chain(later.map(Self::naming))
    }

    /// Returns the option with this name.
    pub fn find(name: &str) -> Option<ReaderOption> {
        Self::all().find(|option| option.name == name)
    }

    const fn naming(field: NamedField) -> ReaderOption {
        ReaderOption {
            name: field.parameter(),
            description: field.description(),
            shape: OptionShape::FieldName,
            count_max: 1,
            setter: Setter::Named(field),
        }
    }

    const FIRST: &[ReaderOption] = &[
        ReaderOption {
            name: "app",
            description: "The field that contains the app name. Use a.b for a nested field",
            shape: OptionShape::FieldName,
            count_max: 1,
            setter: Setter::Function(|options, text| give(&mut options.app, text)),
        },
        ReaderOption {
            name: "fixed_app",
            description: "The app name for all events. Use this instead of `app`",
            shape: OptionShape::Short(256),
            count_max: 1,
            setter: Setter::Function(set_fixed_app),
        },
        ReaderOption {
            name: "time",
            description: "The field that contains the timestamp",
            shape: OptionShape::FieldName,
            count_max: 1,
            setter: Setter::Function(|options, text| give(&mut options.time, text)),
        },
        ReaderOption {
            name: "value",
            description: "The field that contains the response time",
            shape: OptionShape::FieldName,
            count_max: 1,
            setter: Setter::Function(|options, text| give(&mut options.value, text)),
        },
        Self::naming(NamedField::Route),
        Self::naming(NamedField::Status),
        ReaderOption {
            name: "label",
            description: "Read a field as a label: `NAME=FIELD` or `NAME:FIELD`, such as `instance=host`. Can be \
                          repeated up to 12 times",
            shape: OptionShape::Other,
            count_max: LABEL_FIELDS_MAX,
            setter: Setter::Function(|options, text| parse(text).map(|label| options.labels.push(label))),
        },
        ReaderOption {
            name: "error_status",
            description: "Further statuses that are failures, such as `429,499` or `4xx`",
            shape: OptionShape::Pattern("^([0-9]{1,3}|[1-9]xx)(,([0-9]{1,3}|[1-9]xx)){0,63}$"),
            count_max: 1,
            setter: Setter::Function(|options, text| parse(text).map(|statuses| options.error_statuses = statuses)),
        },
        ReaderOption {
            name: "where",
            description: "Read only the records that match `FIELD=VALUE` or `FIELD!=VALUE`",
            shape: OptionShape::Short(256),
            count_max: 1,
            setter: Setter::Function(|options, text| give(&mut options.filter, text)),
        },
        ReaderOption {
            name: "weight_field",
            description: "For sampled events, the field that contains the number of requests that each event \
                          stands for. A missing weight counts as 1",
            shape: OptionShape::FieldName,
            count_max: 1,
            setter: Setter::Function(|options, text| give(&mut options.weight_field, text)),
        },
        ReaderOption {
            name: "unit",
            description: "The unit of response times: s, ms, us or ns",
            shape: OptionShape::Pattern("^(s|ms|us|ns)$"),
            count_max: 1,
            setter: Setter::Function(|options, text| give(&mut options.unit, text)),
        },
        ReaderOption {
            name: "timezone",
            description: "The time zone of timestamps without an offset, such as UTC, +01:00 or Europe/Berlin",
            shape: OptionShape::Other,
            count_max: 1,
            setter: Setter::Function(|options, text| give(&mut options.timezone, text)),
        },
        ReaderOption {
            name: "date_order",
            description: "The order of day and month in dates such as 01/02/2026: dmy or mdy",
            shape: OptionShape::Pattern("^(dmy|mdy)$"),
            count_max: 1,
            setter: Setter::Function(|options, text| give(&mut options.date_order, text)),
        },
        ReaderOption {
            name: "decimal",
            description: "The decimal separator in numbers such as 1,234 and 1.234: point or comma",
            shape: OptionShape::Pattern("^(point|comma)$"),
            count_max: 1,
            setter: Setter::Function(|options, text| give(&mut options.decimal, text)),
        },
        ReaderOption {
            name: "log_format",
            description: "The log_format of nginx or the LogFormat of Apache with which the log was written",
            shape: OptionShape::LogFormat,
            count_max: 1,
            setter: Setter::Function(|options, text| give(&mut options.log_format, text)),
        },
        ReaderOption {
            name: "start",
            description: "The start of a load test whose results have only offsets, in RFC 3339",
            shape: OptionShape::Other,
            count_max: 1,
            setter: Setter::Function(set_start),
        },
        ReaderOption {
            name: "exclude",
            description: "Leave out the routes that match this pattern, in which * matches any text. Can be \
                          repeated up to 32 times",
            shape: OptionShape::Short(256),
            count_max: EXCLUDES_MAX,
            setter: Setter::Function(|options, text| parse(text).map(|pattern| options.exclude.push(pattern))),
        },
    ];
}

fn set_fixed_app(options: &mut Options, text: &str) -> Result<(), String> {
    AppId::check(text).map_err(|error| error.to_string())?;
    give(&mut options.fixed_app, text)
}

fn set_start(options: &mut Options, text: &str) -> Result<(), String> {
    let expected = match options.voice {
        OptionStyle::Flags => "expected a time with an offset, such as 2026-11-22T20:15:00Z",
        OptionStyle::Parameters | OptionStyle::Both => "must be a time such as 2026-11-22T20:15:00Z",
    };
    options.start = Some(Hour::parse_border(text).ok_or(expected)?);
    Ok(())
}

fn give<T: FromStr<Err: Display>>(member: &mut Option<T>, text: &str) -> Result<(), String> {
    *member = Some(parse(text)?);
    Ok(())
}

fn parse<T: FromStr<Err: Display>>(text: &str) -> Result<T, String> {
    text.parse().map_err(|why: T::Err| why.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn each_option_sets_its_own_member() {
        let mut results = BTreeSet::from([format!("{:?}", Options::default())]);
        for ReaderOption { name, .. } in ReaderOption::all() {
            let mut options = Options::default();
            let texts = ["a=b", "429", "ms", "UTC", "dmy", "comma", "2026-11-22T20:15:00Z"];
            assert!(texts.iter().any(|text| options.set(name, text).is_ok()), "{name}");
            assert!(results.insert(format!("{options:?}")), "{name}");
        }
    }

    #[test]
    fn a_repeated_option_keeps_all_values() {
        let mut options = Options::default();
        for (name, text) in [("exclude", "/a"), ("label", "a=b"), ("exclude", "/b"), ("label", "c=d")] {
            options.set(name, text).unwrap();
        }
        assert_eq!((options.exclude.len(), options.labels.len()), (2, 2));
    }

    #[test]
    fn an_invalid_name_or_text_sets_nothing() {
        let mut options = Options::default();
        for (name, text) in [("color", "red"), ("unit", "min"), ("fixed_app", ""), ("start", "soon"), ("label", "a")] {
            assert!(options.set(name, text).is_err(), "{name}");
        }
        assert!(options.is_empty());
    }
}
