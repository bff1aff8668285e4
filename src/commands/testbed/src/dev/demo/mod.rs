//! `hourmark dev --demo`: sends a week of generated history to a new cluster, and then live traffic.

mod calls;
mod ledger;
mod shop;
mod traffic;

use super::child::Plan;
use cluster::IS_DEVELOPMENT_BUILD;
use cluster::environment::{SystemClock, WallClock};
use hourmark_cli::new_key;
use hourmark_client::{Client, Credentials, Error, Events, Method, batch_media_type};
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output;
use hourmark_console::process::{program, tell};
use hourmark_model::domain::{Annotation, Event, LabelName};
use hourmark_model::format::BatchBuilder;
use hourmark_node::{LOADING_FILE, NOTICE_FILE};
use indicatif::{ProgressBar, ProgressStyle};
use ledger::Ledger;
use serde_json::Value;
use std::collections::BTreeMap;
use std::time::Duration;
use tokio::sync::Notify;
use tokio::time::Instant;
use traffic::{DAY, HOUR, INCIDENT_AGE, INCIDENT_LENGTH, INCIDENT_PERIOD, Instance, MINUTE, Traffic};

/// The dashboard's label.
const NOTICE: &str = "Demo: all data is generated";

/// The label until the history is complete. The dashboard recognizes it.
const LOADING_NOTICE: &str = "Loading the demo's history";

/// A little more than a week, so that the last hours can be compared with the week before.
const HISTORY: u64 = 7 * DAY + 4 * HOUR;

/// A development build samples older requests, because it would take minutes to load them all.
const UNSAMPLED_HISTORY: u64 = 6 * HOUR;

/// Calls have a shorter history, because they would triple the time to load it.
const CALL_HISTORY: u64 = 3 * HOUR;

/// The calls of this many seconds take 1 to 2 MB.
const CALLS_STEP: u64 = 5 * MINUTE;

/// One message of the queue is sent as spans in each of these periods, which are those of the links between calls and requests.
const TRACED_STEP: u64 = 5 * MINUTE;

/// The traffic counts as live once it is fewer than so many seconds behind.
const LAG_MAX: u64 = 15;

/// Two rounds of detection. No incident ever opens if the user has turned minutes off.
const INCIDENTS_TIMEOUT: Duration = Duration::from_secs(40);

/// Checkout meets this objective, except during the staged incident.
const OBJECTIVE: &str = r#"{"app_id": "checkout", "objective": 99, "below_ms": 2500}"#;

/// How long a query may wait, which includes aggregating the history on a slow machine.
const TIMEOUT: Duration = Duration::from_secs(300);

/// Gives each node the notices for its dashboard, which also pauses its detection. Call this before the nodes start.
pub fn label(plans: &[Plan]) -> Outcome {
    for plan in plans {
        for (file, text) in [(NOTICE_FILE, NOTICE), (LOADING_FILE, LOADING_NOTICE)] {
            let path = plan.data_dir.join(file);
            std::fs::create_dir_all(&plan.data_dir)
                .and_then(|()| std::fs::write(&path, text))
                .map_err(|error| Failure::io(format!("writing {}", path.display()), &error))?;
        }
    }
    Ok(())
}

fn begin_detection(plans: &[Plan]) -> Outcome {
    for plan in plans {
        let path = plan.data_dir.join(LOADING_FILE);
        std::fs::remove_file(&path).map_err(|error| Failure::io(format!("removing {}", path.display()), &error))?;
    }
    Ok(())
}

/// Loads the history, prints the banner, and sends live traffic. Returns only if the history cannot be loaded.
///
/// The banner includes `hint`. Whenever the cluster has `recovered`, its counts are compared with the acknowledged events.
pub async fn run(plans: &[Plan], hint: &str, recovered: &Notify) -> Outcome {
    let client = Client::new(&plans.iter().map(Plan::url).collect::<Vec<_>>(), &Credentials::default())?;
    check_is_own(&client.ask::<Value>("/v1/cluster", TIMEOUT).await?, plans.len())?;
    let start = now();
    let first = start - start % HOUR - HISTORY;
    let ledger = Ledger::since(start - start % HOUR);
    let mut feed = Feed { client, traffic: traffic(start), next: first, sequence: 0, has_warned: false, ledger };

    tell("loading a week of generated history");
    let style = ProgressStyle::with_template("{bar:30} {percent:>3} %").expect("the template is a valid constant");
    let bar = ProgressBar::new(start - first).with_style(style);
    while feed.next < start {
        feed.send_batch(start).await?;
        bar.set_position(feed.next - first);
    }
    feed.settle().await?;
    begin_detection(plans)?;
    feed.wait_for_incidents().await?;
    bar.finish_and_clear();
    feed.client.change_once::<Value>(Method::Put, "/v1/objectives", OBJECTIVE, &new_key(), TIMEOUT).await?;
    output::print(&banner(plans, &program(), INCIDENT_AGE + now().saturating_sub(start), hint))?;

    // Returning would delete the cluster, although the user may only have created an API key.
    if let Err(error) = feed.send_live(recovered).await {
        tell(format_args!("warning: the generated traffic has stopped, but the nodes keep running: {error}"));
    }
    std::future::pending().await
}

/// Returns the traffic of a demo that starts at `start`, thinned out if this build is slow.
fn traffic(start: u64) -> Traffic {
    let traffic = Traffic::starting_at(start);
    if IS_DEVELOPMENT_BUILD { traffic.sampled_before(start - start % HOUR - UNSAMPLED_HISTORY) } else { traffic }
}

/// Sends the traffic in time order, one request at a time, so that no event is late.
struct Feed {
    client: Client,
    traffic: Traffic,
    /// The first second that has not been sent.
    next: u64,
    sequence: u64,
    has_warned: bool,
    ledger: Ledger,
}

impl Feed {
    /// Sends live traffic until the cluster has aggregated everything up to the last seconds.
    async fn settle(&mut self) -> Result<(), Error> {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            self.catch_up().await?;
            // A query waits until all acknowledged events are aggregated.
            self.client.ask::<Value>("/v1/top?last=1h&limit=1", TIMEOUT).await?;
            if now() < self.next + LAG_MAX || Instant::now() >= deadline {
                return Ok(());
            }
        }
    }

    /// Sends live traffic until the staged faults are incidents, which the banner suggests listing.
    async fn wait_for_incidents(&mut self) -> Result<(), Error> {
        let deadline = Instant::now() + INCIDENTS_TIMEOUT;
        loop {
            self.catch_up().await?;
            let open = self.client.ask::<Value>("/v1/incidents?open=true&limit=1", TIMEOUT).await?;
            if open["incidents"][0].is_object() || Instant::now() >= deadline {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(500)).await;
        }
    }

    /// Sends each second when it has passed. Returns only if that fails.
    async fn send_live(&mut self, recovered: &Notify) -> Result<(), Error> {
        loop {
            self.catch_up().await?;
            // No request is in flight now, so the counts must agree exactly.
            if tokio::time::timeout(Duration::from_secs(1), recovered.notified()).await.is_ok() && !self.has_warned {
                self.catch_up().await?;
                tell(self.ledger.compare(&self.client, self.next).await);
            }
        }
    }

    async fn catch_up(&mut self) -> Result<(), Error> {
        let end = now();
        while self.next < end {
            self.send_batch(end).await?;
        }
        Ok(())
    }

    /// Sends the seconds before `end`, but stops at a full hour: a batch is grouped by app, so its hours would be out of order.
    async fn send_batch(&mut self, end: u64) -> Result<(), Error> {
        let end = end.min(self.next - self.next % HOUR + HOUR);
        // A check between the two must not see failed requests without the calls that explain them, or each app would get a page.
        self.send_calls(end).await;
        self.sequence += 1;
        let events = (self.next..end).flat_map(|second| self.traffic.events(second));
        // The demo ends unless the batch is acknowledged.
        let batch = labeled_batch(self.sequence, events.inspect(|(event, _)| self.ledger.add(event)));
        // The deadline keeps moving, so the traffic resumes without a gap after the user has killed and restarted nodes.
        let receipt = self.client.send(&batch, || Instant::now() + TIMEOUT).await?;
        if let Some(error) = receipt.errors.first().filter(|_| !self.has_warned) {
            tell(format_args!("warning: the nodes reject some generated events: {}", error.message));
            self.has_warned = true;
        }
        self.next = end;
        Ok(())
    }

    /// A failure only leaves a gap in the calls. The user may have turned them off.
    async fn send_calls(&self, end: u64) {
        let seconds = self.next.max(now() - CALL_HISTORY)..end;
        for second in seconds.clone().filter(|second| second % TRACED_STEP == 0) {
            let export = calls::traced_message(second).to_string();
            let _ = self.client.post_bytes("/v1/traces", "application/json", export.into(), TIMEOUT).await;
        }
        for start in seconds.step_by(CALLS_STEP as usize) {
            let requests = (start..end.min(start + CALLS_STEP)).flat_map(|second| self.traffic.events(second));
            let body: String = requests.filter_map(|(request, _)| calls::lines(&request)).collect();
            let _ = self
                .client
                .post_bytes("/v1/calls?deduplicate=true", "application/x-ndjson", body.into(), TIMEOUT)
                .await;
        }
    }
}

/// Encodes events with the name and the version of their instances.
fn labeled_batch(sequence: u64, events: impl Iterator<Item = (Event<'static>, Instance)>) -> Events<'static> {
    let mut builder = BatchBuilder::default();
    let mut sets = BTreeMap::new();
    for (event, instance) in events {
        let set = *sets.entry(instance).or_insert_with(|| {
            let name = instance.name();
            let version = instance.version();
            builder.label_sets().number([(LabelName::INSTANCE, name.as_str()), (LabelName::VERSION, version.as_str())])
        });
        builder.add_event(&event);
        builder.label_last(set);
        if let Some((trace_id, message)) = traffic::annotation(&event) {
            builder.annotate_last(Annotation { trace_id: trace_id.as_bytes(), message: &message });
        }
    }
    let body = builder.finish();
    Events {
        media_type: batch_media_type(&body),
        body,
        encoding: None,
        producer: "hourmark-demo",
        sequence,
        errors_max: 1,
    }
}

/// Fails unless `cluster`, the response of `/v1/cluster`, has only the demo's nodes. Their settings could make them join another cluster.
fn check_is_own(cluster: &Value, nodes: usize) -> Outcome {
    if cluster["notice"] == LOADING_NOTICE && cluster["nodes"].as_array().is_some_and(|all| all.len() == nodes) {
        return Ok(());
    }
    let message = "the nodes belong to an existing cluster, so no generated events were sent; remove `join` and \
                   `data_dir` from the nodes' flags and configuration file";
    Err(Failure::new(Exit::Usage, message))
}

/// Returns the seconds since the Unix epoch.
fn now() -> u64 {
    WallClock::new(SystemClock).now_ms() / 1000
}

/// `age` is how long ago the staged faults began, in seconds.
fn banner(plans: &[Plan], program: &str, age: u64, hint: &str) -> String {
    let build = match IS_DEVELOPMENT_BUILD {
        true => format!(
            "This is a development build, which is several times slower than `cargo run --release`.\n\
             It samples the requests that are more than {} hours old.\n",
            UNSAMPLED_HISTORY / HOUR
        ),
        false => String::new(),
    };
    format!(
        "\nThe demo is ready. All data is generated: a week of a small shop, and live traffic.\n{build}\n\
         {addresses}\n\
         Two faults began {age} minutes ago. One instance of payments fails, and with it checkout\n\
         and storefront. A deploy has made GET /search of search six times slower. The faults\n\
         last {length} minutes, and return every {period} hours.\n\n\
         Show what needs attention:\n  {program} top --attention --server {url}\n\
         List the incidents, and show the error budget of checkout:\n  {program} incidents --server {url}\n  \
         {program} slo list checkout --server {url}\n\
         Rank the routes of checkout:\n  {program} top --app checkout --group-by route --last 10m --server {url}\n\
         Show the partition and the leader of each app:\n  {program} apps --server {url}\n\
         Let an AI assistant ask, through this MCP server:\n  {url}/mcp\n\n\
         {hint}Ctrl-C stops all nodes and deletes the data.\n",
        addresses = super::banner::addresses(plans),
        age = age / MINUTE,
        length = INCIDENT_LENGTH / MINUTE,
        period = INCIDENT_PERIOD / HOUR,
        url = plans[0].url(),
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn generated_events_go_only_to_the_nodes_of_the_demo() {
        assert!(check_is_own(&json!({"notice": LOADING_NOTICE, "nodes": [{}]}), 1).is_ok());
        assert!(check_is_own(&json!({"notice": LOADING_NOTICE, "nodes": [{}, {}]}), 1).is_err());
        assert!(check_is_own(&json!({"nodes": [{}]}), 1).is_err());
    }
}
