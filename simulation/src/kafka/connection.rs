//! A producer's connection to a node.

use super::wire::{
    Api, INIT_PRODUCER_ID, METADATA, PRODUCE, TOPIC, put_sized, put_string, put_topic, read_frame, take_string,
    take_topic, write_frame,
};
use bytes::{Buf, BufMut, Bytes};
use std::collections::BTreeMap;
use std::io;
use std::time::Duration;
use tokio::time::timeout;
use turmoil::net::TcpStream;

/// Shorter than in real clients, so that producers reach another node while a fault lasts.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Longer than a node's own deadline for a request.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(12);

/// A connection. After an error, it must not be used again.
pub struct Connection {
    /// The node's `host:port`.
    pub address: String,
    client_id: String,
    stream: TcpStream,
    /// The correlation ID of the last request.
    sent: i32,
    /// The correlation ID of the last response.
    received: i32,
}

impl Connection {
    /// Connects to `host:port`.
    pub async fn open(address: String, client_id: &str) -> io::Result<Connection> {
        let stream = timeout(CONNECT_TIMEOUT, TcpStream::connect(address.as_str())).await??;
        Ok(Connection { address, client_id: client_id.to_owned(), stream, sent: 0, received: 0 })
    }

    /// Requests metadata, and returns the address of the leader of the topic's first partition.
    pub async fn leader(&mut self) -> io::Result<String> {
        let mut request = Vec::<u8>::new();
        request.put_i32(1);
        put_string(&mut request, TOPIC);
        self.send(METADATA, &request).await?;

        let mut response = self.receive().await?;
        let mut addresses = BTreeMap::new();
        for _ in 0..response.get_i32() {
            let id = response.get_i32();
            let host = take_string(&mut response);
            addresses.insert(id, format!("{host}:{}", response.get_i32()));
            take_string(&mut response); // rack
        }
        take_string(&mut response); // cluster_id
        response.advance(4 + 4); // controller_id, the number of topics
        check(response.get_i16())?;
        take_string(&mut response); // name
        response.advance(1 + 4); // is_internal, the number of partitions
        check(response.get_i16())?;
        response.advance(4); // partition_index
        Ok(addresses.remove(&response.get_i32()).expect("the leader is one of the brokers"))
    }

    /// Requests a new ID for an idempotent producer.
    pub async fn producer_id(&mut self) -> io::Result<i64> {
        let mut request = Vec::<u8>::new();
        request.put_i16(-1); // transactional_id
        request.put_i32(i32::MAX); // transaction_timeout_ms
        self.send(INIT_PRODUCER_ID, &request).await?;

        let mut response = self.receive().await?;
        response.advance(4); // throttle_time_ms
        check(response.get_i16())?;
        Ok(response.get_i64())
    }

    /// Sends a record batch to the topic's first partition, without waiting for its [outcome](Connection::outcome).
    pub async fn produce(&mut self, batch: &[u8]) -> io::Result<()> {
        let mut request = Vec::<u8>::new();
        request.put_i16(-1); // transactional_id
        request.put_i16(-1); // acks
        request.put_i32(30_000); // timeout_ms
        put_topic(&mut request, 1);
        request.put_i32(0);
        put_sized(&mut request, batch);
        self.send(PRODUCE, &request).await
    }

    /// Returns the error code and the message for the oldest batch in flight.
    pub async fn outcome(&mut self) -> io::Result<(i16, String)> {
        let mut response = self.receive().await?;
        assert_eq!(take_topic(&mut response), 1, "the number of partitions");
        response.advance(4); // index
        let code = response.get_i16();
        response.advance(3 * 8); // base_offset, log_append_time_ms, log_start_offset
        assert_eq!(response.get_i32(), 0, "the number of record errors");
        Ok((code, take_string(&mut response)))
    }

    async fn send(&mut self, (key, version): Api, body: &[u8]) -> io::Result<()> {
        self.sent += 1;
        let mut request = Vec::<u8>::new();
        request.put_i16(key);
        request.put_i16(version);
        request.put_i32(self.sent);
        put_string(&mut request, &self.client_id);
        request.put_slice(body);
        write_frame(&mut self.stream, &request).await
    }

    async fn receive(&mut self) -> io::Result<Bytes> {
        let mut response = timeout(RESPONSE_TIMEOUT, read_frame(&mut self.stream)).await??;
        self.received += 1;
        assert_eq!(response.get_i32(), self.received, "responses must have the order of the requests");
        Ok(response)
    }
}

fn check(code: i16) -> io::Result<()> {
    if code == 0 { Ok(()) } else { Err(io::Error::other(format!("Kafka error {code}"))) }
}
