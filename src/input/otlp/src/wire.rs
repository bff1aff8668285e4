//! Protobuf's wire format. The reader never allocates or recurses, and checks each length against the bytes that are left.
//!
//! Source: "Encoding", <https://protobuf.dev/programming-guides/encoding/>.

use crate::protocol::Malformed;
use hourmark_model::format::codec;

/// The wire types.
pub const VARINT: u64 = 0;
pub const FIXED_64: u64 = 1;
pub const BYTES: u64 = 2;
pub const FIXED_32: u64 = 5;

/// Returns what precedes the value of a field.
pub const fn tag(number: u64, wire_type: u64) -> u64 {
    number << 3 | wire_type
}

/// The value of a field.
#[derive(Debug, Clone, Copy)]
pub enum Value<'a> {
    Varint(u64),
    Fixed64(u64),
    /// A string, bytes or a message.
    Bytes(&'a [u8]),
    /// The only such field that matters is read by its tag.
    Fixed32,
}

/// The fields of one message that have not been read yet.
pub struct Fields<'a>(pub &'a [u8]);

impl<'a> Fields<'a> {
    /// Returns the number and the value of the next field, or `None` at the end of the message.
    #[inline(always)]
    pub fn read(&mut self) -> Result<Option<(u64, Value<'a>)>, Malformed> {
        if self.0.is_empty() {
            return Ok(None);
        }
        let tag = self.varint()?;
        Ok(Some((tag >> 3, self.value(tag)?)))
    }

    /// Reads the value after a tag.
    #[inline(always)]
    pub fn value(&mut self, tag: u64) -> Result<Value<'a>, Malformed> {
        Ok(match tag & 7 {
            _ if tag >> 3 == 0 => return Err(Malformed::Protobuf),
            VARINT => Value::Varint(self.varint()?),
            FIXED_64 => Value::Fixed64(u64::from_le_bytes(self.fixed()?)),
            BYTES => Value::Bytes(self.bytes()?),
            FIXED_32 => self.fixed::<4>().map(|_| Value::Fixed32)?,
            // Types 3 and 4 are groups, which proto3 does not have.
            _ => return Err(Malformed::Protobuf),
        })
    }

    /// Skips to the next length-delimited field with this number, and returns its content.
    #[inline(always)]
    pub fn find(&mut self, wanted: u64) -> Result<Option<&'a [u8]>, Malformed> {
        while !self.0.is_empty() {
            match self.varint()? {
                found if found == tag(wanted, BYTES) => return self.bytes().map(Some),
                other => _ = self.value(other)?,
            }
        }
        Ok(None)
    }

    /// Reads the next field if it has this tag and `N` bytes. Otherwise, returns no bytes. Both numbers must be below 128.
    #[inline(always)]
    pub fn next_if<const N: usize>(&mut self, tag: u64) -> &'a [u8] {
        let content = self.0.strip_prefix(&[tag as u8, N as u8]).and_then(<[u8]>::split_first_chunk::<N>);
        let Some((bytes, rest)) = content else { return &[] };
        self.0 = rest;
        bytes
    }

    #[inline(always)]
    pub fn varint(&mut self) -> Result<u64, Malformed> {
        if let [byte @ 0..0x80, rest @ ..] = self.0 {
            self.0 = rest;
            return Ok(u64::from(*byte));
        }
        let mut value = 0;
        for (index, byte) in self.0.iter().take(10).enumerate() {
            value |= u64::from(byte & 0x7f) << (7 * index);
            if *byte < 0x80 {
                self.0 = &self.0[index + 1..];
                return Ok(value);
            }
        }
        Err(Malformed::Protobuf)
    }

    #[inline(always)]
    pub fn bytes(&mut self) -> Result<&'a [u8], Malformed> {
        let length = usize::try_from(self.varint()?).map_err(|_| Malformed::Protobuf)?;
        let (bytes, rest) = self.0.split_at_checked(length).ok_or(Malformed::Protobuf)?;
        self.0 = rest;
        Ok(bytes)
    }

    #[inline(always)]
    pub fn fixed<const N: usize>(&mut self) -> Result<[u8; N], Malformed> {
        let (bytes, rest) = self.0.split_first_chunk::<N>().ok_or(Malformed::Protobuf)?;
        self.0 = rest;
        Ok(*bytes)
    }
}

/// Encodes a varint field.
pub fn varint_field(number: u8, value: u64) -> Vec<u8> {
    let mut field = Vec::new();
    codec::put_varint(&mut field, u128::from(number) << 3);
    codec::put_varint(&mut field, value.into());
    field
}

/// Encodes a length-delimited field.
pub fn bytes_field(number: u8, bytes: &[u8]) -> Vec<u8> {
    let mut field = Vec::new();
    codec::put_varint(&mut field, (u128::from(number) << 3) | 2);
    codec::put_bytes(&mut field, bytes);
    field
}
