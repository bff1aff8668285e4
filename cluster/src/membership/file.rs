//! A small file that is replaced atomically. After a power cut, the file holds either the old content or the new content.
//!
//! | offset | size | field |
//! |---|---|---|
//! | 0 | 4 | magic, which identifies the kind of file |
//! | 4 | 4 | version, little-endian |
//! | 8 | 8 | length of the content in bytes, little-endian |
//! | 16 | 4 | CRC-32C of version, length and content, little-endian |
//! | 20 | length | content, postcard |

use cluster_base::environment::{Access, Disk, Environment, lock};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io::{self, IoSlice};
use std::path::{Path, PathBuf};
use std::sync::Mutex;

/// Name and format of a file.
#[derive(Debug, Clone, Copy)]
pub struct Kind {
    /// The path, relative to the data directory. A missing parent directory is created.
    pub path: &'static str,
    /// The first bytes of the file.
    pub magic: [u8; 4],
    /// The version that is written. No other version can be read.
    pub version: u32,
}

const HEADER_BYTES: usize = 20;

/// The largest content, in bytes. The limit is far above what these files need, and only rejects a damaged length.
const CONTENT_BYTES_MAX: u64 = 64 * 1024 * 1024;

/// Returns whether the header in `bytes` has the version of `kind`.
pub fn has_version(kind: Kind, bytes: &[u8]) -> bool {
    bytes.get(4..8) == Some(&kind.version.to_le_bytes())
}

/// Encodes a value as the bytes of a file.
pub fn encode<T: Serialize>(kind: Kind, value: &T) -> Vec<u8> {
    let content = postcard::to_vec(value).expect("plain data encodes into memory");
    let mut bytes = Vec::with_capacity(HEADER_BYTES + content.len());
    bytes.extend_from_slice(&kind.magic);
    bytes.extend_from_slice(&kind.version.to_le_bytes());
    bytes.extend_from_slice(&(content.len() as u64).to_le_bytes());
    let checksum = crc32c::crc32c_append(crc32c::crc32c(&bytes[4..16]), &content);
    bytes.extend_from_slice(&checksum.to_le_bytes());
    bytes.extend_from_slice(&content);
    bytes
}

/// Decodes the output of [`encode`]. Fails with `InvalidData` for any other bytes.
pub fn decode<T: DeserializeOwned>(kind: Kind, bytes: &[u8]) -> io::Result<T> {
    let invalid = |what: &str| {
        let reason = format!("file {}: {what}", kind.path);
        io::Error::new(io::ErrorKind::InvalidData, reason)
    };
    let (header, content) = bytes.split_at_checked(HEADER_BYTES).ok_or_else(|| invalid("too short"))?;
    let number = |range: std::ops::Range<usize>| u32::from_le_bytes(header[range].try_into().expect("four bytes"));
    if header[..4] != kind.magic {
        return Err(invalid("unrecognized format"));
    }
    if number(4..8) != kind.version {
        return Err(invalid(&format!("format version {} requires a newer version of this program", number(4..8))));
    }
    let length = u64::from_le_bytes(header[8..16].try_into().expect("eight bytes"));
    let checksum = crc32c::crc32c_append(crc32c::crc32c(&header[4..16]), content);
    if length != content.len() as u64 || checksum != number(16..20) {
        return Err(invalid("corrupt"));
    }
    postcard::from_bytes(content).map_err(|error| invalid(&error.to_string()))
}

/// Reads the file; `None` if there is none.
pub async fn read<T>(environment: &Environment, kind: Kind) -> io::Result<Option<T>>
where
    T: DeserializeOwned + Send + 'static,
{
    let disk = environment.disk.clone();
    environment.tasks.blocking(move || read_blocking(&*disk, kind)).await
}

fn read_blocking<T: DeserializeOwned>(disk: &dyn Disk, kind: Kind) -> io::Result<Option<T>> {
    read_bytes(disk, kind)?.map(|bytes| decode(kind, &bytes)).transpose()
}

/// Returns the file's bytes without validating them, or `None` if the file does not exist. Blocks.
pub fn read_bytes(disk: &dyn Disk, kind: Kind) -> io::Result<Option<Vec<u8>>> {
    let file = match disk.open(Path::new(kind.path), Access::Cached) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        file => file?,
    };
    let length = file.len()?;
    if length > CONTENT_BYTES_MAX {
        return Err(io::Error::new(io::ErrorKind::InvalidData, format!("file {} is too large", kind.path)));
    }
    let mut bytes = vec![0; usize::try_from(length).expect("checked against the limit")];
    file.read_at(&mut bytes, 0)?;
    Ok(Some(bytes))
}

/// Replaces the file durably.
pub async fn write<T: Serialize>(environment: &Environment, kind: Kind, value: &T) -> io::Result<()> {
    write_bytes(environment, kind, encode(kind, value)).await
}

/// Like [`write()`], but takes bytes that [`encode`] has produced.
pub async fn write_bytes(environment: &Environment, kind: Kind, bytes: Vec<u8>) -> io::Result<()> {
    let disk = environment.disk.clone();
    environment.tasks.blocking(move || write_blocking(&*disk, kind, |_| Ok(bytes))).await
}

/// Replaces the file durably, and stores the file's own [`Disk::birth`] before the value. [`read_original`] uses that birth to detect a
/// copy.
pub async fn write_original<T>(environment: &Environment, kind: Kind, value: T) -> io::Result<()>
where
    T: Serialize + Send + 'static,
{
    let disk = environment.disk.clone();
    let write = move || {
        write_blocking(&*disk, kind, |path| {
            let birth = disk.birth(path)?;
            Ok(encode(kind, &(birth, value)))
        })
    };
    environment.tasks.blocking(write).await
}

/// Reads a file that [`write_original`] has written; `None` if the file does not exist. Also returns whether the file is a copy, or was
/// overwritten with a copy. If the file system reports no birth, the file counts as the original.
pub async fn read_original<T>(environment: &Environment, kind: Kind) -> io::Result<Option<(T, bool)>>
where
    T: DeserializeOwned + Send + 'static,
{
    let disk = environment.disk.clone();
    let read = move || {
        let Some((said, value)) = read_blocking::<(Option<u64>, T)>(&*disk, kind)? else { return Ok(None) };
        let birth = disk.birth(kind.path.as_ref())?;
        Ok(Some((value, said.zip(birth).is_some_and(|(said, birth)| said != birth))))
    };
    environment.tasks.blocking(read).await
}

/// Replaces the file durably. `content` is called with the path of the new file, while that file is still empty.
fn write_blocking(disk: &dyn Disk, kind: Kind, content: impl FnOnce(&Path) -> io::Result<Vec<u8>>) -> io::Result<()> {
    let path = PathBuf::from(kind.path);
    let directory = path.parent().expect("a file has a directory");
    if !directory.as_os_str().is_empty() {
        disk.create_directory(directory)?;
        disk.sync_directory(Path::new(""))?;
    }
    // Only one write may run at a time. The blocking write of an aborted task continues, and the next write uses the same temporary file.
    static WRITING: Mutex<()> = Mutex::new(());
    let _writing = lock(&WRITING);
    let temporary = path.with_extension("new");
    match disk.remove(&temporary) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    let file = disk.create(&temporary, Access::Cached)?;
    file.write_at(&mut [IoSlice::new(&content(&temporary)?)], 0)?;
    file.sync()?;
    drop(file);
    disk.rename(&temporary, &path)?;
    disk.sync_directory(directory)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    const KIND: Kind = Kind { path: "test", magic: *b"HMTT", version: 3 };

    #[test]
    fn layout_is_as_documented() {
        let bytes = encode(KIND, &7u8);
        assert_eq!(&bytes[..16], b"HMTT\x03\0\0\0\x01\0\0\0\0\0\0\0");
        assert_eq!(bytes[20..], [7]);
    }

    proptest! {
        #[test]
        fn what_is_written_is_read(text in ".*", number: u64) {
            let value = (text, number);
            prop_assert_eq!(decode::<(String, u64)>(KIND, &encode(KIND, &value)).unwrap(), value);
        }

        #[test]
        fn no_flipped_bit_goes_unnoticed(number: u64, bit: prop::sample::Index) {
            let mut bytes = encode(KIND, &number);
            let bit = bit.index(bytes.len() * 8);
            bytes[bit / 8] ^= 1 << (bit % 8);
            prop_assert!(decode::<u64>(KIND, &bytes).is_err());
        }

        #[test]
        fn hostile_bytes_are_refused(bytes: Vec<u8>) {
            prop_assert!(decode::<(u64, String)>(KIND, &bytes).is_err());
        }
    }
}
