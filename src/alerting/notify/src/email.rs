//! Email over SMTP. The messages of one page form a thread.
//!
//! lettre opens its own sockets, so a simulation cannot send email.

use crate::chat::Section;
use crate::error::SendError;
use crate::notification::{Entry, Event};
use cluster_base::environment::Environment;
use hourmark_outbound_http::{CONNECT_TIMEOUT, address, explain_tls};
use lettre::message::Mailbox;
use lettre::message::SinglePart;
use lettre::message::header::{HeaderName, HeaderValue};
use lettre::transport::smtp::authentication::{Credentials, DEFAULT_MECHANISMS};
use lettre::transport::smtp::client::{AsyncSmtpConnection, TlsParameters};
use lettre::transport::smtp::extension::{ClientId, MailParameter};
use lettre::transport::smtp::{self, SMTP_PORT, SUBMISSION_PORT, SUBMISSIONS_PORT, commands};
use lettre::{Address, Message};
use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::time::Duration;
use tokio::time::timeout;

/// A longer list belongs into a mailing list.
const RECIPIENTS_MAX: usize = 20;
/// Bounds the cluster's metadata.
const TEXT_BYTES_MAX: usize = 320;
/// The message has been accepted by then.
const QUIT_TIMEOUT: Duration = Duration::from_secs(1);
/// The reply with which a server ends the session.
const CLOSING_CONNECTION: u16 = 421;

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

/// A recipient that the server has not accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// As in [`Mail::to`].
    pub address: String,
    /// For an operator.
    pub message: String,
    /// Whether the server says that a retry is useless.
    pub is_permanent: bool,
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

    /// Sends a message to those of `to` that the server accepts, and returns the others.
    ///
    /// Each step before the content may take `step_limit`, and the server must have confirmed the message within `limit`.
    pub(crate) async fn send(
        &self,
        environment: &Environment,
        message: &Message,
        to: &[String],
        step_limit: Duration,
        limit: Duration,
    ) -> Result<Vec<Refusal>, SendError> {
        // An address may be listed twice.
        let to = &Vec::from_iter(BTreeSet::from_iter(to.iter().cloned()));
        let deliver = async {
            let mut refusals = Vec::new();
            // A recipient can end the session. The next session leaves it out.
            while refusals.len() < to.len() {
                let mut connection = within(step_limit, self.begin(environment)).await??;
                if !name_recipients(&mut connection, to, &mut refusals, step_limit).await? {
                    continue;
                }
                if refusals.len() < to.len() {
                    transfer(&mut connection, message).await?;
                }
                return Ok((Some(connection), refusals));
            }
            Ok::<_, SendError>((None, refusals))
        };
        let (connection, refusals) = within(limit, Box::pin(deliver)).await??;
        if let Some(mut connection) = connection {
            let _ = timeout(QUIT_TIMEOUT, connection.quit()).await;
        }
        Ok(refusals)
    }

    /// Connects, and names the sender.
    async fn begin(&self, environment: &Environment) -> Result<AsyncSmtpConnection, SendError> {
        let from = mailbox(&self.from)?.email;
        let mut connection = self.server()?.connect(environment, &greeting(&from)).await?;
        let mut addresses = self.to.iter().chain([&self.from]).flat_map(|text| mailbox(text));
        let is_ascii = addresses.all(|mailbox| mailbox.email.to_string().is_ascii());
        let sender =
            commands::Mail::new(Some(from), Vec::from_iter((!is_ascii).then_some(MailParameter::SmtpUtfEight)));
        connection.command(sender).await.map_err(|error| failure("the sender", &error))?;
        Ok(connection)
    }

    /// Some programs thread by `References`, and others only if the subject stays the same.
    pub(crate) fn message(&self, entry: &Entry, serial: u64) -> Result<Message, String> {
        let from = mailbox(&self.from)?;
        let id = |name: &str| format!("<{name}.hourmark@{}>", from.email.domain());
        let page = &entry.view.page;
        let subject = match entry.event {
            Event::Test => "[Hourmark] Test".to_owned(),
            _ => format!("[Hourmark] {} ({page})", entry.topic()),
        };
        // Amazon SES replaces the ID of a message, so the first one also has to refer to the thread.
        let mut builder = Message::builder().from(from.clone()).references(id(page));
        // A page can open again with another incident, and mailboxes discard a repeated ID.
        builder = if matches!(entry.event, Event::Opened | Event::Test) && entry.view.id == *page {
            builder.message_id(Some(id(page)))
        } else {
            builder.message_id(Some(id(&format!("{page}.{serial:016x}")))).in_reply_to(id(page))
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
    async fn connect(self, environment: &Environment, hello: &ClientId) -> Result<AsyncSmtpConnection, SendError> {
        let resolved = environment.network.resolve(&format!("{}:{}", self.host, self.port)).await;
        let addresses = resolved.map_err(|error| format!("cannot connect: {error}"))?.unwrap_or_default();
        addresses.iter().try_for_each(|resolved| address::check(resolved.ip()))?;
        let name = self.host.trim_matches(['[', ']']).to_owned();
        let tls =
            environment.tasks.blocking(|| TlsParameters::new(name)).await.map_err(|error| failure("TLS", &error))?;
        let at_once = (self.security == Security::Tls).then(|| tls.clone());
        let connected =
            AsyncSmtpConnection::connect_tokio1(&addresses[..], Some(CONNECT_TIMEOUT), hello, at_once, None).await;
        let mut connection = connected.map_err(|error| failure("the connection", &error))?;
        if self.security == Security::StartTls {
            connection.starttls(tls, hello).await.map_err(|error| failure("STARTTLS", &error))?;
        }
        if let Some(credentials) = &self.credentials {
            connection.auth(DEFAULT_MECHANISMS, credentials).await.map_err(|error| failure("the login", &error))?;
        }
        Ok(connection)
    }
}

/// Some relays, such as that of Google Workspace, close the connection if a client calls itself `[127.0.0.1]`.
fn greeting(from: &Address) -> ClientId {
    // A domain with other letters needs Punycode here, and an address literal is valid as it is.
    let domain = url::Host::parse(from.domain()).map_or_else(|_| from.domain().to_owned(), |host| host.to_string());
    ClientId::Domain(domain)
}

/// Names those of `to` that are not among the `refusals` yet, and adds to these. Returns false if one of them has ended the session.
async fn name_recipients(
    connection: &mut AsyncSmtpConnection,
    to: &[String],
    refusals: &mut Vec<Refusal>,
    limit: Duration,
) -> Result<bool, SendError> {
    let waiting = Vec::from_iter(to.iter().filter(|text| refusals.iter().all(|refusal| refusal.address != **text)));
    for text in waiting {
        let address = mailbox(text)?.email;
        let what = format!("the recipient {address}");
        let (message, code) = match within(limit, connection.command(commands::Rcpt::new(address, Vec::new()))).await {
            Ok(Ok(_)) => continue,
            // A used quota is not the fault of this recipient, so the whole message waits.
            Ok(Err(error)) if error.is_permanent() && is_sending_limit(&error.to_string()) => {
                return Err(failure("the sender", &error));
            }
            Ok(Err(error)) if error.status().is_some() => {
                (failure(&what, &error).message, error.status().map(u16::from))
            }
            Ok(Err(error)) => (format!("{what}: {}", failure(&what, &error).message), None),
            Err(late) => (format!("{what}: {late}"), None),
        };
        refusals.push(Refusal { address: text.clone(), message, is_permanent: code >= Some(500) });
        if code.is_none_or(|code| code == CLOSING_CONNECTION) {
            return Ok(false);
        }
    }
    Ok(true)
}

async fn within<T>(limit: Duration, work: impl Future<Output = T>) -> Result<T, String> {
    timeout(limit, work).await.map_err(|_| format!("no response within {} seconds", limit.as_secs()))
}

/// Only a permanent reply to the content counts as a rejection of this message. Earlier ones are about a setting that someone can fix.
async fn transfer(connection: &mut AsyncSmtpConnection, message: &Message) -> Result<(), SendError> {
    connection.command(commands::Data).await.map_err(|error| failure("the message", &error))?;
    let rejection = |error: smtp::Error| SendError { is_rejected: is_final(&error), ..failure("the message", &error) };
    connection.message(&message.formatted()).await.map(drop).map_err(rejection)
}

/// Returns whether a retry is useless. Providers report a used quota with a permanent code, although it ends within a day.
fn is_final(error: &smtp::Error) -> bool {
    error.is_permanent() && !is_quota(&error.to_string())
}

/// Exchange uses 5.2.0 for filtered content too, so its words decide. 5.2.2 is about the quota of the recipient's mailbox.
fn is_quota(reply: &str) -> bool {
    is_sending_limit(reply) || (enhanced_code(reply) != Some("5.2.2") && reply.to_ascii_lowercase().contains("quota"))
}

/// Returns whether a reply is clearly about the sender's quota. Gmail and Exchange have codes for their daily limits.
fn is_sending_limit(reply: &str) -> bool {
    let words = reply.to_ascii_lowercase();
    matches!(enhanced_code(reply), Some("5.4.5" | "5.1.90"))
        || ["sending limit", "sending quota", "daily limit", "rate limit"].iter().any(|phrase| words.contains(phrase))
}

fn mailbox(text: &str) -> Result<Mailbox, String> {
    let parsed = text.parse().ok().filter(|_| !text.contains(char::is_control));
    parsed.ok_or_else(|| format!("{text:?} is not an email address"))
}

/// Leaves out what the server has said, except for its codes.
fn failure(what: &str, error: &smtp::Error) -> SendError {
    let text = error.to_string();
    let message = match error.status() {
        Some(code) => {
            let enhanced = enhanced_code(&text).map(|code| format!(" ({code})")).unwrap_or_default();
            format!("the SMTP server rejected {what} with code {code}{enhanced}")
        }
        None if error.is_response() => "the server's response is not SMTP; check the scheme and the port".to_owned(),
        // lettre has no error kinds that distinguish these TLS failures.
        None if text.contains("corrupt message") => "the port does not begin with TLS; try smtp://".to_owned(),
        None if text.contains("certificate") => explain_tls(&text),
        None => text,
    };
    message.into()
}

/// Finds a code such as `5.7.139` (RFC 3463) at the start of a reply. lettre puts the reply after its own words and a colon.
fn enhanced_code(error: &str) -> Option<&str> {
    let code = error.split_once(": ")?.1.split_whitespace().next()?;
    let is_number = |part: &str| (1..=3).contains(&part.len()) && part.bytes().all(|byte| byte.is_ascii_digit());
    (code.split('.').count() == 3 && code.split('.').all(is_number)).then_some(code)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_quota_of_the_sender_is_worth_waiting_for() {
        for (reply, expected) in [
            ("5.4.5 try again tomorrow", true),
            ("5.2.0 STOREDRV.Submission.Exception:SubmissionQuotaExceededException", true),
            ("you have reached your daily limit", true),
            ("5.2.0 STOREDRV.Submission.Exception:OutboundSpamException", false),
            ("5.2.2 the mailbox is over its quota", false),
            ("5.7.1 rejected as spam", false),
        ] {
            assert_eq!(is_quota(&format!("permanent error (554): {reply}")), expected, "{reply}");
        }
    }
}
