//! Reads the commands that a person types while `hourmark dev` runs.

use std::io::IsTerminal as _;
use tokio::io::{AsyncBufReadExt as _, BufReader, Lines, Stdin};

/// What to do with the node that has this index.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Order {
    Kill(usize),
    Start(usize),
}

/// The terminal's input.
pub struct Prompt {
    /// `None` after the input has ended.
    lines: Option<Lines<BufReader<Stdin>>>,
    nodes: usize,
}

impl Prompt {
    /// Returns `None` unless a person can type. A process that reads its terminal from the background would be stopped.
    pub fn open(nodes: usize) -> Option<Prompt> {
        let stdin = std::io::stdin();
        let is_in_background =
            rustix::termios::tcgetpgrp(&stdin).is_ok_and(|group| group != rustix::process::getpgrp());
        (stdin.is_terminal() && !is_in_background)
            .then(|| Prompt { lines: Some(BufReader::new(tokio::io::stdin()).lines()), nodes })
    }

    /// Waits for the next line that is not empty. The error says what to type instead. It can be cancelled without losing input.
    pub async fn next(&mut self) -> Result<Order, String> {
        while let Some(lines) = &mut self.lines {
            match lines.next_line().await {
                Ok(Some(line)) if line.trim().is_empty() => {}
                Ok(Some(line)) => return parse(&line, self.nodes),
                Ok(None) | Err(_) => self.lines = None,
            }
        }
        std::future::pending().await
    }
}

/// The lines of a banner that invite a failover.
pub fn hint(nodes: usize) -> &'static str {
    // The first node serves the dashboard and the suggested commands.
    if nodes >= 3 {
        "Watch a failover: type `kill 2` here to kill node-2, and later `start 2`.\n"
    } else {
        "Type `kill 1` here to kill node-1, and `start 1` to start it again.\n"
    }
}

fn parse(line: &str, nodes: usize) -> Result<Order, String> {
    let index = |word: &str| {
        word.trim_start_matches("node-").parse::<usize>().ok()?.checked_sub(1).filter(|index| *index < nodes)
    };
    let order = match line.split_whitespace().collect::<Vec<_>>()[..] {
        ["kill", node] => index(node).map(Order::Kill),
        ["start", node] => index(node).map(Order::Start),
        _ => None,
    };
    order.ok_or_else(|| {
        format!("type `kill N` or `start N` with a node's number from 1 to {nodes}, or press Ctrl-C to stop all nodes")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_order_names_an_existing_node() {
        let orders =
            ["kill 1", " start  node-3 ", "kill 0", "kill 4", "kill", "stop 1"].map(|line| parse(line, 3).ok());
        assert_eq!(orders, [Some(Order::Kill(0)), Some(Order::Start(2)), None, None, None, None]);
    }
}
