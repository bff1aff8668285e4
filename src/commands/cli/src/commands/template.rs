//! `hourmark template`: manages the cluster's route templates.

use crate::alert_targets::warn_of_renamed;
use crate::confirm::{new_key, tell_pending_settings};
use hourmark_admin_api::{TemplatesChange, TemplatesResponse};
use hourmark_client::{Client, Method};
use hourmark_console::connection::{Connection, DEFAULT_TIMEOUT};
use hourmark_console::failure::{Exit, Failure, Outcome};
use hourmark_console::openapi;
use hourmark_console::output::{self, Format, Output, Table, json};
use hourmark_console::process::tell;
use hourmark_console::runtime::block_on;
use std::collections::BTreeSet;
use std::path::PathBuf;

const PATH: &str = "/v1/templates";

/// Group paths into routes with your own templates
///
/// Hourmark replaces the IDs in a path, but cannot tell a user name or a slug from a fixed word. A template such as
/// /shop/{slug}/reviews gives all matching paths one route. It applies to the new events of all apps.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  # Add a template
  hourmark template add '/shop/{slug}/reviews'

  # Add all paths of an API
  hourmark template add --openapi openapi.yaml")]
pub struct Arguments {
    #[command(subcommand)]
    action: Action,
}

#[derive(Debug, clap::Subcommand)]
enum Action {
    /// Add templates
    Add(Selection),
    /// List the templates
    List {
        #[command(flatten)]
        connection: Connection,
        #[command(flatten)]
        output: Output,
    },
    /// Remove templates. Stored routes keep their names
    Remove(Selection),
}

#[derive(Debug, clap::Args)]
struct Selection {
    /// Paths with parameters in braces. A final {*name} matches the rest of a path
    #[arg(required_unless_present = "openapi")]
    templates: Vec<String>,
    /// Take the templates from this OpenAPI description, in JSON or YAML. Can be repeated
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    openapi: Vec<PathBuf>,
    #[command(flatten)]
    connection: Connection,
}

/// Runs the subcommand.
pub fn run(arguments: &Arguments) -> Outcome {
    block_on(async {
        match &arguments.action {
            Action::Add(selection) => {
                let add = selection.all()?;
                change(&selection.connection.client()?, TemplatesChange { add, ..TemplatesChange::default() }).await
            }
            Action::List { connection, output } => list(&connection.client()?, output.format()).await,
            Action::Remove(selection) => remove(selection).await,
        }
    })
}

impl Selection {
    fn all(&self) -> Result<BTreeSet<String>, Failure> {
        Ok(openapi::templates(&self.templates, &self.openapi)?.into())
    }
}

async fn list(client: &Client, format: Format) -> Outcome {
    let response: TemplatesResponse = client.ask(PATH, DEFAULT_TIMEOUT).await?;
    let mut table = Table::new(["template"]);
    table.rows.extend(response.templates.iter().map(|template| vec![template.clone()]));
    output::print(&match format {
        Format::Table => table.to_text(),
        Format::Csv => table.to_csv(),
        Format::Json => json(&response),
    })
}

async fn remove(selection: &Selection) -> Outcome {
    let remove = selection.all()?;
    let client = selection.connection.client()?;
    let current: TemplatesResponse = client.ask(PATH, DEFAULT_TIMEOUT).await?;
    if let Some(unknown) = selection.templates.iter().find(|template| !current.templates.contains(*template)) {
        return Err(Failure::new(
            Exit::NotFound,
            format!("template {unknown:?} not found; run `hourmark template list`"),
        ));
    }
    change(&client, TemplatesChange { remove, ..TemplatesChange::default() }).await
}

/// Changes the templates, and warns of what that disconnects.
pub(crate) async fn change(client: &Client, change: TemplatesChange) -> Outcome {
    let before: TemplatesResponse = client.ask(PATH, DEFAULT_TIMEOUT).await?;
    let response: TemplatesResponse =
        client.change_once(Method::Post, PATH, &json(&change), &new_key(), DEFAULT_TIMEOUT).await?;
    let count = response.templates.len();
    tell(format_args!("the cluster now has {count} route template{}", if count == 1 { "" } else { "s" }));
    tell_pending_settings(client, &response.pending_nodes).await;
    warn_of_renamed(client, before.templates, response.templates).await;
    Ok(())
}
