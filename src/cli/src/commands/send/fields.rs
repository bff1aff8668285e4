//! The flags that say which fields of an input are meant. `send` and `erase --file` must be given the same.

use crate::process::quoted;
use hourmark_model::domain::AppId;
use hourmark_model::zone::Zone;
use hourmark_readers::{DateOrder, DecimalMark, Layout, Mapping, OptionStyle, Unit};

/// What is not given is found in the input, or asked for.
#[derive(Debug, Clone, Default, clap::Args)]
#[command(next_help_heading = "Fields of a file")]
pub struct Fields {
    /// The field or column that has the app; a.b is b within a, 3 the third column
    #[arg(long = "app", value_name = "FIELD")]
    app_field: Option<String>,
    /// The app of all events, for an input without one
    #[arg(long, value_name = "NAME", conflicts_with = "app_field", value_parser = app)]
    fixed_app: Option<String>,
    /// The field that has the time; DATE+TIME for two
    #[arg(long, value_name = "FIELD")]
    time: Option<String>,
    /// The field that has the response time
    #[arg(long, value_name = "FIELD")]
    value: Option<String>,
    /// The unit of response times: s, ms, us or ns
    #[arg(long, value_name = "UNIT")]
    unit: Option<Unit>,
    /// The zone of times that name none: UTC, +01:00, Europe/Berlin
    #[arg(long, value_name = "ZONE", allow_hyphen_values = true)]
    timezone: Option<Zone>,
    /// How to read 01/02/2026, if no other date shows it: dmy or mdy
    #[arg(long, value_name = "ORDER")]
    date_order: Option<DateOrder>,
    /// The decimal mark in 1,234 and 1.234, if no other number shows it: point or comma
    #[arg(long, value_name = "MARK")]
    decimal: Option<DecimalMark>,
    /// Read on although none of the first lines is an event; what is not recognised is read as NDJSON
    #[arg(long)]
    pub keep_going: bool,
}

fn app(text: &str) -> Result<String, String> {
    AppId::check(text).map(|()| text.to_owned()).map_err(|error| error.to_string())
}

impl Fields {
    /// Converts the flags to reader options. Error messages of the readers then name flags, not HTTP parameters.
    pub fn mapping(&self) -> Mapping {
        let Fields { app_field: app, fixed_app, time, value, unit, timezone, date_order, decimal, .. } = self.clone();
        Mapping { app, fixed_app, time, value, unit, timezone, date_order, decimal, voice: OptionStyle::Flags }
    }

    /// These, and what the input has shown of its dates and numbers.
    pub fn with_learned(&self, layout: &Layout) -> Fields {
        let (date_order, decimal) = layout.spelling();
        Fields { date_order: self.date_order.or(date_order), decimal: self.decimal.or(decimal), ..self.clone() }
    }

    /// What another command needs to read the input alike, with a blank before it.
    pub fn flags(&self) -> String {
        let given = [
            ("app", self.app_field.clone()),
            ("fixed-app", self.fixed_app.clone()),
            ("time", self.time.clone()),
            ("value", self.value.clone()),
            ("unit", self.unit.map(|unit| unit.to_string())),
            ("timezone", self.timezone.as_ref().map(Zone::to_string)),
            ("date-order", self.date_order.map(|order| order.to_string())),
            ("decimal", self.decimal.map(|mark| mark.to_string())),
        ];
        let flags = given.into_iter().filter_map(|(flag, value)| Some(format!(" --{flag} {}", quoted(&value?))));
        flags.chain(self.keep_going.then(|| " --keep-going".to_owned())).collect()
    }
}
