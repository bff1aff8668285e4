//! The dashboard at `/`: one page that holds all its styles and scripts and no data, and asks the HTTP API as any client does.
//!
//! Its sources are in `page/`; start with `main.js`. `tests/clients/dashboard.py` checks their types and clicks through the page.

mod document;
mod routes;

pub use document::report_page;
pub(crate) use routes::ROUTES;
pub use routes::{endpoints, page};
