//! Sends a node's requests to URLs that an admin has configured, such as those of receivers and of sources.
//!
//! The [`Client`] connects only to addresses that [`address`] allows, so that no URL leads to the credentials of the node's machine.

pub mod address;
mod client;

pub use client::{CONNECT_TIMEOUT, Client, Request, Unread, explain_tls};
