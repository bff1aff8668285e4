//! The limits that protect the server and its clients from a client that is slow, or opens too many connections.

use std::time::Duration;

/// The default of [`Limits::request_timeout`].
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(120);

/// The limits of the HTTP server.
#[derive(Debug, Clone)]
pub struct Limits {
    /// Connections served at a time. 4,096: an idle connection takes about 16 KiB, so all of them take 64 MiB. After a large body, one
    /// keeps up to 400 KiB.
    pub connections_max: usize,
    /// Connections over `connections_max` that are answered `503` at a time; further ones are closed at once.
    pub refusals_max: usize,
    /// Bytes of a request's line and headers. 16 KiB: the longest app id, percent-encoded, takes 768.
    pub header_bytes_max: usize,
    /// How long a connection may stay without a complete request header, between requests and while one is sent. 620 s is above the
    /// ten minutes for which Google's load balancers keep idle connections, the longest among common clients: a request that meets a
    /// closing connection fails. Idle connections are closed earlier if new ones need their place.
    pub header_timeout: Duration,
    /// With TLS, how long a client may take for its first byte and the handshake.
    pub handshake_timeout: Duration,
    /// How long a request may take from its header to its answer, reading of the body included. 120 s lets 16 MiB come in
    /// at 1.1 Mbit/s.
    pub request_timeout: Duration,
    /// Bytes of a body that are read and discarded after a refusal, so that its connection can serve the next request. 64 MiB: four of the
    /// largest bodies.
    pub drain_bytes_max: u64,
    /// How long reading such a body to its end may take.
    pub drain_timeout: Duration,
    /// How long a client may leave its answer unread before it is cut off.
    pub write_stall_timeout: Duration,
}

impl Limits {
    /// Lowers the number of connections for a process that may open so many files: the log, the store and the other nodes need half of
    /// them.
    pub fn within(self, open_files_max: usize) -> Limits {
        Limits {
            connections_max: self.connections_max.min(open_files_max / 8 * 3),
            refusals_max: self.refusals_max.min(open_files_max / 8),
            ..self
        }
    }
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            connections_max: 4096,
            refusals_max: 64,
            header_bytes_max: 16 * 1024,
            header_timeout: Duration::from_secs(620),
            handshake_timeout: Duration::from_secs(10),
            request_timeout: REQUEST_TIMEOUT,
            drain_bytes_max: 64 << 20,
            drain_timeout: Duration::from_secs(20),
            write_stall_timeout: Duration::from_secs(30),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_leave_half_of_the_open_files_to_the_rest() {
        let connections = |files| {
            let limits = Limits::default().within(files);
            (limits.connections_max, limits.refusals_max)
        };
        assert_eq!(connections(256), (96, 32));
        assert_eq!(connections(1024), (384, 64));
        assert_eq!(connections(1 << 20), (4096, 64));
        assert_eq!(connections(usize::MAX), (4096, 64));
    }
}
