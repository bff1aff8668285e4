//! `hourmark source`: manages the Kafka topics and Prometheus servers that the cluster reads.

mod prometheus;

use crate::cluster_view::NodeNames;
use crate::confirm::new_key;
use crate::{record_view, source_view};
use clap::ValueHint;
use hourmark_admin_api::{
    SaslRequest, SourceChange, SourcePreview, SourceRecords, SourceRequest, SourceStart, SourceStatus, SourcesResponse,
};
use hourmark_auth::check_name;
use hourmark_client::{Client, Method, encode};
use hourmark_console::connection::{Connection, Timeout};
use hourmark_console::escape::escaped;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output::{self, Format, Output, json};
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use hourmark_model::format::SaslMechanism;
use hourmark_model::format::source_fields::{self, Credentials, Secret, SourceFields};
use hourmark_send::Fields;
use std::path::{Path, PathBuf};

/// The flags of `source add` that need `--kafka`. Each of the others requires one of these.
const KAFKA_FLAGS: [&str; 10] = [
    "kafka",
    "topic",
    "since",
    "change_fields",
    "allow_same_topic",
    "kafka_tls",
    "kafka_ca",
    "kafka_cert",
    "sasl",
    "schema_registry",
];

/// Read Prometheus or Kafka, counting each request once
///
/// A source runs inside the cluster, and moves to another node if its node fails. It changes nothing in the system that it
/// reads. From Prometheus, it reads request histograms. From Kafka, it reads committed records, and joins no consumer
/// group. Their values can be JSON, lines of a log, OTLP spans or Avro. These commands need an admin key.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  # Import the last 24 hours of a Prometheus, and follow it
  hourmark source add shop --prometheus http://prometheus:9090

  # Read a topic from its oldest record
  hourmark source add shop --kafka kafka-1:9092,kafka-2:9092 --topic requests

  # Read only new records, which have other field names
  hourmark source add api --kafka kafka-1:9092 --topic api --from latest \\
    --app service --value duration --unit s --label version=release

  # Read Avro
  hourmark source add shop --kafka kafka-1:9092 --topic requests \\
    --schema-registry http://registry:8081

  # Connect with TLS and SCRAM
  hourmark source add shop --kafka kafka-1:9093 --topic requests --kafka-tls \\
    --sasl scram-sha-512 --sasl-user hourmark --sasl-password-file password.txt

  # Show the state and the lag of each source
  hourmark source list")]
pub struct Arguments {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    Add(Box<Add>),
    List(List),
    /// Pause a source, and keep its offsets
    Pause(Target),
    /// Resume a source that is paused or has stopped
    ///
    /// Without flags, this also makes the source adopt `hourmark settings --split-environments`, even if it is running.
    Resume(Resume),
    /// Remove a source, and keep its events
    ///
    /// A Kafka source that you add again counts the same records again. To avoid that, erase its events first, or add it
    /// with --from latest. To stop reading for a while, pause the source instead.
    Remove(Target),
}

#[derive(Debug, clap::Args)]
struct ConnectionFlags {
    #[command(flatten)]
    connection: Connection,
    /// Maximum time to wait for a response
    #[arg(long, value_name = "DURATION", default_value = "1m")]
    timeout: Timeout,
}

/// Start reading Prometheus or a Kafka topic
///
/// A node connects to the server first, so all nodes must be able to reach it. To replace the address or the credentials
/// of a source, add it again. It then keeps its offsets.
///
/// From Prometheus, the source imports the last 24 hours and then follows new scrapes. It leaves out the apps that are
/// counted in another way.
///
/// The layout of a topic is detected from a sample, as `hourmark report` does for a file, and is then stored.
/// Records that do not fit are skipped, so check the preview, and the warnings of `hourmark source list`.
#[derive(Debug, clap::Args)]
#[command(
    mut_arg("app_field", |flag| flag.help("Field or Prometheus label with the app name. Use a.b for a nested field")),
    mut_arg("date_order", |flag| flag.help("Order of day and month in dates such as 01/02/2026: dmy or mdy")),
    mut_arg("decimal", |flag| flag.help("Decimal separator in numbers such as 1,234: point or comma")),
    mut_arg("route_template", |flag| flag.hide(true)),
    mut_arg("openapi", |flag| flag.hide(true)),
    mut_arg("all_trace_ids", |flag| flag.hide(true)),
    mut_arg("replay", |flag| flag.hide(true)),
    mut_arg("start", |flag| flag.hide(true)),
    mut_arg("keep_going", |flag| flag.hide(true))
)]
struct Add {
    /// Name of the source, as shown in lists, metrics and the audit log
    name: String,
    /// Address of Prometheus, Thanos, Mimir or VictoriaMetrics, such as http://prometheus:9090
    #[arg(long, value_name = "URL", value_hint = ValueHint::Url, conflicts_with_all = KAFKA_FLAGS)]
    prometheus: Option<String>,
    /// Comma-separated bootstrap brokers, such as kafka-1:9092,kafka-2:9092
    #[arg(
        long,
        value_name = "BROKERS",
        required_unless_present = "prometheus",
        requires = "topic",
        value_delimiter = ','
    )]
    kafka: Vec<String>,
    /// Topic to read
    #[arg(long, value_name = "TOPIC")]
    topic: Option<String>,
    /// Where to start. For Kafka: earliest (the default) or latest. For Prometheus: a duration such as 7d (by default 24h), a time, or latest
    #[arg(long, value_name = "POSITION", allow_hyphen_values = true)]
    from: Option<String>,
    /// Count only events from this UTC hour on, such as 2026-11-22T20. Use it to replay the hours that you have erased
    #[arg(long, value_name = "HOUR")]
    since: Option<String>,
    /// Replace the field mapping of an existing source, and continue reading at its offsets
    #[arg(long, conflicts_with_all = ["from", "allow_same_topic"])]
    change_fields: bool,
    /// Only show the apps of Prometheus, or how a few records would be read
    #[arg(long)]
    dry_run: bool,
    /// Read a topic that another source reads with other fields. Each record then counts once for each source
    #[arg(long)]
    allow_same_topic: bool,
    /// Connect to the brokers with TLS
    #[arg(long, help_heading = "Kafka security")]
    kafka_tls: bool,
    /// CA certificate of the brokers. Implies --kafka-tls [default: the CAs of each node's system]
    #[arg(long, value_name = "FILE", help_heading = "Kafka security", value_hint = ValueHint::FilePath)]
    kafka_ca: Option<PathBuf>,
    /// Client certificate for the brokers, in PEM format. Implies --kafka-tls
    #[arg(long, value_name = "FILE", help_heading = "Kafka security", requires = "kafka_cert_key", value_hint = ValueHint::FilePath)]
    kafka_cert: Option<PathBuf>,
    /// Private key for --kafka-cert, in PEM format
    #[arg(long, value_name = "FILE", help_heading = "Kafka security", requires = "kafka_cert", value_hint = ValueHint::FilePath)]
    kafka_cert_key: Option<PathBuf>,
    /// SASL mechanism: plain, scram-sha-256 or scram-sha-512
    #[arg(
        long,
        value_name = "MECHANISM",
        help_heading = "Kafka security",
        value_parser = mechanism,
        requires_all = ["sasl_user", "sasl_password_file"]
    )]
    sasl: Option<SaslMechanism>,
    /// SASL user name
    #[arg(long, value_name = "NAME", help_heading = "Kafka security", requires = "sasl")]
    sasl_user: Option<String>,
    /// File with the SASL password, or /dev/stdin
    #[arg(long, value_name = "FILE", help_heading = "Kafka security", requires = "sasl", value_hint = ValueHint::FilePath)]
    sasl_password_file: Option<PathBuf>,
    /// URL of the schema registry, for Avro values with Confluent's prefix
    #[arg(long, value_name = "URL", help_heading = "Avro", value_hint = ValueHint::Url)]
    schema_registry: Option<String>,
    /// User name or API key for the registry
    #[arg(long, value_name = "NAME", help_heading = "Avro", requires_all = ["schema_registry", "schema_registry_password_file"])]
    schema_registry_user: Option<String>,
    /// File with the password for the registry, or /dev/stdin
    #[arg(long, value_name = "FILE", help_heading = "Avro", requires = "schema_registry_user", value_hint = ValueHint::FilePath)]
    schema_registry_password_file: Option<PathBuf>,
    /// CA certificate of the registry [default: the CAs of each node's system]
    #[arg(long, value_name = "FILE", help_heading = "Avro", requires = "schema_registry", value_hint = ValueHint::FilePath)]
    schema_registry_ca: Option<PathBuf>,
    #[command(flatten)]
    prometheus_flags: prometheus::Flags,
    #[command(flatten)]
    cluster: ConnectionFlags,
    #[command(flatten)]
    fields: Fields,
}

/// List sources with their state and lag
///
/// For Kafka, the lag is the number of offsets that were not read yet at the last fetch. For Prometheus, it is in seconds,
/// and the skipped requests count as rejected. The counts of accepted and rejected
/// records restart when a source is resumed or moves to another node. JSON output adds the settings of each source and the
/// offsets of each partition, but no credentials.
#[derive(Debug, clap::Args)]
struct List {
    #[command(flatten)]
    cluster: ConnectionFlags,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, clap::Args)]
struct Target {
    /// Name of the source
    name: String,
    #[command(flatten)]
    cluster: ConnectionFlags,
}

#[derive(Debug, clap::Args)]
struct Resume {
    /// Where Kafka has deleted unread records, continue at the oldest record that it still has
    #[arg(long)]
    skip_missing: bool,
    /// Skip an unreadable batch: continue this partition at this offset, as named by `hourmark source list`
    #[arg(long, value_name = "PARTITION:OFFSET", conflicts_with = "skip_missing")]
    skip_to: Option<String>,
    /// After an unclean leader election or the recreation of the topic, continue at the first records that were not read
    #[arg(long, conflicts_with_all = ["skip_missing", "skip_to"])]
    accept_loss: bool,
    /// Continue at the stored offsets, if Kafka has reported a divergence although it has lost no record
    #[arg(long, conflicts_with_all = ["skip_missing", "skip_to", "accept_loss"])]
    keep_offsets: bool,
    #[command(flatten)]
    target: Target,
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Outcome {
    block_on(execute(arguments))
}

async fn execute(arguments: &Arguments) -> Outcome {
    match &arguments.action {
        Action::Add(add) if let Some(url) = &add.prometheus => prometheus::add(add, url).await,
        Action::Add(add) => add.run().await,
        Action::List(list) => list.run().await,
        Action::Pause(target) => target.change(Method::Post, "/pause", "paused").await,
        Action::Resume(Resume { skip_missing, skip_to, accept_loss, keep_offsets, target }) => {
            let suffix = match skip_to {
                Some(position) => format!("/resume?skip_to={}", encode(position)),
                None if *accept_loss => "/accept-loss".to_owned(),
                None if *keep_offsets => "/keep-offsets".to_owned(),
                None => format!("/resume?skip_missing={skip_missing}"),
            };
            target.change(Method::Post, &suffix, "resumed").await
        }
        Action::Remove(target) => target.remove().await,
    }
}

impl Add {
    async fn run(&self) -> Outcome {
        let path = path_of(&self.name)?;
        let request = json(&self.request()?);
        let client = self.cluster.connection.client_with(self.cluster.timeout)?;
        if self.dry_run {
            return output::print(&(self.preview(&client, &request).await? + "\n"));
        }
        let (method, suffix) = match self.change_fields {
            true => (Method::Post, "/change-fields"),
            false => (Method::Put, if self.allow_same_topic { "?allow_same_topic=true" } else { "" }),
        };
        let change: SourceChange =
            client.change_once(method, &(path + suffix), &request, &new_key(), self.cluster.timeout.duration).await?;
        let name = &self.name;
        tell(match change.created {
            true => format!("added source {name}; run `hourmark source list` to check that it accepts records"),
            false if self.change_fields => format!("source {name} continues at its offsets with the new fields"),
            false => format!("source {name} already exists; it keeps its offsets, and now uses these brokers"),
        });
        // A preview would show a new detection, and not the layout that the source keeps.
        if !change.created && !self.change_fields {
            tell("it also keeps its layout; to detect that again, add --change-fields");
            return Ok(());
        }
        // The source runs, so the command must not fail any more.
        let preview = self.preview(&client, &request).await;
        tell(preview.unwrap_or_else(|failure| format!("warning: cannot preview the records: {}", failure.message)));
        Ok(())
    }

    async fn preview(&self, client: &Client, request: &str) -> Result<String, Failure> {
        let path = path_of(&self.name)? + "/preview";
        let SourcePreview { layout, records, counts, warnings } =
            client.change_once(Method::Post, &path, request, &new_key(), self.cluster.timeout.duration).await?;
        let title = if records.is_empty() {
            "there is no record to preview"
        } else {
            "some records, as the source reads them:"
        };
        let warnings = record_view::fallbacks("in this sample", &counts).into_iter().chain(warnings);
        let lines =
            records.iter().map(|record| format!("  {record}")).chain(warnings.map(|text| format!("warning: {text}")));
        let layout = layout.map(|layout| format!("layout: {}\n", escaped(&layout))).unwrap_or_default();
        Ok(lines.fold(layout + title, |text, line| text + "\n" + &escaped(&line)))
    }

    /// Returns the field mapping with the URL of the registry, and the credentials.
    fn source_fields(&self, mapping: impl Iterator<Item = (String, String)>) -> Result<SourceFields, Failure> {
        let trimmed = |text: String| text.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']).to_owned();
        let text = |flag, file: &Option<PathBuf>| file.as_deref().map(|file| read(flag, file).map(trimmed)).transpose();
        let credentials = Credentials {
            registry_ca: text("--schema-registry-ca", &self.schema_registry_ca)?,
            registry_user: self.schema_registry_user.clone().map(trimmed),
            registry_password: text("--schema-registry-password-file", &self.schema_registry_password_file)?
                .map(Secret::new),
            client_certificate: text("--kafka-cert", &self.kafka_cert)?,
            client_key: text("--kafka-cert-key", &self.kafka_cert_key)?.map(Secret::new),
        };
        let registry = self.schema_registry.clone().map(|url| (source_fields::REGISTRY.to_owned(), trimmed(url)));
        Ok(SourceFields { mapping: mapping.chain(registry).collect(), credentials })
    }

    fn request(&self) -> Result<SourceRequest, Failure> {
        if !self.fields.template_flags().is_empty() {
            return Err(Failure::new(
                Exit::Usage,
                "a source uses the cluster's route templates; run `hourmark template add`",
            ));
        }
        let mut sasl = None;
        if let (Some(mechanism), Some(username), Some(file)) = (self.sasl, &self.sasl_user, &self.sasl_password_file) {
            let password = read("--sasl-password-file", file)?.trim_end_matches(['\r', '\n']).to_owned();
            sasl = Some(SaslRequest { mechanism, username: username.clone(), password });
        }
        let (exclude, fields): (Vec<_>, Vec<_>) =
            self.fields.given().into_iter().partition(|(flag, _)| *flag == "exclude");
        let since = self.since.clone().map(|hour| ("since".to_owned(), hour));
        Ok(SourceRequest {
            brokers: self.kafka.iter().map(|broker| broker.trim().to_owned()).collect(),
            topic: self.topic.clone().unwrap_or_default(),
            // A changed mapping applies to new records, so the preview shows those.
            from: if self.change_fields { SourceStart::Latest } else { position(self.from.as_deref())? },
            tls: self.kafka_tls,
            ca: self.kafka_ca.as_deref().map(|file| read("--kafka-ca", file)).transpose()?,
            sasl,
            fields: self
                .source_fields(fields.into_iter().map(|(flag, value)| mapping_entry(flag, &value)).chain(since))?,
            exclude: exclude.into_iter().map(|(_, pattern)| pattern).collect(),
        })
    }
}

/// The JSON output of `source list`.
#[derive(serde::Serialize)]
struct Listed<'a> {
    #[serde(flatten)]
    all: &'a SourcesResponse,
    #[serde(flatten)]
    records: &'a SourceRecords,
}

impl List {
    async fn run(&self) -> Outcome {
        let client = self.cluster.connection.client_with(self.cluster.timeout)?;
        let all: SourcesResponse = client.ask("/v1/sources", self.cluster.timeout.duration).await?;
        let records = record_view::fetch_sources(&client, self.cluster.timeout.duration).await?;
        let statuses: Vec<SourceStatus> = all.sources.iter().map(|source| source.status.clone()).collect();
        output::print(&match self.output.format() {
            Format::Table => {
                let names = NodeNames::fetch(&client).await;
                source_view::text(&statuses, |node| names.name(node))
            }
            Format::Csv => source_view::table(&statuses, |node| node.to_string()).to_csv(),
            Format::Json => json(&Listed { all: &all, records: &records }),
        })?;
        let problems = |source| source_view::problem(source).into_iter().chain(source_view::lag(source));
        let warnings = statuses.iter().flat_map(|source| problems(source).chain(source_view::losses(source)));
        warnings
            .chain(record_view::source_warnings(&records))
            .for_each(|warning| tell(format_args!("warning: {}", escaped(&warning))));
        Ok(())
    }
}

impl Target {
    async fn remove(&self) -> Outcome {
        let client = self.cluster.connection.client_with(self.cluster.timeout)?;
        let all: SourcesResponse = client.ask("/v1/sources", self.cluster.timeout.duration).await?;
        self.change(Method::Delete, "", "removed").await?;
        tell(
            match all.sources.iter().any(|source| source.status.name == self.name && source.status.prometheus.is_some())
            {
                true => "its events stay; a new source counts none of them again",
                false => {
                    "its events stay; to read the topic again without counting them twice, erase them or use --from latest"
                }
            },
        );
        Ok(())
    }

    async fn change(&self, method: Method, suffix: &str, done: &str) -> Outcome {
        let path = format!("{}{suffix}", path_of(&self.name)?);
        let _: SourceChange = self
            .cluster
            .connection
            .client_with(self.cluster.timeout)?
            .change(method, &path, self.cluster.timeout.duration)
            .await?;
        tell(format_args!("{done} source {}", self.name));
        Ok(())
    }
}

/// Returns the key and the value that a field flag has in a source's mapping.
fn mapping_entry(flag: &str, value: &str) -> (String, String) {
    match (flag, value.split_once('=')) {
        ("label", Some((name, field))) => (format!("{}{name}", source_fields::LABEL_PREFIX), field.to_owned()),
        _ => (flag.replace('-', "_"), value.to_owned()),
    }
}

fn path_of(name: &str) -> Result<String, Failure> {
    check_name(name).map_err(|why| Failure::new(Exit::Usage, format!("invalid source name: {why}")))?;
    Ok(format!("/v1/sources/{name}"))
}

/// The error leaves the path out, because a user may have passed the password itself.
fn read(flag: &str, file: &Path) -> Result<String, Failure> {
    cluster::operator_file::read_text(file)
        .map_err(|error| Failure::new(Exit::Usage, format!("cannot read the file of {flag}: {error}")))
}

fn position(text: Option<&str>) -> Result<SourceStart, Failure> {
    match text {
        None | Some("earliest") => Ok(SourceStart::Earliest),
        Some("latest") => Ok(SourceStart::Latest),
        Some(_) => Err(Failure::new(Exit::Usage, "invalid value for --from: expected earliest or latest")),
    }
}

fn mechanism(text: &str) -> Result<SaslMechanism, &'static str> {
    let all = [SaslMechanism::Plain, SaslMechanism::ScramSha256, SaslMechanism::ScramSha512];
    let found = all.into_iter().find(|mechanism| mechanism.name().eq_ignore_ascii_case(text));
    found.ok_or("expected plain, scram-sha-256 or scram-sha-512")
}
