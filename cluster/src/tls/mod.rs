//! TLS, by rustls: a port's certificate, which can be replaced while it is in use, and a CA that makes certificates.
//!
//! Certificates are checked against the node's [`WallClock`](cluster_base::environment::WallClock). The random numbers of a handshake are
//! the only input that does not come from the environment.

mod authority;
mod certificate;
mod configuration;
mod credentials;
mod error;
#[cfg(test)]
mod tests;

pub use authority::{Algorithm, Authority, Issued};
pub use certificate::Certificate;
pub use configuration::{Pem, Purpose, provider};
pub(crate) use credentials::HANDSHAKE;
pub use credentials::Tls;
pub use error::Error;
