//! Checks how deeply the schema of a Parquet file is nested, before the library reads it.
//!
//! The library builds the schema recursively, and a stack overflow cannot be caught. The footer stores the schema as a flat list in
//! Thrift's compact protocol: depth first, each element with its number of children. This module reads only those numbers, and leaves
//! all other faults of a footer to the library.

use parquet::file::reader::ChunkReader;
use std::io;

/// Limit for the levels of a schema. A list or a map takes two, so real files stay far below it.
const DEPTH_MAX: usize = 128;

/// Limit for the nesting of Thrift values. It is above the library's limit, so the library rejects what is not checked here.
const THRIFT_DEPTH_MAX: usize = 128;

/// The field `schema` of `FileMetaData`.
const SCHEMA_FIELD: i64 = 2;

/// The field `num_children` of `SchemaElement`.
const CHILDREN_FIELD: i64 = 5;

/// Fails if the schema has more than [`DEPTH_MAX`] levels.
pub fn check(file: &impl ChunkReader) -> io::Result<()> {
    if footer(file).and_then(|footer| is_too_deep(&footer)) == Some(true) {
        return Err(io::Error::other(format!(
            "the Parquet schema is nested more than {DEPTH_MAX} levels deep; export only the columns with the app, the timestamp \
             and the response time"
        )));
    }
    Ok(())
}

/// A file ends with the footer, the footer's length in four bytes, and four magic bytes.
fn footer(file: &impl ChunkReader) -> Option<bytes::Bytes> {
    let end = file.len().checked_sub(8)?;
    let length = u32::from_le_bytes(*file.get_bytes(end, 4).ok()?.first_chunk()?);
    file.get_bytes(end.checked_sub(length.into())?, length as usize).ok()
}

/// Returns `None` if the footer is corrupt.
fn is_too_deep(footer: &[u8]) -> Option<bool> {
    let mut thrift = Thrift(footer);
    thrift.find_schema()?;
    let (elements, _) = thrift.list_header()?;
    // For each group above the next element, how many of its children are still to come.
    let mut groups: Vec<i64> = Vec::new();
    for _ in 0..elements {
        while groups.last() == Some(&0) {
            groups.pop();
        }
        if let Some(remaining) = groups.last_mut() {
            *remaining -= 1;
        }
        let children = thrift.children()?;
        if children > 0 {
            groups.push(children);
        }
        if groups.len() > DEPTH_MAX {
            return Some(true);
        }
    }
    Some(false)
}

/// The unread bytes of a footer.
struct Thrift<'a>(&'a [u8]);

/// Type codes of the compact protocol.
mod kind {
    pub const STOP: u8 = 0;
    pub const TRUE: u8 = 1;
    pub const FALSE: u8 = 2;
    pub const BYTE: u8 = 3;
    pub const I16: u8 = 4;
    pub const I32: u8 = 5;
    pub const I64: u8 = 6;
    pub const DOUBLE: u8 = 7;
    pub const BINARY: u8 = 8;
    pub const LIST: u8 = 9;
    pub const SET: u8 = 10;
    pub const MAP: u8 = 11;
    pub const STRUCT: u8 = 12;
    pub const UUID: u8 = 13;
}

impl Thrift<'_> {
    fn find_schema(&mut self) -> Option<()> {
        let mut id = 0;
        loop {
            let kind = self.field_header(&mut id)?;
            if id == SCHEMA_FIELD {
                return Some(());
            }
            self.skip_field(kind, 0)?;
        }
    }

    /// Reads one element of the schema, and returns its number of children.
    fn children(&mut self) -> Option<i64> {
        let mut id = 0;
        let mut children = 0;
        loop {
            match self.field_header(&mut id)? {
                kind::STOP => return Some(children),
                _ if id == CHILDREN_FIELD => children = self.signed()?,
                kind => self.skip_field(kind, 0)?,
            }
        }
    }

    /// Returns the type of the next field, and advances `id` from the previous field to this one.
    fn field_header(&mut self, id: &mut i64) -> Option<u8> {
        let header = self.byte()?;
        let kind = header & 0x0f;
        if kind != kind::STOP {
            *id = if header >> 4 == 0 { self.signed()? } else { id.checked_add(i64::from(header >> 4))? };
        }
        Some(kind)
    }

    /// Returns the number of elements and their type.
    fn list_header(&mut self) -> Option<(u64, u8)> {
        let header = self.byte()?;
        let length = if header >> 4 == 0x0f { self.varint()? } else { u64::from(header >> 4) };
        Some((length, header & 0x0f))
    }

    /// The value of a boolean field is in its header.
    fn skip_field(&mut self, kind: u8, depth: usize) -> Option<()> {
        if matches!(kind, kind::TRUE | kind::FALSE) { Some(()) } else { self.skip_value(kind, depth) }
    }

    /// Consumes at least one byte or fails, so a wrong length cannot cause a long loop.
    fn skip_value(&mut self, kind: u8, depth: usize) -> Option<()> {
        if depth > THRIFT_DEPTH_MAX {
            return None;
        }
        match kind {
            kind::TRUE | kind::FALSE | kind::BYTE => self.skip_bytes(1),
            kind::I16 | kind::I32 | kind::I64 => self.varint().map(|_| ()),
            kind::DOUBLE => self.skip_bytes(8),
            kind::UUID => self.skip_bytes(16),
            kind::BINARY => {
                let length = self.varint()?;
                self.skip_bytes(length)
            }
            kind::LIST | kind::SET => {
                let (length, element) = self.list_header()?;
                (0..length).try_for_each(|_| self.skip_value(element, depth + 1))
            }
            kind::MAP => {
                let length = self.varint()?;
                let kinds = if length == 0 { 0 } else { self.byte()? };
                (0..length).try_for_each(|_| {
                    self.skip_value(kinds >> 4, depth + 1)?;
                    self.skip_value(kinds & 0x0f, depth + 1)
                })
            }
            kind::STRUCT => loop {
                match self.field_header(&mut 0)? {
                    kind::STOP => return Some(()),
                    field => self.skip_field(field, depth + 1)?,
                }
            },
            _ => None,
        }
    }

    /// Reads a zigzag-encoded number.
    fn signed(&mut self) -> Option<i64> {
        let number = self.varint()?;
        Some((number >> 1).cast_signed() ^ -(number & 1).cast_signed())
    }

    fn varint(&mut self) -> Option<u64> {
        let mut number = 0;
        let mut shift = 0u32;
        loop {
            let byte = self.byte()?;
            number |= u64::from(byte & 0x7f).wrapping_shl(shift);
            if byte < 0x80 {
                return Some(number);
            }
            shift = shift.wrapping_add(7);
        }
    }

    fn byte(&mut self) -> Option<u8> {
        let (byte, rest) = self.0.split_first()?;
        self.0 = rest;
        Some(*byte)
    }

    fn skip_bytes(&mut self, count: u64) -> Option<()> {
        self.0 = self.0.get(usize::try_from(count).ok()?..)?;
        Some(())
    }
}
