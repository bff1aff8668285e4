//! A minimal HTTP connection: it takes little CPU time, because the client shares the machine with the cluster.

use bytes::{Buf as _, Bytes, BytesMut};
use cluster::Secret;
use cluster::environment::{Network as _, Stream, TcpNetwork};
use hourmark_client::{Credentials, Encrypter};
use std::io::{self, IoSlice};
use std::time::Duration;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

/// Limit for connecting.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Limit for an answer: longer than a node lets a request wait.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);
/// Bodies up to this size are copied behind their head, which is cheaper than a write of two slices.
const COPIED_BYTES_MAX: usize = 4096;
/// Limit for the head of an answer.
const HEAD_BYTES_MAX: usize = 16 * 1024;
/// A node sends about ten headers, and a proxy adds some.
const HEADERS_MAX: usize = 64;

/// A connection that is kept open.
pub struct Wire {
    stream: Box<dyn Stream>,
    received: BytesMut,
    /// Whether the server has announced that it accepts no further request.
    pub is_closed: bool,
}

/// An answer.
#[derive(Debug)]
pub struct Response {
    /// The HTTP status.
    pub status: u16,
    /// The body.
    pub body: Bytes,
}

/// What all connections need for a secured cluster.
#[derive(Debug, Clone, Default)]
pub struct Protection {
    tls: Option<Encrypter>,
    key: Option<Secret>,
}

impl Protection {
    /// TLS is spoken to all servers if any of them is `https`.
    pub fn new(servers: &[String], credentials: &Credentials) -> Protection {
        let is_https = servers.iter().any(|url| url.starts_with("https://"));
        Protection { tls: is_https.then(|| credentials.encrypter()), key: credentials.key.clone() }
    }

    /// Puts the key before the empty line that ends a head.
    pub fn add_key(&self, head: &mut Vec<u8>) {
        if let Some(key) = &self.key {
            head.truncate(head.len() - "\r\n".len());
            ["authorization: Bearer ", key.reveal(), "\r\n\r\n"]
                .iter()
                .for_each(|part| head.extend_from_slice(part.as_bytes()));
        }
    }
}

impl Wire {
    /// Connects to `host:port`.
    pub async fn connect(address: &str, protection: &Protection) -> io::Result<Wire> {
        let mut stream = timeout(CONNECT_TIMEOUT, TcpNetwork.connect(address)).await??;
        if let Some(tls) = &protection.tls {
            let (host, _) = address.rsplit_once(':').unwrap_or_default();
            stream = timeout(CONNECT_TIMEOUT, tls.encrypt(host, stream)).await??;
        }
        Ok(Wire { stream, received: BytesMut::with_capacity(8 * 1024), is_closed: false })
    }

    /// Sends a request and reads its answer. `head` ends with an empty line and contains the length of the body. After an
    /// error the connection must not be used again.
    pub async fn request(&mut self, head: &mut Vec<u8>, body: &[u8]) -> io::Result<Response> {
        timeout(ANSWER_TIMEOUT, async {
            if body.len() <= COPIED_BYTES_MAX {
                head.extend_from_slice(body);
                self.stream.write_all(head).await?;
            } else {
                self.write(head, body).await?;
            }
            self.stream.flush().await?;
            self.answer().await
        })
        .await?
    }

    async fn write(&mut self, mut head: &[u8], body: &[u8]) -> io::Result<()> {
        while !head.is_empty() {
            let written = self.stream.write_vectored(&[IoSlice::new(head), IoSlice::new(body)]).await?;
            if written > head.len() {
                return self.stream.write_all(&body[written - head.len()..]).await;
            }
            head.advance(written);
        }
        self.stream.write_all(body).await
    }

    async fn answer(&mut self) -> io::Result<Response> {
        let Head { status, head_bytes, body_bytes, is_closing } = loop {
            if let Some(head) = parse_head(&self.received)? {
                break head;
            }
            self.read().await?;
        };
        self.received.reserve(head_bytes + body_bytes);
        while self.received.len() < head_bytes + body_bytes {
            self.read().await?;
        }
        self.is_closed = is_closing;
        self.received.advance(head_bytes);
        Ok(Response { status, body: self.received.split_to(body_bytes).freeze() })
    }

    async fn read(&mut self) -> io::Result<()> {
        self.received.reserve(1024);
        match self.stream.read_buf(&mut self.received).await? {
            0 => Err(io::ErrorKind::UnexpectedEof.into()),
            _ => Ok(()),
        }
    }
}

/// What the client needs of the head of a response.
#[derive(Debug, PartialEq)]
struct Head {
    status: u16,
    head_bytes: usize,
    body_bytes: usize,
    is_closing: bool,
}

/// Returns the head once all of it has arrived.
fn parse_head(received: &[u8]) -> io::Result<Option<Head>> {
    let invalid = |what: &str| io::Error::new(io::ErrorKind::InvalidData, what.to_owned());
    let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
    let mut response = httparse::Response::new(&mut headers);
    let parsed =
        response.parse(received).map_err(|error| invalid(&format!("the response is not HTTP/1.1: {error}")))?;
    let httparse::Status::Complete(head_bytes) = parsed else {
        let is_endless = received.len() > HEAD_BYTES_MAX;
        return if is_endless { Err(invalid("the response headers are too long")) } else { Ok(None) };
    };
    if response.version != Some(1) {
        return Err(invalid("the response is not HTTP/1.1"));
    }
    let header = |name| response.headers.iter().find(|header| header.name.eq_ignore_ascii_case(name));
    let length = header("content-length").and_then(|header| str::from_utf8(header.value).ok()?.parse().ok());
    Ok(Some(Head {
        status: response.code.expect("a complete head has a status"),
        head_bytes,
        body_bytes: length.ok_or_else(|| invalid("the response has no valid Content-Length header"))?,
        is_closing: header("connection").is_some_and(|header| header.value.eq_ignore_ascii_case(b"close")),
    }))
}

/// Extracts `host:port` from a server's URL.
pub fn address(url: &str) -> Result<String, String> {
    let rest = url.strip_prefix("http://").or(url.strip_prefix("https://")).unwrap_or(url);
    let address = rest.strip_suffix('/').unwrap_or(rest);
    let is_host = |host: &str| !host.is_empty() && !host.contains('/');
    let is_address = address.rsplit_once(':').is_some_and(|(host, port)| is_host(host) && port.parse::<u16>().is_ok());
    match is_address && !url.contains('@') {
        true => Ok(address.to_owned()),
        false => {
            Err(format!("invalid server URL {:?}; expected http://host:port", hourmark_client::without_secret(url)))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heads_are_read_once_they_are_whole() {
        let text = b"HTTP/1.1 200 OK\r\nContent-Length: 12\r\nx: y\r\n\r\nhello";
        assert_eq!(
            parse_head(text).unwrap(),
            Some(Head { status: 200, head_bytes: 45, body_bytes: 12, is_closing: false })
        );
        let last = b"HTTP/1.1 503 \r\nconnection: Close\r\ncontent-length: 0\r\n\r\n";
        assert!(parse_head(last).unwrap().unwrap().is_closing);
        assert_eq!(parse_head(&text[..40]).unwrap(), None);
        assert!(parse_head(b"HTTP/1.1 200 OK\r\n\r\n").is_err());
        assert!(parse_head(b"hello\r\n\r\n").is_err());
    }

    #[test]
    fn servers_are_hosts_with_ports() {
        assert_eq!(address("http://127.0.0.1:3600/").as_deref(), Ok("127.0.0.1:3600"));
        assert_eq!(address("node:1").as_deref(), Ok("node:1"));
        assert!(address("http://node").is_err() && address("https://user:secret@node:1").is_err());
    }
}
