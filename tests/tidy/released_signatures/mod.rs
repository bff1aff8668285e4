//! The types of all functions, methods, constants and public fields of release 0.6.0. Compiling is the check: nothing here runs.
//!
//! - A plain function or method is assigned to a function pointer.
//! - An async or generic function is called by a function that has the released signature.
//! - A trait is implemented with only its required methods, so a new method without a default is an error too.
//! - The `#[doc(hidden)]` items that were added after `3dcaa15a` are internal, and are left out.
//!
//! Never change an entry to make these files compile: keep the released item, and add a new item beside it.

#![allow(dead_code, reason = "compiling is the check")]
#![allow(
    clippy::borrowed_box,
    clippy::extra_unused_lifetimes,
    clippy::manual_async_fn,
    clippy::needless_lifetimes,
    clippy::result_large_err,
    clippy::too_many_arguments,
    clippy::type_complexity,
    reason = "the signatures are written out as they were released"
)]

/// Takes each struct with the types of its public fields. Unlike a reference, a raw pointer is not converted through `Deref`.
macro_rules! fields {
    ($($owner:ty { $($field:tt: $type:ty),* $(,)? })*) => {$(
        const _: fn(&$owner) = |value| {
            $(let _: *const $type = &raw const value.$field;)*
        };
    )*};
}

/// Takes each enum variant that has fields, with the types of these fields.
macro_rules! variant_fields {
    ($($owner:ty => $variant:ident { $($field:tt: $type:ty),* $(,)? })*) => {$(
        const _: fn(&$owner) = |value| {
            type Released = $owner;
            $(if let Released::$variant { $field: field, .. } = value {
                let _: *const $type = field;
            })*
        };
    )*};
}

mod access;
mod admin;
mod aggregate;
mod client;
mod cluster_core;
mod cluster_environment;
mod cluster_log;
mod cluster_transport;
mod config;
mod domain;
mod format;
mod http;
mod ingest;
mod metrics;
mod node;
mod query;
mod readers;
mod rollup;

/// Stands for a program's own type that implements the released traits.
struct Implementor;
