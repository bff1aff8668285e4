//! Constants that the log enforces and the product's byte layouts depend on.

/// The largest payload of one append in bytes, whatever the configuration says.
pub const PAYLOAD_BYTES_MAX: usize = 13 * 1024 * 1024;

/// The feature level of keys, certificates of nodes, join tokens and the audit.
pub const PROTECTION_LEVEL: u16 = 3;
