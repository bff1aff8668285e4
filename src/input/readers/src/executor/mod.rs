//! Reads the lines of every text format quickly, by remembering what the [reference reader](crate::reference) made of similar lines.
//!
//! Few lines of a log differ in more than their time, their response time, their IDs and fields that nobody reads:
//!
//! ```text
//! {"time":"…T10:00:07Z","service":"shop","path":"/cart/71?x=1","status":200,"ms":3.5,"bytes":"9210"}
//!          └─ parsed ─┘           └──── key: shop, /cart/#, 200 ──────────┘     parsed       skipped
//! ```
//!
//! | step | module |
//! |---|---|
//! | the layout is compiled into a flat plan | `plan` |
//! | a splitter validates a line and finds its fields | `objects`, `rows`, `logs`, `words` |
//! | the time and the response time are parsed | `values` |
//! | the other used fields become a key, without the IDs and the query of the path | `key` |
//! | the trace ID and the message of a failure are located, but are not part of the key | `annotations` |
//! | one lookup gives the app, the route, the outcome and the weight, and a second one the labels | `cache`, `index` |
//! | in a large cache, the lookups of many lines are done together | `deferred` |
//!
//! A line that fails a step goes to the reference reader, and fills the cache. So the rules of formats and tools exist only in the
//! reference reader, and the result never depends on what the cache holds. `tests/executor` checks that.

mod annotations;
mod cache;
mod deferred;
mod index;
mod key;
mod logs;
mod lookalikes;
mod objects;
mod output;
mod plan;
mod pool;
mod program;
mod rows;
mod runner;
mod values;
mod words;

pub use cache::{Entries, Series};
pub use output::{Hit, Output};
pub use pool::Pool;
pub use runner::Executor;
