//! The state of one connection, and the responses to all requests that need no waiting.

use super::context::{Context, Pass, Peer, Refusal};
use super::metadata;
use super::runs::Runs;
use super::unsupported::{self, NO_CONSUMERS, NO_TRANSACTIONS};
use crate::codec::{
    ApiRange, ApiVersionsRequest, ApiVersionsResponse, ErrorCode, FetchRequest, FindCoordinatorRequest, Header,
    InitProducerIdRequest, InitProducerIdResponse, ListOffsetsRequest, Malformed, MetadataRequest, ProduceRequest,
    Request, SaslAuthenticateRequest, SaslAuthenticateResponse, SaslHandshakeRequest, SaslHandshakeResponse,
    decode_request, encode_response,
};
use bytes::Bytes;
use cluster_base::SecretHash;
use std::sync::Arc;

const MECHANISM: &str = "PLAIN";

/// What a client has told about itself.
pub(super) struct Session {
    pub(super) context: Arc<Context>,
    pub(super) peer: Arc<Peer>,
    pub(super) runs: Runs,
    secret: Option<SecretHash>,
    sasl: Sasl,
}

/// How far SASL has come.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Sasl {
    Idle,
    ExpectsRequest,
    /// After version 0 of the handshake, the token is a frame without a header.
    ExpectsBareToken,
    /// The connection must be closed after the response.
    Failed,
}

impl Session {
    pub(super) fn new(context: Arc<Context>, peer: Peer) -> Session {
        Session { context, peer: Arc::new(peer), runs: Runs::default(), secret: None, sasl: Sasl::Idle }
    }

    pub(super) fn sasl(&self) -> Sasl {
        self.sasl
    }

    /// Checks the key again, because it may have expired or been removed since the last request.
    pub(super) fn admit(&self) -> Result<Pass, Refusal> {
        self.context.gate.admit_producer(self.secret, &self.peer)
    }

    pub(super) fn may_write(&self) -> bool {
        self.context.gate.knows_producer(self.secret, &self.peer)
    }

    pub(super) fn warn(&self, reason: &str) {
        self.context.warnings.warn(&self.peer.address, reason);
    }

    /// Reports why the client may not write.
    pub(super) fn report_denial(&self, reason: &str) {
        self.warn(reason);
        self.context.rejected_writes.report("kafka_denied", reason, &self.peer.address);
    }

    /// Returns the frame that responds to any request but `Produce`.
    pub(super) fn respond(&mut self, header: &Header, body: Bytes) -> Result<Vec<u8>, Malformed> {
        Ok(match header.key {
            ApiVersionsRequest::KEY => api_versions(header),
            SaslHandshakeRequest::KEY => {
                encode_response(header, self.handshake(&decode_request(header, body)?, header.version))
            }
            SaslAuthenticateRequest::KEY => encode_response(header, self.authenticate(&decode_request(header, body)?)),
            MetadataRequest::KEY => {
                let request = decode_request(header, body)?;
                let client_id = header.client_id.as_deref().unwrap_or_default();
                let response = match self.denial() {
                    None => metadata::describe(&self.context, request, &self.peer, client_id),
                    Some(_) => metadata::deny(&self.context, request),
                };
                encode_response(header, response)
            }
            InitProducerIdRequest::KEY => encode_response(header, self.new_producer(&decode_request(header, body)?)),
            FindCoordinatorRequest::KEY => {
                let (response, reason) = unsupported::find_coordinator(&decode_request(header, body)?);
                self.count_unsupported(reason);
                encode_response(header, response)
            }
            ListOffsetsRequest::KEY => {
                self.count_unsupported(NO_CONSUMERS);
                encode_response(header, unsupported::list_offsets(decode_request(header, body)?))
            }
            FetchRequest::KEY => {
                self.count_unsupported(NO_CONSUMERS);
                encode_response(header, unsupported::fetch(decode_request(header, body)?))
            }
            _ => return Err(Malformed("the API is not supported: Hourmark accepts only producers")),
        })
    }

    /// Checks a token of SASL PLAIN (RFC 4616), and returns why it is rejected. As with HTTP's Basic authentication, the password is the
    /// API key and the user name is ignored.
    pub(super) fn check_token(&mut self, token: &[u8]) -> Option<String> {
        self.secret = token.splitn(3, |byte| *byte == 0).nth(2).map(SecretHash::of);
        let denial = self.denial();
        self.sasl = if denial.is_some() { Sasl::Failed } else { Sasl::Idle };
        denial
    }

    /// Returns why the client may not write, and logs it.
    fn denial(&self) -> Option<String> {
        let Err(Refusal::Denied(reason)) = self.admit() else { return None };
        self.report_denial(&reason);
        Some(reason)
    }

    fn handshake(&mut self, request: &SaslHandshakeRequest, version: i16) -> SaslHandshakeResponse {
        let (error, sasl) = match version {
            _ if request.mechanism != MECHANISM => (ErrorCode::UNSUPPORTED_SASL_MECHANISM, Sasl::Failed),
            0 => (ErrorCode::NONE, Sasl::ExpectsBareToken),
            _ => (ErrorCode::NONE, Sasl::ExpectsRequest),
        };
        self.sasl = sasl;
        SaslHandshakeResponse { error, mechanisms: vec![MECHANISM.to_owned()] }
    }

    fn authenticate(&mut self, request: &SaslAuthenticateRequest) -> SaslAuthenticateResponse {
        if self.sasl != Sasl::ExpectsRequest {
            self.sasl = Sasl::Failed;
            return SaslAuthenticateResponse { error: ErrorCode::ILLEGAL_SASL_STATE, ..Default::default() };
        }
        let message = self.check_token(&request.token);
        let error = if message.is_some() { ErrorCode::SASL_AUTHENTICATION_FAILED } else { ErrorCode::NONE };
        SaslAuthenticateResponse { error, message, ..Default::default() }
    }

    fn new_producer(&self, request: &InitProducerIdRequest) -> InitProducerIdResponse {
        let error = if request.transactional_id.as_ref().is_some_and(|id| !id.is_empty()) {
            self.count_unsupported(NO_TRANSACTIONS);
            ErrorCode::TRANSACTIONAL_ID_AUTHORIZATION_FAILED
        } else if self.denial().is_some() {
            ErrorCode::CLUSTER_AUTHORIZATION_FAILED
        } else {
            let producer_id = (self.context.environment.entropy.next_u64() >> 1).cast_signed();
            return InitProducerIdResponse { error: ErrorCode::NONE, producer_id };
        };
        InitProducerIdResponse { error, producer_id: -1 }
    }

    fn count_unsupported(&self, reason: &str) {
        self.context.metrics.requests_unsupported.inc();
        self.warn(reason);
    }
}

/// A client that asks with a newer version gets the list in the layout of version 0, and then asks again.
fn api_versions(header: &Header) -> Vec<u8> {
    let apis = vec![
        ApiRange::of::<ProduceRequest>(),
        ApiRange::of::<FetchRequest>(),
        ApiRange::of::<ListOffsetsRequest>(),
        // Later versions have topic IDs and leader epochs, which the port lacks.
        ApiRange { max: 8, ..ApiRange::of::<MetadataRequest>() },
        ApiRange::of::<FindCoordinatorRequest>(),
        ApiRange::of::<SaslHandshakeRequest>(),
        ApiRange::of::<ApiVersionsRequest>(),
        ApiRange::of::<InitProducerIdRequest>(),
        ApiRange::of::<SaslAuthenticateRequest>(),
    ];
    if ApiVersionsRequest::VERSIONS.contains(&header.version) {
        return encode_response(header, ApiVersionsResponse { error: ErrorCode::NONE, apis });
    }
    let oldest = Header { version: 0, ..header.clone() };
    encode_response(&oldest, ApiVersionsResponse { error: ErrorCode::UNSUPPORTED_VERSION, apis })
}
