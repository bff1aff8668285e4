//! Decides which environment variables configure a bucket.
//!
//! Without keys, `object_store` requests credentials from the cloud's metadata service. That must not happen because of a forgotten
//! variable, so the library gets only the settings that are chosen here, and never reads the environment for them.

use super::location::Provider;
use std::collections::BTreeMap;

/// Values by the names that `object_store` gives its settings.
pub type Settings = BTreeMap<&'static str, String>;

/// Whose credentials are used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Principal {
    /// Those in environment variables.
    Keys,
    /// Those that the cloud gives this machine or pod.
    Instance,
}

/// Pairs of a setting and a variable. The first variable of a setting that has a value wins.
type Variables = &'static [(&'static str, &'static str)];

/// Returns the settings of a bucket. An error names variables, but never their values.
pub fn settings(
    provider: Provider,
    identity: Principal,
    environment: &dyn Fn(&str) -> Option<String>,
) -> Result<Settings, String> {
    let mut settings = Settings::new();
    for &(setting, variable) in address_variables(provider).iter().chain(identity_variables(provider, identity)) {
        let value = environment(variable).unwrap_or_default().trim().to_owned();
        if !value.is_empty() && !settings.contains_key(setting) {
            check(setting, &value).map_err(|problem| format!("{variable} {problem}"))?;
            settings.insert(setting, value);
        }
    }
    // Object Lock requires a checksum. Some compatible servers reject one, so they get it only on request.
    if provider == Provider::S3 && !settings.contains_key("endpoint") {
        settings.entry("checksum_algorithm").or_insert_with(|| "SHA256".to_owned());
    }
    let has = |setting: &str| settings.contains_key(setting);
    if provider == Provider::Azure && !has("account_name") {
        return Err("set AZURE_STORAGE_ACCOUNT to the name of the storage account".to_owned());
    }
    // The library would silently use the role of the instance instead.
    if has("container_credentials_full_uri")
        && !["container_authorization_token_file", "container_credentials_relative_uri", "web_identity_token_file"]
            .into_iter()
            .any(has)
    {
        return Err(
            "AWS_CONTAINER_CREDENTIALS_FULL_URI needs AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE; set both, or neither"
                .to_owned(),
        );
    }
    let (has_keys, variables) = match provider {
        Provider::S3 => {
            (has("access_key_id") && has("secret_access_key"), "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY")
        }
        Provider::Google => (has("application_credentials"), "GOOGLE_APPLICATION_CREDENTIALS"),
        Provider::Azure => (has("access_key") || has("sas_token"), "AZURE_STORAGE_KEY or AZURE_STORAGE_SAS_TOKEN"),
    };
    if identity == Principal::Keys && !has_keys {
        return Err(format!(
            "no credentials for the bucket; set {variables}, or pass --instance-credentials to use the cloud identity of \
             this machine"
        ));
    }
    Ok(settings)
}

fn address_variables(provider: Provider) -> Variables {
    match provider {
        Provider::S3 => &[
            ("region", "AWS_REGION"),
            ("region", "AWS_DEFAULT_REGION"),
            ("endpoint", "AWS_ENDPOINT_URL_S3"),
            ("endpoint", "AWS_ENDPOINT_URL"),
            ("checksum_algorithm", "AWS_CHECKSUM_ALGORITHM"),
            ("virtual_hosted_style_request", "AWS_VIRTUAL_HOSTED_STYLE_REQUEST"),
        ],
        Provider::Google => &[],
        Provider::Azure => &[("account_name", "AZURE_STORAGE_ACCOUNT"), ("endpoint", "AZURE_STORAGE_ENDPOINT")],
    }
}

fn identity_variables(provider: Provider, identity: Principal) -> Variables {
    match (provider, identity) {
        (Provider::S3, Principal::Keys) => &[
            ("access_key_id", "AWS_ACCESS_KEY_ID"),
            ("secret_access_key", "AWS_SECRET_ACCESS_KEY"),
            ("session_token", "AWS_SESSION_TOKEN"),
        ],
        (Provider::S3, Principal::Instance) => &[
            ("web_identity_token_file", "AWS_WEB_IDENTITY_TOKEN_FILE"),
            ("role_arn", "AWS_ROLE_ARN"),
            ("endpoint_url_sts", "AWS_ENDPOINT_URL_STS"),
            ("container_credentials_relative_uri", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"),
            ("container_credentials_full_uri", "AWS_CONTAINER_CREDENTIALS_FULL_URI"),
            ("container_authorization_token_file", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
        ],
        (Provider::Google, Principal::Keys) => &[("application_credentials", "GOOGLE_APPLICATION_CREDENTIALS")],
        (Provider::Google, Principal::Instance) => &[],
        (Provider::Azure, Principal::Keys) => {
            &[("access_key", "AZURE_STORAGE_KEY"), ("sas_token", "AZURE_STORAGE_SAS_TOKEN")]
        }
        (Provider::Azure, Principal::Instance) => &[
            ("client_id", "AZURE_CLIENT_ID"),
            ("tenant_id", "AZURE_TENANT_ID"),
            ("federated_token_file", "AZURE_FEDERATED_TOKEN_FILE"),
            ("authority_host", "AZURE_AUTHORITY_HOST"),
            ("msi_endpoint", "IDENTITY_ENDPOINT"),
        ],
    }
}

/// `object_store` panics on values that do not fit into a URL or a header, and its errors show the URL.
fn check(setting: &str, value: &str) -> Result<(), &'static str> {
    let consists_of = |marks: &[u8]| value.bytes().all(|byte| byte.is_ascii_alphanumeric() || marks.contains(&byte));
    match setting {
        "endpoint" | "endpoint_url_sts" if !(consists_of(b"-_.:/[]") && is_url(value)) => {
            Err("must be a URL without credentials, such as https://storage.example.com:9000")
        }
        "region" | "account_name" if !consists_of(b"-_.") => Err("contains invalid characters"),
        _ if value.contains(char::is_control) => Err("contains control characters"),
        _ => Ok(()),
    }
}

fn is_url(text: &str) -> bool {
    let rest = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://")).unwrap_or_default();
    let authority = rest.split('/').next().unwrap_or_default();
    match authority.rsplit_once(':').filter(|_| !authority.ends_with(']')) {
        Some((host, port)) => !host.is_empty() && port.parse::<u16>().is_ok(),
        None => !authority.is_empty(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use object_store::aws::AmazonS3ConfigKey;
    use object_store::azure::AzureConfigKey;
    use object_store::gcp::GoogleConfigKey;

    fn decide(provider: Provider, identity: Principal, variables: &[(&str, &str)]) -> Result<Settings, String> {
        let variables: BTreeMap<&str, &str> = variables.iter().copied().collect();
        settings(provider, identity, &|name| variables.get(name).map(|value| value.to_string()))
    }

    #[test]
    fn incomplete_keys_need_the_flag_for_instance_credentials() {
        let incomplete = [
            ("AWS_ACCESS_KEY_ID", "id"),
            ("AWS_SECRET_ACCESS_KEY", " "),
            ("AWS_ROLE_ARN", "role"),
            ("GOOGLE_APPLICATION_CREDENTIALS", ""),
            ("AZURE_STORAGE_ACCOUNT", "account"),
            ("AZURE_CLIENT_ID", "id"),
        ];
        for provider in [Provider::S3, Provider::Google, Provider::Azure] {
            assert!(decide(provider, Principal::Keys, &[]).is_err());
            assert!(decide(provider, Principal::Keys, &incomplete).unwrap_err().contains("--instance-credentials"));
            assert!(!decide(provider, Principal::Instance, &incomplete).unwrap().contains_key("access_key_id"));
        }
    }

    #[test]
    fn only_keys_and_the_address_are_passed_on() {
        let variables = [
            ("AWS_ACCESS_KEY_ID", "id"),
            ("AWS_SECRET_ACCESS_KEY", "secret\n"),
            ("AWS_ENDPOINT_URL", "https://general.invalid"),
            ("AWS_ENDPOINT_URL_S3", "http://s3.invalid:9000"),
            ("AWS_ROLE_ARN", "role"),
        ];
        let expected =
            [("access_key_id", "id"), ("secret_access_key", "secret"), ("endpoint", "http://s3.invalid:9000")];
        let expected = Settings::from(expected.map(|(setting, value)| (setting, value.to_owned())));
        assert_eq!(decide(Provider::S3, Principal::Keys, &variables), Ok(expected));
    }

    #[test]
    fn an_invalid_value_is_rejected_without_being_shown() {
        for (variable, value) in [
            ("AWS_ENDPOINT_URL", "secret.invalid:9000"),
            ("AWS_ENDPOINT_URL", "https://user:secret@s3.invalid"),
            ("AWS_ENDPOINT_URL", "https://s3.invalid:secret"),
            ("AWS_REGION", "secret region"),
            ("AWS_SESSION_TOKEN", "secret\ntoken"),
        ] {
            let message = decide(Provider::S3, Principal::Keys, &[(variable, value)]).unwrap_err();
            assert!(message.starts_with(variable) && !message.contains("secret"), "{message}");
        }
    }

    #[test]
    fn the_library_knows_every_setting() {
        for provider in [Provider::S3, Provider::Google, Provider::Azure] {
            let [keys, instance] =
                [Principal::Keys, Principal::Instance].map(|identity| identity_variables(provider, identity));
            for (setting, _) in [address_variables(provider), keys, instance].concat() {
                let is_known = match provider {
                    Provider::S3 => setting.parse::<AmazonS3ConfigKey>().is_ok(),
                    Provider::Google => setting.parse::<GoogleConfigKey>().is_ok(),
                    Provider::Azure => setting.parse::<AzureConfigKey>().is_ok(),
                };
                assert!(is_known, "{setting}");
            }
        }
    }

    #[test]
    fn amazon_gets_checksums_and_a_container_endpoint_is_never_ignored() {
        assert_eq!(decide(Provider::S3, Principal::Instance, &[]).unwrap()["checksum_algorithm"], "SHA256");
        let endpoint = [("AWS_CONTAINER_CREDENTIALS_FULL_URI", "http://credentials.invalid")];
        assert!(decide(Provider::S3, Principal::Instance, &endpoint).unwrap_err().contains("TOKEN_FILE"));
    }
}
