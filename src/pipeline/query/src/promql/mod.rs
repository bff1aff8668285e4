//! PromQL over the rollups. No I/O: `prometheus` in `hourmark-query-routes` does the reading.
//!
//! ```text
//!   text ──▶ syntax ──▶ lower ──▶ Plan ──▶ Columns ──▶ a Reading for each selector ──▶ evaluate ──▶ result
//! ```
//!
//! A sample is the statistic of the window that holds its moment, so a series is a staircase. A range ends at its evaluation time, so
//! it does not include a window that begins there. Steps that stand on the same stair in all
//! selectors are one *column*, which is computed once.
//!
//! The request metrics are different: they exist only inside `rate` and `increase`, and their ranges consist of complete minutes. See
//! `requests` and `minutes`, `ends` for the apps of sources, `breakdown` for the labels of events, and `zero` for shares that fall to 0.

mod aggregation;
mod apps;
mod breakdown;
mod catalog;
mod columns;
mod ends;
mod evaluate;
mod exposition;
mod label_names;
mod limits;
mod lower;
mod methods;
mod minutes;
mod operator;
mod plan;
mod reading;
mod regex_cost;
mod remainder;
mod requests;
mod response;
mod selector;
mod series;
mod syntax;
#[cfg(test)]
mod tests;
mod zero;

pub use apps::Apps;
pub use breakdown::LabelValues;
pub use catalog::{DISTRIBUTION, METRICS};
pub use columns::{Columns, Steps};
pub use ends::DataEnd;
pub use exposition::exposition;
pub use label_names::{exported_name, stored_name, unescaped_name};
pub use limits::{Budget, LISTED_MAX, PromqlError, SELECTORS_MAX, TIME_MS_MAX};
pub use methods::MethodCheck;
pub use minutes::Minutes;
pub use plan::Plan;
pub use reading::Reading;
pub use requests::{REQUEST_METRICS, Requests};
pub use response::{Shape, render};
pub use selector::Selector;
pub use series::{APP, Labels, OUTCOME, ROUTE, STATUS};
pub use syntax::check_regexes;
