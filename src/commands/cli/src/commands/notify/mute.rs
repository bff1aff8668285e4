//! `hourmark notify mute` and `unmute`: stop and resume the notifications about some apps, problems or routes.

use crate::alert_targets::{Target, warn_of_unmatched};
use crate::confirm::new_key;
use crate::queries::client::with_query;
use crate::queries::flags::describe_apps;
use clap::builder::{NonEmptyStringValueParser, PossibleValuesParser};
use hourmark_admin_api::{Mute, MuteList, NewMute};
use hourmark_client::{Client, Method};
use hourmark_console::connection::DEFAULT_TIMEOUT;
use hourmark_console::failure::Outcome;
use hourmark_console::output::json;
use hourmark_console::process::tell;
use hourmark_detect::Problem;

const PATH: &str = "/v1/mutes";

/// The incidents of a mute.
#[derive(Debug, clap::Args)]
#[group(id = "muted")]
pub struct Selection {
    #[command(flatten)]
    apps: Apps,
    /// Only this problem
    #[arg(long, value_name = "PROBLEM", value_parser = PossibleValuesParser::new(Problem::ALL.map(Problem::as_str)))]
    problem: Option<String>,
    /// Only the incidents that are confined to this route, written as in the incident
    #[arg(long, value_name = "ROUTE", value_parser = NonEmptyStringValueParser::new())]
    route: Option<String>,
}

/// The apps of a mute.
#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
struct Apps {
    /// Name of the app
    app: Option<String>,
    /// The apps whose name starts with this
    // An unset shell variable must not mute all apps.
    #[arg(long, value_name = "TEXT", value_parser = NonEmptyStringValueParser::new())]
    prefix: Option<String>,
    /// All apps
    #[arg(long)]
    all: bool,
}

impl Selection {
    /// Adds or replaces their mute. The node validates `duration`.
    pub async fn mute(&self, client: &Client, duration: Option<String>) -> Outcome {
        let Mute { app_id, prefix, problem, route, .. } = self.as_mute();
        let request = json(&NewMute { app_id, prefix, problem, route, duration });
        let list: MuteList = client.change_once(Method::Put, PATH, &request, &new_key(), DEFAULT_TIMEOUT).await?;
        tell_all(&list.mutes);
        warn_of_unmatched(client, [Target::of_mute(&self.as_mute())]).await;
        Ok(())
    }

    /// Removes their mute, and names the remaining mutes, which may cover the same incidents.
    pub async fn unmute(&self, client: &Client) -> Outcome {
        let Mute { app_id, prefix, problem, route, .. } = self.as_mute();
        let path =
            with_query(PATH, vec![("app_id", app_id), ("prefix", prefix), ("problem", problem), ("route", route)]);
        let list: MuteList = client.change(Method::Delete, &path, DEFAULT_TIMEOUT).await?;
        tell(format_args!("removed the mute of {}", describe(&self.as_mute())));
        tell_all(&list.mutes);
        Ok(())
    }

    fn as_mute(&self) -> Mute {
        let Apps { app, prefix, all } = &self.apps;
        let prefix = if *all { Some(String::new()) } else { prefix.clone() };
        Mute { app_id: app.clone(), prefix, problem: self.problem.clone(), route: self.route.clone(), until: None }
    }
}

/// Prints a line for each mute.
pub fn tell_all(mutes: &[Mute]) {
    for mute in mutes {
        let end = mute.until.as_deref().unwrap_or("you unmute them");
        tell(format_args!("notifications for {} are muted until {end}", describe(mute)));
    }
}

fn describe(Mute { app_id, prefix, problem, route, .. }: &Mute) -> String {
    let problem = problem.as_ref().map(|problem| format!("the problem {problem} of ")).unwrap_or_default();
    let route = route.as_ref().map(|route| format!("route {route:?} of ")).unwrap_or_default();
    format!("{problem}{route}{}", describe_apps(app_id.as_deref(), prefix.as_deref()))
}
