//! Email over SMTP. The messages of one page form a thread.
//!
//! lettre opens its own sockets, so a simulation cannot send email.

use crate::address;
use crate::chat::Section;
use crate::error::SendError;
use crate::http::{CONNECT_TIMEOUT, explain_tls};
use crate::notification::{Entry, Event};
use cluster_base::environment::Environment;
use lettre::Message;
use lettre::message::Mailbox;
use lettre::message::SinglePart;
use lettre::message::header::{HeaderName, HeaderValue};
use lettre::transport::smtp::authentication::{Credentials, DEFAULT_MECHANISMS};
use lettre::transport::smtp::client::{AsyncSmtpConnection, TlsParameters};
use lettre::transport::smtp::extension::{ClientId, MailParameter};
use lettre::transport::smtp::{self, SMTP_PORT, SUBMISSION_PORT, SUBMISSIONS_PORT, commands};
use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::timeout;

/// A longer list belongs into a mailing list.
const RECIPIENTS_MAX: usize = 20;
/// Bounds the cluster's metadata.
const TEXT_BYTES_MAX: usize = 320;
/// The message has been accepted by then.
const QUIT_TIMEOUT: Duration = Duration::from_secs(1);
/// The only reply that is certainly about the message, and not about a setting that someone can fix.
const MESSAGE_TOO_LARGE: u16 = 552;

/// An SMTP server, and the addresses of its messages. It is stored with postcard.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mail {
    /// Such as `smtp://user@host:587`.
    pub url: String,
    /// Replaces the password of the URL.
    pub password: Option<String>,
    /// The sender.
    pub from: String,
    /// The recipients.
    pub to: Vec<String>,
}

struct Server {
    host: String,
    port: u16,
    security: Security,
    credentials: Option<Credentials>,
}

#[derive(Clone, Copy, PartialEq)]
enum Security {
    StartTls,
    Tls,
    None,
}

impl Mail {
    pub(crate) fn validate(&self) -> Result<(), String> {
        if self.to.len() > RECIPIENTS_MAX {
            return Err(format!("a receiver can have at most {RECIPIENTS_MAX} recipients"));
        }
        if self.to.iter().chain([&self.from]).chain(&self.password).any(|text| text.len() > TEXT_BYTES_MAX) {
            return Err(format!("an address or a password can have at most {TEXT_BYTES_MAX} bytes"));
        }
        self.server()?;
        self.to.iter().chain([&self.from]).try_for_each(|address| mailbox(address).map(drop))
    }

    /// Sends a message for each entry, within `limit`.
    pub(crate) async fn send(
        &self,
        environment: &Environment,
        entries: &[Entry],
        limit: Duration,
    ) -> Result<(), SendError> {
        let deliver = async {
            let mut connection = self.server()?.connect(environment).await?;
            for entry in entries {
                let message = self.message(entry, environment.entropy.next_u64())?;
                transfer(&mut connection, &message, entry.event == Event::Test).await?;
            }
            Ok::<_, SendError>(connection)
        };
        let mut connection = timeout(limit, Box::pin(deliver))
            .await
            .map_err(|_| format!("no response within {} seconds", limit.as_secs()))??;
        let _ = timeout(QUIT_TIMEOUT, connection.quit()).await;
        Ok(())
    }

    /// Some programs thread by `References`, and others only if the subject stays the same.
    pub(crate) fn message(&self, entry: &Entry, random: u64) -> Result<Message, String> {
        let from = mailbox(&self.from)?;
        let id = |name: &str| format!("<{name}.hourmark@{}>", from.email.domain());
        let page = &entry.view.page;
        let subject = match entry.event {
            Event::Test => "[Hourmark] Test".to_owned(),
            _ => format!("[Hourmark] Incident in {} ({page})", entry.incident.finding.source()),
        };
        let mut builder = Message::builder().from(from.clone());
        // A page can open again with another incident, and mailboxes discard a repeated ID.
        builder = if matches!(entry.event, Event::Opened | Event::Test) && entry.view.id == *page {
            builder.message_id(Some(id(page)))
        } else {
            builder.message_id(Some(id(&format!("{page}.{random:016x}")))).in_reply_to(id(page)).references(id(page))
        };
        for address in &self.to {
            builder = builder.to(mailbox(address)?);
        }
        let Section { paragraphs, links } = Section::of(entry);
        let lines: Vec<String> =
            paragraphs.into_iter().chain(links.iter().map(|(title, url)| format!("{title}: {url}"))).collect();
        let no_replies =
            HeaderValue::new(HeaderName::new_from_ascii_str("Auto-Submitted"), "auto-generated".to_owned());
        // A reader would decode `=?…?=` in a name.
        let builder = builder.subject(subject.replace("=?", "= ?")).raw_header(no_replies);
        builder.singlepart(SinglePart::plain(lines.join("\n\n"))).map_err(|error| error.to_string())
    }

    fn server(&self) -> Result<Server, String> {
        let (security, default_port) = match self.url.split_once("://") {
            Some(("smtp", _)) => (Security::StartTls, SUBMISSION_PORT),
            Some(("smtps", _)) => (Security::Tls, SUBMISSIONS_PORT),
            Some(("smtp+insecure", _)) => (Security::None, SMTP_PORT),
            _ => {
                return Err("the URL must start with smtp:// (STARTTLS), smtps:// (TLS) or smtp+insecure://".to_owned());
            }
        };
        let url = address::parse_any(&self.url)?;
        // An unescaped `/`, `?` or `#` would turn a part of the password into the host, which is shown.
        let ends_with_host = url.path().len() <= 1 && url.query().is_none() && url.fragment().is_none();
        let host = url
            .host_str()
            .filter(|_| ends_with_host)
            .ok_or("the URL must end with a host and a port; percent-encode the user and the password")?;
        let decoded = |text: &str| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let credentials = match (url.username(), self.password.clone().or(url.password().map(decoded))) {
            ("", None) => None,
            _ if security == Security::None => return Err("a login needs TLS: use smtp:// or smtps://".to_owned()),
            ("", Some(_)) | (_, None) => return Err("a login needs both a user in the URL and a password".to_owned()),
            (user, Some(password)) => Some(Credentials::new(decoded(user), password)),
        };
        Ok(Server { host: host.to_owned(), port: url.port().unwrap_or(default_port), security, credentials })
    }
}

impl Server {
    /// Connects to a checked address instead of the name, because a second lookup could return another address.
    async fn connect(self, environment: &Environment) -> Result<AsyncSmtpConnection, SendError> {
        let resolved = environment.network.resolve(&format!("{}:{}", self.host, self.port)).await;
        let addresses = resolved.map_err(|error| format!("cannot connect: {error}"))?.unwrap_or_default();
        addresses.iter().try_for_each(|resolved| address::check(resolved.ip()))?;
        let name = self.host.trim_matches(['[', ']']).to_owned();
        let tls =
            environment.tasks.blocking(|| TlsParameters::new(name)).await.map_err(|error| failure("TLS", &error))?;
        let hello = ClientId::default();
        let at_once = (self.security == Security::Tls).then(|| tls.clone());
        let connected =
            AsyncSmtpConnection::connect_tokio1(&addresses[..], Some(CONNECT_TIMEOUT), &hello, at_once, None).await;
        let mut connection = connected.map_err(|error| failure("the connection", &error))?;
        if self.security == Security::StartTls {
            connection.starttls(tls, &hello).await.map_err(|error| failure("STARTTLS", &error))?;
        }
        if let Some(credentials) = &self.credentials {
            connection.auth(DEFAULT_MECHANISMS, credentials).await.map_err(|error| failure("the login", &error))?;
        }
        Ok(connection)
    }
}

/// One deleted mailbox must not silence a team, so a message goes to the recipients that remain. Only a test fails for each of them.
async fn transfer(connection: &mut AsyncSmtpConnection, message: &Message, is_test: bool) -> Result<(), SendError> {
    let envelope = message.envelope();
    let is_ascii = envelope.to().iter().chain(envelope.from()).all(|address| address.to_string().is_ascii());
    let sender = commands::Mail::new(
        envelope.from().cloned(),
        Vec::from_iter((!is_ascii).then_some(MailParameter::SmtpUtfEight)),
    );
    connection.command(sender).await.map_err(|error| failure("the sender", &error))?;
    let mut remaining = envelope.to().len();
    for address in envelope.to() {
        if let Err(error) = connection.command(commands::Rcpt::new(address.clone(), Vec::new())).await {
            remaining -= 1;
            if is_test || remaining == 0 || !error.is_permanent() {
                return Err(failure(&format!("the recipient {address}"), &error));
            }
            tracing::warn!(%address, "the SMTP server rejects a recipient, so only the others get notifications");
        }
    }
    connection.command(commands::Data).await.map_err(|error| failure("the message", &error))?;
    connection.message(&message.formatted()).await.map(drop).map_err(|error| failure("the message", &error))
}

fn mailbox(text: &str) -> Result<Mailbox, String> {
    let parsed = text.parse().ok().filter(|_| !text.contains(char::is_control));
    parsed.ok_or_else(|| format!("{text:?} is not an email address"))
}

/// Leaves out what the server has said, except for its code.
fn failure(what: &str, error: &smtp::Error) -> SendError {
    let text = error.to_string();
    let message = match error.status() {
        Some(code) => format!("the SMTP server rejected {what} with code {code}"),
        None if error.is_response() => "the server's response is not SMTP; check the scheme and the port".to_owned(),
        None if text.contains("corrupt message") => "the port does not begin with TLS; try smtp://".to_owned(),
        None if text.contains("certificate") => explain_tls(&text),
        None => text,
    };
    SendError { is_rejected: error.status().map(u16::from) == Some(MESSAGE_TOO_LARGE), ..message.into() }
}
