//! Queries a cluster's rollups, and rewords errors so that they name command-line flags.

use super::flags::{Parameters, flag};
use crate::cluster_view::NodeNames;
use hourmark_client::{Client, Download, Error, ErrorCause, ErrorResponse, RejectedParameter, encode};
use hourmark_console::connection::{Connection, Timeout};
use hourmark_console::failure::Failure;
use hourmark_query::response::{AppResponse, AppsResponse};
use serde::de::DeserializeOwned;

/// Whom to ask, and how.
#[derive(Debug, clap::Args)]
#[command(next_help_heading = "Cluster")]
pub struct QueryFlags {
    #[command(flatten)]
    pub connection: Connection,
    /// linearizable: include every acknowledged event. local: return the node's own data immediately, even without a majority
    #[arg(long, value_enum, default_value_t = Consistency::Linearizable)]
    consistency: Consistency,
    /// With --consistency local: wait until the result includes the write that returned this token
    #[arg(long, value_name = "TOKEN")]
    after: Option<String>,
    /// How long to wait for a response
    #[arg(long, value_name = "DURATION", default_value = "30s")]
    timeout: Timeout,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Consistency {
    Linearizable,
    Local,
}

/// A client that runs queries with the given [`QueryFlags`].
pub struct QueryClient<'a> {
    client: Client,
    flags: &'a QueryFlags,
}

impl<'a> QueryClient<'a> {
    /// Reads the files that the flags name.
    pub fn new(flags: &'a QueryFlags) -> Result<QueryClient<'a>, Failure> {
        Ok(QueryClient { client: flags.connection.client_with(flags.timeout)?, flags })
    }

    /// Requests `/v1/{what}`.
    pub async fn get<T: DeserializeOwned>(&self, what: &str, parameters: Parameters) -> Result<T, Failure> {
        self.client.ask(&self.path(what, parameters), self.flags.timeout.duration).await.map_err(failure)
    }

    /// Downloads a file from `/v1/{what}`.
    pub async fn download(&self, what: &str, parameters: Parameters) -> Result<Download, Failure> {
        self.client.download(&self.path(what, parameters), self.flags.timeout.duration).await.map_err(failure)
    }

    /// Returns whether any result so far may lack quarantined events. The user has been told.
    pub fn lacks_quarantined(&self) -> bool {
        self.client.lacks_quarantined()
    }

    /// Returns the client for routes that are not queries.
    pub fn plain(&self) -> &Client {
        &self.client
    }

    /// Returns the names of the nodes, or none if the key may not read them.
    pub async fn node_names(&self) -> NodeNames {
        NodeNames::fetch(&self.client).await
    }

    /// A page of the apps that begin with `prefix`.
    pub async fn apps(&self, prefix: Option<&str>, cursor: Option<String>) -> Result<AppsResponse, Failure> {
        self.get("apps", vec![("prefix", prefix.map(str::to_owned)), ("cursor", cursor)]).await
    }

    /// Returns the app with this name, if it has events. It sorts first among the apps that have the name as a prefix.
    pub async fn app(&self, name: &str) -> Result<Option<AppResponse>, Failure> {
        let parameters = vec![("prefix", Some(name.to_owned())), ("limit", Some("1".to_owned()))];
        Ok(self.get::<AppsResponse>("apps", parameters).await?.apps.pop().filter(|app| app.app_id == name))
    }

    /// Lists the labels of an app, or the values of its label `name`.
    pub async fn labels<T: DeserializeOwned>(
        &self,
        app: &str,
        name: Option<&str>,
        mut parameters: Parameters,
    ) -> Result<T, Failure> {
        parameters.extend([("app_id", Some(app.to_owned())), ("name", name.map(str::to_owned))]);
        self.get(if name.is_some() { "labels/values" } else { "labels" }, parameters).await
    }

    /// Returns a command line of this program that connects to the same cluster.
    pub fn command(&self, words: &str) -> String {
        format!("{} {words}{}", hourmark_console::process::program(), self.flags.connection.flags())
    }

    /// Apps are never in the path: URL libraries resolve `.` and `..` there, and proxies decode `%2F`.
    fn path(&self, what: &str, mut parameters: Parameters) -> String {
        let consistency = (self.flags.consistency == Consistency::Local).then(|| "local".to_owned());
        parameters.extend([("consistency", consistency), ("after", self.flags.after.clone())]);
        with_query(&format!("/v1/{what}"), parameters)
    }
}

/// Appends the parameters that have a value to a path.
pub fn with_query(path: &str, parameters: Parameters) -> String {
    let given = parameters.into_iter().filter_map(|(name, value)| Some(format!("{name}={}", encode(&value?))));
    format!("{path}?{}", given.collect::<Vec<_>>().join("&"))
}

/// Converts an error, and names flags instead of query parameters in its message.
pub fn failure(error: Error) -> Failure {
    let reworded = error.response().and_then(in_flags);
    let failure = Failure::from(error);
    Failure { message: reworded.unwrap_or(failure.message), ..failure }
}

/// Rewords the server's error for a parameter, so that it names flags instead of parameters.
fn in_flags(response: &ErrorResponse) -> Option<String> {
    let RejectedParameter { name, why } =
        response.rejected_parameter().filter(|parameter| parameter.name != "app_id")?;
    // The node's list of parameters would not help with flags.
    if response.cause == Some(ErrorCause::UnknownParameter) {
        return Some(format!(
            "{}: unknown parameter\nThe node may run an older version than this command.",
            flag(name)
        ));
    }
    let named = |why: String, name: &str| why.replace(&format!("`{name}`"), &flag(name));
    let why = ["from", "to", "last", "compare", "below", "label", "tz"]
        .into_iter()
        .fold(why.replace("step=", "--step "), named);
    let why = why.replace("with `route`", "with --route");
    Some(format!("{}: {why}", flag(name)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_parameter_error_names_flags() {
        let reworded = |name: &str, why: &str, cause| {
            in_flags(&ErrorResponse {
                server: String::new(),
                status: 400,
                code: "bad_parameter".to_owned(),
                detail: format!("parameter {name}: {why}"),
                cause,
                parameter: Some(name.to_owned()),
                scope: None,
            })
        };
        assert_eq!(reworded("by", "a change needs `compare`", None).unwrap(), "--by: a change needs --compare");
        assert_eq!(reworded("q", "no", None).unwrap(), "--quantiles: no");
        let unknown = reworded("last", "no", Some(ErrorCause::UnknownParameter));
        assert!(unknown.unwrap().ends_with("an older version than this command."));
        assert_eq!(reworded("app_id", "no", None), None);
    }
}
