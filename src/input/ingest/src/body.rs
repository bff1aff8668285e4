//! The body of a request: its format, its encoding, and its decompression within a limit.

use super::admission::{Overloaded, Permit};
use bytes::Bytes;
use hourmark_readers::{Encoding, Format};
use std::io::{self, Read};

/// The body of a request.
#[derive(Debug, Clone)]
pub struct Body {
    /// The format of its events.
    pub format: Format,
    /// How it is compressed.
    pub encoding: Encoding,
    /// Its bytes.
    pub bytes: Bytes,
}

/// Why a body could not be decompressed.
#[derive(Debug, thiserror::Error)]
pub enum DecompressError {
    /// The body exceeds the limit.
    #[error("the decompressed body is larger than {0} bytes")]
    TooLarge(usize),
    /// The body is not valid in its encoding.
    #[error("cannot decompress the body")]
    Damaged(#[source] io::Error),
    /// The node's budget is used up.
    #[error(transparent)]
    Overloaded(#[from] Overloaded),
}

/// Bytes that are reserved in the budget, and then decompressed, at a time.
const STEP_BYTES: usize = 64 * 1024;

/// The largest window of a Zstandard frame, as a power of two. The decoder allocates as much as the frame's header says, before any data
/// is checked. 16 MiB are enough for all compression levels but the last three.
const ZSTD_WINDOW_LOG_MAX: u32 = 24;

/// The start of Snappy's framing format. No valid block begins so.
const SNAPPY_FRAMES_MAGIC: &[u8] = b"\xff\x06\0\0sNaPpY";

/// Snappy's best case is 64 bytes from 3.
const SNAPPY_RATIO_MAX: usize = 22;

/// Decompresses a body. Stops at the first byte over `bytes_max`, whatever size the body claims to have.
///
/// `permit` has reserved the compressed bytes, and has reserved the decompressed ones instead on return.
pub fn decompress(
    compressed: Bytes,
    encoding: Encoding,
    bytes_max: usize,
    permit: &mut Permit,
) -> Result<Bytes, DecompressError> {
    let body = match encoding {
        Encoding::Identity if compressed.len() > bytes_max => return Err(DecompressError::TooLarge(bytes_max)),
        // An empty body has no events, whatever its encoding.
        _ if compressed.is_empty() => return Ok(compressed),
        Encoding::Identity => return Ok(compressed),
        Encoding::Gzip => collect(flate2::read::MultiGzDecoder::new(&compressed[..]), bytes_max, permit)?,
        Encoding::Zstd => {
            let mut decoder =
                zstd::stream::read::Decoder::with_buffer(&compressed[..]).map_err(DecompressError::Damaged)?;
            decoder.window_log_max(ZSTD_WINDOW_LOG_MAX).map_err(DecompressError::Damaged)?;
            collect(decoder, bytes_max, permit)?
        }
        Encoding::Snappy if compressed.starts_with(SNAPPY_FRAMES_MAGIC) => {
            collect(snap::read::FrameDecoder::new(&compressed[..]), bytes_max, permit)?
        }
        Encoding::Snappy => {
            let mut body = Vec::new();
            append_snappy_block(&compressed, &mut body, bytes_max, permit)?;
            body.into()
        }
    };
    permit.shrink(compressed.len());
    Ok(body)
}

/// Decompresses a block of Snappy onto the end of `body`, which may grow to `bytes_max`, and reserves the new bytes in the budget.
pub fn append_snappy_block(
    block: &[u8],
    body: &mut Vec<u8>,
    bytes_max: usize,
    permit: &mut Permit,
) -> Result<(), DecompressError> {
    let damaged = |error: snap::Error| DecompressError::Damaged(error.into());
    let length = snap::raw::decompress_len(block).map_err(damaged)?;
    let start = body.len();
    if length > block.len().saturating_mul(SNAPPY_RATIO_MAX) {
        return Err(damaged(snap::Error::Header));
    }
    if start + length > bytes_max {
        return Err(DecompressError::TooLarge(bytes_max));
    }
    permit.grow(length)?;
    body.resize(start + length, 0);
    snap::raw::Decoder::new().decompress(block, &mut body[start..]).map_err(damaged)?;
    Ok(())
}

/// Reads up to `bytes_max` bytes, and reserves them in the budget.
pub fn collect(mut reader: impl Read, bytes_max: usize, permit: &mut Permit) -> Result<Bytes, DecompressError> {
    let mut body = Vec::new();
    loop {
        let room = STEP_BYTES.min(bytes_max + 1 - body.len());
        permit.grow(room)?;
        let read = reader.by_ref().take(room as u64).read_to_end(&mut body).map_err(DecompressError::Damaged)?;
        permit.shrink(room - read);
        if body.len() > bytes_max {
            return Err(DecompressError::TooLarge(bytes_max));
        }
        if read < room {
            return Ok(body.into());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::admission::Admission;
    use super::*;
    use hourmark_metrics::Level;
    use std::io::Write;

    fn gzip(body: &[u8]) -> Bytes {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(body).unwrap();
        encoder.finish().unwrap().into()
    }

    fn zstd(body: &[u8]) -> Bytes {
        zstd::encode_all(body, 1).unwrap().into()
    }

    fn decompressed(compressed: Bytes, encoding: Encoding, bytes_max: usize) -> Result<(Bytes, u64), DecompressError> {
        let level = Level::default();
        let mut permit = Admission::new(1 << 30, 1, level.clone()).admit().unwrap();
        permit.grow(compressed.len()).unwrap();
        let body = decompress(compressed, encoding, bytes_max, &mut permit)?;
        Ok((body, level.get()))
    }

    #[test]
    fn every_encoding_gives_the_same_body_and_holds_its_bytes() {
        for length in [0, 1, STEP_BYTES, STEP_BYTES + 1, 300_000] {
            let body: Vec<u8> = (0..length).map(|i| (i % 251) as u8).collect();
            let double = |compressed: Bytes| Bytes::from([&compressed[..], &compressed[..]].concat());
            for (compressed, encoding, times) in [
                (Bytes::from(body.clone()), Encoding::Identity, 1),
                (gzip(&body), Encoding::Gzip, 1),
                (zstd(&body), Encoding::Zstd, 1),
                (snap::raw::Encoder::new().compress_vec(&body).unwrap().into(), Encoding::Snappy, 1),
                (double(gzip(&body)), Encoding::Gzip, 2),
                (double(zstd(&body)), Encoding::Zstd, 2),
            ] {
                let (body_again, held) = decompressed(compressed, encoding, 600_000).unwrap();
                assert_eq!(body_again, body.repeat(times), "{encoding:?}");
                assert_eq!(held, body_again.len() as u64, "{encoding:?}");
            }
        }
        assert!(decompressed(Bytes::new(), Encoding::Gzip, 1).unwrap().0.is_empty());
    }

    #[test]
    fn a_body_over_the_bound_is_given_up_at_the_bound() {
        let bomb = vec![b' '; 64 << 20];
        for (compressed, encoding) in [(gzip(&bomb), Encoding::Gzip), (zstd(&bomb), Encoding::Zstd)] {
            assert!(compressed.len() < 1 << 20);
            let mut permit = Admission::new(3 << 20, 1, Level::default()).admit().unwrap();
            let result = decompress(compressed.clone(), encoding, 1 << 20, &mut permit);
            assert!(matches!(result, Err(DecompressError::TooLarge(_))), "{encoding:?}");
            let mut permit = Admission::new(1 << 20, 1, Level::default()).admit().unwrap();
            let result = decompress(compressed, encoding, 16 << 20, &mut permit);
            assert!(matches!(result, Err(DecompressError::Overloaded(_))), "{encoding:?}");
        }
        for (length, is_good) in [(1000, true), (1001, false)] {
            let body = vec![b'x'; length];
            for (compressed, encoding) in [
                (body.clone().into(), Encoding::Identity),
                (gzip(&body), Encoding::Gzip),
                (zstd(&body), Encoding::Zstd),
            ] {
                assert_eq!(decompressed(compressed, encoding, 1000).is_ok(), is_good, "{encoding:?} {length}");
            }
        }
    }

    #[test]
    fn a_damaged_body_is_no_body() {
        for (compressed, encoding) in [(gzip(&[7; 1000]), Encoding::Gzip), (zstd(&[7; 1000]), Encoding::Zstd)] {
            for damaged in [compressed.slice(..compressed.len() - 3), Bytes::from_static(b"plain text")] {
                assert!(
                    matches!(decompressed(damaged, encoding, 10_000), Err(DecompressError::Damaged(_))),
                    "{encoding:?}"
                );
            }
        }
    }

    #[test]
    fn headers_name_formats_and_encodings() {
        assert_eq!(Format::named("Application/JSON; charset=utf-8"), Some(Format::Json));
        for lines in ["application/x-ndjson", "application/ndjson", " application/jsonl ;charset=utf-8"] {
            assert_eq!(Format::named(lines), Some(Format::Lines), "{lines}");
        }
        assert_eq!(Format::named("application/vnd.hourmark.batch"), Some(Format::Batch));
        assert_eq!((Format::named("text/csv"), Format::named("")), (None, None));
        for (encoding, names) in [
            (Encoding::Identity, ["", "Identity"]),
            (Encoding::Gzip, ["GZIP", "x-gzip"]),
            (Encoding::Zstd, ["zstd", " Zstd "]),
        ] {
            assert_eq!(names.map(Encoding::named), [Some(encoding); 2], "{names:?}");
        }
        assert_eq!((Encoding::named("gzip, zstd"), Encoding::named("br")), (None, None));
    }
}
