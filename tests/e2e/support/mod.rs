//! Node processes on reserved ports, which are killed when dropped, and a simple HTTP client for them.

mod disk;
pub mod openapi;
pub mod terminal;

pub use disk::is_on_disk;
pub use hourmark_cluster_testing::{reserve_address, reserve_ports};

use serde_json::Value;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::time::{Duration, Instant};
use tempfile::TempDir;

/// Ends a wait that hangs. A slow machine must not reach it.
pub const HANG_GUARD: Duration = Duration::from_secs(120);

/// What a JSON log has in place of the ready line.
const READY_IN_JSON: &str = r#""message":"the node is ready""#;

/// An answer.
#[derive(Debug)]
pub struct Answer {
    pub status: u16,
    pub headers: String,
    pub body: Value,
}

impl Answer {
    /// The value of a header, its name in lower case.
    pub fn header(&self, name: &str) -> Option<&str> {
        let line = self.headers.lines().find(|line| line.to_lowercase().starts_with(&format!("{name}:")))?;
        line.split_once(':').map(|(_, value)| value.trim())
    }

    /// Status and code of a refusal.
    pub fn refusal(&self) -> (u16, &str) {
        (self.status, self.body["code"].as_str().unwrap_or_default())
    }
}

/// Sends a request, and checks the answer against `/openapi.json`. `None` if there was no complete answer.
pub fn request(address: &str, method: &str, path: &str, headers: &[(&str, &str)], body: &[u8]) -> Option<Answer> {
    let answer = exchange(address, method, path, headers, body)?;
    let description = || {
        let answer = exchange(address, "GET", "/openapi.json", &[], &[])?;
        (answer.status == 200).then_some(answer.body)
    };
    openapi::check(method, path, &answer, description);
    Some(answer)
}

fn exchange(address: &str, method: &str, path: &str, headers: &[(&str, &str)], body: &[u8]) -> Option<Answer> {
    let mut stream = TcpStream::connect(address).ok()?;
    stream.set_read_timeout(Some(HANG_GUARD)).ok()?;
    let mut head = format!("{method} {path} HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\n");
    head += &format!("content-length: {}\r\n", body.len());
    headers.iter().for_each(|(name, value)| head += &format!("{name}: {value}\r\n"));
    head += "\r\n";
    stream.write_all(head.as_bytes()).ok()?;
    // A server that refuses early closes the connection before reading everything, but has sent its answer.
    let _ = stream.write_all(body);
    let mut bytes = Vec::new();
    let _ = stream.read_to_end(&mut bytes);
    let end = bytes.windows(4).position(|window| window == b"\r\n\r\n")?;
    let headers = String::from_utf8_lossy(&bytes[..end]).into_owned();
    let status = headers.split(' ').nth(1)?.parse().ok()?;
    let text = String::from_utf8_lossy(&bytes[end + 4..]).into_owned();
    Some(Answer { status, headers, body: serde_json::from_str(&text).unwrap_or(Value::String(text)) })
}

/// Repeats the attempt until it returns something, for up to [`HANG_GUARD`].
pub fn eventually<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + HANG_GUARD;
    loop {
        let began = Instant::now();
        if let Some(found) = attempt() {
            return found;
        }
        assert!(Instant::now() < deadline, "did not come: {what}");
        // An attempt that starts a command or searches a disk must leave the CPU to the nodes that it waits for.
        std::thread::sleep((3 * began.elapsed()).clamp(Duration::from_millis(20), Duration::from_secs(1)));
    }
}

/// Returns the absolute path of the binary under test: `HOURMARK_BINARY` if it is set, otherwise the one that Cargo built.
pub fn binary() -> PathBuf {
    match std::env::var_os("HOURMARK_BINARY") {
        Some(path) => std::path::absolute(path).expect("HOURMARK_BINARY is a path"),
        None => env!("CARGO_BIN_EXE_hourmark").into(),
    }
}

/// Runs the binary under test until it exits.
pub fn hourmark(arguments: &[&str]) -> Output {
    Command::new(binary()).args(arguments).stdin(Stdio::null()).output().unwrap()
}

fn is_ready_line(line: &str) -> bool {
    line.starts_with("ready node=") || line.contains(READY_IN_JSON)
}

/// A node's process.
pub struct Node {
    pub http: String,
    pub cluster: String,
    /// Its environment variables from the next start on.
    pub variables: Vec<(&'static str, String)>,
    arguments: Vec<String>,
    log: PathBuf,
    child: Option<Child>,
}

impl Node {
    /// Runs a command against this node, checks its exit code, and returns its output.
    pub fn run(&self, code: i32, line: &str) -> String {
        let output = hourmark(&line.split(' ').chain(["--server", &self.http]).collect::<Vec<_>>());
        assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Creates a node without starting it.
    pub fn new(directory: &Path, name: &str, join: Option<&str>, extra: &[&str]) -> Node {
        let (http, cluster) = (reserve_address(), reserve_address());
        let data = directory.join(name).display().to_string();
        let mut arguments: Vec<String> =
            ["start", "--data-dir", &data, "--http-addr", &http, "--cluster-addr", &cluster, "--node-name", name]
                .map(str::to_owned)
                .into();
        arguments.extend(join.into_iter().flat_map(|member| ["--join".to_owned(), member.to_owned()]));
        arguments.extend(extra.iter().map(|argument| (*argument).to_owned()));
        Node {
            http,
            cluster,
            variables: Vec::new(),
            arguments,
            log: directory.join(format!("{}.log", name.replace('/', "-"))),
            child: None,
        }
    }

    /// Creates a node for this data directory, with other addresses and without a name.
    pub fn moved(data: &Path) -> Node {
        let name = data.file_name().expect("a directory of a node").to_string_lossy().into_owned();
        let directory = data.parent().expect("a directory of nodes");
        let mut node = Node::new(directory, &name, None, &[]);
        node.arguments.retain(|argument| *argument != "--node-name" && *argument != name);
        node.log = directory.join("moved.log");
        node
    }

    /// Kills it, and starts it with an empty directory and another `--join`. Returns where its lines begin in the log.
    pub fn start_emptied(&mut self, join: &str) -> usize {
        self.signal("KILL");
        std::fs::remove_dir_all(&self.arguments[2]).unwrap();
        if let Some(at) = self.arguments.iter().position(|argument| argument == "--join") {
            self.arguments.drain(at..at + 2);
        }
        self.arguments.extend(["--join".to_owned(), join.to_owned()]);
        usize::try_from(self.launch()).unwrap()
    }

    /// Gives a flag this value from the next start on.
    pub fn set(&mut self, flag: &str, value: &str) {
        match self.arguments.iter().position(|argument| argument == flag) {
            Some(at) => value.clone_into(&mut self.arguments[at + 1]),
            None => self.arguments.extend([flag, value].map(str::to_owned)),
        }
    }

    /// What it has logged.
    pub fn told(&self) -> String {
        std::fs::read_to_string(&self.log).unwrap()
    }

    /// Starts it and waits until it reports that it serves. Partitions may have no leader yet: writes and queries wait for one, but
    /// `hourmark status` and `/readyz` fail.
    pub fn start(&mut self) {
        if let Err(status) = self.try_start() {
            panic!("the node ended with {status}:\n{}", self.told());
        }
    }

    /// Like [`Node::start`], but returns the exit status if the node ends instead.
    pub fn try_start(&mut self) -> Result<(), ExitStatus> {
        let offset = usize::try_from(self.launch()).unwrap();
        eventually("the ready line", || match self.child.as_mut()?.try_wait().unwrap() {
            Some(status) => Some(Err(status)),
            None => self.told()[offset..].lines().any(is_ready_line).then_some(Ok(())),
        })
    }

    /// Starts its process. Returns where its lines begin in the log.
    pub fn launch(&mut self) -> u64 {
        let log = std::fs::OpenOptions::new().create(true).append(true).open(&self.log).unwrap();
        let offset = log.metadata().unwrap().len();
        self.spawn(log.into());
        offset
    }

    /// Starts it, reads its log until it serves, and then stops reading.
    pub fn start_unheard(&mut self) {
        self.spawn(Stdio::piped());
        let log = self.child.as_mut().and_then(|child| child.stderr.take()).expect("a pipe");
        assert!(BufReader::new(log).lines().any(|line| line.unwrap().starts_with("ready node=")));
    }

    fn spawn(&mut self, log: Stdio) {
        let mut command = Command::new(binary());
        // It would add a second and a half to every test.
        command.env("HOURMARK_FOUNDING_WAIT", "off").envs(self.variables.iter().cloned());
        let child = command.args(&self.arguments).stdin(Stdio::null()).stdout(Stdio::null()).stderr(log).spawn();
        self.child = Some(child.unwrap());
    }

    /// Waits until it ends by itself, and returns what it logged.
    pub fn ended(&mut self) -> String {
        eventually("the end", || self.child.as_mut()?.try_wait().unwrap());
        self.child = None;
        std::fs::read_to_string(&self.log).unwrap()
    }

    /// Sends a signal and waits until it ends.
    pub fn signal(&mut self, name: &str) -> ExitStatus {
        self.notify(name);
        self.child.take().expect("the node runs").wait().unwrap()
    }

    /// Sends a signal that does not end it, such as `STOP` or `CONT`.
    pub fn notify(&self, name: &str) {
        let process = self.child.as_ref().expect("the node runs").id().to_string();
        assert!(Command::new("kill").args([format!("-{name}"), process]).status().unwrap().success());
    }

    /// Starts it, and kills it with SIGKILL as soon as `is_due` holds for what it has logged since, or when it serves.
    pub fn kill_while_starting(&mut self, mut is_due: impl FnMut(&str) -> bool) {
        let offset = usize::try_from(self.launch()).unwrap();
        let deadline = Instant::now() + HANG_GUARD;
        // The moment may last only a millisecond, so this loop does not pause as `eventually` does.
        loop {
            let bytes = std::fs::read(&self.log).unwrap();
            let log = String::from_utf8_lossy(&bytes[offset..]);
            let child = self.child.as_mut().expect("the node was launched");
            if let Some(status) = child.try_wait().unwrap() {
                panic!("the node ended with {status}:\n{log}");
            }
            if is_due(&log) || log.lines().any(is_ready_line) {
                child.kill().unwrap();
                child.wait().unwrap();
                self.child = None;
                return;
            }
            assert!(Instant::now() < deadline, "did not come: the ready line");
            std::thread::yield_now();
        }
    }

    pub fn get(&self, path: &str) -> Option<Answer> {
        request(&self.http, "GET", path, &[], &[])
    }

    /// Returns the result of a query that must succeed. Retries while the cluster is unavailable.
    pub fn query(&self, path: &str) -> Value {
        let response = eventually(path, || self.get(path).filter(|response| response.status != 503));
        assert_eq!(response.status, 200, "{path}: {response:?}");
        response.body
    }

    /// Waits until the node stores errors, routes and minutes.
    pub fn wait_for_breakdowns(&self) {
        eventually("the highest feature level", || {
            let cluster = self.get("/v1/cluster")?.body;
            cluster["nodes"]
                .as_array()?
                .iter()
                .all(|node| node["feature_level"] == cluster["feature_level"])
                .then_some(())
        });
    }

    /// Returns the value of a series, which is given with its labels and without the prefix `hourmark_`.
    pub fn metric(&self, series: &str) -> Option<f64> {
        let response = self.get("/metrics")?;
        let start = format!("hourmark_{series} ");
        let value = response.body.as_str()?.lines().find_map(|line| line.strip_prefix(start.as_str()))?;
        value.parse().ok()
    }

    pub fn post(&self, headers: &[(&str, &str)], body: impl AsRef<[u8]>) -> Option<Answer> {
        let mut all = vec![("content-type", "application/x-ndjson")];
        all.retain(|(name, _)| !headers.iter().any(|(given, _)| given == name));
        all.extend_from_slice(headers);
        request(&self.http, "POST", "/v1/events", &all, body.as_ref())
    }

    /// Posts events with an identity until the answer is 200, so that they count once.
    pub fn post_surely(&self, producer: &str, sequence: u64, body: &str) -> Answer {
        let sequence = sequence.to_string();
        let headers = [("hourmark-producer", producer), ("hourmark-sequence", sequence.as_str())];
        eventually("an ack", || self.post(&headers, body).filter(|answer| answer.status == 200))
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
        if std::thread::panicking() {
            println!("--- {}\n{}", self.log.display(), std::fs::read_to_string(&self.log).unwrap_or_default());
        }
    }
}

/// Unpacks the fixture of a release. The directory has `data`, `answers.json` and `request-0.ndjson`, and from 0.2.0 on also `backup`.
pub fn unpack(version: &str) -> TempDir {
    let directory = tempfile::tempdir().unwrap();
    let archive = format!("{}/tests/data/golden/data-{version}.tar.zst", env!("CARGO_MANIFEST_DIR"));
    let mut tar = Command::new("tar").arg("-xC").arg(directory.path()).stdin(Stdio::piped()).spawn().unwrap();
    zstd::stream::copy_decode(std::fs::File::open(archive).unwrap(), tar.stdin.take().unwrap()).unwrap();
    assert!(tar.wait().unwrap().success());
    directory
}

/// The nodes of a cluster.
pub struct Nodes {
    pub nodes: Vec<Node>,
    pub directory: TempDir,
}

/// Starts one node.
pub fn single(extra: &[&str]) -> Nodes {
    start(1, extra)
}

/// Starts three nodes, with every partition on all of them.
pub fn three() -> Nodes {
    three_with(&[])
}

/// Like [`three`], with extra flags for every node.
pub fn three_with(extra: &[&str]) -> Nodes {
    let cluster = start(3, extra);
    cluster.wait_whole(3);
    cluster
}

/// Starts four nodes, with every partition on three of them. Waits until the fourth has its share.
pub fn four(extra: &[&str]) -> Nodes {
    let cluster = start(4, extra);
    cluster.wait_replicated(&[1, 2, 3, 4]);
    cluster
}

fn start(count: usize, extra: &[&str]) -> Nodes {
    let directory = tempfile::tempdir().unwrap();
    let mut nodes: Vec<Node> = Vec::new();
    for number in 1..=count {
        let join = nodes.first().map(|first| first.cluster.clone());
        let mut node = Node::new(directory.path(), &format!("n{number}"), join.as_deref(), extra);
        node.start();
        nodes.push(node);
    }
    Nodes { nodes, directory }
}

impl Nodes {
    /// Waits until every partition has three replicas, all on these nodes (by id), and each of them has some.
    pub fn wait_replicated(&self, holders: &[u64]) {
        eventually("three replicas of everything", || {
            let cluster = self.nodes.iter().find_map(|node| node.get("/v1/cluster"))?.body;
            let ids = |partition: &Value, role: &str| -> Option<Vec<u64>> {
                partition[role].as_array()?.iter().map(Value::as_u64).collect()
            };
            let mut held = std::collections::BTreeSet::new();
            for partition in cluster["partitions"].as_array()? {
                let (replicas, voters) = (ids(partition, "replicas")?, ids(partition, "voters")?);
                if replicas.len() != 3 || voters.len() != 3 || !ids(partition, "learners")?.is_empty() {
                    return None;
                }
                held.extend(voters);
            }
            held.iter().eq(holders).then_some(())
        });
    }

    /// Waits until `count` nodes are alive, and every partition has a leader and a replica on each of them.
    pub fn wait_whole(&self, count: usize) {
        eventually("a whole cluster", || {
            let cluster = self.nodes.iter().find_map(|node| node.get("/v1/cluster"))?.body;
            let alive = cluster["nodes"].as_array()?.iter().filter(|node| node["alive"] == true).count();
            let is_whole = cluster["partitions"].as_array()?.iter().all(|partition| {
                !partition["leader"].is_null() && partition["replicas"].as_array().is_some_and(|all| all.len() == count)
            });
            (alive == count && is_whole).then_some(())
        });
    }

    /// Waits until every event is in the stored rollups and all replicas have equal digests.
    pub fn wait_identical(&self) {
        eventually("identical replicas", || {
            let cluster = self.nodes[0].get("/v1/cluster")?.body;
            let is_stored = cluster["partitions"].as_array()?.iter().all(|partition| partition["lag_events"] == 0);
            let digests: Option<Vec<Value>> =
                self.nodes.iter().map(|node| Some(node.get("/v1/digest")?.body["partitions"].clone())).collect();
            let digests = digests?;
            (is_stored && digests.iter().all(|digest| *digest == digests[0])).then_some(())
        });
    }
}

/// Formats an event as a line.
pub fn event(app: &str, timestamp: &str, response_time: &str) -> String {
    format!("{{\"app_id\":\"{app}\",\"timestamp\":\"{timestamp}\",\"response_time_ms\":{response_time}}}\n")
}

/// Serves routes until the process ends, and returns their address.
pub fn serve(routes: axum::Router) -> String {
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    listener.set_nonblocking(true).unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    std::thread::spawn(move || {
        runtime.block_on(async { axum::serve(tokio::net::TcpListener::from_std(listener)?, routes).await })
    });
    address
}

/// Asserts that a generated page of the manual is current. If `UPDATE` is set, rewrites the page first.
pub fn assert_generated(file: &str, page: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(file);
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(&path, page).unwrap();
    }
    assert_eq!(page, std::fs::read_to_string(&path).unwrap(), "run with UPDATE=1 to rewrite {file}");
}

/// Removes the partitions and the leaders from a response of `/v1/apps`, because they belong to the cluster and not to its data.
pub fn without_placement(mut response: Value) -> Value {
    let apps = response.get_mut("apps").and_then(Value::as_array_mut).into_iter().flatten();
    for app in apps.filter_map(Value::as_object_mut).filter(|app| app.contains_key("first_hour")) {
        assert!(app.remove("partition").is_some(), "{app:?}");
        app.remove("leader");
    }
    response
}
