//! Nodes with certificates, and those that lack the right one.

use super::*;
use crate::message;
use crate::tls::{Algorithm, Authority, Certificate, Pem, Purpose, Tls};
use std::sync::atomic::AtomicBool;

/// Every kind of request that there is or could be.
const KINDS: std::ops::RangeInclusive<u8> = 0..=u8::MAX;

/// Node 7 is the holder of a certificate for `n7`.
#[derive(Default)]
struct ByNumber {
    allows_plain: AtomicBool,
}

impl Roster for ByNumber {
    fn allows_plain(&self) -> bool {
        self.allows_plain.load(Ordering::Relaxed)
    }

    fn may_speak_as(&self, identity: Identity, certificate: &Certificate) -> bool {
        certificate.has_name(&format!("n{}", identity.node))
    }
}

struct Site {
    network: Arc<MemoryNetwork>,
    roster: Arc<ByNumber>,
    authority: Authority,
    trusted: String,
}

fn always() -> std::ops::Range<Duration> {
    Duration::ZERO..Duration::from_secs(1 << 33)
}

impl Site {
    fn new() -> Site {
        let (authority, own) = Authority::create(Algorithm::Ed25519, always()).unwrap();
        Site { network: Arc::default(), roster: Arc::default(), authority, trusted: own.certificate }
    }

    /// A gate with a certificate of `authority`, which trusts that and this site's.
    fn gate(&self, name: &str, authority: &Authority, its_own: &str) -> Gate {
        let issued = authority.for_node(name, &[], always()).unwrap();
        let (certificate, key) = (issued.certificate.into(), issued.key.reveal().into());
        let pem = Pem { certificate, key, authority: Some(format!("{}{its_own}", self.trusted).into()) };
        Gate::new(Tls::new(Purpose::Nodes, &pem, &WallClock::new(SystemClock)).unwrap(), self.roster.clone())
    }

    async fn node(&self, number: u64, gate: Gate) -> Node {
        node_behind(&self.network, identity(number), gate, Limits::default()).await
    }

    async fn certified(&self, number: u64, name: &str) -> Node {
        self.node(number, self.gate(name, &self.authority, "")).await
    }
}

#[tokio::test(start_paused = true)]
async fn no_kind_of_request_passes_without_the_certificate_of_its_sender() {
    let site = Site::new();
    let mut guarded = site.certified(1, "n1").await;
    let (foreign, its_own) = Authority::create(Algorithm::Ed25519, always()).unwrap();
    let callers = [
        (site.node(2, Gate::default()).await, "the peer requires TLS"),
        (
            site.node(3, site.gate("n3", &foreign, &its_own.certificate)).await,
            "the peer rejected this node's certificate",
        ),
        (site.certified(4, "n5").await, "the peer expects a different certificate"),
    ];
    for (caller, reason) in &callers {
        for kind in KINDS {
            let refusal = caller.send(1, request(kind, "let me"), 1000).await.unwrap_err().to_string();
            assert!(refusal.contains(reason), "{refusal}");
        }
    }
    for (caller, _) in &callers[..2] {
        for kind in [ALLOWED, message::JOIN] {
            let asked = request(kind, "let me");
            call_as_unknown_peer(&caller.environment, caller.transport.gate(), "1", asked, after_ms(1000))
                .await
                .unwrap_err();
        }
    }
    assert!(guarded.arrived.try_recv().is_err(), "the handler has seen nothing");
    guarded.echo();
    let rightful = site.certified(5, "n5").await;
    assert_eq!(rightful.send(1, sized(300_000), 1000).await.unwrap().header, "sized");
}

#[tokio::test(start_paused = true)]
async fn a_caller_does_not_talk_to_the_holder_of_another_nodes_certificate() {
    let site = Site::new();
    let (caller, mut other) = (site.certified(1, "n1").await, site.certified(2, "n3").await);
    let refusal = caller.send(2, request(1, "entries"), 1000).await.unwrap_err().to_string();
    assert!(refusal.contains("the peer did not present the certificate of node 2"), "{refusal}");
    assert!(other.arrived.try_recv().is_err());
}

#[tokio::test(start_paused = true)]
async fn plain_text_serves_until_it_is_ended_also_on_open_connections() {
    let site = Site::new();
    site.roster.allows_plain.store(true, Ordering::Relaxed);
    let (certified, plain) = (site.certified(1, "n1").await.echo(), site.node(2, Gate::default()).await.echo());
    let call = |from: &Transport, to| from.send(NodeId(to), Lane::Control, request(1, "hello"), after_ms(1000));
    assert_eq!((call(&certified, 2).await, call(&plain, 1).await), (Ok(response("hello")), Ok(response("hello"))));
    site.roster.allows_plain.store(false, Ordering::Relaxed);
    call(&plain, 1).await.unwrap_err();
    call(&certified, 2).await.unwrap_err();
}
