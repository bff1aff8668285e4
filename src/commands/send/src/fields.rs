//! The flags that select the fields of an input. `send` and `erase --file` must be given the same flags.

use clap::{Arg, ArgMatches};
use cluster_base::environment::{Clock as _, SystemClock};
use hourmark_console::failure::Failure;
use hourmark_console::openapi;
use hourmark_console::process::quoted;
use hourmark_model::domain::{EventTime, RouteKind};
use hourmark_model::zone::Zone;
use hourmark_readers::{
    Archive, Clock, DateOrder, DecimalMark, ErrorStatuses, FieldFilter, LabelField, Layout, NamedField, OptionStyle,
    Options, Plan, RoutePattern, Unit,
};
use std::path::PathBuf;

/// Options for reading a file. The readers detect whatever is not given, or report which flag is needed.
#[derive(Debug, Clone, Default, clap::Args)]
#[command(next_help_heading = "Input fields")]
pub struct Fields {
    /// Field or column with the app name. Use a.b for a nested field, or 3 for the third column
    #[arg(long = "app", value_name = "FIELD")]
    app_field: Option<String>,
    /// Use this app name for all events
    #[arg(long, value_name = "NAME", conflicts_with = "app_field", value_parser = app)]
    pub fixed_app: Option<String>,
    /// Field with the timestamp. Use DATE+TIME to combine two fields
    #[arg(long, value_name = "FIELD")]
    time: Option<String>,
    /// Field with the response time
    #[arg(long, value_name = "FIELD")]
    value: Option<String>,
    #[command(flatten)]
    named: NamedFlags,
    /// Read a field as a label, such as version=release or instance=kubernetes.pod_name. Can be repeated
    #[arg(long = "label", value_name = "NAME=FIELD")]
    label_fields: Vec<LabelField>,
    /// Also count these statuses as failures, such as 429,499 or 4xx
    #[arg(long, value_name = "LIST")]
    error_status: Option<ErrorStatuses>,
    /// For sampled events, the field with the number of requests that each event stands for. For spans: tracestate
    #[arg(long, value_name = "FIELD", default_value_if("replay", "true", "weight"))]
    pub weight_field: Option<String>,
    /// Unit of the response time: s, ms, us or ns
    #[arg(long, value_name = "UNIT")]
    unit: Option<Unit>,
    /// Time zone of timestamps that have none: UTC, +01:00, Europe/Berlin. Formats that are always in UTC, such as W3C logs, stay in UTC
    #[arg(long, visible_alias = "tz", value_name = "ZONE", allow_hyphen_values = true)]
    pub timezone: Option<Zone>,
    /// Order of day and month in dates such as 01/02/2026, if it cannot be detected: dmy or mdy
    #[arg(long, value_name = "ORDER")]
    date_order: Option<DateOrder>,
    /// Decimal separator in numbers such as 1,234, if it cannot be detected: point or comma
    #[arg(long, value_name = "MARK")]
    decimal: Option<DecimalMark>,
    /// The log_format of nginx or the LogFormat of Apache with which the log was written
    #[arg(long, value_name = "FORMAT", allow_hyphen_values = true)]
    log_format: Option<String>,
    /// Start of an input that has only offsets, as from hey, or dates without a year: 2026-11-22T20:15:00Z
    #[arg(long, value_name = "TIME", value_parser = start)]
    start: Option<EventTime>,
    /// Leave out the routes that match, such as '/health*' or 'OPTIONS *'. Can be repeated
    #[arg(long, value_name = "PATTERN")]
    exclude: Vec<RoutePattern>,
    /// Read only the records whose field matches, such as msg=request, 'kind=Server|Consumer', 'status=*' or 'logger!=sql.*'
    #[arg(long = "where", value_name = "CONDITION")]
    filter: Option<FieldFilter>,
    /// Count the paths that match as one route, such as '/shop/{slug}/reviews'. Can be repeated
    #[arg(long, value_name = "TEMPLATE")]
    route_template: Vec<String>,
    /// Use the paths of this OpenAPI description as route templates. Can be repeated
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    openapi: Vec<PathBuf>,
    /// Send every trace ID and error message, for a cluster that retains events. By default, a large file sends only those that can
    /// become exemplars
    #[arg(long, hide_short_help = true)]
    all_trace_ids: bool,
    /// Read the output of `hourmark events` unchanged: with its route names, its weights and all its trace IDs. This is the
    /// default if the first lines are such output and have weights
    #[arg(long, hide_short_help = true)]
    pub(crate) replay: bool,
    /// Continue even if the first lines contain no valid event. An unrecognized format is read as NDJSON
    #[arg(long)]
    pub keep_going: bool,
}

/// The flag of each [`NamedField`], and the options that these flags set.
#[derive(Debug, Clone, Default)]
struct NamedFlags(Options);

impl clap::Args for NamedFlags {
    fn augment_args(command: clap::Command) -> clap::Command {
        let flag =
            |field: NamedField| Arg::new(field.parameter()).long(field.flag()).value_name("FIELD").help(field.help());
        command.args(NamedField::ALL.map(flag))
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        Self::augment_args(command)
    }
}

impl clap::FromArgMatches for NamedFlags {
    fn from_arg_matches(matches: &ArgMatches) -> Result<NamedFlags, clap::Error> {
        let mut flags = NamedFlags::default();
        flags.update_from_arg_matches(matches)?;
        Ok(flags)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        for field in NamedField::ALL {
            if let Some(name) = matches.get_one::<String>(field.parameter()) {
                self.0[field] = Some(name.clone());
            }
        }
        Ok(())
    }
}

fn app(text: &str) -> Result<String, String> {
    parsed("fixed_app", text).map(|_| text.to_owned())
}

fn start(text: &str) -> Result<EventTime, String> {
    Ok(parsed("start", text)?.start.expect("the option has been set"))
}

/// Reads an option whose type has no parser of its own.
fn parsed(name: &str, text: &str) -> Result<Options, String> {
    let mut options = Options::new(OptionStyle::Flags);
    options.set(name, text)?;
    Ok(options)
}

impl Fields {
    /// Converts the flags to reader options. Error messages of the readers then name flags, not HTTP parameters.
    pub fn options(&self) -> Options {
        let mut options = self.named.0.clone();
        options.voice = OptionStyle::Flags;
        options.app.clone_from(&self.app_field);
        options.fixed_app.clone_from(&self.fixed_app);
        options.time.clone_from(&self.time);
        options.value.clone_from(&self.value);
        options.unit = self.unit;
        options.timezone.clone_from(&self.timezone);
        options.date_order = self.date_order;
        options.decimal = self.decimal;
        options.log_format.clone_from(&self.log_format);
        options.start = self.start;
        options.clock = Some(Clock::new(|| EventTime(SystemClock.since_epoch().as_millis() as u64)));
        options.filter.clone_from(&self.filter);
        options.error_statuses = self.error_status.clone().unwrap_or_default();
        options.exclude.clone_from(&self.exclude);
        options.labels.clone_from(&self.label_fields);
        options
    }

    /// Adds a value of `--label`.
    pub fn add_label(&mut self, label: LabelField) {
        self.label_fields.push(label);
    }

    /// Makes a plan read the weights, if a field for them is given.
    pub fn weighted(&self, mut plan: Plan) -> Plan {
        plan.layout = plan.layout.with_weights(self.weight_field.as_deref());
        plan
    }

    /// Makes a plan read the weights, and name routes by the templates. An archive is read as with `--replay`, unless the user
    /// names another field for the weights.
    pub fn applied_to(&self, mut plan: Plan) -> Result<Plan, Failure> {
        let is_archive =
            plan.archive == Archive::Yes && self.weight_field.as_ref().is_none_or(|field| field == "weight");
        let is_replayed = self.replay || is_archive;
        if is_archive {
            "an archive of `hourmark events`".clone_into(&mut plan.name);
        }
        plan.layout = plan
            .layout
            .with_templates(openapi::templates(&self.route_template, &self.openapi)?)
            .with_route_kind(if is_replayed { RouteKind::Named } else { RouteKind::Raw })
            .with_retention(is_replayed || self.all_trace_ids)
            .with_weights(self.weight_field.as_deref().or(is_replayed.then_some("weight")));
        Ok(plan)
    }

    /// Returns the flags for the names of routes and for trace IDs, with a blank before them. They are not among [`Fields::flags`],
    /// because they change no event's identity.
    pub fn template_flags(&self) -> String {
        let templates = self.route_template.iter().map(|template| format!(" --route-template {}", quoted(template)));
        templates
            .chain(self.openapi.iter().map(|file| format!(" --openapi {}", quoted(&file.to_string_lossy()))))
            .chain(self.all_trace_ids.then(|| " --all-trace-ids".to_owned()))
            .chain(self.replay.then(|| " --replay".to_owned()))
            .collect()
    }

    /// Returns these flags, completed with the date and number formats that were detected in the input.
    pub(crate) fn with_learned(&self, layout: &Layout) -> Fields {
        let (date_order, decimal) = layout.spelling();
        Fields { date_order: self.date_order.or(date_order), decimal: self.decimal.or(decimal), ..self.clone() }
    }

    /// Returns the flags that make another command parse the input in the same way, with a leading space.
    ///
    /// `--follow` stores this text and compares it after a restart, so the text for the same flags must not change.
    pub fn flags(&self) -> String {
        let flags = self.given().into_iter().map(|(flag, value)| format!(" --{flag} {}", quoted(&value)));
        flags.chain(self.keep_going.then(|| " --keep-going".to_owned())).collect()
    }

    /// Returns the name and the value of each flag that was given a value.
    pub fn given(&self) -> Vec<(&'static str, String)> {
        let mapping = [
            ("app", self.app_field.clone()),
            ("fixed-app", self.fixed_app.clone()),
            ("time", self.time.clone()),
            ("value", self.value.clone()),
            ("weight-field", self.weight_field.clone()),
            ("unit", self.unit.map(|unit| unit.to_string())),
            ("timezone", self.timezone.as_ref().map(Zone::to_string)),
            ("date-order", self.date_order.map(|order| order.to_string())),
            ("decimal", self.decimal.map(|mark| mark.to_string())),
        ];
        let named = NamedField::ALL.map(|field| (field.flag(), self.named.0[field].clone()));
        let others = [
            ("log-format", self.log_format.clone()),
            ("start", self.start.map(|time| time.to_string())),
            ("where", self.filter.as_ref().map(FieldFilter::to_string)),
            ("error-status", self.error_status.as_ref().map(ErrorStatuses::to_string)),
        ];
        let excluded = self.exclude.iter().map(|pattern| ("exclude", Some(pattern.to_string())));
        let labels = self.label_fields.iter().map(|label| ("label", Some(label.to_string())));
        let given = mapping.into_iter().chain(named).chain(others).chain(excluded).chain(labels);
        given.filter_map(|(flag, value)| Some((flag, value?))).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Command {
        #[command(flatten)]
        fields: Fields,
    }

    #[test]
    fn printed_flags_give_the_same_options() {
        let flags = " --app a --unit s --route-field r --status-field s --log-format %D \
                     --start 2026-11-22T20:15:00.250Z --exclude /health --exclude /ping --label v=a.b --keep-going";
        let fields = Command::parse_from(flags.split(' ')).fields;
        assert_eq!(fields.flags(), flags);
        assert_eq!(fields.options().exclude.len(), 2);
        assert_eq!(fields.options()[NamedField::Status].as_deref(), Some("s"));
    }
}
