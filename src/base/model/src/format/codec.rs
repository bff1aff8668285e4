//! What all layouts share: varints, checked reading, the version and the checksum.

use crate::domain::{EventTime, TimeLimits};
use bytes::Bytes;
use serde::Serialize;
use serde::de::DeserializeOwned;

/// Why bytes could not be read as a layout: they are damaged, or of a newer version.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// They end too early.
    #[error("the {0} is truncated")]
    Truncated(&'static str),
    /// The checksum does not match.
    #[error("the checksum of the {0} does not match")]
    Checksum(&'static str),
    /// This build does not know the version.
    #[error("version {1} of the {0} is not supported by this build")]
    Version(&'static str, u8),
    /// A field has a value that is never written.
    #[error("the {0} has an invalid {1}")]
    Invalid(&'static str, &'static str),
    /// The layout is larger than allowed.
    #[error("the {0} is larger than {1} bytes")]
    TooLarge(&'static str, usize),
}

/// The most bytes that a varint below 2^64 takes.
pub const VARINT_BYTES_MAX: usize = 10;

/// Appends `value` in LEB128: seven bits a byte, low bits first.
#[inline]
pub fn put_varint(out: &mut Vec<u8>, mut value: u128) {
    // 128-bit arithmetic is slow, and only the sums of very busy hours need it.
    while value > u128::from(u64::MAX) {
        out.push((value as u8) | 0x80);
        value >>= 7;
    }
    let mut value = value as u64;
    while value >= 0x80 {
        out.push((value as u8) | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

/// Writes `value` like [`put_varint`], but to the start of `out`, which must have at least [`VARINT_BYTES_MAX`] bytes. Returns
/// how many bytes it took. For columns, whose buffer is checked once for many values.
#[inline]
pub fn write_varint(out: &mut [u8], mut value: u64) -> usize {
    if value < 0x80 {
        out[0] = value as u8;
        return 1;
    }
    let mut length = 0;
    while value >= 0x80 {
        out[length] = (value as u8) | 0x80;
        value >>= 7;
        length += 1;
    }
    out[length] = value as u8;
    length + 1
}

/// Appends the length of `bytes` (varint) and the bytes.
pub fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_varint(out, bytes.len() as u128);
    out.extend_from_slice(bytes);
}

/// Appends limits of event time: earliest, latest, varints of ms since the epoch.
pub fn put_limits(out: &mut Vec<u8>, limits: TimeLimits) {
    put_varint(out, u128::from(limits.earliest.0));
    put_varint(out, u128::from(limits.latest.0));
}

/// Reads what [`put_limits`] wrote.
pub fn take_limits(reader: &mut Reader<'_>) -> Result<TimeLimits, Error> {
    Ok(TimeLimits { earliest: EventTime(reader.varint()?), latest: EventTime(reader.varint()?) })
}

/// Maps numbers close to zero, negative or positive, to small unsigned ones, which take few bytes as varints.
pub fn zigzag(value: i64) -> u64 {
    ((value << 1) ^ (value >> 63)) as u64
}

/// The inverse of [`zigzag`].
pub fn unzigzag(value: u64) -> i64 {
    (value >> 1) as i64 ^ -((value & 1) as i64)
}

/// Reads a layout from front to back. Every read is checked.
#[derive(Debug, Clone)]
pub struct Reader<'a> {
    layout: &'static str,
    rest: &'a [u8],
}

impl<'a> Reader<'a> {
    /// Reads `bytes` as `layout` (its name, for errors).
    pub fn new(layout: &'static str, bytes: &'a [u8]) -> Reader<'a> {
        Reader { layout, rest: bytes }
    }

    /// How many bytes are left.
    pub fn remaining(&self) -> usize {
        self.rest.len()
    }

    /// The next `count` bytes.
    pub fn take(&mut self, count: usize) -> Result<&'a [u8], Error> {
        let (taken, rest) = self.rest.split_at_checked(count).ok_or(Error::Truncated(self.layout))?;
        self.rest = rest;
        Ok(taken)
    }

    /// The next byte.
    pub fn byte(&mut self) -> Result<u8, Error> {
        let (byte, rest) = self.rest.split_first().ok_or(Error::Truncated(self.layout))?;
        self.rest = rest;
        Ok(*byte)
    }

    /// The next varint, below 2^64.
    #[inline(always)]
    #[allow(
        clippy::inline_always,
        reason = "with so many callers a hint is not taken, and calls are a fifth of decoding a batch"
    )]
    pub fn varint(&mut self) -> Result<u64, Error> {
        // Nearly all varints have one to three bytes.
        match *self.rest {
            [a @ ..0x80, ref rest @ ..] => {
                self.rest = rest;
                Ok(u64::from(a))
            }
            [a, b @ 1..0x80, ref rest @ ..] => {
                self.rest = rest;
                Ok(u64::from(a & 0x7f) | u64::from(b) << 7)
            }
            [a, b @ 0x80..=0xff, c @ 1..0x80, ref rest @ ..] => {
                self.rest = rest;
                Ok(u64::from(a & 0x7f) | u64::from(b & 0x7f) << 7 | u64::from(c) << 14)
            }
            _ => self.long_varint(),
        }
    }

    /// The next pairs of varints if all of them have a single byte. Otherwise `None`, and nothing is read.
    pub fn short_pairs(&mut self, pairs: usize) -> Option<&'a [[u8; 2]]> {
        let (short, rest) = self.rest.split_at_checked(pairs.checked_mul(2)?)?;
        // One comparison for all bytes instead of a branch for each.
        if short.iter().fold(0, |bits, byte| bits | byte) >= 0x80 {
            return None;
        }
        self.rest = rest;
        Some(short.as_chunks().0)
    }

    fn long_varint(&mut self) -> Result<u64, Error> {
        let mut value = 0u64;
        for shift in (0..64).step_by(7) {
            let byte = self.byte()?;
            let bits = u64::from(byte & 0x7f);
            if shift == 63 && bits > 1 {
                break;
            }
            value |= bits << shift;
            if byte < 0x80 {
                return if byte == 0 && shift > 0 { Err(self.invalid("padded varint")) } else { Ok(value) };
            }
        }
        Err(self.invalid("varint"))
    }

    /// The remaining bytes, which stay unread.
    pub(crate) fn peek(&self) -> &'a [u8] {
        self.rest
    }

    /// The next varint, below 2^128.
    pub fn varint_128(&mut self) -> Result<u128, Error> {
        let mut value = 0u128;
        for shift in (0..128).step_by(7) {
            let byte = self.byte()?;
            let bits = u128::from(byte & 0x7f);
            if shift == 126 && bits > 3 {
                break;
            }
            value |= bits << shift;
            if byte < 0x80 {
                return if byte == 0 && shift > 0 { Err(self.invalid("padded varint")) } else { Ok(value) };
            }
        }
        Err(self.invalid("varint"))
    }

    /// The next varint as a size or count.
    #[inline]
    pub fn length(&mut self) -> Result<usize, Error> {
        usize::try_from(self.varint()?).map_err(|_| self.invalid("length"))
    }

    /// The next bytes, whose length comes first (varint).
    pub fn bytes(&mut self) -> Result<&'a [u8], Error> {
        let length = self.length()?;
        self.take(length)
    }

    /// The next text, whose length comes first (varint).
    #[inline]
    pub fn text(&mut self) -> Result<&'a str, Error> {
        let bytes = self.bytes()?;
        std::str::from_utf8(bytes).map_err(|_| self.invalid("text"))
    }

    /// The next fixed-width number, little endian.
    pub fn u32(&mut self) -> Result<u32, Error> {
        let bytes = self.take(4)?;
        Ok(u32::from_le_bytes(bytes.try_into().expect("four bytes were taken")))
    }

    /// The next fixed-width number, little endian.
    pub fn u64(&mut self) -> Result<u64, Error> {
        let bytes = self.take(8)?;
        Ok(u64::from_le_bytes(bytes.try_into().expect("eight bytes were taken")))
    }

    /// The next fixed-width number, little endian.
    pub fn u128(&mut self) -> Result<u128, Error> {
        let bytes = self.take(16)?;
        Ok(u128::from_le_bytes(bytes.try_into().expect("sixteen bytes were taken")))
    }

    /// The next value in postcard.
    pub fn value<T: DeserializeOwned>(&mut self) -> Result<T, Error> {
        let (value, rest) = postcard::take_from_bytes(self.rest).map_err(|_| self.invalid("content"))?;
        self.rest = rest;
        Ok(value)
    }

    /// All that is left, as one value in postcard.
    pub fn last_value<T: DeserializeOwned>(mut self) -> Result<T, Error> {
        let value = self.value()?;
        if self.rest.is_empty() { Ok(value) } else { Err(self.invalid("content")) }
    }

    /// Checks that everything has been read.
    pub fn end(&self) -> Result<(), Error> {
        if self.rest.is_empty() { Ok(()) } else { Err(self.invalid("tail")) }
    }

    /// An error about a field of this layout.
    pub fn invalid(&self, field: &'static str) -> Error {
        Error::Invalid(self.layout, field)
    }
}

/// Begins a sealed layout: the version (one byte), then four bytes that [`seal`] replaces by the checksum.
pub fn begin(version: u8) -> Vec<u8> {
    begin_for(version, 0)
}

/// Like [`begin`], with memory for `bytes` more.
pub fn begin_for(version: u8, bytes: usize) -> Vec<u8> {
    let mut sealed = Vec::with_capacity(5 + bytes);
    sealed.extend_from_slice(&[version, 0, 0, 0, 0]);
    sealed
}

/// Ends a sealed layout: writes the CRC32C of the version and of everything after the checksum.
pub fn seal(mut bytes: Vec<u8>) -> Bytes {
    seal_in_place(&mut bytes);
    bytes.into()
}

/// Like [`seal`] for a layout within other bytes.
pub(crate) fn seal_in_place(bytes: &mut [u8]) {
    let checksum = checksum_of(bytes);
    bytes[1..5].copy_from_slice(&checksum.to_le_bytes());
}

/// A sealed layout of one value in postcard.
pub fn seal_value(version: u8, value: &impl Serialize) -> Bytes {
    seal(with_value(begin(version), value))
}

/// Appends a value in postcard.
pub fn with_value(mut bytes: Vec<u8>, value: &impl Serialize) -> Vec<u8> {
    postcard::to_extend(value, &mut bytes).expect("encoding into memory cannot fail");
    bytes
}

/// Checks version and checksum of a sealed layout, and returns a reader of the rest.
pub fn open<'a>(layout: &'static str, version: u8, bytes: &'a [u8]) -> Result<Reader<'a>, Error> {
    let (Some(found), Some(checksum)) = (bytes.first(), bytes.get(1..5)) else { return Err(Error::Truncated(layout)) };
    // The checksum first: a damaged version byte must not look like a newer version.
    if checksum != checksum_of(bytes).to_le_bytes() {
        return Err(Error::Checksum(layout));
    }
    if *found != version {
        return Err(Error::Version(layout, *found));
    }
    Ok(Reader::new(layout, &bytes[5..]))
}

fn checksum_of(bytes: &[u8]) -> u32 {
    crc32c::crc32c_append(crc32c::crc32c(&bytes[..1]), &bytes[5..])
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    proptest! {
        #[test]
        fn varints_round_trip(value: u64, wide: u128, signed: i64) {
            let mut bytes = Vec::new();
            put_varint(&mut bytes, u128::from(value));
            put_varint(&mut bytes, wide);
            let mut reader = Reader::new("test", &bytes);
            prop_assert_eq!(reader.varint(), Ok(value));
            prop_assert_eq!(reader.varint_128(), Ok(wide));
            prop_assert_eq!(reader.end(), Ok(()));
            prop_assert_eq!(unzigzag(zigzag(signed)), signed);
            for shift in [0, 7, 14, 21, 28, 56, 57, 63] {
                let value = value >> shift;
                let (mut pushed, mut written) = (Vec::new(), [0; VARINT_BYTES_MAX]);
                put_varint(&mut pushed, u128::from(value));
                let length = write_varint(&mut written, value);
                prop_assert_eq!(&pushed[..], &written[..length]);
                prop_assert_eq!(Reader::new("test", &pushed).varint(), Ok(value));
            }
        }

        #[test]
        fn any_bytes_are_read_without_panic(bytes: Vec<u8>) {
            let mut reader = Reader::new("test", &bytes);
            while reader.varint().is_ok() {}
            let mut reader = Reader::new("test", &bytes);
            while reader.varint_128().is_ok() {}
        }
    }

    #[test]
    fn overlong_varints_are_refused() {
        for bytes in [&[0x80, 0x00][..], &[0xff; 11], &[0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x02]] {
            assert!(Reader::new("test", bytes).varint().is_err(), "{bytes:?}");
        }
    }
}
