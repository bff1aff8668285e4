//! `hourmark otlp`: manages the cluster's exclusions and sampling rates for spans, and its apps with histograms.

use crate::confirm::{new_key, tell_pending_settings};
use hourmark_admin_api::{HistogramSwitch, OtlpChange, OtlpResponse, SpanPatterns};
use hourmark_client::Method;
use hourmark_console::connection::{Connection, DEFAULT_TIMEOUT};
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::output::{self, Format, Output, Table, json};
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use hourmark_model::domain::SamplingRate;

const PATH: &str = "/v1/otlp/settings";

/// Exclude spans, declare sampling rates, and count histograms
///
/// These settings apply to what any node receives over OTLP from then on. They need no restart.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  # Leave out the probes of Kubernetes, and a health check
  hourmark otlp exclude --user-agent kube-probe --route '/health*'

  # Leave out the calls of a gRPC stream
  hourmark otlp exclude --target shop.Stock/Watch

  # Count each span of some apps as ten requests
  hourmark otlp sampling 10% --app 'shop-*'

  # Count the requests of some apps from their histograms instead of their spans
  hourmark otlp histograms --app 'shop-*'")]
pub struct Arguments {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Leave out the spans that match any of these patterns
    Exclude(Selection),
    /// Remove exclusions
    Include(Selection),
    /// Declare which fraction of their requests some apps export
    Sampling {
        /// The rate of the apps' sampler, such as 0.1 or 10%, or off to remove a rate
        #[arg(value_parser = parse_rate)]
        rate: Rate,
        /// Apps, or prefixes such as 'shop-*', separated by commas
        #[arg(long, required = true, value_delimiter = ',')]
        app: Vec<String>,
        #[command(flatten)]
        common: Common,
    },
    /// Count the HTTP requests of some apps from their histograms instead of their spans
    ///
    /// The apps are switched at a whole minute, by event time. Their spans still give calls. Counts and averages stay
    /// exact, and so do errors if the histogram has a status. Percentiles become estimates within the buckets. An app without spans
    /// counts from its histograms without this command.
    Histograms(Histograms),
    /// List the exclusions, the sampling rates and the apps with histograms
    List(Common),
}

#[derive(Debug, clap::Args)]
struct Histograms {
    /// Apps, or prefixes such as 'shop-*', separated by commas
    #[arg(long, required = true, value_delimiter = ',')]
    app: Vec<String>,
    /// When to switch, such as 2026-11-22T20:00:00Z. A past time works only for apps without later events [default: in one to two minutes]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    from: Option<String>,
    /// The metric to read in preference to the usual ones
    #[arg(long, value_name = "NAME")]
    metric: Option<String>,
    /// Switch even if the recent points of an app would be rejected
    #[arg(long)]
    force: bool,
    /// Count the apps from this Prometheus source, instead of from the histograms that arrive over OTLP
    #[arg(long, value_name = "NAME", conflicts_with_all = ["metric", "force"])]
    source: Option<String>,
    /// Switch the apps back to their spans
    #[arg(long, conflicts_with_all = ["metric", "force", "source"])]
    off: bool,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, clap::Args)]
struct Selection {
    /// A route, such as '/health*' or 'GET /ping'. Can be repeated
    #[arg(long, value_name = "PATTERN", required_unless_present_any = ["user_agent", "target"])]
    route: Vec<String>,
    /// The start of a user agent, such as kube-probe. A * matches any text. Can be repeated
    #[arg(long, value_name = "PATTERN")]
    user_agent: Vec<String>,
    /// The target of outgoing calls, such as 'redis *', or an RPC method such as shop.Stock/Watch. Can be repeated
    #[arg(long, value_name = "PATTERN")]
    target: Vec<String>,
    #[command(flatten)]
    common: Common,
}

#[derive(Debug, clap::Args)]
struct Common {
    #[command(flatten)]
    connection: Connection,
    #[command(flatten)]
    output: Output,
}

/// A fraction, or `None` for `off`.
#[derive(Debug, Clone, Copy)]
struct Rate(Option<f64>);

/// Runs the subcommand, and prints the settings.
pub fn run(arguments: &Arguments) -> Outcome {
    let none = OtlpChange::default();
    let (common, change) = match &arguments.action {
        Action::Exclude(spans) => (&spans.common, Some(OtlpChange { exclude: spans.patterns(), ..none })),
        Action::Include(spans) => (&spans.common, Some(OtlpChange { include: spans.patterns(), ..none })),
        Action::Sampling { rate, app, common } => {
            (common, Some(OtlpChange { sampling_rates: app.iter().map(|app| (app.clone(), rate.0)).collect(), ..none }))
        }
        Action::Histograms(Histograms { app, from, metric, force, source, off, common }) => {
            let switch = HistogramSwitch {
                enabled: !off,
                from: from.clone(),
                metric: metric.clone(),
                force: *force,
                source: source.clone(),
            };
            let histograms = app.iter().map(|app| (app.clone(), switch.clone())).collect();
            (common, Some(OtlpChange { histograms, ..none }))
        }
        Action::List(common) => (common, None),
    };
    block_on(async {
        let client = common.connection.client()?;
        let mut settings: OtlpResponse = client.ask(PATH, DEFAULT_TIMEOUT).await?;
        if let Some(change) = change {
            check_removals(&change, &settings)?;
            settings = client.change_once(Method::Post, PATH, &json(&change), &new_key(), DEFAULT_TIMEOUT).await?;
            tell_pending_settings(&client, &settings.pending_nodes).await;
            settings.warnings.iter().for_each(|warning| tell(format!("warning: {warning}")));
        }
        show(&settings, common.output.format())
    })
}

impl Selection {
    fn patterns(&self) -> SpanPatterns {
        SpanPatterns {
            routes: self.route.iter().cloned().collect(),
            user_agents: self.user_agent.iter().cloned().collect(),
            targets: self.target.iter().cloned().collect(),
        }
    }
}

fn parse_rate(text: &str) -> Result<Rate, &'static str> {
    if text == "off" {
        return Ok(Rate(None));
    }
    let fraction = text.replace('%', "e-2").parse().ok().and_then(SamplingRate::new);
    fraction
        .map(|rate| Rate(Some(rate.fraction())))
        .ok_or("expected a rate from 0.01% to 100%, such as 10% or 0.1, or off")
}

fn check_removals(change: &OtlpChange, current: &OtlpResponse) -> Outcome {
    let routes = change.include.routes.difference(&current.exclude.routes);
    let user_agents = change.include.user_agents.difference(&current.exclude.user_agents);
    let targets = change.include.targets.difference(&current.exclude.targets);
    let rates = change
        .sampling_rates
        .iter()
        .filter(|(apps, rate)| rate.is_none() && !current.sampling_rates.contains_key(*apps));
    let is_switched = |apps: &String| current.histograms.iter().any(|period| period.apps == *apps);
    let switches = change.histograms.iter().filter(|(apps, switch)| !switch.enabled && !is_switched(apps));
    for (apps, _) in switches.clone() {
        let covers = |pattern: &str| pattern.strip_suffix('*').is_some_and(|prefix| apps.starts_with(prefix));
        if let Some(wider) = current.histograms.iter().find(|period| period.to.is_none() && covers(&period.apps)) {
            let advice = format!(
                "no setting for {apps:?}, which is switched by {0:?}: switch {0:?} back, and then switch the apps that \
                 send histograms by their names",
                wider.apps
            );
            return Err(Failure::new(Exit::NotFound, advice));
        }
    }
    let apps = rates.map(|(apps, _)| apps).chain(switches.map(|(apps, _)| apps));
    match routes.chain(user_agents).chain(targets).chain(apps).next() {
        Some(unknown) => {
            Err(Failure::new(Exit::NotFound, format!("no setting for {unknown:?}; run `hourmark otlp list`")))
        }
        None => Ok(()),
    }
}

fn show(settings: &OtlpResponse, format: Format) -> Outcome {
    let mut table = Table::new(["kind", "pattern", "effect"]);
    let SpanPatterns { routes, user_agents, targets } = &settings.exclude;
    for (kind, patterns) in [("route", routes), ("user agent", user_agents), ("target", targets)] {
        table.rows.extend(patterns.iter().map(|pattern| vec![kind.to_owned(), pattern.clone(), "excluded".to_owned()]));
    }
    for (apps, rate) in &settings.sampling_rates {
        table.rows.push(vec!["app".to_owned(), apps.clone(), format!("sampled at {rate}")]);
    }
    for period in &settings.histograms {
        let source = period.source.as_ref().map(|name| format!("histograms of source {name}"));
        let metric = source.as_deref().or(period.metric.as_deref()).unwrap_or("histograms");
        let open = if period.automatic { " until it sends spans" } else { "" };
        let to = period.to.as_ref().map_or(open.to_owned(), |to| format!(" to {to}"));
        table.rows.push(vec!["app".to_owned(), period.apps.clone(), format!("{metric} from {}{to}", period.from)]);
    }
    output::print(&match format {
        Format::Table => table.to_text(),
        Format::Csv => table.to_csv(),
        Format::Json => json(settings),
    })
}
