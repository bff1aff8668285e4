//! `hourmark source add --prometheus`: adds the source, shows its apps, and follows the import of its history.

use super::{Add, path_of, read};
use crate::confirm::new_key;
use crate::source_view;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::ValueHint;
use hourmark_admin_api::{
    PrometheusApp, PrometheusChange, PrometheusRequest, SourceState, SourceStatus, SourceStatuses,
};
use hourmark_client::{Client, Method};
use hourmark_console::escape::escaped;
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output::{self, Table, json};
use hourmark_console::process::tell;
use indicatif::{HumanCount, ProgressBar, ProgressStyle};
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The history ends shortly before the command, and its last scrapes can take two minutes to settle.
const STANDSTILL_MAX: Duration = Duration::from_mins(5);

/// A failure that lasts this long is no failover.
const FAILURE_MAX: Duration = Duration::from_secs(30);

/// Without a terminal, a line replaces the bar this often.
const LINE_INTERVAL: Duration = Duration::from_secs(30);

const HEADING: &str = "Prometheus";

#[derive(Debug, clap::Args)]
pub struct Flags {
    /// The only histogram to read [default: the first usual one that a target has]
    #[arg(long, value_name = "NAME", help_heading = HEADING, conflicts_with = "kafka")]
    metric: Option<String>,
    /// Read only the targets with these labels, such as 'namespace="shop",job!="canary"'
    #[arg(long, value_name = "MATCHERS", help_heading = HEADING, conflicts_with = "kafka")]
    select: Option<String>,
    /// Return without waiting for the import of the history
    #[arg(long, help_heading = HEADING, conflicts_with = "kafka")]
    no_wait: bool,
    /// User name for basic authentication
    #[arg(long, value_name = "NAME", help_heading = HEADING, conflicts_with = "kafka", requires = "prometheus_password_file")]
    prometheus_user: Option<String>,
    /// File with the password, or /dev/stdin
    #[arg(long, value_name = "FILE", help_heading = HEADING, requires = "prometheus_user", value_hint = ValueHint::FilePath)]
    prometheus_password_file: Option<PathBuf>,
    /// File with a bearer token, or /dev/stdin. It is read once
    #[arg(long, value_name = "FILE", help_heading = HEADING, conflicts_with_all = ["kafka", "prometheus_user"], value_hint = ValueHint::FilePath)]
    prometheus_token_file: Option<PathBuf>,
    /// A header for each request, such as 'X-Scope-OrgID: shop'. Can be repeated
    #[arg(long, value_name = "HEADER", help_heading = HEADING, conflicts_with = "kafka")]
    prometheus_header: Vec<String>,
    /// CA certificate of the server [default: the CAs of each node's system]
    #[arg(long, value_name = "FILE", help_heading = HEADING, conflicts_with = "kafka", value_hint = ValueHint::FilePath)]
    prometheus_ca: Option<PathBuf>,
    /// Client certificate for the server, in PEM format
    #[arg(long, value_name = "FILE", help_heading = HEADING, conflicts_with = "kafka", requires = "prometheus_cert_key", value_hint = ValueHint::FilePath)]
    prometheus_cert: Option<PathBuf>,
    /// Private key for --prometheus-cert, in PEM format
    #[arg(long, value_name = "FILE", help_heading = HEADING, requires = "prometheus_cert", value_hint = ValueHint::FilePath)]
    prometheus_cert_key: Option<PathBuf>,
}

/// Runs the command.
pub async fn add(arguments: &Add, url: &str) -> Outcome {
    let Add { name, cluster, .. } = arguments;
    let path = path_of(name)? + "/prometheus";
    let request = json(&request(arguments, url)?);
    let client = cluster.connection.client_with(cluster.timeout)?;
    let PrometheusChange { created, apps, warnings } =
        client.change_once(Method::Put, &path, &request, &new_key(), cluster.timeout.duration).await?;
    if !apps.is_empty() {
        output::print(&table(&apps).to_text())?;
    }
    warnings.iter().for_each(|warning| tell(format_args!("warning: {}", escaped(warning))));
    if arguments.dry_run {
        return Ok(());
    }
    if !created {
        tell(format_args!("source {name} already exists; it continues where it was, with these settings"));
        if arguments.from.is_some() {
            tell("--from applies only to a new source; to import more history, remove the source first");
        }
        return Ok(());
    }
    if arguments.prometheus_flags.no_wait {
        tell(format_args!("added source {name}; run `hourmark source list` to see its import"));
        return Ok(());
    }
    tell(format_args!("added source {name}; importing its history, which continues if you interrupt this command"));
    let source = await_history(&client, name, cluster.timeout.duration).await?;
    let skipped =
        source.prometheus.clone().map(|status| hourmark_admin_api::PrometheusStatus { advice: Vec::new(), ..status });
    let later = skipped.iter().flat_map(|status| status.warnings(name)).filter(|warning| !warnings.contains(warning));
    later.for_each(|warning| tell(format_args!("warning: {}", escaped(&warning))));
    tell(format_args!(
        "source {name} has imported its history, and follows new scrapes; run `hourmark top` to see its apps"
    ));
    Ok(())
}

fn request(arguments: &Add, url: &str) -> Result<PrometheusRequest, Failure> {
    let flags = &arguments.prometheus_flags;
    let (app, others): (Vec<_>, Vec<_>) = arguments.fields.given().into_iter().partition(|(flag, _)| *flag == "app");
    if let Some((flag, _)) = others.first() {
        let advice = if *flag == "exclude" { "; to leave routes out, run `hourmark otlp exclude --route`" } else { "" };
        return Err(Failure::new(
            Exit::Usage,
            format!("--{flag} is for Kafka, and cannot be used with --prometheus{advice}"),
        ));
    }
    let trimmed = |text: String| text.trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']).to_owned();
    let text = |flag, file: &Option<PathBuf>| file.as_deref().map(|file| read(flag, file).map(trimmed)).transpose();
    let mut headers = BTreeMap::new();
    for header in &flags.prometheus_header {
        // The error leaves the text out, because it may be a credential.
        let malformed =
            || Failure::new(Exit::Usage, "--prometheus-header needs a name and a value, such as 'X-Scope-OrgID: shop'");
        let (name, value) = header.split_once([':', '=']).ok_or_else(malformed)?;
        headers.insert(name.trim().to_ascii_lowercase(), value.trim().to_owned());
    }
    let login =
        flags.prometheus_user.as_ref().zip(text("--prometheus-password-file", &flags.prometheus_password_file)?);
    let basic = login.map(|(user, password)| format!("Basic {}", STANDARD.encode(format!("{user}:{password}"))));
    let bearer =
        text("--prometheus-token-file", &flags.prometheus_token_file)?.map(|token| format!("Bearer {}", token.trim()));
    headers.extend(basic.or(bearer).map(|value| ("authorization".to_owned(), value)));
    Ok(PrometheusRequest {
        url: url.to_owned(),
        from: arguments.from.clone(),
        metric: flags.metric.clone(),
        app_label: app.into_iter().map(|(_, label)| label).next(),
        select: flags.select.clone(),
        headers,
        ca: text("--prometheus-ca", &flags.prometheus_ca)?,
        certificate: text("--prometheus-cert", &flags.prometheus_cert)?,
        key: text("--prometheus-cert-key", &flags.prometheus_cert_key)?,
        dry_run: arguments.dry_run,
    })
}

fn table(apps: &[PrometheusApp]) -> Table {
    let mut table = Table::new(["app", "counted", "metric", "instances", "routes"]);
    table.rows.extend(apps.iter().map(|PrometheusApp { app_id, metric, instances, routes, counted }| {
        let counted = if *counted { "yes" } else { "no" };
        vec![app_id.clone(), counted.to_owned(), metric.clone(), instances.to_string(), routes.to_string()]
    }));
    table
}

/// Shows the progress of the import, and returns the state at its end. Fails if the import does not advance.
async fn await_history(client: &Client, name: &str, timeout: Duration) -> Result<SourceStatus, Failure> {
    let style = ProgressStyle::with_template("{bar:30} {pos:>3} %  {msg}").expect("the template is a valid constant");
    let bar = ProgressBar::new(100).with_style(style).with_finish(indicatif::ProgressFinish::AndClear);
    let mut last = (None, None);
    let [mut advanced, mut worked, mut told] = [Instant::now(); 3];
    loop {
        sleep(POLL_INTERVAL).await;
        let all: SourceStatuses = client.ask("/v1/cluster/sources", timeout).await?;
        // The node that answers may not know the source yet.
        let source = all.sources.into_iter().find(|source| source.name == name);
        let percent = source.as_ref().and_then(|source| source.prometheus.as_ref()?.history_percent);
        let accepted = source.as_ref().and_then(|source| source.accepted);
        let problem = source.as_ref().and_then(source_view::problem);
        let is_paused = source.as_ref().is_some_and(|source| source.state == SourceState::Paused);
        // It runs once it has also read the newest scrapes.
        if let Some(source) = source.filter(|source| percent == Some(100) && source.state == SourceState::Running) {
            return Ok(source);
        }
        if std::mem::replace(&mut last, (percent, accepted)) != last {
            advanced = Instant::now();
        }
        if problem.is_none() {
            worked = Instant::now();
        }
        if is_paused || advanced.elapsed() > STANDSTILL_MAX || advanced.max(worked).elapsed() > FAILURE_MAX {
            let why = escaped(&problem.unwrap_or_else(|| format!("the import of source {name} does not advance")))
                .to_string();
            return Err(Failure::new(
                Exit::Failed,
                format!("{why}; the source was added, and `hourmark source list` shows its state"),
            ));
        }
        let (percent, requests) = (percent.unwrap_or(0), format!("{} requests", HumanCount(accepted.unwrap_or(0))));
        if bar.is_hidden() && told.elapsed() >= LINE_INTERVAL {
            tell(format_args!("imported {percent}% of the history, {requests}"));
            told = Instant::now();
        }
        bar.set_position(percent.into());
        bar.set_message(requests);
    }
}
