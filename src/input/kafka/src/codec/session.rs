//! The messages at the start of a connection: version negotiation and SASL.

use super::error_code::ErrorCode;
use super::wire::{Malformed, Message, Request, Wire};
use bytes::Bytes;
use std::fmt;
use std::ops::RangeInclusive;

/// Lists the APIs of a broker.
///
/// Versions 3 and 4 can only be read: their fields describe the client's software, and are ignored. Every broker accepts version 0.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ApiVersionsRequest {}

impl Request for ApiVersionsRequest {
    const KEY: i16 = 18;
    const VERSIONS: RangeInclusive<i16> = 0..=4;
    type Response = ApiVersionsResponse;
}

impl Message for ApiVersionsRequest {
    fn fields(&mut self, _: &mut Wire) -> Result<(), Malformed> {
        Ok(())
    }
}

/// The response to an [`ApiVersionsRequest`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ApiVersionsResponse {
    /// The outcome.
    pub error: ErrorCode,
    /// The broker's APIs. From version 3 on, at most 126 are written.
    pub apis: Vec<ApiRange>,
}

impl ApiVersionsResponse {
    /// Returns the highest version of a request that both the broker and this codec support.
    pub fn version_of<R: Request>(&self) -> Option<i16> {
        let api = self.apis.iter().find(|api| api.key == R::KEY)?;
        Some(api.max.min(*R::VERSIONS.end())).filter(|version| *version >= api.min.max(*R::VERSIONS.start()))
    }
}

impl Message for ApiVersionsResponse {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.field(&mut self.error)?;
        if wire.version < 3 {
            wire.field(&mut self.apis)?;
        } else {
            // A compact array starts with its length plus one as a varint, which is one byte here.
            let mut length = i8::try_from(self.apis.len() + 1).unwrap_or(i8::MAX);
            wire.field(&mut length)?;
            let count = usize::try_from(length.saturating_sub(1)).map_err(|_| Malformed("it lists too many APIs"))?;
            self.apis.resize_with(count, ApiRange::default);
            self.apis.iter_mut().try_for_each(|api| api.fields(wire))?;
        }
        wire.unused(1, 0_i32)?; // throttle_time_ms
        wire.unused(3, 0_i8) // tagged fields
    }
}

/// The versions that a broker supports of one API.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ApiRange {
    /// See [`Request::KEY`].
    pub key: i16,
    /// The lowest version.
    pub min: i16,
    /// The highest version.
    pub max: i16,
}

impl Message for ApiRange {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.field(&mut self.key)?;
        wire.field(&mut self.min)?;
        wire.field(&mut self.max)?;
        wire.unused(3, 0_i8) // tagged fields
    }
}

impl ApiRange {
    /// Returns the versions that this codec supports.
    pub fn of<R: Request>() -> ApiRange {
        ApiRange { key: R::KEY, min: *R::VERSIONS.start(), max: *R::VERSIONS.end() }
    }
}

/// Selects a SASL mechanism. After version 0, tokens are sent as bare frames instead of [`SaslAuthenticateRequest`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SaslHandshakeRequest {
    /// The mechanism's name, such as `PLAIN`.
    pub mechanism: String,
}

impl Request for SaslHandshakeRequest {
    const KEY: i16 = 17;
    const VERSIONS: RangeInclusive<i16> = 0..=1;
    type Response = SaslHandshakeResponse;
}

impl Message for SaslHandshakeRequest {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.field(&mut self.mechanism)
    }
}

/// The response to a [`SaslHandshakeRequest`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SaslHandshakeResponse {
    /// The outcome.
    pub error: ErrorCode,
    /// The mechanisms that the broker supports.
    pub mechanisms: Vec<String>,
}

impl Message for SaslHandshakeResponse {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.field(&mut self.error)?;
        wire.field(&mut self.mechanisms)
    }
}

/// One step of a SASL mechanism.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct SaslAuthenticateRequest {
    /// The client's message. It may contain a password, so `Debug` leaves it out.
    pub token: Bytes,
}

impl fmt::Debug for SaslAuthenticateRequest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SaslAuthenticateRequest").finish_non_exhaustive()
    }
}

impl Request for SaslAuthenticateRequest {
    const KEY: i16 = 36;
    const VERSIONS: RangeInclusive<i16> = 0..=1;
    type Response = SaslAuthenticateResponse;
}

impl Message for SaslAuthenticateRequest {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.field(&mut self.token)
    }
}

/// The response to a [`SaslAuthenticateRequest`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SaslAuthenticateResponse {
    /// The outcome.
    pub error: ErrorCode,
    /// The reason for the error.
    pub message: Option<String>,
    /// The broker's message.
    pub token: Bytes,
    /// How long the authentication is valid; 0 for no limit.
    pub session_lifetime_ms: i64,
}

impl Message for SaslAuthenticateResponse {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.field(&mut self.error)?;
        wire.field(&mut self.message)?;
        wire.field(&mut self.token)?;
        wire.since(1, &mut self.session_lifetime_ms)
    }
}
