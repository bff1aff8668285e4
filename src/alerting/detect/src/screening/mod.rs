//! Picks suspects from a few coarse periods. This is cheap and lenient.

pub(crate) mod all_apps;
pub(crate) mod all_routes;
pub(crate) mod baseline;
pub(crate) mod calls;
pub(crate) mod suspects;
