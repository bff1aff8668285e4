//! The settings for Kafka producers.

use hourmark_readers::{LabelField, OptionStyle, Options};
use std::collections::BTreeMap;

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
        let (topics, labels) = (topics.join(","), labels.join(","));
        let settings = self.option_texts().into_iter().chain([("topics", &topics), ("labels", &labels)]);
        let given = settings.filter(|(_, text)| !text.is_empty() && !self.address.is_empty());
        given.map(|(name, text)| (format!("kafka_{name}"), text.clone())).collect()
    }

    /// Returns the field mapping for the values of records. The error names the invalid setting.
    pub fn options(&self) -> Result<Options, String> {
        let mut options = Options::new(OptionStyle::Flags);
        options.labels.clone_from(&self.labels);
        for (name, text) in self.option_texts().into_iter().filter(|(_, text)| !text.is_empty()) {
            options.set(name, text).map_err(|why| format!("kafka_{name} = {text:?}: {why}"))?;
        }
        Ok(options)
    }

    /// Returns the settings that are options of the readers, under the names of those options.
    fn option_texts(&self) -> [(&'static str, &String); 8] {
        [
            ("app", &self.app),
            ("time", &self.time),
            ("value", &self.value),
            ("route_field", &self.route_field),
            ("status_field", &self.status_field),
            ("error_status", &self.error_status),
            ("unit", &self.unit),
            ("timezone", &self.timezone),
        ]
    }
}
