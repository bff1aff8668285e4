//! Says what an input is that has no events, and what to do with it.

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

/// First bytes, and what a file is that has them.
const MAGIC: [(&[u8], &str); 15] = [
    (PARQUET_MAGIC, "Parquet, which a node does not read: `hourmark send FILE` does"),
    (b"\xD0\xCF\x11\xE0", "an Excel workbook: save the sheet as CSV, and send that"),
    (b"BZh", "compressed with bzip2: `bzip2 -dc FILE | hourmark send`"),
    (b"\xFD7zXZ\0", "compressed with xz: `xz -dc FILE | hourmark send`"),
    (b"\x04\x22\x4D\x18", "compressed with lz4: `lz4 -dc FILE | hourmark send`"),
    (b"7z\xBC\xAF", "a 7z archive: unpack it with `7z x FILE`, and send its files"),
    (b"\x1F\x8B", "compressed twice: `gzip -dc FILE | hourmark send`"),
    (b"\x28\xB5\x2F\xFD", "compressed twice: `zstd -dc FILE | hourmark send`"),
    (b"SQLite format 3", "a database of SQLite: `sqlite3 -csv -header FILE 'select * from TABLE' | hourmark send`"),
    (b"ARROW1", "a file of Arrow: write it as Parquet or CSV, and send that"),
    (b"%PDF-", "a PDF: send the results that it was made of"),
    (b"\x89PNG", "a picture: send the results that it was made of"),
    (b"\xFF\xD8\xFF", "a picture: send the results that it was made of"),
    (b"\xFF\xFE\0\0", "UTF-32: `iconv -f UTF-32 -t UTF-8 FILE | hourmark send`"),
    (b"\0\0\xFE\xFF", "UTF-32: `iconv -f UTF-32 -t UTF-8 FILE | hourmark send`"),
];

/// Words near the start of a text that has sums and no single requests, or is something else, and what it is then.
const WORDS: [(&str, &str); 10] = [
    (
        "Request Count",
        "Locust's statistics, without single requests: have locust.contrib.csv_request_logger write those",
    ),
    ("# Samples", "a report of JMeter, without single requests: send the file that `jmeter -l FILE` writes"),
    ("<jmeterTestPlan", "a test plan of JMeter: send the file that `jmeter -n -t PLAN -l FILE` writes"),
    ("\"root_group\"", "a summary of k6, without single requests: send the file that `k6 run --out json=FILE` writes"),
    ("\"resourceMetrics\"", "metrics of OpenTelemetry, without single requests: send its traces"),
    ("\"resourceLogs\"", "logs of OpenTelemetry: send its traces"),
    ("# TYPE ", "metrics of Prometheus, without single requests: send the access log of the service"),
    (
        "median_ms",
        "an answer of Hourmark, without single requests: `hourmark query` writes such, and nothing reads them",
    ),
    ("<html", "a web page, such as a report or an error of a download: send the results themselves"),
    ("<!DOCTYPE html", "a web page, such as a report or an error of a download: send the results themselves"),
];

/// What a file is that its first bytes show to be no text.
pub fn by_magic(head: &[u8]) -> Option<&'static str> {
    let start = &head[..head.len().min(4096)];
    let has = |word: &str| memmem::find(start, word.as_bytes()).is_some();
    match head {
        [b'P', b'K', 3, 4, ..] if has("[Content_Types].xml") || has("xl/") || has("opendocument.spreadsheet") => {
            Some("a workbook of a spreadsheet: save the sheet as CSV, and send that")
        }
        [b'P', b'K', 3, 4, ..] => Some("a zip archive: unpack it with `unzip FILE`, and send its files"),
        _ if head.get(257..262) == Some(b"ustar") && head[..257].contains(&0) => {
            Some("a tar archive: unpack it with `tar -xf FILE`, and send its files")
        }
        _ => MAGIC.iter().find(|(magic, _)| head.starts_with(magic)).map(|(_, what)| *what),
    }
}

/// What a text is that no reader takes, if that is known.
pub fn by_words(text: &[u8]) -> Option<&'static str> {
    let start = &text[..text.len().min(4096)];
    let known = WORDS.iter().find(|(word, _)| memmem::find(start, word.as_bytes()).is_some()).map(|(_, what)| *what);
    let binary = "binary data, such as Protobuf or MessagePack: have it written as JSON or CSV";
    let is_control = |byte: &&u8| matches!(byte, 0..=8 | 14..=25);
    known.or((50 * start.iter().filter(is_control).count() > start.len()).then_some(binary))
}
