//! A target in S3-compatible, Google or Azure object storage.

use super::credentials::Settings;
use super::location::Provider;
use async_trait::async_trait;
use bytes::Bytes;
use hourmark_backup::target::{Archived, Listed, Target};
use object_store::aws::AmazonS3Builder;
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::path::Path;
use object_store::{ClientOptions, Error, ObjectMeta, ObjectStore, ObjectStoreExt as _, RetryConfig};
use std::io::{self, ErrorKind};
use std::sync::Arc;
use std::time::Duration;

const PAGE_RETRIES: usize = 4;

/// The objects of a bucket that have a prefix.
pub struct Bucket {
    store: Box<dyn ObjectStore>,
    /// Retries each page of a listing, which would otherwise start over.
    lister: Box<dyn ObjectStore>,
    prefix: String,
}

impl Bucket {
    /// Makes no request. `prefix` is empty, or ends with a slash.
    pub fn new(provider: Provider, name: &str, prefix: String, settings: Settings) -> Result<Bucket, Error> {
        // The library's HTTP client panics without a default. The call fails only if there is one already.
        let _ = Arc::unwrap_or_clone(cluster::tls::provider()).install_default();
        // The procedures retry, for as long as the user has chosen.
        let store = Bucket::store(provider, name, &settings, 0)?;
        Ok(Bucket { store, lister: Bucket::store(provider, name, &settings, PAGE_RETRIES)?, prefix })
    }

    fn store(
        provider: Provider,
        name: &str,
        settings: &Settings,
        max_retries: usize,
    ) -> Result<Box<dyn ObjectStore>, Error> {
        let is_plain = settings.get("endpoint").is_some_and(|endpoint| endpoint.starts_with("http://"));
        // Loading the system's CAs fails in a container that has none. Without TLS, only the exchange of a token needs them.
        let needs_no_ca = is_plain && !settings.keys().any(|setting| setting.ends_with("token_file"));
        let options = ClientOptions::new().with_allow_http(is_plain).with_no_system_certificates(needs_no_ca);
        let retry = RetryConfig { max_retries, retry_timeout: Duration::from_secs(5), ..RetryConfig::default() };
        let store: Box<dyn ObjectStore> = match provider {
            Provider::S3 => {
                // Not every compatible server has bulk deletion.
                let mut builder = AmazonS3Builder::new().with_bucket_name(name).with_disable_bulk_delete(true);
                for (setting, value) in settings {
                    builder = builder.with_config(setting.parse()?, value);
                }
                Box::new(builder.with_client_options(options).with_retry(retry).build()?)
            }
            Provider::Google => {
                let mut builder = GoogleCloudStorageBuilder::new().with_bucket_name(name);
                for (setting, value) in settings {
                    builder = builder.with_config(setting.parse()?, value);
                }
                Box::new(builder.with_client_options(options).with_retry(retry).build()?)
            }
            Provider::Azure => {
                let mut builder = MicrosoftAzureBuilder::new().with_container_name(name);
                for (setting, value) in settings {
                    builder = builder.with_config(setting.parse()?, value);
                }
                Box::new(builder.with_client_options(options).with_retry(retry).build()?)
            }
        };
        Ok(store)
    }

    fn locate(&self, path: &str) -> io::Result<Path> {
        Path::parse(format!("{}{path}", self.prefix)).map_err(io::Error::other)
    }
}

#[async_trait]
impl Target for Bucket {
    async fn put(&self, path: &str, content: Bytes) -> io::Result<()> {
        let path = self.locate(path)?;
        let mut stored = self.store.put(&path, content.clone().into()).await;
        // Azure does not overwrite an archived blob.
        if stored.as_ref().is_err_and(is_archived) {
            self.store.delete(&path).await.map_err(convert)?;
            stored = self.store.put(&path, content.into()).await;
        }
        stored.map(drop).map_err(convert)
    }

    async fn get(&self, path: &str) -> io::Result<Option<Bytes>> {
        let path = self.locate(path)?;
        match self.store.get(&path).await {
            Ok(object) => object.bytes().await.map(Some).map_err(convert),
            Err(Error::NotFound { .. }) => Ok(None),
            Err(error) if is_archived(&error) => Err(Archived.into()),
            Err(error) => Err(convert(error)),
        }
    }

    async fn list(&self, directory: &str) -> io::Result<Vec<Listed>> {
        let directory = self.locate(directory)?;
        let listing = self.lister.list_with_delimiter(Some(&directory)).await.map_err(convert)?;
        Ok(listing.objects.iter().filter_map(listed).collect())
    }

    async fn delete(&self, path: &str) -> io::Result<()> {
        let path = self.locate(path)?;
        match self.store.delete(&path).await {
            Ok(()) | Err(Error::NotFound { .. }) => Ok(()),
            Err(error) => Err(convert(error)),
        }
    }
}

fn listed(object: &ObjectMeta) -> Option<Listed> {
    let modified_ms = u64::try_from(object.last_modified.timestamp_millis()).unwrap_or(0);
    Some(Listed { name: object.location.filename()?.to_owned(), modified_ms })
}

/// The codes of S3 and Azure are only in the text of the library's error.
fn is_archived(error: &Error) -> bool {
    let text = error.to_string();
    text.contains("InvalidObjectState") || text.contains("BlobArchived")
}

/// The kind decides whether the call is retried.
fn convert(error: Error) -> io::Error {
    // The library reports a failed listing, and a wrong region, as a generic error whose status is only in the text.
    let text = error.to_string();
    let kind = match error {
        Error::NotFound { .. } => ErrorKind::NotFound,
        Error::PermissionDenied { .. } | Error::Unauthenticated { .. } => ErrorKind::PermissionDenied,
        _ if text.contains("status code: 401") || text.contains("status code: 403") => ErrorKind::PermissionDenied,
        _ if text.contains("status code: 404") || text.contains("redirect without LOCATION") => ErrorKind::NotFound,
        _ if text.contains("status code: 400") && !text.contains("RequestTimeout") => ErrorKind::InvalidInput,
        _ => ErrorKind::Other,
    };
    io::Error::new(kind, error)
}
