//! The client's side of SCRAM (RFC 5802), without channel binding. Like Kafka, it does not normalize the password. Pure.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hourmark_model::format::{Sasl, SaslMechanism};
use ring::{digest, hmac, pbkdf2};
use std::num::NonZeroU32;
use std::ops::RangeInclusive;

/// Kafka allows 4,096 to 16,384. Fewer would make the password easy to guess from the proof, and many more would occupy a thread.
const ITERATIONS: RangeInclusive<u32> = 4096..=100_000;

const INVALID_CHALLENGE: &str = "the broker's challenge is invalid";

/// A login before the server's challenge.
pub struct Scram {
    sasl: Sasl,
    nonce: String,
}

/// The response to the challenge.
pub struct Proof {
    pub message: String,
    server_key: hmac::Key,
    transcript: String,
}

impl Scram {
    /// `nonce`: random, printable and without commas.
    pub fn new(sasl: Sasl, nonce: String) -> Scram {
        Scram { sasl, nonce }
    }

    pub fn first_message(&self) -> String {
        format!("n,,{}", self.name_and_nonce())
    }

    /// Responds to the server's first message. Takes milliseconds.
    pub fn prove(&self, challenge: &[u8]) -> Result<Proof, &'static str> {
        let challenge = str::from_utf8(challenge).map_err(|_| INVALID_CHALLENGE)?;
        let (nonce, salt, iterations) = self.parse(challenge).ok_or(INVALID_CHALLENGE)?;
        let (derivation, mac) = match self.sasl.mechanism {
            SaslMechanism::ScramSha512 => (pbkdf2::PBKDF2_HMAC_SHA512, hmac::HMAC_SHA512),
            _ => (pbkdf2::PBKDF2_HMAC_SHA256, hmac::HMAC_SHA256),
        };
        let mut salted = vec![0; mac.digest_algorithm().output_len()];
        pbkdf2::derive(derivation, iterations, &salt, self.sasl.password.reveal().as_bytes(), &mut salted);
        let salted = hmac::Key::new(mac, &salted);

        // `biws` is the header `n,,` in Base64.
        let without_proof = format!("c=biws,r={nonce}");
        let transcript = format!("{},{challenge},{without_proof}", self.name_and_nonce());
        let client_key = hmac::sign(&salted, b"Client Key");
        let stored_key = digest::digest(mac.digest_algorithm(), client_key.as_ref());
        let signature = hmac::sign(&hmac::Key::new(mac, stored_key.as_ref()), transcript.as_bytes());
        let proof: Vec<u8> = client_key.as_ref().iter().zip(signature.as_ref()).map(|(key, mask)| key ^ mask).collect();
        Ok(Proof {
            message: format!("{without_proof},p={}", STANDARD.encode(proof)),
            server_key: hmac::Key::new(mac, hmac::sign(&salted, b"Server Key").as_ref()),
            transcript,
        })
    }

    fn name_and_nonce(&self) -> String {
        let name = self.sasl.username.reveal().replace('=', "=3D").replace(',', "=2C");
        format!("n={name},r={}", self.nonce)
    }

    /// Returns the nonce, the salt and the iterations of a challenge.
    fn parse<'a>(&self, challenge: &'a str) -> Option<(&'a str, Vec<u8>, NonZeroU32)> {
        let mut attributes = challenge.split(',');
        let nonce = attributes.next()?.strip_prefix("r=").filter(|nonce| nonce.starts_with(&self.nonce))?;
        let salt = STANDARD.decode(attributes.next()?.strip_prefix("s=")?).ok()?;
        let iterations: NonZeroU32 = attributes.next()?.strip_prefix("i=")?.parse().ok()?;
        ITERATIONS.contains(&iterations.get()).then_some((nonce, salt, iterations))
    }
}

impl Proof {
    /// Checks the server's last message, which proves that it knows the password too.
    pub fn verify(&self, message: &[u8]) -> Result<(), &'static str> {
        let first = message.split(|byte| *byte == b',').next().unwrap_or_default();
        let signature = first.strip_prefix(b"v=").and_then(|text| STANDARD.decode(text).ok()).unwrap_or_default();
        hmac::verify(&self.server_key, self.transcript.as_bytes(), &signature)
            .map_err(|_| "the broker did not prove that it knows the password")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use cluster_base::Secret;

    // The exchange of RFC 7677, section 3.
    const NONCE: &str = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0";
    const SALT: &str = "W22ZaJ0SNY7soEsUEjb6gQ==";

    fn scram(mechanism: SaslMechanism, username: &str) -> Scram {
        let sasl = Sasl { mechanism, username: Secret::new(username), password: Secret::new("pencil") };
        Scram::new(sasl, NONCE[..20].to_owned())
    }

    #[test]
    fn both_sides_prove_that_they_know_the_password() {
        for (mechanism, client, server) in [
            (
                SaslMechanism::ScramSha256,
                "dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=",
                "6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=",
            ),
            (
                SaslMechanism::ScramSha512,
                "gMGXRcevScNtxZ6/8lQYpGtnsNAc3mGcmNomv+xnoOMw+3R2xNJdMNnzMlTN8PPC6wdp6dybEmDYXYTxwnYPJQ==",
                "ZQnYEgWQMFmmsM8aQMF0nDDCy/AgCzkwk8CmMZYcMg0vSVlKDanekLtifDSeVGT4+5ZxXnJq199RVG2rR7N7Zw==",
            ),
        ] {
            let proof = scram(mechanism, "user").prove(format!("r={NONCE},s={SALT},i=4096").as_bytes()).unwrap();
            assert_eq!(proof.message, format!("c=biws,r={NONCE},p={client}"));
            assert_eq!(proof.verify(format!("v={server}").as_bytes()), Ok(()));
            for wrong in [format!("v={client}"), "e=invalid-proof".to_owned(), String::new()] {
                assert!(proof.verify(wrong.as_bytes()).is_err(), "{wrong}");
            }
        }
    }

    #[test]
    fn names_are_escaped_and_unsafe_challenges_are_rejected() {
        let scram = scram(SaslMechanism::ScramSha256, "a=b,c");
        assert_eq!(scram.first_message(), "n,,n=a=3Db=2Cc,r=rOprNGfwEbeRWgbNEkqO");
        for (nonce, iterations) in [("other", 4096_u64), (NONCE, 1), (NONCE, 4_000_000_000)] {
            assert!(scram.prove(format!("r={nonce},s={SALT},i={iterations}").as_bytes()).is_err());
        }
    }
}
