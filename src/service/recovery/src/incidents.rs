//! The records of `hourmark_incidents` in a backup: a sealed layout (version 1, CRC32C) of their map in postcard, or no bytes if there
//! are none.

use bytes::Bytes;
use hourmark_incidents::{for_backup, for_restore};
use hourmark_model::format::{self, codec};
use std::collections::BTreeMap;

const LAYOUT: &str = "incidents of a backup";
const VERSION: u8 = 1;

/// The changes for [`cluster::Cluster::change_records`].
pub type Writes = Vec<(String, Option<Bytes>)>;

/// Returns the records that belong in a backup.
pub fn export(records: &BTreeMap<String, Bytes>) -> Result<Bytes, format::Error> {
    let records = for_backup(records)?;
    Ok(if records.is_empty() { Bytes::new() } else { codec::seal_value(VERSION, &records) })
}

/// Returns what a restore still has to write. The mute comes first, so that a partly restored cluster notifies nobody. It is the only
/// record that replaces one of the cluster's own.
pub fn missing(current: &BTreeMap<String, Bytes>, exported: &[u8]) -> Result<Writes, format::Error> {
    let mut mute = for_restore(BTreeMap::new());
    let mut others = for_restore(decode(exported)?);
    others.retain(|key, _| !mute.contains_key(key) && !current.contains_key(key));
    mute.retain(|key, value| current.get(key) != Some(&*value));
    Ok(mute.into_iter().chain(others).map(|(key, value)| (key, Some(value))).collect())
}

/// Also checks the values, because a node stops if it cannot read its records.
fn decode(exported: &[u8]) -> Result<BTreeMap<String, Bytes>, format::Error> {
    if exported.is_empty() {
        return Ok(BTreeMap::new());
    }
    for_backup(&codec::open(LAYOUT, VERSION, exported)?.last_value()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn links(value: Bytes) -> BTreeMap<String, Bytes> {
        ["link/logs", "link/traces"].map(|key| (key.to_owned(), value.clone())).into()
    }

    #[test]
    fn a_restore_mutes_first_and_continues_after_any_record() {
        let original = links(codec::seal_value(1, &"https://example.com"));
        let exported = export(&original).unwrap();
        let mut current = BTreeMap::new();
        let writes = missing(&current, &exported).unwrap();
        assert_eq!(missing(&current, &[]).unwrap(), writes[..1], "an older backup is muted too");
        for (index, (key, value)) in writes.iter().cloned().enumerate() {
            current.insert(key, value.unwrap());
            assert_eq!(missing(&current, &exported).unwrap(), writes[index + 1..]);
        }
        assert_eq!(current, for_restore(original));
    }

    #[test]
    fn unreadable_records_are_rejected() {
        let exported = codec::seal_value(VERSION, &links(Bytes::from_static(b"?")));
        assert!(missing(&BTreeMap::new(), &exported).is_err());
    }
}
