//! What is read for keys and certificates: an `Authorization` header, a key's name, hash and scope, and files in PEM.

use super::piece;
use cluster::SecretHash;
use cluster::environment::{SystemClock, WallClock};
use cluster::tls::{Algorithm, Authority, Pem, Purpose, Tls};
use hourmark_auth::{Scope, check_name};
use hourmark_server::access::presented_secret;
use std::sync::LazyLock;
use std::time::Duration;

/// Good files, for inputs to damage. They are made here, so that the corpus has no private key.
static GOOD: LazyLock<[String; 3]> = LazyLock::new(|| {
    let valid = Duration::ZERO..Duration::from_secs(1 << 32);
    let (authority, ca) = Authority::create(Algorithm::Ed25519, valid.clone()).expect("the system has entropy");
    let own = authority.for_node("node", &["10.0.0.1".to_owned()], valid).expect("the names are good");
    [own.certificate, own.key.reveal().to_owned(), ca.certificate]
});

/// The first two bytes of `damage` say where the rest replaces as many bytes.
fn damaged(good: &str, damage: &[u8]) -> Vec<u8> {
    let mut file = good.as_bytes().to_vec();
    if let Some((place, new)) = damage.split_first_chunk::<2>() {
        let start = usize::from(u16::from_le_bytes(*place)) % file.len();
        file.splice(start..file.len().min(start + new.len()), new.iter().copied());
    }
    file
}

pub fn check(bytes: &[u8]) {
    let mut rest = bytes;
    let mut next = || piece(&mut rest).unwrap_or_default();
    let header = next();
    assert!(presented_secret(header).is_none_or(|secret| secret.len() < header.len()));
    let text = String::from_utf8_lossy(next()).into_owned();
    if let Some(hash) = SecretHash::parse(&text) {
        assert_eq!(hash.to_string(), text.to_ascii_lowercase());
    }
    assert!(check_name(&text).is_err() || !text.contains(['/', '%', '?', ' ', '(']), "a name goes into paths as it is");
    let patterns: Vec<String> = text.split(',').map(str::to_owned).collect();
    if let Ok(scope) = Scope::parse(&patterns) {
        assert_eq!(Scope::parse(&scope.texts()).as_ref(), Ok(&scope));
        assert!(patterns.iter().all(|pattern| scope.has(pattern.trim_end_matches('*'))));
    }
    let [certificate, key, authority] = GOOD.each_ref().map(|good| damaged(good, next()));
    let pem = Pem { certificate, key, authority: Some(authority) };
    if let Ok(tls) = Tls::new(Purpose::Nodes, &pem, &WallClock::new(SystemClock)) {
        assert!(tls.certificate().name.is_some());
    }
}
