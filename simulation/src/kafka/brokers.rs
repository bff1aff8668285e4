//! Two Kafka brokers that serve a [`Topic`] to the nodes. They run on the machine of the clients, so they share its links and their faults.

use super::topic::Topic;
use super::wire::{
    API_VERSIONS, FETCH, LIST_OFFSETS, METADATA, TOPIC, put_sized, put_string, put_topic, read_frame, take_string,
    take_topic, write_frame,
};
use crate::listener::listen;
use bytes::{Buf, BufMut, Bytes};
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::cell::RefCell;
use std::convert::Infallible;
use std::io;
use std::rc::Rc;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use turmoil::net::TcpStream;

const HOST: &str = "clients";
const PORTS: [u16; 2] = [9092, 9093];

/// A node that loses power never closes its connections.
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// Each fetch draws one of these limits. They are low because the log of a simulated node accepts only small entries.
const BATCHES_MAX: [usize; 4] = [1, 2, 5, 5];

const EARLIEST: i64 = -2;
const NOT_LEADER_OR_FOLLOWER: i16 = 6;

struct Broker {
    id: usize,
    topic: Rc<RefCell<Topic>>,
    random: RefCell<StdRng>,
}

/// Returns the addresses of the brokers.
pub fn addresses() -> [String; 2] {
    PORTS.map(|port| format!("{HOST}:{port}"))
}

/// Serves the topic until the run ends. `seed` decides where fetches are cut.
pub async fn serve(topic: Rc<RefCell<Topic>>, seed: u64) -> Infallible {
    let [first, second] = [0_usize, 1].map(|id| {
        let random = StdRng::seed_from_u64(seed ^ u64::from(PORTS[id]));
        Broker { id, topic: topic.clone(), random: RefCell::new(random) }
    });
    tokio::select! {
        biased;
        never = first.listen() => match never {},
        never = second.listen() => match never {},
    }
}

impl Broker {
    async fn listen(&self) -> Infallible {
        listen(PORTS[self.id], |stream| self.respond_to_all(stream)).await
    }

    async fn respond_to_all(&self, mut stream: TcpStream) -> io::Result<()> {
        loop {
            let mut request = timeout(IDLE_TIMEOUT, read_frame(&mut stream)).await??;
            let api = (request.get_i16(), request.get_i16());
            let mut response = Vec::<u8>::new();
            response.put_i32(request.get_i32()); // correlation_id
            take_string(&mut request); // client_id
            match api {
                API_VERSIONS => api_versions(&mut response),
                METADATA => self.metadata(&mut response),
                LIST_OFFSETS => self.list_offsets(request, &mut response),
                FETCH => {
                    request.advance(4); // replica_id
                    // No fetch reaches its minimum size, so a broker waits as long as it may.
                    sleep(Duration::from_millis(u64::from(request.get_u32()))).await;
                    self.fetch(request, &mut response);
                }
                _ => panic!("a node requested an API or a version that the broker does not offer: {api:?}"),
            }
            if self.topic.borrow().broker_down == Some(self.id) {
                return Ok(());
            }
            write_frame(&mut stream, &response).await?;
        }
    }

    fn metadata(&self, response: &mut Vec<u8>) {
        let topic = self.topic.borrow();
        response.put_i32(PORTS.len() as i32);
        for (id, port) in PORTS.into_iter().enumerate() {
            response.put_i32(id as i32);
            put_string(response, HOST);
            response.put_i32(i32::from(port));
            response.put_i16(-1); // rack
        }
        put_string(response, "simulated"); // cluster_id
        response.put_i32(0); // controller_id
        response.put_i32(1); // topics
        response.put_i16(0); // error_code
        put_string(response, TOPIC);
        response.put_u8(0); // is_internal
        response.put_i32(topic.partition_count() as i32);
        for index in 0..topic.partition_count() {
            response.put_i16(0); // error_code
            response.put_i32(index as i32);
            response.put_i32(topic.leader(index) as i32);
            response.put_i32(0); // replica_nodes
            response.put_i32(0); // isr_nodes
        }
    }

    fn list_offsets(&self, mut request: Bytes, response: &mut Vec<u8>) {
        let topic = self.topic.borrow();
        request.advance(4 + 1); // replica_id, isolation_level
        let count = take_topic(&mut request);
        response.put_i32(0); // throttle_time_ms
        put_topic(response, count);
        for _ in 0..count {
            let index = request.get_u32() as usize;
            let offset = if request.get_i64() == EARLIEST { 0 } else { topic.last_stable_offset(index) };
            response.put_i32(index as i32);
            response.put_i16(if topic.leader(index) == self.id { 0 } else { NOT_LEADER_OR_FOLLOWER });
            response.put_i64(-1); // timestamp
            response.put_i64(offset);
        }
    }

    /// `request` starts after `max_wait_ms`.
    fn fetch(&self, mut request: Bytes, response: &mut Vec<u8>) {
        let mut topic = self.topic.borrow_mut();
        request.advance(4 + 4); // min_bytes, max_bytes
        assert_eq!(request.get_u8(), 1, "a source must read only committed records");
        let count = take_topic(&mut request);
        response.put_i32(0); // throttle_time_ms
        put_topic(response, count);
        for _ in 0..count {
            let index = request.get_u32() as usize;
            let offset = request.get_i64();
            request.advance(4); // partition_max_bytes
            let batches_max = BATCHES_MAX[self.random.borrow_mut().random_range(0..BATCHES_MAX.len())];
            let fetched = topic.fetch(index, offset, batches_max);
            let is_leader = topic.leader(index) == self.id;
            response.put_i32(index as i32);
            response.put_i16(if is_leader { 0 } else { NOT_LEADER_OR_FOLLOWER });
            response.put_i64(fetched.high_watermark);
            response.put_i64(fetched.last_stable_offset);
            response.put_i32(fetched.aborted.len() as i32);
            for aborted in &fetched.aborted {
                response.put_i64(aborted.producer_id);
                response.put_i64(aborted.first_offset);
            }
            let length = if is_leader { fetched.records.len() } else { 0 };
            put_sized(response, &fetched.records[..length]);
        }
    }
}

fn api_versions(response: &mut Vec<u8>) {
    let apis = [FETCH, LIST_OFFSETS, METADATA, API_VERSIONS];
    response.put_i16(0); // error_code
    response.put_i32(apis.len() as i32);
    for (key, version) in apis {
        response.put_i16(key);
        response.put_i16(version); // min_version
        response.put_i16(version); // max_version
    }
}
