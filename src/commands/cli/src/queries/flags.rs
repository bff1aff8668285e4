//! The flags that all query commands share.
//!
//! The node interprets their values, so its clock decides what `yesterday` is. Only other spellings of a value are translated here.

use clap::error::ErrorKind;
use cluster::environment::{SystemClock, WallClock};
use hourmark_console::output::times::Clock;
use hourmark_console::percentile::parse_percentile;
use hourmark_console::process::{quoted, tell};
use hourmark_model::domain::{EventTime, Label, LabelError, parse_duration};
use hourmark_model::schedule::{Days, Hours};
use hourmark_model::zone::Zone;
use hourmark_query::request::calendar::{Day, HourOfDay, compared_length};
use hourmark_query::request::time_range::{RangeParameters, TimeRange};
use jiff::Timestamp;
use jiff::civil::{Date, Time};
use std::convert::Infallible;

/// The parameters of a query, by name. Parameters without a value are not sent.
pub type Parameters = Vec<(&'static str, Option<String>)>;

/// The time range of a query.
#[derive(Debug, Default, clap::Args)]
#[command(next_help_heading = "Time range")]
pub struct Range {
    #[command(flatten)]
    dated: Checked,
    /// Time range ending now, rounded to whole windows: 30m, 24h, 7d, 2w
    #[arg(long, value_name = "DURATION", conflicts_with_all = ["from", "to"])]
    last: Option<String>,
    /// Start of the range: 2026-11-22, 2026-11-22T20:30, a time from any output, 20:30 (today), today, yesterday or -1h
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    from: Option<String>,
    /// End of the range, exclusive. A window is included if it starts in the range
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    to: Option<String>,
    /// Same as --last if the value is a duration, otherwise same as --from
    #[arg(long, value_name = "TIME", allow_hyphen_values = true, conflicts_with_all = ["last", "from"])]
    since: Option<String>,
    /// Time zone for the range, day boundaries and tables: Europe/Paris or +05:30 [default: UTC]
    #[arg(long, visible_alias = "timezone", value_name = "ZONE", allow_hyphen_values = true)]
    pub tz: Option<Zone>,
}

#[derive(Debug, Default, clap::Args)]
#[group(skip)]
struct Dated {
    /// Day, week or month: 2026-11-22, today, yesterday, last-week or last-month
    #[arg(long, conflicts_with_all = ["last", "from", "to", "since"])]
    date: Option<Day>,
    /// One hour of --date, or of today: 0 to 23
    #[arg(long, conflicts_with_all = ["last", "from", "to", "since"])]
    hour: Option<HourOfDay>,
}

/// A date and an hour that fit together. clap cannot declare a conflict that depends on a value.
#[derive(Debug, Default)]
struct Checked(Dated);

impl clap::FromArgMatches for Checked {
    fn from_arg_matches(matches: &clap::ArgMatches) -> Result<Checked, clap::Error> {
        let dated = Dated::from_arg_matches(matches)?;
        let conflict = |why| clap::Error::raw(ErrorKind::ArgumentConflict, format!("--hour {why}\n"));
        dated.date.unwrap_or_default().check_hour(dated.hour).map_err(conflict)?;
        Ok(Checked(dated))
    }

    fn update_from_arg_matches(&mut self, matches: &clap::ArgMatches) -> Result<(), clap::Error> {
        Checked::from_arg_matches(matches).map(|checked| *self = checked)
    }
}

impl clap::Args for Checked {
    fn augment_args(command: clap::Command) -> clap::Command {
        Dated::augment_args(command)
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        Dated::augment_args_for_update(command)
    }
}

/// A part of each week.
#[derive(Debug, Default, clap::Args)]
pub struct Schedule {
    /// Include only these hours of the day in --tz: 9-17, 22-6 or 9-12,13-17. The end is exclusive
    #[arg(long, value_name = "HOURS")]
    pub hours: Option<Hours>,
    /// Include only these days of the week in --tz: mon-fri or sat,sun
    #[arg(long, value_name = "DAYS")]
    pub days: Option<Days>,
}

/// Filters on app names.
#[derive(Debug, Default, clap::Args)]
#[command(next_help_heading = "Apps")]
pub struct Selection {
    /// Filter apps by name prefix
    #[arg(long, value_name = "TEXT")]
    pub prefix: Option<String>,
    /// Filter apps by substring, ignoring case
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    pub contains: Option<String>,
}

/// Filters on the events of an app.
#[derive(Debug, Default, clap::Args)]
#[command(next_help_heading = "Events")]
pub struct Filter {
    /// Include only this route, such as 'GET /cart/{id}'. `hourmark top --app APP --group-by route` lists the routes
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    pub route: Option<String>,
    /// Include only events with this label, such as version:1.5.0. Repeat it to require several. `hourmark labels APP` lists the labels
    #[arg(long = "label", value_name = "NAME:VALUE", value_parser = parse_label)]
    pub labels: Vec<Label>,
    /// Include only successful or only failed requests
    #[arg(long, value_parser = ["ok", "error"])]
    pub outcome: Option<String>,
    /// The hours and days.
    #[command(flatten)]
    pub schedule: Schedule,
}

/// The statistics to compute.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Statistics")]
pub struct Measures {
    /// Quantiles or percentiles, separated by commas: 0.95 or p95 [default: 0.5,0.9,0.95,0.99]
    #[arg(long, value_name = "LIST", value_parser = quantiles)]
    pub quantiles: Option<String>,
    /// Show the share of events that were faster than this: 300 (ms), 300ms or 0.3s
    #[arg(long, value_name = "LIMIT")]
    below: Option<String>,
    /// Show the error budget spent, given the share of events that must not fail and be faster than --below: 99.9 or 0.999
    #[arg(long, value_name = "SHARE", requires = "below")]
    slo: Option<String>,
    /// Show the Apdex score for this target: 300 (ms), 300ms or 0.3s
    #[arg(long, value_name = "TARGET")]
    apdex: Option<String>,
}

/// Replaces percentiles such as `p95` with quantiles. The node validates the list.
fn quantiles(list: &str) -> Result<String, Infallible> {
    let quantile = |item: &str| match item.trim() {
        "median" => "0.5".to_owned(),
        name => parse_percentile(name).filter(|q| *q <= 1.0).map_or_else(|| item.to_owned(), |q| q.to_string()),
    };
    Ok(list.split(',').map(quantile).collect::<Vec<_>>().join(","))
}

/// Reads `NAME:VALUE` or `NAME=VALUE`.
pub fn parse_label(text: &str) -> Result<Label, LabelError> {
    let (name, value) = text.split_once([':', '=']).ok_or(LabelError::NoValue)?;
    Label::new(name, value)
}

/// How much earlier the range of a comparison is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Compare {
    Previous,
    Hour,
    Day,
    Week,
}

impl Range {
    /// Returns the range of a command that declares these flags itself.
    pub fn new(
        date: Option<Day>,
        from: Option<String>,
        to: Option<String>,
        last: Option<String>,
        tz: Option<Zone>,
    ) -> Range {
        Range { dated: Checked(Dated { date, hour: None }), from, to, last, tz, since: None }
    }

    /// Its parameters. A comparison without a range is of the last hour, day or week with the one before.
    pub fn parameters(&self, compare: Option<Compare>) -> Parameters {
        let (from, to) = (self.from(), self.to());
        let is_open = from.is_none() && to.is_none();
        let last = self.last().or(compare.filter(|_| is_open).map(|compare| compared_length(compare.name())));
        vec![
            ("from", from),
            ("to", to),
            ("last", last.map(str::to_owned)),
            ("tz", self.zone()),
            ("compare", compare.map(|compare| compare.name().to_owned())),
        ]
    }

    /// The parameter `last`.
    pub fn last(&self) -> Option<&str> {
        self.last.as_deref().or(self.since.as_deref().filter(|since| parse_duration(since).is_some()))
    }

    /// The parameter `from`.
    pub fn from(&self) -> Option<String> {
        let from = self.from.as_deref().or(self.since.as_deref().filter(|_| self.last().is_none()));
        from.map(|time| self.with_date(time)).or(self.ends_of_date().map(|[from, _]| from))
    }

    /// The parameter `to`.
    pub fn to(&self) -> Option<String> {
        self.to.as_deref().map(|time| self.with_date(time)).or(self.ends_of_date().map(|[_, to]| to))
    }

    /// Tells the user if the range ends where it begins, as `--from DAY --to DAY` does.
    pub fn tell_if_empty(&self) {
        if self.parsed().is_some_and(|range| range.is_empty()) {
            tell("note: the range is empty, because --to is exclusive; for one whole day, use --date");
        }
    }

    /// Whether a fixed end of the range, or a local hour, lies within an hour of UTC.
    pub fn cuts_hours(&self) -> bool {
        self.parsed().is_some_and(|range| range.cuts_hours())
    }

    /// The range without `--last`, by this machine's clock; `None` if the node will reject it.
    fn parsed(&self) -> Option<TimeRange> {
        let given = RangeParameters { from: self.from(), to: self.to(), tz: self.zone(), ..RangeParameters::default() };
        TimeRange::parse(&given, EventTime(WallClock::new(SystemClock).now_ms())).ok()
    }

    /// Translates `--date` and `--hour` into a range.
    fn ends_of_date(&self) -> Option<[String; 2]> {
        let Checked(Dated { date, hour }) = self.dated;
        (date.is_some() || hour.is_some()).then(|| date.unwrap_or_default().ends(hour, self.today()))
    }

    fn today(&self) -> Date {
        let now = Timestamp::from_millisecond(WallClock::new(SystemClock).now_ms().cast_signed()).unwrap_or_default();
        self.clock().at(&now.to_string()).date()
    }

    /// Adds today's date to a time of day such as `9:30`.
    pub fn with_date(&self, time: &str) -> String {
        let Ok(time_of_day) = Time::strptime("%H:%M", time) else { return time.to_owned() };
        self.today().to_datetime(time_of_day).strftime("%FT%R").to_string()
    }

    /// The parameter `tz`.
    pub fn zone(&self) -> Option<String> {
        self.tz.as_ref().map(Zone::to_string)
    }

    /// What shows its times.
    pub fn clock(&self) -> Clock {
        Clock::new(self.tz.clone())
    }
}

impl Schedule {
    /// Returns its parameters.
    pub fn parameters(&self) -> Parameters {
        vec![("hours", self.hours.map(|hours| hours.to_string())), ("days", self.days.map(|days| days.to_string()))]
    }

    /// Returns whether it includes the whole week.
    pub fn is_empty(&self) -> bool {
        self.hours.is_none() && self.days.is_none()
    }
}

impl Selection {
    /// Its parameters.
    pub fn parameters(&self) -> Parameters {
        vec![("prefix", self.prefix.clone()), ("contains", self.contains.clone())]
    }

    /// Whether it selects this app.
    pub fn has(&self, name: &str) -> bool {
        name.starts_with(self.prefix.as_deref().unwrap_or_default()) && self.is_contained_in(name)
    }

    /// Whether a name matches `--contains`. `/v1/apps` selects by prefix only.
    pub fn is_contained_in(&self, name: &str) -> bool {
        self.contains.as_ref().is_none_or(|part| name.to_ascii_lowercase().contains(&part.to_ascii_lowercase()))
    }
}

impl Filter {
    /// Returns its parameters.
    pub fn parameters(&self) -> Parameters {
        let mut parameters = vec![("route", self.route.clone()), ("outcome", self.outcome.clone())];
        parameters.extend(self.labels.iter().map(|label| ("label", Some(label.to_string()))));
        parameters.extend(self.schedule.parameters());
        parameters
    }

    /// Returns whether it selects a route or a label.
    pub fn has_series(&self) -> bool {
        self.route.is_some() || !self.labels.is_empty()
    }

    /// Returns whether it includes all events.
    pub fn is_empty(&self) -> bool {
        !self.has_series() && self.outcome.is_none() && self.schedule.is_empty()
    }

    /// Describes it for a title or a message, with a leading blank: ` (route GET /cart, outcome ok)`. Empty without a filter.
    pub fn description(&self) -> String {
        let given = self.parameters().into_iter().filter_map(|(name, value)| Some(format!("{name} {}", value?)));
        if self.is_empty() { String::new() } else { format!(" ({})", given.collect::<Vec<_>>().join(", ")) }
    }
}

impl Measures {
    /// Its parameters.
    pub fn parameters(&self) -> Parameters {
        let Measures { quantiles, below, slo, apdex } = self;
        vec![("q", quantiles.clone()), ("below", below.clone()), ("slo", slo.clone()), ("apdex", apdex.clone())]
    }

    /// Whether more than quantiles is requested.
    pub fn has_shares(&self) -> bool {
        self.below.is_some() || self.apdex.is_some()
    }
}

impl Compare {
    /// Its value in flags and parameters.
    pub fn name(self) -> &'static str {
        match self {
            Compare::Previous => "previous",
            Compare::Hour => "hour",
            Compare::Day => "day",
            Compare::Week => "week",
        }
    }
}

/// The flag that stands for a parameter.
pub fn flag(parameter: &str) -> String {
    match parameter {
        "q" => "--quantiles".to_owned(),
        "app_id" => "--app".to_owned(),
        _ => format!("--{}", parameter.replace('_', "-")),
    }
}

/// Parameters as flags to paste, each with a blank before it.
pub fn as_flags(parameters: &Parameters) -> String {
    parameters.iter().filter_map(|(name, value)| Some(format!(" {} {}", flag(name), quoted(value.as_ref()?)))).collect()
}

/// Describes an app, or the apps with a prefix, for a message.
pub fn describe_apps(app: Option<&str>, prefix: Option<&str>) -> String {
    match (app, prefix) {
        (Some(app), _) => format!("app {app:?}"),
        (None, None | Some("")) => "all apps".to_owned(),
        (None, Some(prefix)) => format!("apps with prefix {prefix:?}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_become_quantiles_and_everything_else_is_left_to_the_node() {
        assert_eq!(quantiles("p95,0.5,p99.9,median,p101").unwrap(), "0.95,0.5,0.999,0.5,p101");
    }

    #[test]
    fn the_name_of_a_label_ends_at_the_first_colon_or_equals_sign() {
        assert_eq!(parse_label("instance=10.0.0.1:80"), Label::new("instance", "10.0.0.1:80"));
        assert_eq!(parse_label("query:a=b"), Label::new("query", "a=b"));
        assert_eq!(parse_label("version"), Err(LabelError::NoValue));
    }

    #[test]
    fn since_is_a_duration_or_a_time() {
        let since = |value: &str| Range { since: Some(value.to_owned()), ..Range::default() };
        assert_eq!((since("24h").last(), since("24h").from()), (Some("24h"), None));
        for time in ["2026-11-22", "2026-11-22T20:30", "yesterday", "-1h"] {
            assert_eq!((since(time).last(), since(time).from().as_deref()), (None, Some(time)));
        }
        let today = since("9:05").from().unwrap();
        assert!(today.ends_with("T09:05") && today.parse::<jiff::civil::DateTime>().is_ok(), "{today}");
    }
}
