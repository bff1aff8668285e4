//! A CA that makes certificates for nodes and clients, by rcgen.

use super::error::Error;
use cluster_base::{Secret, SecretHash};
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, SignatureAlgorithm,
};
use std::ops::Range;
use std::time::Duration;

/// The signature algorithm of the keys.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Algorithm {
    /// The algorithm that browsers accept.
    EcdsaP256,
    /// All Ed25519 signatures have the same length, so that a simulated run can be repeated.
    Ed25519,
}

/// A certificate and its private key, in PEM.
#[derive(Debug, Clone)]
pub struct Issued {
    /// The certificate.
    pub certificate: String,
    /// Its private key.
    pub key: Secret,
}

/// Signs certificates. Times are since 1970.
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    /// Makes a new CA, and returns its own certificate as well.
    pub fn create(algorithm: Algorithm, valid: Range<Duration>) -> Result<(Authority, Issued), Error> {
        let key = generate(match algorithm {
            Algorithm::EcdsaP256 => &rcgen::PKCS_ECDSA_P256_SHA256,
            Algorithm::Ed25519 => &rcgen::PKCS_ED25519,
        })?;
        let parameters = during(own_parameters(&key), valid);
        let certificate = parameters.self_signed(&key).map_err(unmade)?.pem();
        let own = Issued { certificate, key: Secret::new(key.serialize_pem()) };
        Ok((Authority { issuer: Issuer::new(parameters, key) }, own))
    }

    /// Loads a CA from a key that [`Authority::create`] has made. The CA's name is derived from the key.
    pub fn with_key(pem: &str) -> Result<Authority, Error> {
        let key = KeyPair::from_pem(pem)
            .map_err(|_| Error::Key("the file contains no private key in PEM format".to_owned()))?;
        Ok(Authority { issuer: Issuer::new(own_parameters(&key), key) })
    }

    /// A certificate for both ports of a node, which is reached by its name and by these host names and IP addresses.
    pub fn for_node(&self, name: &str, hosts: &[String], valid: Range<Duration>) -> Result<Issued, Error> {
        let hosts = hosts.iter().map(String::as_str).filter(|host| *host != name);
        let names: Vec<String> = [name].into_iter().chain(hosts).map(str::to_owned).collect();
        let usages = vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
        self.issue(name, names, usages, valid)
    }

    /// Issues a certificate for a client. The certificate has no DNS name, so it cannot be used to act as a node.
    pub fn for_client(&self, name: &str, valid: Range<Duration>) -> Result<Issued, Error> {
        self.issue(name, Vec::new(), vec![ExtendedKeyUsagePurpose::ClientAuth], valid)
    }

    fn issue(
        &self,
        subject: &str,
        names: Vec<String>,
        usages: Vec<ExtendedKeyUsagePurpose>,
        valid: Range<Duration>,
    ) -> Result<Issued, Error> {
        let key = generate(self.issuer.key().algorithm())?;
        let mut parameters = during(named(CertificateParams::new(names).map_err(unmade)?, subject, &key), valid);
        parameters.is_ca = IsCa::ExplicitNoCa;
        parameters.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        parameters.extended_key_usages = usages;
        parameters.use_authority_key_identifier_extension = true;
        let certificate = parameters.signed_by(&key, &self.issuer).map_err(unmade)?.pem();
        Ok(Issued { certificate, key: Secret::new(key.serialize_pem()) })
    }
}

fn own_parameters(key: &KeyPair) -> CertificateParams {
    let name = format!("Hourmark CA {}", SecretHash::of(key.public_key_raw()).short());
    let mut parameters = named(CertificateParams::default(), &name, key);
    parameters.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    parameters.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    parameters
}

fn named(mut parameters: CertificateParams, name: &str, key: &KeyPair) -> CertificateParams {
    parameters.distinguished_name = DistinguishedName::new();
    parameters.distinguished_name.push(DnType::CommonName, name);
    // The first byte keeps the serial number positive, and its length constant.
    let serial = [&[1], &SecretHash::of(key.public_key_raw()).bytes()[..15]].concat();
    parameters.serial_number = Some(serial.into());
    parameters
}

fn during(mut parameters: CertificateParams, valid: Range<Duration>) -> CertificateParams {
    let time = |since: Duration| rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(since.as_secs());
    (parameters.not_before, parameters.not_after) = (time(valid.start), time(valid.end));
    parameters
}

fn generate(algorithm: &'static SignatureAlgorithm) -> Result<KeyPair, Error> {
    KeyPair::generate_for(algorithm).map_err(|error| Error::Key(error.to_string()))
}

fn unmade(error: rcgen::Error) -> Error {
    Error::Certificate(error.to_string())
}
