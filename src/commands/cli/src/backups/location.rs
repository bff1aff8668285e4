//! Parses the TARGET argument.

use std::path::Path;

/// Where backups are stored.
#[derive(Debug, PartialEq, Eq)]
pub enum Location {
    /// The argument is the path of a directory.
    Directory,
    /// `prefix` is empty, or ends with a slash.
    Bucket { provider: Provider, name: String, prefix: String },
}

/// The protocol of an object storage.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Provider {
    S3,
    Google,
    Azure,
}

impl Location {
    /// Rejects a mistyped URL instead of using it as a directory. The error does not repeat the argument, which may contain a secret.
    pub fn parse(target: &Path) -> Result<Location, String> {
        let text = target.to_string_lossy();
        let Some((scheme, rest)) = text.split_once(":/").filter(|(scheme, _)| !scheme.contains('/')) else {
            return Ok(Location::Directory);
        };
        let invalid =
            || "TARGET must be a directory, s3://BUCKET/PREFIX, gs://BUCKET/PREFIX or az://CONTAINER/PREFIX".to_owned();
        let provider = match scheme {
            "s3" => Provider::S3,
            "gs" => Provider::Google,
            "az" => Provider::Azure,
            _ => return Err(invalid()),
        };
        let rest = rest.strip_prefix('/').ok_or_else(invalid)?;
        let path = format!("{}/", rest.trim_end_matches('/'));
        let (name, prefix) = path.split_once('/').ok_or_else(invalid)?;
        let is_name =
            !name.is_empty() && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
        let is_prefix = prefix.split_terminator('/').all(|part| !matches!(part, "" | "." | ".."))
            && !prefix.contains(|character: char| character == '?' || character.is_control());
        if !is_name || !is_prefix {
            return Err(invalid());
        }
        Ok(Location::Bucket { provider, name: name.to_owned(), prefix: prefix.to_owned() })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_is_a_bucket_a_directory_or_an_error() {
        let parse = |text: &str| Location::parse(Path::new(text));
        for (text, provider, prefix) in
            [("s3://b", Provider::S3, ""), ("gs://b/", Provider::Google, ""), ("az://b/x/y", Provider::Azure, "x/y/")]
        {
            assert_eq!(parse(text), Ok(Location::Bucket { provider, name: "b".into(), prefix: prefix.into() }));
        }
        for text in ["backups", "/mnt/a:/b", "./s3://b"] {
            assert_eq!(parse(text), Ok(Location::Directory));
        }
        for text in ["s4://b", "s3:/b", "s3://", "s3://b//x", "s3://b/../x", "s3://key:secret@b", "az://b/x?sig=secret"]
        {
            assert!(parse(text).is_err_and(|message| !message.contains("secret")), "{text}");
        }
    }
}
