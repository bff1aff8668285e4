//! The primitive types of the protocol. One description of a message's fields serves for both reading and writing.

use bytes::{Buf, Bytes};
use std::ops::RangeInclusive;

/// Bytes from a peer do not follow the protocol.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("invalid Kafka message: {0}")]
pub struct Malformed(pub &'static str);

/// A message, or a part of one.
pub trait Message: Default {
    /// Passes each field to `wire` in order, which either writes the field or overwrites it with what it reads.
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed>;
}

/// A message that a client sends.
pub trait Request: Message {
    /// The number of its API.
    const KEY: i16;
    /// The versions that this codec supports.
    const VERSIONS: RangeInclusive<i16>;
    /// What a broker returns.
    type Response: Message;
}

/// A message that is being read or written.
pub struct Wire {
    pub(super) version: i16,
    /// Whether lengths are varints, and each structure ends with tagged fields (KIP-482).
    is_flexible: bool,
    direction: Direction,
}

enum Direction {
    Reading { rest: Bytes, elements_left: usize },
    Writing(Vec<u8>),
}

/// The partitions of one topic in a request or a response.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Topic<P> {
    /// The topic's name.
    pub name: String,
    /// What the message says about each partition.
    pub partitions: Vec<P>,
}

impl<P> Topic<P> {
    /// Converts each partition.
    pub fn map<Q>(self, convert: impl FnMut(P) -> Q) -> Topic<Q> {
        Topic { name: self.name, partitions: self.partitions.into_iter().map(convert).collect() }
    }
}

/// Reads a message whose arrays have at most `elements_max` elements in total. Returns it with the bytes that follow.
pub(super) fn read<M: Message>(bytes: Bytes, version: i16, elements_max: usize) -> Result<(M, Bytes), Malformed> {
    let mut wire = Wire {
        version,
        is_flexible: false,
        direction: Direction::Reading { rest: bytes, elements_left: elements_max },
    };
    let mut message = M::default();
    message.fields(&mut wire)?;
    match wire.direction {
        Direction::Reading { rest, .. } => Ok((message, rest)),
        Direction::Writing(_) => unreachable!("a wire keeps its direction"),
    }
}

/// Appends a message to `bytes`.
pub(super) fn write(bytes: Vec<u8>, mut message: impl Message, version: i16) -> Vec<u8> {
    let mut wire = Wire { version, is_flexible: false, direction: Direction::Writing(bytes) };
    message.fields(&mut wire).expect("only reading can fail");
    match wire.direction {
        Direction::Writing(bytes) => bytes,
        Direction::Reading { .. } => unreachable!("a wire keeps its direction"),
    }
}

impl Wire {
    /// A field of all versions.
    pub(super) fn field(&mut self, value: &mut impl Message) -> Result<(), Malformed> {
        value.fields(self)
    }

    /// A field that exists from this version on.
    pub(super) fn since(&mut self, version: i16, value: &mut impl Message) -> Result<(), Malformed> {
        if self.version >= version { value.fields(self) } else { Ok(()) }
    }

    /// A field that exists from this version on, and is written as `value` and skipped when it is read.
    pub(super) fn unused(&mut self, version: i16, mut value: impl Message) -> Result<(), Malformed> {
        self.since(version, &mut value)
    }

    /// Begins a message that is flexible from this version on. Its header then ends with tagged fields.
    pub(super) fn flexible_since(&mut self, version: i16) -> Result<(), Malformed> {
        self.is_flexible = self.version >= version;
        self.tagged_fields()
    }

    /// Ends a structure. No tagged field is written, and all are skipped when they are read.
    pub(super) fn tagged_fields(&mut self) -> Result<(), Malformed> {
        if self.is_flexible {
            for _ in 0..self.varint(0)? {
                self.varint(0)?;
                let size = self.varint(0)?;
                self.slice(&[], size)?;
            }
        }
        Ok(())
    }

    fn varint(&mut self, value: usize) -> Result<usize, Malformed> {
        let mut read = 0;
        for shift in (0..32).step_by(7) {
            let rest = value >> shift;
            let [byte] = self.fixed([if rest < 0x80 { rest as u8 } else { rest as u8 | 0x80 }])?;
            read |= usize::from(byte & 0x7f) << shift;
            if byte < 0x80 {
                return Ok(read);
            }
        }
        Err(Malformed("a varint is too long"))
    }

    /// The length of a string; `None` for null.
    fn short_length(&mut self, length: Option<usize>) -> Result<Option<usize>, Malformed> {
        if self.is_flexible {
            let length = self.length(length)?;
            return if length > Some(i16::MAX as usize) { Err(Malformed("a string is too long")) } else { Ok(length) };
        }
        let mut length = length.map_or(-1, |length| length as i16);
        self.field(&mut length)?;
        Ok(usize::try_from(length).ok())
    }

    fn fixed<const N: usize>(&mut self, mut value: [u8; N]) -> Result<[u8; N], Malformed> {
        match &mut self.direction {
            Direction::Writing(bytes) => bytes.extend_from_slice(&value),
            Direction::Reading { rest, .. } if rest.len() < N => return Err(Malformed("it ends within a field")),
            Direction::Reading { rest, .. } => rest.copy_to_slice(&mut value),
        }
        Ok(value)
    }

    /// Writes `value`, or reads `length` bytes without copying them. Returns `None` when writing.
    fn slice(&mut self, value: &[u8], length: usize) -> Result<Option<Bytes>, Malformed> {
        match &mut self.direction {
            Direction::Writing(bytes) => {
                bytes.extend_from_slice(value);
                Ok(None)
            }
            Direction::Reading { rest, .. } if rest.len() < length => Err(Malformed("a length exceeds the message")),
            Direction::Reading { rest, .. } => Ok(Some(rest.split_to(length))),
        }
    }

    /// The length of bytes or of an array; `None` for null.
    fn length(&mut self, length: Option<usize>) -> Result<Option<usize>, Malformed> {
        if self.is_flexible {
            return Ok(self.varint(length.map_or(0, |length| length + 1))?.checked_sub(1));
        }
        let mut length = length.map_or(-1, |length| i32::try_from(length).expect("frames are smaller than 2 GiB"));
        self.field(&mut length)?;
        Ok(usize::try_from(length).ok())
    }
}

impl Message for i8 {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.fixed(self.to_be_bytes()).map(|bytes| *self = i8::from_be_bytes(bytes))
    }
}

impl Message for i16 {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.fixed(self.to_be_bytes()).map(|bytes| *self = i16::from_be_bytes(bytes))
    }
}

impl Message for i32 {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.fixed(self.to_be_bytes()).map(|bytes| *self = i32::from_be_bytes(bytes))
    }
}

impl Message for i64 {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.fixed(self.to_be_bytes()).map(|bytes| *self = i64::from_be_bytes(bytes))
    }
}

/// A UUID.
impl Message for u128 {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.fixed(self.to_be_bytes()).map(|bytes| *self = u128::from_be_bytes(bytes))
    }
}

/// A leader epoch, which is -1 if it is unknown.
impl Message for Option<u32> {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        let mut epoch = self.map_or(-1, u32::cast_signed);
        wire.field(&mut epoch).map(|()| *self = epoch.try_into().ok())
    }
}

impl Message for bool {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.fixed([u8::from(*self)]).map(|[byte]| *self = byte != 0)
    }
}

/// Text beyond 32,767 bytes is cut off.
impl Message for Option<String> {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        let text = self.as_deref().map(|text| &text[..text.floor_char_boundary(i16::MAX as usize)]);
        let Some(length) = wire.short_length(text.map(str::len))? else {
            *self = None;
            return Ok(());
        };
        if let Some(bytes) = wire.slice(text.unwrap_or_default().as_bytes(), length)? {
            *self = Some(String::from_utf8(bytes.to_vec()).map_err(|_| Malformed("a string is not UTF-8"))?);
        }
        Ok(())
    }
}

/// Null is read as empty.
impl Message for String {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        let mut nullable = Some(std::mem::take(self));
        wire.field(&mut nullable)?;
        *self = nullable.unwrap_or_default();
        Ok(())
    }
}

/// Null is read as empty.
impl Message for Bytes {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        let length = wire.length(Some(self.len()))?.unwrap_or(0);
        if let Some(bytes) = wire.slice(&self[..], length)? {
            *self = bytes;
        }
        Ok(())
    }
}

impl<T: Message> Message for Option<Vec<T>> {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        let Some(count) = wire.length(self.as_ref().map(Vec::len))? else {
            *self = None;
            return Ok(());
        };
        let elements = self.get_or_insert_default();
        let Direction::Reading { rest, elements_left } = &mut wire.direction else {
            return elements.iter_mut().try_for_each(|element| element.fields(wire));
        };
        if count > rest.len().min(*elements_left) {
            return Err(Malformed("an array has too many elements"));
        }
        *elements_left -= count;
        elements.clear();
        // Nothing is reserved, because an element may take far more memory than bytes on the wire.
        for _ in 0..count {
            let mut element = T::default();
            element.fields(wire)?;
            elements.push(element);
        }
        Ok(())
    }
}

/// Null is read as empty.
impl<T: Message> Message for Vec<T> {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        let mut nullable = Some(std::mem::take(self));
        wire.field(&mut nullable)?;
        *self = nullable.unwrap_or_default();
        Ok(())
    }
}

impl<P: Message> Message for Topic<P> {
    fn fields(&mut self, wire: &mut Wire) -> Result<(), Malformed> {
        wire.field(&mut self.name)?;
        wire.field(&mut self.partitions)
    }
}
