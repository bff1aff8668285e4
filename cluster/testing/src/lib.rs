//! Loopback ports that no other test uses, in this process or in another test run on the same machine.
//!
//! Binding port 0 and releasing the port is not enough, because the system may hand the port out again. Instead, a process locks
//! blocks of ports below the ephemeral range and returns each port only once. A reserved port therefore stays closed until its
//! test listens on it, and stays available while a killed node is down.
//!
//! The lock of a block is a UDP socket on its first port. The socket does not affect TCP, works across users, and is released
//! when the process ends.

#![allow(clippy::disallowed_methods, clippy::unwrap_used, reason = "tests use real sockets and fail by panicking")]

use std::net::{Ipv4Addr, UdpSocket};
use std::ops::Range;
use std::sync::Mutex;
use tokio::net::TcpSocket;

/// Ephemeral ports start at 32768 on Linux and at 49152 on macOS.
const PORTS: Range<u16> = 12_000..21_000;

/// Large enough that a test run needs only a few locks, each of which is an open file.
const BLOCK_PORTS: u16 = 200;

static RESERVED: Mutex<Reserved> = Mutex::new(Reserved { locks: Vec::new(), unused: 0..0 });

struct Reserved {
    locks: Vec<UdpSocket>,
    /// The ports of the newest block that have not been returned yet.
    unused: Range<u16>,
}

/// Reserves one port until the process ends, and returns it as `host:port`.
pub fn reserve_address() -> String {
    format!("127.0.0.1:{}", reserve_ports(1))
}

/// Reserves `count` consecutive ports until the process ends, and returns the first.
pub fn reserve_ports(count: u16) -> u16 {
    assert!(count <= BLOCK_PORTS, "{count} ports do not fit into a block");
    let mut reserved = RESERVED.lock().unwrap();
    loop {
        if reserved.unused.len() < usize::from(count) {
            let lock = lock_block();
            let first = lock.local_addr().unwrap().port();
            reserved.unused = first..first + BLOCK_PORTS;
            reserved.locks.push(lock);
        }
        let first = reserved.unused.start;
        reserved.unused.start += count;
        if (first..first + count).all(is_available) {
            return first;
        }
    }
}

fn lock_block() -> UdpSocket {
    let mut blocks: Vec<u16> = PORTS.step_by(BLOCK_PORTS.into()).collect();
    // Consecutive runs start at different blocks, so that nodes left over from an aborted run do not call the new ones.
    let start = std::process::id() as usize % blocks.len();
    blocks.rotate_left(start);
    let lock = blocks.into_iter().find_map(|port| UdpSocket::bind((Ipv4Addr::LOCALHOST, port)).ok());
    lock.expect("other processes have locked all blocks of ports")
}

/// Checks that no unrelated program uses the port. The probe does not listen, because a child process that another thread is
/// starting would inherit the listener and keep the port open for a moment.
fn is_available(port: u16) -> bool {
    let probe = TcpSocket::new_v4().unwrap();
    probe.set_reuseaddr(true).unwrap();
    probe.bind((Ipv4Addr::LOCALHOST, port).into()).is_ok()
}
