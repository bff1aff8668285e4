//! `hourmark remove`.

use super::fake::Fake;
use crate::support::binary;
use crate::support::terminal::answer_in_terminal;
use std::process::Command;

// The terminal blocks this thread, so the fake node needs another one.
#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn removing_a_running_node_by_force_needs_a_confirmation_or_yes() {
    let fake = Fake::start().await;
    for (flag, typed, is_removed) in [(None, "\n", false), (None, "y\n", true), (Some("--yes"), "n\n", true)] {
        let mut command = Command::new(binary());
        command.env_clear().args(["remove", "node-1", "--force", "--server", &fake.address]).args(flag);
        let (status, printed) = answer_in_terminal(command, typed);
        let is_prompted = printed.contains("node-1 (node 1) is running. Remove it permanently? [y/N]");
        assert_eq!(is_prompted, flag.is_none(), "{printed}");
        assert_eq!(status.code(), Some(if is_removed { 0 } else { 1 }), "{printed}");
        assert_eq!(fake.take_removed_nodes(), if is_removed { vec![1] } else { Vec::new() }, "{printed}");
    }
}
