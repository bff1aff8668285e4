//! Secrets that are shown once and stored as hashes: keys and join tokens.

use crate::environment::Entropy;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use std::fmt;

/// A text that must not be logged. The type has no `Display`, and its `Debug` hides the text.
#[derive(Clone, PartialEq, Eq)]
pub struct Secret(String);

impl Secret {
    /// Keeps a text secret.
    pub fn new(text: impl Into<String>) -> Secret {
        Secret(text.into())
    }

    /// Generates a secret of 256 random bits. The prefix tells people and scanners what kind of secret the text is.
    pub fn draw(prefix: &str, entropy: &dyn Entropy) -> Secret {
        let bytes = [entropy.next_u128().to_le_bytes(), entropy.next_u128().to_le_bytes()].concat();
        Secret(format!("{prefix}{}", URL_SAFE_NO_PAD.encode(bytes)))
    }

    /// The text, to be sent or shown to its owner.
    pub fn reveal(&self) -> &str {
        &self.0
    }

    /// Returns the hash, which is stored instead of the secret.
    pub fn hash(&self) -> SecretHash {
        SecretHash::of(self.0.as_bytes())
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("***")
    }
}

/// The SHA-256 of a secret.
///
/// Secrets are random, so a slow hash would only give attackers a way to use up a node's CPU. Hashes need not be compared in constant time
/// either, because knowing a hash does not help to find its secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct SecretHash([u8; 32]);

impl SecretHash {
    /// Hashes what somebody presents.
    pub fn of(secret: &[u8]) -> SecretHash {
        SecretHash(digest(&SHA256, secret).as_ref().try_into().expect("SHA-256 has 32 bytes"))
    }

    /// Reads 64 hexadecimal digits.
    pub fn parse(text: &str) -> Option<SecretHash> {
        let digits: Vec<u32> = text.chars().map(|digit| digit.to_digit(16)).collect::<Option<_>>()?;
        let (pairs, []) = digits.as_chunks::<2>() else { return None };
        let bytes: Vec<u8> = pairs.iter().map(|[high, low]| (high * 16 + low) as u8).collect();
        bytes.try_into().ok().map(SecretHash)
    }

    /// Eight digits by which people tell secrets apart.
    pub fn short(&self) -> String {
        self.to_string()[..8].to_owned()
    }

    /// Returns the bytes of the hash.
    pub fn bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl fmt::Display for SecretHash {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::environment::SystemEntropy;

    #[test]
    fn a_hash_is_what_sha256sum_prints() {
        let printed = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad";
        assert_eq!(Secret::new("abc").hash().to_string(), printed);
        assert_eq!(SecretHash::parse(printed), Some(SecretHash::of(b"abc")));
        for wrong in [&printed[1..], &printed[2..], &printed.replace('b', "g"), ""] {
            assert_eq!(SecretHash::parse(wrong), None, "{wrong}");
        }
    }

    #[test]
    fn secrets_differ_and_are_not_printed() {
        let (one, other) = (Secret::draw("x_", &SystemEntropy), Secret::draw("x_", &SystemEntropy));
        assert_ne!(one, other);
        assert_eq!((one.reveal().len(), format!("{:?}", Some(&one))), (45, "Some(***)".to_owned()));
    }
}
