//! Files as operators mix them up, and handshakes.

use super::*;
use cluster_base::environment::{Clock, WallClock};
use std::io;
use std::ops::Range;
use std::time::Duration;

const NOW: Duration = Duration::from_secs(1_800_000_000);
const DAY: Duration = Duration::from_secs(86_400);

struct Now;

impl Clock for Now {
    fn since_epoch(&self) -> Duration {
        NOW
    }
}

fn today() -> Range<Duration> {
    NOW - DAY..NOW + DAY
}

fn pem(own: &Issued, ca: &Issued) -> Pem {
    let (certificate, key) = (own.certificate.clone().into(), own.key.reveal().into());
    Pem { certificate, key, authority: Some(ca.certificate.clone().into()) }
}

fn node(pem: &Pem) -> Result<Tls, Error> {
    Tls::new(Purpose::Nodes, pem, &WallClock::new(Now))
}

/// What the caller has seen of the other's name.
async fn call(caller: &Tls, other: &Tls) -> io::Result<String> {
    let (near, far) = tokio::io::duplex(16 * 1024);
    let (connected, _) = tokio::join!(caller.connect(Box::new(near)), other.accept(Box::new(far)));
    Ok(connected?.1.unwrap().name.unwrap())
}

#[test]
fn files_that_do_not_belong_together_are_named() {
    let (authority, ca) = Authority::create(Algorithm::EcdsaP256, today()).unwrap();
    let (_, other_ca) = Authority::create(Algorithm::EcdsaP256, today()).unwrap();
    let (one, two) =
        (authority.for_node("one", &[], today()).unwrap(), authority.for_node("two", &[], today()).unwrap());
    let good = pem(&one, &ca);
    let refusal = |pem: Pem| format!("{:?}", node(&pem).unwrap_err());
    assert!(refusal(pem(&one, &other_ca)).starts_with("Certificate(\"the certificate is not signed by the CA"));
    assert!(refusal(Pem { key: two.key.reveal().into(), ..good.clone() }).starts_with("Key(\"the key does not match"));
    assert!(
        refusal(Pem { key: good.certificate.clone(), ..good.clone() })
            .starts_with("Key(\"the file contains no private key")
    );
    assert!(
        refusal(Pem { certificate: good.key.clone(), ..good.clone() }).contains("the file contains no certificate")
    );
    assert!(refusal(Pem { certificate: good.certificate[..200].to_vec(), ..good.clone() }).contains("truncated"));
    assert!(refusal(Pem { authority: Some(Vec::new()), ..good.clone() }).starts_with("Authority"));
    assert!(refusal(pem(&authority.for_client("one", today()).unwrap(), &ca)).contains("no DNS name"));
}

#[test]
fn files_may_be_saved_as_windows_does() {
    let (authority, ca) = Authority::create(Algorithm::EcdsaP256, today()).unwrap();
    let own = authority.for_node("One", &["10.0.0.1".into(), "one.example".into()], today()).unwrap();
    let saved = |text: &str| format!("\u{feff}{}", text.replace('\n', "\r\n")).into_bytes();
    let (certificate, key) = (saved(&own.certificate), saved(own.key.reveal()));
    let tls = node(&Pem { certificate, key, authority: Some(saved(&ca.certificate)) }).unwrap();
    assert_eq!(tls.certificate(), Certificate { name: Some("one".into()), expires: NOW + DAY });
}

#[test]
fn lifetimes_are_read_for_the_own_certificate_and_the_newest_ca() {
    let (authority, old_ca) = Authority::create(Algorithm::EcdsaP256, today()).unwrap();
    let since_1970 = Duration::ZERO..NOW + 9 * DAY;
    let (_, new_ca) = Authority::create(Algorithm::EcdsaP256, since_1970.clone()).unwrap();
    let files = pem(&authority.for_node("one", &[], NOW - 2 * DAY..NOW + DAY).unwrap(), &old_ca);
    let tls = node(&files).unwrap();
    assert_eq!(tls.lifetime(), 3 * DAY);
    assert_eq!(tls.authority_validities(), [today()]);

    let both = format!("{}{}", new_ca.certificate, old_ca.certificate);
    tls.replace(&Pem { authority: Some(both.into_bytes()), ..files }).unwrap();
    assert_eq!(tls.authority_validities(), [since_1970]);
    assert_eq!(tls.authority_expires(), Some(NOW + 9 * DAY));
}

#[tokio::test]
async fn an_expired_certificate_is_refused_until_it_is_replaced() {
    let (authority, ca) = Authority::create(Algorithm::Ed25519, today()).unwrap();
    let caller = node(&pem(&authority.for_node("one", &[], today()).unwrap(), &ca)).unwrap();
    let other = node(&pem(&authority.for_node("two", &[], NOW - 2 * DAY..NOW - DAY).unwrap(), &ca)).unwrap();
    assert_eq!(call(&caller, &other).await.unwrap_err().to_string(), "the peer's certificate has expired");
    let again = Authority::with_key(ca.key.reveal()).unwrap();
    let renewed = pem(&again.for_node("two", &[], today()).unwrap(), &ca);
    other.replace(&renewed).unwrap();
    other.replace(&Pem { key: Vec::new(), ..renewed }).unwrap_err();
    other.replace(&pem(&again.for_node("three", &["two".into()], today()).unwrap(), &ca)).unwrap_err();
    assert_eq!(call(&caller, &other).await.unwrap(), "two");
}
