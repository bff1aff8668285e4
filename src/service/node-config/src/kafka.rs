//! The settings for Kafka producers.

use hourmark_readers::{LabelField, NamedField, OptionStyle, Options};
use std::collections::BTreeMap;
use std::fmt::Display;
use std::str::FromStr;

/// The settings whose names contain `kafka_`. An empty text means that the setting is not given.
#[derive(Debug, Clone, PartialEq)]
pub struct KafkaConfig {
    /// `host:port` to listen on.
    pub address: String,
    /// `host:port` that producers are told.
    pub advertised_address: String,
    /// The topics that producers may send to; `*` stands for all.
    pub topics: Vec<String>,
    /// The number of partitions that each topic appears to have.
    pub partitions: u16,
    /// The field that has the app.
    pub app: String,
    /// The field that has the time.
    pub time: String,
    /// The field that has the response time.
    pub value: String,
    /// The unit of response times.
    pub unit: String,
    /// The zone of times that name none.
    pub timezone: String,
    /// The field that has the route.
    pub route_field: String,
    /// The field that has the status.
    pub status_field: String,
    /// Further statuses that are failures.
    pub error_status: String,
    /// The fields that become labels.
    pub labels: Vec<LabelField>,
}

impl Default for KafkaConfig {
    fn default() -> KafkaConfig {
        KafkaConfig {
            address: String::new(),
            advertised_address: String::new(),
            topics: Vec::new(),
            partitions: 1,
            app: String::new(),
            time: String::new(),
            value: String::new(),
            unit: String::new(),
            timezone: String::new(),
            route_field: String::new(),
            status_field: String::new(),
            error_status: String::new(),
            labels: Vec::new(),
        }
    }
}

impl KafkaConfig {
    /// Returns the given settings that must be equal on all nodes with a Kafka port.
    pub fn mapping(&self) -> BTreeMap<String, String> {
        let mut topics = self.topics.clone();
        topics.sort();
        let labels: Vec<String> = self.labels.iter().map(LabelField::to_string).collect();
        let settings = [
            ("kafka_topics", &topics.join(",")),
            ("kafka_app", &self.app),
            ("kafka_time", &self.time),
            ("kafka_value", &self.value),
            ("kafka_unit", &self.unit),
            ("kafka_timezone", &self.timezone),
            ("kafka_route_field", &self.route_field),
            ("kafka_status_field", &self.status_field),
            ("kafka_error_status", &self.error_status),
            ("kafka_labels", &labels.join(",")),
        ];
        let given = settings.into_iter().filter(|(_, value)| !value.is_empty() && !self.address.is_empty());
        given.map(|(name, value)| (name.to_owned(), value.clone())).collect()
    }

    /// Returns the field mapping for the values of records. The error names the invalid setting.
    pub fn options(&self) -> Result<Options, String> {
        let given = |text: &str| (!text.is_empty()).then(|| text.to_owned());
        let mut options = Options::default();
        options[NamedField::Route] = given(&self.route_field);
        options[NamedField::Status] = given(&self.status_field);
        options.error_statuses = parse("kafka_error_status", &self.error_status)?.unwrap_or_default();
        options.labels.clone_from(&self.labels);
        options.voice = OptionStyle::Flags;
        options.app = given(&self.app);
        options.time = given(&self.time);
        options.value = given(&self.value);
        options.unit = parse("kafka_unit", &self.unit)?;
        options.timezone = parse("kafka_timezone", &self.timezone)?;
        Ok(options)
    }
}

/// Reads the text of a setting that is empty if it is not given.
pub(crate) fn parse<T: FromStr<Err: Display>>(name: &str, text: &str) -> Result<Option<T>, String> {
    (!text.is_empty()).then(|| text.parse::<T>().map_err(|why| format!("{name} = {text:?}: {why}"))).transpose()
}
