//! Protobuf's wire format. The reader never allocates or recurses, and checks each length against the bytes that are left.
//!
//! Source: "Encoding", <https://protobuf.dev/programming-guides/encoding/>.

use crate::protocol::Malformed;
use hourmark_model::format::codec;

/// The value of a field.
#[derive(Debug, Clone, Copy)]
pub enum Value<'a> {
    Varint(u64),
    Fixed64(u64),
    /// A string, bytes or a message.
    Bytes(&'a [u8]),
    Fixed32(u32),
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
        let value = match tag & 7 {
            _ if tag >> 3 == 0 => return Err(Malformed::Protobuf),
            0 => Value::Varint(self.varint()?),
            1 => Value::Fixed64(u64::from_le_bytes(self.fixed()?)),
            2 => Value::Bytes(self.bytes()?),
            5 => Value::Fixed32(u32::from_le_bytes(self.fixed()?)),
            // Types 3 and 4 are groups, which proto3 does not have.
            _ => return Err(Malformed::Protobuf),
        };
        Ok(Some((tag >> 3, value)))
    }

    /// Skips to the next length-delimited field with this number, and returns its content.
    #[inline]
    pub fn find(&mut self, wanted: u64) -> Result<Option<&'a [u8]>, Malformed> {
        while let Some((number, value)) = self.read()? {
            if let Value::Bytes(bytes) = value
                && number == wanted
            {
                return Ok(Some(bytes));
            }
        }
        Ok(None)
    }

    #[inline(always)]
    fn varint(&mut self) -> Result<u64, Malformed> {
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
    fn bytes(&mut self) -> Result<&'a [u8], Malformed> {
        let length = usize::try_from(self.varint()?).map_err(|_| Malformed::Protobuf)?;
        let (bytes, rest) = self.0.split_at_checked(length).ok_or(Malformed::Protobuf)?;
        self.0 = rest;
        Ok(bytes)
    }

    #[inline(always)]
    fn fixed<const N: usize>(&mut self) -> Result<[u8; N], Malformed> {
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
