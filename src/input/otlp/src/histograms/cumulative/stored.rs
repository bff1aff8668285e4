//! The layout of the value of an address.
//!
//! It is a list of records, each a length (varint) and a [`Record`] in postcard. A process is followed by its runs, and a run by its
//! streams. The record of a stream stays the same while the stream is idle, so a change leaves it out. A new layout needs new variants.

use super::processes::{Process, Processes};
use super::run::Run;
use super::stream::Stream;
use hourmark_model::format::codec::{self, Reader, put_bytes};
use hourmark_model::format::{Error, POINTS_BYTES_MAX};
use serde::{Deserialize, Serialize};
use std::borrow::Cow;

const LAYOUT: &str = "stored points";

#[derive(Serialize, Deserialize)]
enum Record<'a> {
    Process(Cow<'a, Process>),
    Run(Cow<'a, Run>),
    Stream {
        series: [u8; 8],
        start_ms: Option<u64>,
        /// `None` for the end of its run.
        time_ms: Option<u64>,
        stream: Cow<'a, Stream>,
    },
}

/// Writes a value. Past the limit, it leaves out the rest. New streams get no room long before that, so these do not return as new ones.
pub fn encode(processes: &Processes) -> Vec<u8> {
    let mut value = Vec::new();
    let mut buffer = Vec::new();
    let mut is_full = false;
    let mut put = |record: Record<'_>| {
        buffer.clear();
        buffer = codec::with_value(std::mem::take(&mut buffer), &record);
        is_full |= value.len() + buffer.len() + codec::VARINT_BYTES_MAX > POINTS_BYTES_MAX;
        if !is_full {
            put_bytes(&mut value, &buffer);
        }
    };
    for process in &processes.0 {
        put(Record::Process(Cow::Borrowed(process)));
        for run in &process.runs {
            put(Record::Run(Cow::Borrowed(run)));
            for (&(series, start_ms), stream) in &run.streams {
                let time_ms = Some(stream.time_ms).filter(|time_ms| *time_ms != run.to_ms);
                put(Record::Stream { series: series.to_le_bytes(), start_ms, time_ms, stream: Cow::Borrowed(stream) });
            }
        }
    }
    value
}

/// Reads a value.
pub fn decode(value: &[u8]) -> Result<Processes, Error> {
    let mut reader = Reader::new(LAYOUT, value);
    let mut processes: Vec<Process> = Vec::new();
    while reader.remaining() > 0 {
        let misplaced = reader.invalid("order of records");
        match Reader::new(LAYOUT, reader.bytes()?).last_value()? {
            Record::Process(process) => processes.push(process.into_owned()),
            Record::Run(run) => processes.last_mut().ok_or(misplaced)?.runs.push(run.into_owned()),
            Record::Stream { series, start_ms, time_ms, stream } => {
                let run = processes.last_mut().and_then(|process| process.runs.last_mut()).ok_or(misplaced)?;
                let mut stream = stream.into_owned();
                stream.time_ms = time_ms.unwrap_or(run.to_ms);
                run.streams.insert((u64::from_le_bytes(series), start_ms), stream);
            }
        }
    }
    Ok(Processes(processes))
}
