//! The messages with which a client reads the settings of a topic.

use super::error_code::ErrorCode;
use super::wire::{Malformed, Message, Request, Wire};
use std::ops::RangeInclusive;

const TOPIC_RESOURCE: i8 = 2;

/// Reads settings of one topic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DescribeConfigsRequest {
    /// The topic's name.
    pub topic: String,
    /// The names of the settings.
    pub names: Vec<String>,
}

impl Request for DescribeConfigsRequest {
    const KEY: i16 = 32;
    const VERSIONS: RangeInclusive<i16> = 1..=2;
    type Response = DescribeConfigsResponse;
}

impl Message for DescribeConfigsRequest {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.unused(0, 1_i32)?; // the number of resources
        wire.unused(0, TOPIC_RESOURCE)?; // resource_type
        wire.field(&mut self.topic)?;
        wire.field(&mut self.names)?;
        wire.unused(0, false) // include_synonyms
    }
}

/// The response to a [`DescribeConfigsRequest`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct DescribeConfigsResponse {
    /// The outcome.
    pub error: ErrorCode,
    /// The settings.
    pub configs: Vec<TopicConfig>,
}

impl Message for DescribeConfigsResponse {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.unused(0, 0_i32)?; // throttle_time_ms
        wire.unused(0, 1_i32)?; // the number of results
        wire.field(&mut self.error)?;
        wire.unused(0, None::<String>)?; // error_message
        wire.unused(0, TOPIC_RESOURCE)?; // resource_type
        wire.unused(0, String::new())?; // resource_name
        wire.field(&mut self.configs)
    }
}

/// A setting of a topic.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TopicConfig {
    /// Its name.
    pub name: String,
    /// Its value.
    pub value: String,
}

impl Message for TopicConfig {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.field(&mut self.name)?;
        wire.field(&mut self.value)?;
        wire.unused(0, false)?; // read_only
        wire.unused(0, -1_i8)?; // config_source
        wire.unused(0, false)?; // is_sensitive
        wire.unused(0, 0_i32) // the number of synonyms
    }
}
