//! `hourmark init`: lets the node of an empty data directory create a cluster alone.

use cluster::environment::{self, SystemDisk};
use cluster::{IDENTITY_FILE, INIT_FILE};
use hourmark_console::failure::{Failure, Outcome};
use hourmark_console::process::{tell, unless_empty};
use hourmark_node_config::{Config, Flags};
use std::path::{Path, PathBuf};

/// Let a node create a new cluster alone
///
/// A node whose cluster address is not a loopback address does not create a cluster just because its data directory is
/// empty: its disk may only be unmounted. Run this command once on the node's machine, as the node's user, before or after
/// you start the node. Nodes that create a cluster together, with the same --join list, do not need it.
///
/// Do not put the command into a service file, where it would also run while the disk is unmounted.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  # Create a cluster of one node, which others can join later
  hourmark init --data-dir /var/lib/hourmark")]
pub struct Arguments {
    /// The node's data directory [default: as for `hourmark start`]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<String>,
    /// The node's configuration file
    #[arg(long, value_name = "FILE", env = unless_empty("HOURMARK_CONFIG"), hide_env_values = true)]
    config: Option<PathBuf>,
}

/// Marks the data directory, unless a node has already used it.
pub fn run(arguments: &Arguments) -> Outcome {
    let flags: Flags = arguments.data_dir.iter().map(|directory| ("data_dir", vec![directory.clone()])).collect();
    let config = Config::load(&flags, |name| std::env::var(name).ok(), arguments.config.as_deref())?;
    let data_dir = &config.data_dir;
    let directory = Path::new(data_dir);
    if directory.join(IDENTITY_FILE).exists() {
        tell(format_args!(
            "nothing was changed: {data_dir} belongs to a cluster, or its node has begun to join one. A new cluster \
             needs an empty directory"
        ));
        return Ok(());
    }
    if !directory.exists() {
        tell(format_args!("creating {data_dir}; if a node is already waiting, check that it has this --data-dir"));
    }
    environment::create_private_files();
    SystemDisk::new(directory)
        .and_then(|_| std::fs::write(directory.join(INIT_FILE), ""))
        .map_err(|error| Failure::io(format!("initializing data directory {data_dir}"), &error))?;
    tell(format_args!("a node with --data-dir {data_dir} and without --join will create a new cluster"));
    Ok(())
}
