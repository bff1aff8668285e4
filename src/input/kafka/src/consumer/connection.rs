//! A connection to one broker: TLS, API versions, the SASL login, and one request at a time.
//!
//! Errors are messages for an operator. They never contain credentials, or a broker's own text, which may repeat the user name.

use super::scram::Scram;
use crate::codec::{
    ApiVersionsRequest, ApiVersionsResponse, ErrorCode, Request, SaslAuthenticateRequest, SaslHandshakeRequest,
    decode_response, encode_request, read_frame,
};
use bytes::Bytes;
use cluster_base::environment::{Environment, Stream};
use cluster_base::tls_client::TlsClient;
use hourmark_model::format::source_fields::{Credentials, Secret};
use hourmark_model::format::{Brokers, Sasl, SaslMechanism};
use std::time::Duration;
use tokio::io::AsyncWriteExt as _;
use tokio::time::{Instant, timeout};

const CLIENT_ID: &str = "hourmark";
/// For the connection, the TLS handshake and the login together.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// The default of Kafka's own clients.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// A fetch returns its first batch even if that exceeds the requested size. Brokers accept batches of 1 MB by default.
const RESPONSE_BYTES_MAX: usize = 64 << 20;

const CERTIFICATE_ADVICE: &str =
    "if the broker requires a client certificate, pass one that it trusts with --kafka-cert";

/// Opens connections to the brokers of one cluster.
pub struct Connector {
    environment: Environment,
    tls: Option<TlsClient>,
    sasl: Option<Sasl>,
}

/// After an error, it must not be used again.
pub struct Connection {
    address: String,
    stream: Box<dyn Stream>,
    versions: ApiVersionsResponse,
    correlation_id: i32,
    /// Shortly before the login expires, if it does (KIP-368).
    renew_at: Option<Instant>,
}

impl Connector {
    pub async fn new(
        environment: &Environment,
        brokers: &Brokers,
        credentials: &Credentials,
    ) -> Result<Connector, String> {
        let mut tls = None;
        if brokers.tls {
            let ca = brokers.ca.clone();
            let loaded = environment.tasks.blocking(move || TlsClient::load(ca.as_deref())).await;
            let missing = "no CA certificate was found for the brokers; pass one in PEM format with --kafka-ca";
            let mut client = loaded.ok_or(missing)?;
            let Credentials { client_certificate, client_key, .. } = credentials;
            if let Some(chain) = client_certificate {
                let with_certificate = client.with_certificate(chain, client_key.as_ref().map_or("", Secret::reveal));
                client = with_certificate.map_err(|why| {
                    format!("{why}; run `hourmark source add` with --kafka-cert and --kafka-cert-key")
                })?;
            }
            tls = Some(client);
        }
        Ok(Connector { environment: environment.clone(), tls, sasl: brokers.sasl.clone() })
    }

    pub async fn connect(&self, address: &str) -> Result<Connection, String> {
        let connected = timeout(CONNECT_TIMEOUT, self.connect_and_log_in(address)).await;
        connected.unwrap_or_else(|_| Err(format!("cannot connect to broker {address}: timed out")))
    }

    /// Replaces a connection whose login is about to expire, because the broker would close it.
    pub async fn renew(&self, connection: &mut Connection) -> Result<(), String> {
        if connection.renew_at.is_some_and(|at| at <= Instant::now()) {
            *connection = self.connect(&connection.address).await?;
        }
        Ok(())
    }

    /// Asks the broker of a failed connection for its mechanisms, which it names in response to any handshake.
    pub async fn login_advice(&self, failed: Connection) -> String {
        let mechanisms = async {
            let request = SaslHandshakeRequest { mechanism: SaslMechanism::Plain.name().to_owned() };
            Some(self.connect(&failed.address).await.ok()?.call(request).await.ok()?.mechanisms)
        };
        advise(&mechanisms.await.unwrap_or_default())
            .unwrap_or_else(|| "if the broker requires a login, add --sasl".to_owned())
    }

    async fn connect_and_log_in(&self, address: &str) -> Result<Connection, String> {
        let stream = self.environment.network.connect(address).await;
        let mut stream = stream.map_err(|error| format!("cannot connect to broker {address}: {error}"))?;
        if let Some(tls) = &self.tls {
            let host = address.rsplit_once(':').map_or(address, |(host, _)| host).trim_matches(['[', ']']);
            stream = tls.connect(host, stream).await.map_err(|error| {
                format!(
                    "TLS with broker {address} failed: {error}; check that the port uses TLS, and check --kafka-ca; \
                     the broker's certificate must be X.509 version 3, with {host} as a subject alternative name; {CERTIFICATE_ADVICE}"
                )
            })?;
        }
        let mut connection = Connection {
            address: address.to_owned(),
            stream,
            versions: ApiVersionsResponse::default(),
            correlation_id: 0,
            renew_at: None,
        };
        let versions = connection.exchange(ApiVersionsRequest {}, 0).await;
        // With TLS 1.3, a client learns only at its first read that its certificate was rejected.
        let advice =
            if self.tls.is_some() { CERTIFICATE_ADVICE } else { "if the broker requires TLS, add --kafka-tls" };
        connection.versions = versions.map_err(|error| format!("{error}; {advice}"))?;
        if let Some(sasl) = &self.sasl {
            self.log_in(&mut connection, sasl).await?;
        }
        Ok(connection)
    }

    async fn log_in(&self, connection: &mut Connection, sasl: &Sasl) -> Result<(), String> {
        let mechanism = sasl.mechanism.name();
        let handshake = connection.call(SaslHandshakeRequest { mechanism: mechanism.to_owned() }).await?;
        if handshake.error != ErrorCode::NONE {
            let address = &connection.address;
            let advice =
                advise(&handshake.mechanisms).unwrap_or_else(|| "this port offers no login, so omit --sasl".to_owned());
            return Err(format!("broker {address} does not accept SASL {mechanism}: {}; {advice}", handshake.error));
        }
        if sasl.mechanism == SaslMechanism::Plain {
            let token = format!("\0{}\0{}", sasl.username.reveal(), sasl.password.reveal());
            return connection.authenticate(token).await.map(drop);
        }
        let scram = Scram::new(sasl.clone(), format!("{:032x}", self.environment.entropy.next_u128()));
        let challenge = connection.authenticate(scram.first_message()).await?;
        let failed = |why: &str| format!("the {mechanism} login failed: {why}");
        let proof = self.environment.tasks.blocking(move || scram.prove(&challenge)).await.map_err(failed)?;
        let verifier = connection.authenticate(proof.message.clone()).await?;
        proof.verify(&verifier).map_err(failed)
    }
}

impl Connection {
    pub fn supports<R: Request>(&self) -> bool {
        self.versions.version_of::<R>().is_some()
    }

    /// Sends a request in the highest version that both sides support, and returns the response.
    pub async fn call<R: Request + Send>(&mut self, request: R) -> Result<R::Response, String> {
        let Some(version) = self.versions.version_of::<R>() else {
            let (address, key) = (&self.address, R::KEY);
            return Err(format!(
                "broker {address} supports no usable version of API {key}; Kafka 1.0 or later is required"
            ));
        };
        self.exchange(request, version).await
    }

    async fn exchange<R: Request + Send>(&mut self, request: R, version: i16) -> Result<R::Response, String> {
        self.correlation_id = self.correlation_id.wrapping_add(1);
        let frame = encode_request(request, version, self.correlation_id, CLIENT_ID);
        let stream = &mut self.stream;
        let exchanged = timeout(REQUEST_TIMEOUT, async move {
            stream.write_all(&frame).await?;
            stream.flush().await?;
            read_frame(stream, RESPONSE_BYTES_MAX).await
        });
        let address = &self.address;
        let frame = exchanged.await.map_err(|_| format!("broker {address} did not respond in time"))?;
        let frame = frame.map_err(|error| format!("the connection to broker {address} failed: {error}"))?;
        decode_response::<R>(frame, version, self.correlation_id)
            .map_err(|error| format!("broker {address} sent an invalid response: {error}"))
    }

    async fn authenticate(&mut self, token: String) -> Result<Bytes, String> {
        let response = self.call(SaslAuthenticateRequest { token: token.into() }).await?;
        if response.error != ErrorCode::NONE {
            let (address, error) = (&self.address, response.error);
            return Err(format!("broker {address} rejected the login: {error}; check the user name and the password"));
        }
        if let Ok(lifetime_ms @ 1..) = u64::try_from(response.session_lifetime_ms) {
            self.renew_at = Instant::now().checked_add(Duration::from_millis(lifetime_ms / 4 * 3));
        }
        Ok(response.token)
    }
}

/// Lists the mechanisms of a broker, and says which to use. `None` if it has none.
fn advise(mechanisms: &[String]) -> Option<String> {
    // RFC 4422 allows only such names, and no other text of a broker is shown.
    let is_name = |name: &&str| {
        name.len() <= 20 && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    let offered: Vec<&str> = mechanisms.iter().map(String::as_str).filter(is_name).take(16).collect();
    let supported =
        [SaslMechanism::ScramSha512, SaslMechanism::ScramSha256, SaslMechanism::Plain].map(SaslMechanism::name);
    let remedy = match supported.iter().find(|name| offered.contains(name)) {
        Some(name) => format!("so use --sasl {}", name.to_ascii_lowercase()),
        None => "which Hourmark does not support; use a port with SCRAM, PLAIN or client certificates".to_owned(),
    };
    (!offered.is_empty()).then(|| format!("the broker offers {}, {remedy}", offered.join(", ")))
}
