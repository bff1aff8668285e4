//! Reads the certificates of both ports, and reads them again when their files change.

use cluster::environment::Environment;
use cluster::history::{self, Observation};
use cluster::tls::{Error, Pem, Purpose, Tls};
use hourmark_metrics::Metrics;
use hourmark_node_config::Config;
use std::io;
use std::sync::Arc;
use std::time::Duration;

/// How often the files are compared with what is in use.
const LOOK_INTERVAL: Duration = Duration::from_secs(2);

/// From so long before a certificate's end the log says so, once a day.
const WARNED_BEFORE: Duration = Duration::from_hours(30 * 24);

/// A certificate is reported only in the last quarter of its lifetime, because automatic renewals usually begin when a third is left.
/// `HourmarkCertificateExpiring` in `docs/prometheus-alerts.yml` has the same number.
pub const LIFETIME_DIVISOR: u32 = 4;

/// Reads a file that the operator provides, such as a certificate. It may be outside of the node's environment.
pub type ReadFile = Arc<dyn Fn(&str) -> io::Result<Vec<u8>> + Send + Sync>;

/// The name of a setting, and the path in it.
type File = (&'static str, String);

/// The files of one port.
#[derive(Clone)]
pub struct Files {
    purpose: Purpose,
    certificate: File,
    key: File,
    authority: Option<File>,
    read: ReadFile,
}

impl Files {
    /// Those of the HTTP port, if it has any.
    pub fn of_http(config: &Config, read: &ReadFile) -> Option<Files> {
        let (certificate, key) = (named("tls_cert", &config.tls_cert)?, named("tls_key", &config.tls_key)?);
        let authority = named("tls_client_ca", &config.tls_client_ca);
        Some(Files { purpose: Purpose::Http, certificate, key, authority, read: read.clone() })
    }

    /// Those of the port for nodes, if it has any.
    pub fn of_cluster(config: &Config, read: &ReadFile) -> Option<Files> {
        let authority = Some(named("cluster_ca", &config.cluster_ca)?);
        let certificate = named("cluster_cert", &config.cluster_cert).or(named("tls_cert", &config.tls_cert))?;
        let key = named("cluster_key", &config.cluster_key).or(named("tls_key", &config.tls_key))?;
        Some(Files { purpose: Purpose::Nodes, certificate, key, authority, read: read.clone() })
    }

    /// Loads the files, and follows them from then on. The metrics show when the certificate in use and its CA expire.
    pub async fn follow(self, environment: &Environment, metrics: &Metrics) -> Result<Tls, String> {
        let pem = self.read(environment).await?;
        let tls = Tls::new(self.purpose, &pem, &environment.clock).map_err(|error| self.blame(&error))?;
        environment.tasks.spawn("certificates", self.renew(environment.clone(), tls.clone(), pem, metrics.clone()));
        Ok(tls)
    }

    async fn renew(self, environment: Environment, tls: Tls, used: Pem, metrics: Metrics) {
        let port = usize::from(self.purpose == Purpose::Nodes);
        let (file, mut seen, mut warned_at) = (&self.certificate.1, Ok(used), None);
        loop {
            let expires = tls.certificate().expires;
            let lifetime = tls.lifetime();
            metrics.limits.certificate_lifetime[port].set(lifetime.as_secs());
            metrics.access.expiry[port].set(expires.as_secs());
            metrics.limits.show_authorities(port, tls.authority_validities());
            let left = expires.checked_sub(environment.clock.since_epoch());
            let days = left.map(|left| left.as_secs() / 86_400);
            if left.is_some_and(|left| left >= WARNED_BEFORE.min(lifetime / LIFETIME_DIVISOR)) {
                warned_at = None;
            } else if warned_at.replace(days) != Some(days) {
                match days {
                    Some(days) => tracing::warn!(file, days, "a certificate expires soon; renew it"),
                    None => {
                        tracing::error!(file, "a certificate has expired, so new connections fail; renew it")
                    }
                }
            }
            tokio::time::sleep(LOOK_INTERVAL).await;
            let found = self.read(&environment).await;
            if found != seen {
                // Files are replaced one after the other, so an error may pass by itself.
                match found.clone().and_then(|pem| tls.replace(&pem).map_err(|error| self.blame(&error))) {
                    Ok(()) => {
                        tracing::info!(file, "loaded new certificates");
                        history::record(Observation::CertificatesReloaded);
                    }
                    Err(reason) => tracing::warn!(
                        %reason,
                        "cannot load the new certificates; still using the previous ones"
                    ),
                }
                seen = found;
            }
        }
    }

    async fn read(&self, environment: &Environment) -> Result<Pem, String> {
        let files = self.clone();
        let read_all = move || {
            let read =
                |(setting, path): &File| (files.read)(path).map_err(|error| format!("{setting} {path}: {error}"));
            let authority = files.authority.as_ref().map(read).transpose()?;
            Ok(Pem { certificate: read(&files.certificate)?, key: read(&files.key)?, authority })
        };
        environment.tasks.blocking(read_all).await
    }

    fn blame(&self, error: &Error) -> String {
        let (setting, path) = match (error, &self.authority) {
            (Error::Key(_), _) => &self.key,
            (Error::Authority(_), Some(authority)) => authority,
            _ => &self.certificate,
        };
        format!("{setting} {path}: {error}")
    }
}

/// A key that was given in place of its file's name is not repeated in messages.
fn named(setting: &'static str, path: &str) -> Option<File> {
    let path = if path.contains("-----BEGIN") { "(PEM text was given instead of a file name)" } else { path };
    (!path.is_empty()).then(|| (setting, path.to_owned()))
}
