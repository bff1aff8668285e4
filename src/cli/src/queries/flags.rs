//! Flags of questions. Their values go to the node as they were written, so its clock decides what `yesterday` is.

use crate::output::times::Clock;
use crate::process::quoted;
use hourmark_model::zone::Zone;

/// Parameters of a question by name; those without a value are not sent.
pub type Parameters = Vec<(&'static str, Option<String>)>;

/// Which time.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Time")]
pub struct Range {
    /// Until now, from the window that was running so long ago: 30m, 24h, 7d, 2w
    #[arg(long, value_name = "DURATION", conflicts_with_all = ["from", "to"])]
    pub last: Option<String>,
    /// Windows that begin at this time or later: 2026-11-22, 2026-11-22T20, 2026-11-22T20:30, RFC 3339, today, yesterday or -1h
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub from: Option<String>,
    /// Windows that begin before this time
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub to: Option<String>,
    /// The time zone of times, of days and of tables: Europe/Paris or +05:30 [default: UTC]
    #[arg(long, value_name = "ZONE", allow_hyphen_values = true)]
    pub tz: Option<Zone>,
}

/// Which apps.
#[derive(Debug, Default, clap::Args)]
#[command(next_help_heading = "Apps")]
pub struct Selection {
    /// Only apps whose names begin so
    #[arg(long, value_name = "TEXT")]
    pub prefix: Option<String>,
    /// Only apps whose names have this in them, in either case
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    pub contains: Option<String>,
}

/// Which figures.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Figures")]
pub struct Measures {
    /// Quantiles from 0 to 1, separated by commas [default: 0.5,0.9,0.95,0.99]
    #[arg(long, value_name = "LIST")]
    pub quantiles: Option<String>,
    /// The share of events that took less than this: 300 (ms), 300ms or 0.3s
    #[arg(long, value_name = "LIMIT")]
    below: Option<String>,
    /// How much of the error budget is spent, if this share should be --below the limit: 99.9 or 0.999
    #[arg(long, value_name = "SHARE", requires = "below")]
    slo: Option<String>,
    /// The Apdex for this target: 300 (ms), 300ms or 0.3s
    #[arg(long, value_name = "TARGET")]
    apdex: Option<String>,
}

/// How much earlier the range of a comparison is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Compare {
    Hour,
    Day,
    Week,
}

impl Range {
    /// Its parameters. A comparison without a range is of the last hour, day or week with the one before.
    pub fn parameters(&self, compare: Option<Compare>) -> Parameters {
        let is_open = self.from.is_none() && self.to.is_none();
        let last = self.last.as_deref().or(compare.filter(|_| is_open).map(Compare::length));
        vec![
            ("from", self.from.clone()),
            ("to", self.to.clone()),
            ("last", last.map(str::to_owned)),
            ("tz", self.zone()),
            ("compare", compare.map(|compare| compare.name().to_owned())),
        ]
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

impl Selection {
    /// Its parameters.
    pub fn parameters(&self) -> Parameters {
        vec![("prefix", self.prefix.clone()), ("contains", self.contains.clone())]
    }

    /// Whether a name has what `--contains` asks for. `/v1/apps` selects by prefix only.
    pub fn is_contained_in(&self, name: &str) -> bool {
        self.contains.as_ref().is_none_or(|part| name.to_ascii_lowercase().contains(&part.to_ascii_lowercase()))
    }
}

impl Measures {
    /// Its parameters.
    pub fn parameters(&self) -> Parameters {
        let Measures { quantiles, below, slo, apdex } = self;
        vec![("q", quantiles.clone()), ("below", below.clone()), ("slo", slo.clone()), ("apdex", apdex.clone())]
    }

    /// Whether more than quantiles is asked for.
    pub fn has_shares(&self) -> bool {
        self.below.is_some() || self.apdex.is_some()
    }
}

impl Compare {
    /// Its value in flags and parameters.
    pub fn name(self) -> &'static str {
        match self {
            Compare::Hour => "hour",
            Compare::Day => "day",
            Compare::Week => "week",
        }
    }

    fn length(self) -> &'static str {
        match self {
            Compare::Hour => "1h",
            Compare::Day => "24h",
            Compare::Week => "7d",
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
