//! The supported file formats. Each one finds the cells of an event in a record.

pub mod documents;
pub mod gatling;
pub mod jmeter_labels;
pub mod jmeter_xml;
pub mod logs;
pub mod objects;
pub mod quoted_lines;
pub mod request_rows;
pub mod rows;
pub mod table;
pub mod target;
pub mod wrappers;
