//! Remembers who has last done something, so that a message can name a few senders.

use std::time::Duration;
use tokio::time::Instant;

/// More addresses would fill the message.
const SENDERS_MAX: usize = 3;

/// The hosts of the latest senders, each with its last time. The newest is last.
#[derive(Debug, Default)]
pub struct RecentSenders(Vec<(String, Instant)>);

impl RecentSenders {
    /// Notes a sender. The port of its address is dropped, because each connection has another one.
    pub fn note(&mut self, address: &str) {
        let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
        let known = self.0.iter().position(|(other, _)| other == host).map(|index| self.0.remove(index).0);
        if self.0.len() == SENDERS_MAX {
            self.0.remove(0);
        }
        self.0.push((known.unwrap_or_else(|| host.to_owned()), Instant::now()));
    }

    /// Returns the hosts that were noted in this time, sorted.
    pub fn within(&self, time: Duration) -> Vec<String> {
        let recent = self.0.iter().filter(|(_, at)| at.elapsed() <= time);
        let mut hosts: Vec<String> = recent.map(|(host, _)| host.clone()).collect();
        hosts.sort();
        hosts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_the_latest_hosts_are_kept() {
        let mut senders = RecentSenders::default();
        ["a:1", "b:1", "c:1", "a:2", "[::1]:3"].into_iter().for_each(|address| senders.note(address));
        assert_eq!(senders.within(Duration::ZERO), ["[::1]", "a", "c"]);
        tokio::time::advance(Duration::from_secs(2)).await;
        senders.note("c:2");
        assert_eq!(senders.within(Duration::from_secs(1)), ["c"]);
    }
}
