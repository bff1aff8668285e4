//! The names of backups and locks: a time in UTC and eight random hexadecimal digits, such as `20261122T200000Z-5f3a9c01`.
//!
//! The order of names is the order of backups. A file whose name does not have this form belongs to somebody else.

use crate::error::Error;
use crate::run::Context;
use crate::target::{BACKUPS, Listed};
use jiff::Timestamp;

const TIME_FORMAT: &str = "%Y%m%dT%H%M%SZ";

/// Returns a name with the current time, or with the second after that of `previous` if that is later. So a backup sorts last even if the
/// clock went backwards, or if the previous backup began in the same second.
pub fn generate(context: &Context, previous: Option<&str>) -> String {
    let now = (context.clock.now_ms() / 1000).cast_signed();
    let second = previous.and_then(time_of).map_or(now, |previous| now.max(previous.as_second() + 1));
    let time = Timestamp::from_second(second).unwrap_or(Timestamp::MAX);
    format!("{}-{:08x}", time.strftime(TIME_FORMAT), context.entropy.next_u64() as u32)
}

/// Returns whether [`generate`] can return this name.
pub fn is_valid(name: &str) -> bool {
    time_of(name).is_some()
}

/// Returns the path of a backup's manifest.
pub fn manifest_path(name: &str) -> String {
    format!("{BACKUPS}/{name}.json")
}

/// Lists the manifests, newest first, by the names of their backups.
pub async fn list_backups(context: &Context) -> Result<Vec<Listed>, Error> {
    let mut backups = Vec::new();
    for file in context.list(BACKUPS).await? {
        if let Some(name) = file.name.strip_suffix(".json").filter(|name| is_valid(name)) {
            backups.push(Listed { name: name.to_owned(), modified_ms: file.modified_ms });
        }
    }
    backups.sort_by(|one, other| other.name.cmp(&one.name));
    Ok(backups)
}

fn time_of(name: &str) -> Option<Timestamp> {
    let (text, random) = name.split_once('-')?;
    let time: Timestamp = text.parse().ok()?;
    let is_random = random.len() == 8 && random.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
    (is_random && time.strftime(TIME_FORMAT).to_string() == text).then_some(time)
}
