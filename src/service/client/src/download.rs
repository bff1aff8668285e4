//! An answer that is read part by part.

use super::error::{Error, in_seconds};
use bytes::Bytes;
use serde::de::DeserializeOwned;
use std::time::Duration;

/// An answer that has begun.
#[derive(Debug)]
pub struct Download {
    server: String,
    response: reqwest::Response,
    pause_max: Duration,
}

impl Download {
    pub(crate) fn new(server: String, response: reqwest::Response, pause_max: Duration) -> Download {
        Download { server, response, pause_max }
    }

    /// The JSON in a header, if it is there.
    pub fn header<T: DeserializeOwned>(&self, name: &str) -> Option<T> {
        serde_json::from_slice(self.response.headers().get(name)?.as_bytes()).ok()
    }

    /// Like [`Download::header`], for one that a node always sends: this tells its answer from a proxy's page.
    pub fn required_header<T: DeserializeOwned>(&self, name: &str) -> Result<T, Error> {
        self.header(name).ok_or_else(|| self.missing(name))
    }

    /// Like [`Download::required_header`] for plain text.
    pub fn required_text(&self, name: &str) -> Result<String, Error> {
        let text = self.response.headers().get(name).and_then(|value| value.to_str().ok());
        text.map(str::to_owned).ok_or_else(|| self.missing(name))
    }

    fn missing(&self, header: &str) -> Error {
        Error::Foreign { server: self.server.clone(), why: format!("the header {header} is missing") }
    }

    /// The next part of the body; `None` only after all of it.
    pub async fn next(&mut self) -> Result<Option<Bytes>, Error> {
        let why = match tokio::time::timeout(self.pause_max, self.response.chunk()).await {
            Ok(Ok(part)) => return Ok(part),
            Ok(Err(_)) => "the connection was closed; check the node's log for the cause".to_owned(),
            Err(_) => format!("no data arrived for {}", in_seconds(self.pause_max)),
        };
        Err(Error::BrokenOff { server: self.server.clone(), why })
    }
}
