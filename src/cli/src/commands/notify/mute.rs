//! `hourmark notify mute` and `unmute`: stop and resume the notifications about some apps.

use crate::alert_targets::{Target, warn_of_unmatched};
use crate::confirm::new_key;
use crate::queries::client::with_query;
use crate::queries::flags::describe_apps;
use hourmark_api::{Mute, MuteList, NewMute};
use hourmark_client::{Client, Method};
use hourmark_console::connection::DEFAULT_TIMEOUT;
use hourmark_console::failure::Outcome;
use hourmark_console::output::json;
use hourmark_console::process::tell;

const PATH: &str = "/v1/mutes";

/// The apps of a mute.
#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
pub struct Apps {
    /// Name of the app
    app: Option<String>,
    /// The apps whose name starts with this
    // An unset shell variable must not mute all apps.
    #[arg(long, value_name = "TEXT", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    prefix: Option<String>,
    /// All apps
    #[arg(long)]
    all: bool,
}

impl Apps {
    /// Adds or replaces their mute. The node validates `duration`.
    pub async fn mute(&self, client: &Client, duration: Option<String>) -> Outcome {
        let request = json(&NewMute { app_id: self.app.clone(), prefix: self.prefix(), duration });
        let list: MuteList = client.change_once(Method::Put, PATH, &request, &new_key(), DEFAULT_TIMEOUT).await?;
        tell_all(&list.mutes);
        warn_of_unmatched(client, [Target::of_mute(self.app.clone(), self.prefix())]).await;
        Ok(())
    }

    /// Removes their mute, and names the remaining mutes, which may cover the same apps.
    pub async fn unmute(&self, client: &Client) -> Outcome {
        let path = with_query(PATH, vec![("app_id", self.app.clone()), ("prefix", self.prefix())]);
        let list: MuteList = client.change(Method::Delete, &path, DEFAULT_TIMEOUT).await?;
        tell(format_args!("removed the mute of {}", describe_apps(self.app.as_deref(), self.prefix.as_deref())));
        tell_all(&list.mutes);
        Ok(())
    }

    fn prefix(&self) -> Option<String> {
        if self.all { Some(String::new()) } else { self.prefix.clone() }
    }
}

/// Prints a line for each mute.
pub fn tell_all(mutes: &[Mute]) {
    for Mute { app_id, prefix, until } in mutes {
        let apps = describe_apps(app_id.as_deref(), prefix.as_deref());
        tell(format_args!(
            "notifications for {apps} are muted until {}",
            until.as_deref().unwrap_or("you unmute them")
        ));
    }
}
