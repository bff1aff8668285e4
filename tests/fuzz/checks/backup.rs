//! The manifests, chunks and records of a backup, and the steps that restore them, are rejected, or decoded and encoded again without a
//! difference.

use super::seal;
use hourmark_backup::Sha256;
use hourmark_backup::chunk::ChunkReference;
use hourmark_backup::manifest::Manifest;
use hourmark_model::format::{Record, RestoreAction, RestoreId, RestoreStep, RollupsRecord};

pub fn check(bytes: &[u8]) {
    check_manifest(bytes);
    let head = format!(r#"{{"version":1,"sha256":"{}","manifest":"#, Sha256::of(bytes));
    check_manifest(&[head.as_bytes(), bytes, b"}"].concat());

    let content = seal(bytes);
    // A list of fewer than 128 records begins with their number.
    let records = bytes.first().copied().map_or(0, u64::from);
    let reference = ChunkReference { sha256: Sha256::of(&content), bytes: content.len(), records };
    let _ = reference.decode(bytes);
    let file = zstd::bulk::compress(&content, 1).expect("compressing in memory cannot fail");
    if let Ok(records) = reference.decode(&file) {
        records.iter().for_each(check_record);
        let step = RestoreStep { id: RestoreId(1), action: RestoreAction::Add { range: 0..1, records } };
        assert_eq!(RestoreStep::decode(&step.encode()), Ok(step));
    }
}

fn check_manifest(file: &[u8]) {
    if let Ok((manifest, id)) = Manifest::decode("manifest", file) {
        let (again, _) = Manifest::decode("manifest", &manifest.encode()).expect("it was just written");
        assert_eq!((again.plan(id), again.bytes()), (manifest.plan(id), manifest.bytes()));
        assert_eq!(again, manifest);
    }
}

fn check_record(record: &Record) {
    let Record::Rollups(record) = record else { return };
    let totals = hourmark_model::segment::record_totals(record);
    let Ok(rollups) = record.decode() else { return };
    assert_eq!(totals.map(|totals| totals.rollups), Ok(rollups.len() as u64));
    let encoded = RollupsRecord::encode_all(record.period, &record.app, record.route.as_ref(), &rollups);
    let again: Vec<_> = encoded.iter().flat_map(|record| record.decode().expect("it was just written")).collect();
    assert_eq!(again, rollups);
}
