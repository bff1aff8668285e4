//! The released signatures of `hourmark::node`.

use cluster::environment::Environment;
use hourmark::config::{Config, NodeConfig};
use hourmark::node;
use hourmark::node::{Error, MissingPartitions, ReadFile, Ready};
use hourmark::rollup::Engine;
use hourmark_backup::cluster::Source;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

const _: &str = node::NOTICE_FILE;
const _: Option<&ReadFile> = None::<&Arc<dyn Fn(&str) -> io::Result<Vec<u8>> + Send + Sync>>;
async fn open_data_directories(a: &[PathBuf], b: &Path, c: MissingPartitions) -> Result<Arc<dyn Source>, Error> {
    node::open_data_directories(a, b, c).await
}
async fn open_stopped_nodes(a: Vec<(Environment, Engine)>, b: MissingPartitions) -> Result<Arc<dyn Source>, Error> {
    node::open_stopped_nodes(a, b).await
}
async fn run(
    a: Config,
    b: Environment,
    c: Engine,
    d: ReadFile,
    e: impl Future<Output = ()>,
    f: impl FnOnce(&Ready),
) -> Result<(), Error> {
    node::run(a, b, c, d, e, f).await
}
async fn run_with(
    a: NodeConfig,
    b: Environment,
    c: Engine,
    d: ReadFile,
    e: impl Future<Output = ()>,
    f: impl FnOnce(&Ready),
) -> Result<(), Error> {
    node::run_with(a, b, c, d, e, f).await
}

fields! {
    Ready { node_name: String, http_address: String, cluster_address: String }
}

variant_fields! {
    Error => Configuration { 0: String }
    Error => Failed { 0: String }
    Error => Removed { 0: String }
}
