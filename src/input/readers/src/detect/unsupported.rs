//! Identifies inputs that have no events, and tells the user what to do with them.

use crate::Encoding;
use memchr::memmem;

/// The first and the last bytes of a Parquet file.
pub const PARQUET_MAGIC: &[u8] = b"PAR1";

/// The compression that the first bytes show (RFC 1952, RFC 8878).
pub fn compression_of(head: &[u8]) -> Encoding {
    match head {
        [0x1f, 0x8b, ..] => Encoding::Gzip,
        // pzstd begins with a frame that is skipped.
        [0x28, 0xb5, 0x2f, 0xfd, ..] | [0x50, 0x2a, 0x4d, 0x18, ..] => Encoding::Zstd,
        _ => Encoding::Identity,
    }
}

/// The first bytes of unsupported files, each with a description and advice.
const MAGIC: [(&[u8], &str); 15] = [
    (PARQUET_MAGIC, "Parquet, which the HTTP API does not accept; use `hourmark send FILE`"),
    (b"\xD0\xCF\x11\xE0", "an Excel workbook; save the sheet as CSV and send the CSV file"),
    (b"BZh", "bzip2-compressed data; run `bzip2 -dc FILE | hourmark send`"),
    (b"\xFD7zXZ\0", "xz-compressed data; run `xz -dc FILE | hourmark send`"),
    (b"\x04\x22\x4D\x18", "lz4-compressed data; run `lz4 -dc FILE | hourmark send`"),
    (b"7z\xBC\xAF", "a 7z archive; extract it with `7z x FILE` and send the extracted files"),
    (b"\x1F\x8B", "data that was compressed twice; run `gzip -dc FILE | hourmark send`"),
    (b"\x28\xB5\x2F\xFD", "data that was compressed twice; run `zstd -dc FILE | hourmark send`"),
    (b"SQLite format 3", "an SQLite database; run `sqlite3 -csv -header FILE 'select * from TABLE' | hourmark send`"),
    (b"ARROW1", "an Arrow file; convert it to Parquet or CSV"),
    (b"%PDF-", "a PDF document; send the raw results instead"),
    (b"\x89PNG", "an image; send the raw results instead"),
    (b"\xFF\xD8\xFF", "an image; send the raw results instead"),
    (b"\xFF\xFE\0\0", "UTF-32 text; run `iconv -f UTF-32 -t UTF-8 FILE | hourmark send`"),
    (b"\0\0\xFE\xFF", "UTF-32 text; run `iconv -f UTF-32 -t UTF-8 FILE | hourmark send`"),
];

/// Words near the start of a text that has no individual requests, such as a summary report. Each comes with a description and advice.
const WORDS: [(&str, &str); 10] = [
    (
        "Request Count",
        "Locust statistics, which have no individual requests; log them with locust.contrib.csv_request_logger",
    ),
    ("# Samples", "a JMeter report, which has no individual requests; send the file that `jmeter -l FILE` writes"),
    ("<jmeterTestPlan", "a JMeter test plan; send the file that `jmeter -n -t PLAN -l FILE` writes"),
    (
        "\"root_group\"",
        "a k6 summary, which has no individual requests; send the file that `k6 run --out json=FILE` writes",
    ),
    ("\"resourceMetrics\"", "OpenTelemetry metrics, which have no individual requests; send traces instead"),
    ("\"resourceLogs\"", "OpenTelemetry logs; send traces instead"),
    ("# TYPE ", "Prometheus metrics, which have no individual requests; send the service's access log instead"),
    ("median_ms", "the output of `hourmark query`, which has no individual requests and cannot be imported"),
    ("<html", "a web page, such as a report or a download error; send the raw results instead"),
    ("<!DOCTYPE html", "a web page, such as a report or a download error; send the raw results instead"),
];

/// Returns the description of an unsupported file that can be identified by its first bytes.
pub fn by_magic(head: &[u8]) -> Option<&'static str> {
    let start = &head[..head.len().min(4096)];
    let has = |word: &str| memmem::find(start, word.as_bytes()).is_some();
    match head {
        [b'P', b'K', 3, 4, ..] if has("[Content_Types].xml") || has("xl/") || has("opendocument.spreadsheet") => {
            Some("a spreadsheet workbook; save the sheet as CSV and send the CSV file")
        }
        [b'P', b'K', 3, 4, ..] => Some("a zip archive; extract it with `unzip FILE` and send the extracted files"),
        _ if head.get(257..262) == Some(b"ustar") && head[..257].contains(&0) => {
            Some("a tar archive; extract it with `tar -xf FILE` and send the extracted files")
        }
        _ => MAGIC.iter().find(|(magic, _)| head.starts_with(magic)).map(|(_, what)| *what),
    }
}

/// JSON documents by the keys that they may begin with, and by keys of which they have one. Each comes with a description and advice.
const DOCUMENTS: [(&[&str], &[&str], &str); 4] = [
    (
        &["aggregate", "intermediate"],
        &["counters", "scenariosCreated"],
        "an Artillery report, which has no individual requests; send the service's access log instead",
    ),
    (
        &["status"],
        &["resultType"],
        "a response of Loki's query API; run `jq -r '.data.result[].values[][1]' FILE | hourmark send`",
    ),
    (
        &["results", "queryLanguage"],
        &["field"],
        "the output of `aws logs get-query-results`; run \
         `jq -c '.results[] | map({(.field): .value}) | add' FILE | hourmark send`",
    ),
    (
        &["tables"],
        &["columns"],
        "the output of an Azure Monitor query; run \
         `jq -r '.tables[0] | (.columns | map(.name)), .rows[] | @csv' FILE | hourmark send`",
    ),
];

/// Returns the description of a JSON document whose contents could be mistaken for requests, or hide them in arrays.
pub fn by_first_key(json: &[u8]) -> Option<&'static str> {
    let start = json[..json.len().min(4096)].strip_prefix(b"{")?.trim_ascii_start();
    let is_first = |key: &&str| {
        start
            .strip_prefix(b"\"")
            .and_then(|rest| rest.strip_prefix(key.as_bytes()))
            .is_some_and(|rest| rest.starts_with(b"\""))
    };
    let has = |key: &&str| memmem::find(start, format!("\"{key}\"").as_bytes()).is_some();
    DOCUMENTS
        .iter()
        .find(|(first, others, _)| first.iter().any(is_first) && others.iter().any(has))
        .map(|(.., what)| *what)
}

/// Returns the description of a text that no reader accepts, if the text can be identified.
pub fn by_words(text: &[u8]) -> Option<&'static str> {
    let start = &text[..text.len().min(4096)];
    let known = WORDS.iter().find(|(word, _)| memmem::find(start, word.as_bytes()).is_some()).map(|(_, what)| *what);
    let binary = "binary data, such as Protobuf or MessagePack; export the data as JSON or CSV";
    let is_control = |byte: &&u8| matches!(byte, 0..=8 | 14..=25);
    known.or((50 * start.iter().filter(is_control).count() > start.len()).then_some(binary))
}
