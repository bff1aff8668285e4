//! The supported file formats. Each one finds the cells of an event in a record.

pub mod access_log;
pub mod gatling;
pub mod jmeter_xml;
pub mod objects;
pub mod otlp;
pub mod table;
