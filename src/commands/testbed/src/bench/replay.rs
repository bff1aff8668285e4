//! Reads events from a file, to send them instead of generated ones.

use super::workload::Event;
use hourmark_console::failure::{Exit, Failure};
use hourmark_model::domain::TimeLimits;
use hourmark_readers::ndjson::exact_line;
use hourmark_send::ByteStream;
use std::collections::BTreeMap;
use std::io::Read as _;
use std::path::Path;

/// The events of a file and the names of their apps.
pub struct Replay {
    /// Names of the apps; events refer to them by index.
    pub apps: Vec<String>,
    /// All events, in the order of the file.
    pub events: Vec<Event>,
}

/// Reads a file of NDJSON, plain or compressed. Fails at an invalid line, because the expected answers would be unknown.
pub fn read(path: &Path) -> Result<Replay, Failure> {
    let failed = |error| Failure::io(format!("reading {}", path.display()), &error);
    let mut text = Vec::new();
    ByteStream::open(Some(path)).map_err(failed)?.reader.read_to_end(&mut text).map_err(failed)?;
    let mut numbers = BTreeMap::new();
    let mut replay = Replay { apps: Vec::new(), events: Vec::new() };
    for (line_number, line) in (1u64..).zip(text.split(|byte| *byte == b'\n')) {
        match exact_line(line, &TimeLimits::NONE, None) {
            Ok(None) => {}
            Ok(Some(event)) => {
                let app = *numbers.entry(event.app_id.to_string()).or_insert_with(|| {
                    replay.apps.push(event.app_id.to_string());
                    u32::try_from(replay.apps.len() - 1).expect("fewer apps than 2^32")
                });
                replay.events.push(Event { app, time: event.time, value: event.response_time, request: None });
            }
            Err(reason) => {
                let message = format!("{} line {line_number}: {reason}", path.display());
                return Err(Failure::new(Exit::Failed, message));
            }
        }
    }
    Ok(replay)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_become_events_and_a_bad_one_is_named() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("events");
        let line = |app: &str| {
            format!("{{\"app_id\":\"{app}\",\"timestamp\":\"1970-01-01T00:00:00.005Z\",\"response_time_ms\":1.5}}\n")
        };
        std::fs::write(&path, line("b") + "\n" + &line("a") + &line("b")).unwrap();
        let replay = read(&path).unwrap();
        assert_eq!(replay.apps, ["b", "a"]);
        assert_eq!(replay.events.iter().map(|event| event.app).collect::<Vec<_>>(), [0, 1, 0]);
        std::fs::write(&path, line("b") + "x\n").unwrap();
        let failure = read(&path).err().unwrap();
        assert!(failure.message.contains("line 2"), "{}", failure.message);
    }
}
