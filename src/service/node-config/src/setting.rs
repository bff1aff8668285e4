//! One setting: its spellings, and how its value is read and described.

use super::settings::Config;
use crate::telemetry::LogFormat;
use cluster_base::Secret;
use hourmark_model::domain::{format_bytes, format_duration, parse_bytes, parse_duration};
use hourmark_readers::{LABEL_FIELDS_MAX, LabelField, RoutePattern};
use std::ops::RangeInclusive;
use std::time::Duration;

/// A secret that people make up must be at least as long as 128 random bits in base64.
const SECRET_LENGTH_MIN: usize = 22;

/// The standard ports of OTLP over gRPC and over HTTP.
const OTLP_PORTS: [u16; 2] = [4317, 4318];

/// One setting of a node.
#[derive(Debug)]
pub struct Setting {
    /// Its key in the configuration file, snake_case.
    pub name: &'static str,
    /// What it does, in a sentence or two.
    pub what: &'static str,
    /// The reasons for the default and the limits, in full sentences; empty if there is nothing to add.
    pub why: &'static str,
    /// Describes the default if it is empty.
    pub empty_default: &'static str,
    /// Whether `hourmark start -h` shows it: what a first-time user needs.
    pub is_basic: bool,
    pub(crate) kind: Kind,
}

/// The type of a setting, its field in [`Config`], and its limits.
#[derive(Debug)]
pub(crate) enum Kind {
    Text(fn(&mut Config) -> &mut String),
    File(fn(&mut Config) -> &mut String),
    Secret(fn(&mut Config) -> &mut Option<Secret>),
    Switch(fn(&mut Config) -> &mut bool),
    LogFormat(fn(&mut Config) -> &mut LogFormat),
    Dialled(fn(&mut Config) -> &mut String),
    Address(fn(&mut Config) -> &mut String),
    Addresses(fn(&mut Config) -> &mut Vec<String>),
    Origins(fn(&mut Config) -> &mut Vec<String>),
    OtlpAddresses,
    OtlpExclude,
    KafkaTopics,
    /// The text is the placeholder of one label.
    Labels(fn(&mut Config) -> &mut Vec<LabelField>, &'static str),
    Duration(fn(&mut Config) -> &mut Duration, RangeInclusive<Duration>),
    /// The text is the word for `None`.
    DurationOr(&'static str, fn(&mut Config) -> &mut Option<Duration>, RangeInclusive<Duration>),
    Bytes(fn(&mut Config) -> &mut usize, RangeInclusive<usize>),
    Integer(fn(&mut Config) -> &mut u16, RangeInclusive<u16>),
    Count(fn(&mut Config) -> &mut usize, RangeInclusive<usize>),
    Ratio(fn(&mut Config) -> &mut f64, RangeInclusive<f64>),
}

impl Setting {
    /// Its flag, like `--max-future`.
    pub fn flag(&self) -> String {
        format!("--{}", self.name.replace('_', "-"))
    }

    /// Its environment variable, like `HOURMARK_MAX_FUTURE`.
    pub fn variable(&self) -> String {
        format!("HOURMARK_{}", self.name.to_uppercase())
    }

    /// Its default as a user would write it; empty if [`Setting::empty_default`] describes it.
    pub fn default_text(&self) -> String {
        let mut config = Config::default();
        match &self.kind {
            Kind::Text(field) | Kind::File(field) | Kind::Dialled(field) | Kind::Address(field) => {
                field(&mut config).clone()
            }
            Kind::Secret(_) | Kind::OtlpAddresses | Kind::OtlpExclude | Kind::KafkaTopics | Kind::Labels(..) => {
                String::new()
            }
            Kind::Switch(field) => field(&mut config).to_string(),
            Kind::LogFormat(field) => field(&mut config).name().to_owned(),
            Kind::Count(field, _) => field(&mut config).to_string(),
            Kind::Addresses(field) | Kind::Origins(field) => field(&mut config).join(","),
            Kind::Duration(field, _) => format_duration(*field(&mut config)),
            Kind::DurationOr(word, field, _) => field(&mut config).map_or((*word).into(), format_duration),
            Kind::Bytes(field, _) => format_bytes(*field(&mut config)),
            Kind::Integer(field, _) => field(&mut config).to_string(),
            Kind::Ratio(field, _) => field(&mut config).to_string(),
        }
    }

    /// Describes the valid values; empty for a setting that accepts any text.
    pub fn limit(&self) -> String {
        let durations = |range: &RangeInclusive<Duration>| {
            format!("{} to {}", format_duration(*range.start()), format_duration(*range.end()))
        };
        match &self.kind {
            Kind::Text(_) => String::new(),
            Kind::File(_) => "the path of a PEM file".into(),
            Kind::Secret(_) => {
                format!("a secret of at least {SECRET_LENGTH_MIN} printable ASCII characters, without spaces")
            }
            Kind::Switch(_) => "`true` or `false`".into(),
            Kind::LogFormat(_) => "`text` or `json`".into(),
            Kind::Dialled(_) => "`host:port`".into(),
            Kind::Count(_, range) => format!("an integer from {} to {}", range.start(), range.end()),
            Kind::Address(_) => "`host:port` (port 0 selects a free port)".into(),
            Kind::Addresses(_) => "a list of `host:port` addresses".into(),
            Kind::Origins(_) => "a list of origins such as `https://example.com:8443`, or `*` for any origin".into(),
            Kind::OtlpAddresses => "a list of hosts or `host:port` addresses".into(),
            Kind::OtlpExclude => "a list of route patterns such as `/health*` or `OPTIONS *`".into(),
            Kind::KafkaTopics => "a list of topic names, or `*` for any topic".into(),
            Kind::Labels(_, form) => format!("a list of up to {LABEL_FIELDS_MAX} labels, each as `{form}`"),
            Kind::Duration(_, range) => format!("a duration from {}", durations(range)),
            Kind::DurationOr(word, _, range) => format!("a duration from {}, or `{word}`", durations(range)),
            Kind::Bytes(_, range) => {
                format!("a size from {} to {}", format_bytes(*range.start()), format_bytes(*range.end()))
            }
            Kind::Integer(_, range) => format!("an integer from {} to {}", range.start(), range.end()),
            Kind::Ratio(_, range) => format!("a number from {} to {}", range.start(), range.end()),
        }
    }

    /// The placeholder for its value in help texts.
    pub fn placeholder(&self) -> &'static str {
        match &self.kind {
            Kind::Text(_) if self.name == "data_dir" => "DIR",
            Kind::Text(_) => "TEXT",
            Kind::File(_) => "FILE",
            Kind::Secret(_) => "SECRET",
            Kind::Switch(_) => "BOOL",
            Kind::LogFormat(_) => "FORMAT",
            Kind::Dialled(_) | Kind::Address(_) | Kind::Addresses(_) => "HOST:PORT",
            Kind::Origins(_) => "ORIGIN",
            Kind::OtlpAddresses => "HOST[:PORT]",
            Kind::OtlpExclude => "PATTERN",
            Kind::KafkaTopics => "TOPIC",
            Kind::Labels(_, form) => form,
            Kind::Duration(..) | Kind::DurationOr(..) => "DURATION",
            Kind::Bytes(..) => "SIZE",
            Kind::Integer(..) | Kind::Count(..) | Kind::Ratio(..) => "NUMBER",
        }
    }

    /// Whether its value is a number, size or duration. Then `-1` is an invalid value and not another flag.
    pub fn is_quantity(&self) -> bool {
        matches!(self.placeholder(), "DURATION" | "SIZE" | "NUMBER")
    }

    /// Whether its flag alone means `true`.
    pub fn is_switch(&self) -> bool {
        matches!(self.kind, Kind::Switch(_))
    }

    /// Whether its value must not be shown.
    pub fn is_secret(&self) -> bool {
        matches!(self.kind, Kind::Secret(_))
    }

    /// Whether it takes several values.
    pub fn is_list(&self) -> bool {
        matches!(
            self.kind,
            Kind::Addresses(_)
                | Kind::Origins(_)
                | Kind::OtlpAddresses
                | Kind::OtlpExclude
                | Kind::KafkaTopics
                | Kind::Labels(..)
        )
    }

    /// Parses `values` and sets its field. The error describes the valid values.
    pub(crate) fn set(&self, config: &mut Config, values: &[String]) -> Result<(), String> {
        if self.is_list() {
            return self.set_list(config, values);
        }
        let expected = || match self.kind {
            Kind::Text(_) => "a non-empty value".to_owned(),
            _ => self.limit(),
        };
        match values {
            [text] => self.set_one(config, text.trim()).ok_or_else(|| format!("expected {}", expected())),
            _ => Err(format!("expected {}, not a list", expected())),
        }
    }

    fn set_list(&self, config: &mut Config, values: &[String]) -> Result<(), String> {
        let items = values.iter().flat_map(|value| value.split(',')).map(str::trim);
        match &self.kind {
            Kind::Addresses(field) => *field(config) = items.map(member_address).collect::<Result<_, _>>()?,
            Kind::Origins(field) => *field(config) = items.map(origin).collect::<Result<_, _>>()?,
            Kind::OtlpAddresses => {
                config.otlp.addresses = items.map(otlp_addresses).collect::<Result<Vec<_>, _>>()?.concat();
            }
            Kind::OtlpExclude => {
                config.otlp.exclude = items.map(str::parse::<RoutePattern>).collect::<Result<Vec<_>, _>>()?;
            }
            Kind::KafkaTopics => config.kafka.topics = items.map(topic).collect::<Result<_, _>>()?,
            Kind::Labels(..) if items.clone().count() > LABEL_FIELDS_MAX => {
                return Err(format!("expected {}", self.limit()));
            }
            Kind::Labels(field, _) => *field(config) = items.map(str::parse::<LabelField>).collect::<Result<_, _>>()?,
            _ => unreachable!("{} is no list", self.name),
        }
        Ok(())
    }

    fn set_one(&self, config: &mut Config, text: &str) -> Option<()> {
        match &self.kind {
            Kind::Text(field) | Kind::File(field) => *field(config) = (!text.is_empty()).then(|| text.to_owned())?,
            Kind::Secret(field) => {
                let is_secret = text.len() >= SECRET_LENGTH_MIN && text.bytes().all(|byte| byte.is_ascii_graphic());
                *field(config) = Some(is_secret.then(|| Secret::new(text))?);
            }
            Kind::Switch(field) => *field(config) = text.parse().ok()?,
            Kind::LogFormat(field) => {
                *field(config) = [LogFormat::Text, LogFormat::Json].into_iter().find(|format| format.name() == text)?;
            }
            Kind::Dialled(field) => *field(config) = member_address(text).ok()?,
            Kind::Count(field, range) => *field(config) = within(text.parse().ok()?, range)?,
            Kind::Address(field) => *field(config) = port(text).map(|_| text.to_owned())?,
            Kind::Addresses(_)
            | Kind::Origins(_)
            | Kind::OtlpAddresses
            | Kind::OtlpExclude
            | Kind::KafkaTopics
            | Kind::Labels(..) => {
                return None;
            }
            Kind::Duration(field, range) => *field(config) = within(parse_duration(text)?, range)?,
            Kind::DurationOr(word, field, _) if text == *word => *field(config) = None,
            Kind::DurationOr(_, field, range) => *field(config) = Some(within(parse_duration(text)?, range)?),
            Kind::Bytes(field, range) => *field(config) = within(parse_bytes(text)?, range)?,
            Kind::Integer(field, range) => *field(config) = within(text.parse().ok()?, range)?,
            Kind::Ratio(field, range) => *field(config) = within(text.parse().ok()?, range)?,
        }
        Some(())
    }
}

fn within<T: PartialOrd>(value: T, range: &RangeInclusive<T>) -> Option<T> {
    range.contains(&value).then_some(value)
}

fn member_address(text: &str) -> Result<String, String> {
    match port(text) {
        Some(1..) => Ok(text.to_owned()),
        _ => Err(format!("{text:?} is not a valid address; expected host:port, such as 10.0.0.5:3601")),
    }
}

/// A host alone stands for both standard ports. Port 0 is invalid, because nothing would report the selected port.
fn otlp_addresses(text: &str) -> Result<Vec<String>, String> {
    let addresses = match port(text) {
        Some(_) => vec![text.to_owned()],
        None => OTLP_PORTS.iter().map(|port| format!("{text}:{port}")).collect(),
    };
    match port(&addresses[0]) {
        Some(1..) => Ok(addresses),
        _ => {
            Err(format!("{text:?} is not a valid address; expected a host or host:port, such as 0.0.0.0 or [::1]:4317"))
        }
    }
}

/// A name that Kafka allows, or `*`.
fn topic(text: &str) -> Result<String, String> {
    let is_name = !text.is_empty() && text.chars().all(|c| c.is_ascii_alphanumeric() || "-._".contains(c));
    match is_name || text == "*" {
        true => Ok(text.to_owned()),
        false => Err(format!("{text:?} is not a valid topic; expected * alone, or letters, digits, `-`, `.` and `_`")),
    }
}

/// An origin as browsers write it: in lower case, without a slash at the end or the scheme's own port.
fn origin(text: &str) -> Result<String, String> {
    let lower = text.trim_end_matches('/').to_lowercase();
    let is_host = |host: &str| host.chars().all(|c| c.is_ascii_alphanumeric() || "-._:[]".contains(c));
    match lower.split_once("://") {
        None if lower == "*" => Ok(lower),
        Some((scheme, host)) if !scheme.is_empty() && !host.is_empty() && is_host(host) => {
            let own_port = if scheme == "https" { ":443" } else { ":80" };
            Ok(lower.strip_suffix(own_port).unwrap_or(&lower).to_owned())
        }
        _ => Err(format!(
            "{text:?} is not a valid origin; expected * or a URL without a path, such as https://example.com:8443"
        )),
    }
}

/// The port of `host:port`; `None` if the text is no such address.
fn port(address: &str) -> Option<u16> {
    let (host, port) = address.rsplit_once(':')?;
    let is_host = !host.is_empty() && !host.contains(['/', ' ']) && (host.starts_with('[') || !host.contains(':'));
    if is_host { port.parse().ok() } else { None }
}
