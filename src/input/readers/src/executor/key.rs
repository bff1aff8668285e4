//! Joins fields into a key. The markers between them are bytes that UTF-8 does not have, so different fields give different keys.

use super::plan::{Cell, Ids, Split};
use crate::outcome::{MESSAGE_BYTES_MIN, may_be_zero};
use crate::vector::{after_last, before, first, load_64, positions};
use fearless_simd::Simd;

/// Longer keys are not cached.
const KEY_BYTES_MAX: usize = 1024;

/// Short texts and parts of paths are copied with this many bytes, which takes one or two instructions.
const TEXT_BYTES: usize = 32;
const PATH_BYTES: usize = 64;

/// A hexadecimal segment with a digit is always an ID from this length on. A segment with hyphens needs [`UUID_BYTES_MIN`].
const HEX_BYTES_MIN: usize = 8;
const UUID_BYTES_MIN: usize = 13;

/// An extension of up to this length is always kept after an ID.
const EXTENSION_BYTES_MAX: usize = 5;

const MESSAGE: u8 = 0xfa;
const ID: u8 = 0xfb;
const QUERY: u8 = 0xfc;
const REMARKS: u8 = 0xfd;
/// These two markers end a field, and are followed by the field's slot.
const QUOTED_END: u8 = 0xfe;
const END: u8 = 0xff;

/// The unit in which keys are hashed and compared.
pub type Word = [u8; 16];

/// The key of the last line.
pub struct Key {
    bytes: [u8; KEY_BYTES_MAX + PATH_BYTES],
    words: usize,
}

/// Writes a key. Its methods return `None` if the key gets too long, or a cell has too few bytes after it.
pub struct Writer<'k> {
    key: &'k mut Key,
    length: usize,
}

impl Key {
    pub fn new() -> Key {
        Key { bytes: [0; _], words: 0 }
    }

    #[inline(always)]
    pub fn write(&mut self) -> Writer<'_> {
        Writer { key: self, length: 0 }
    }

    #[inline(always)]
    pub fn clear(&mut self) {
        self.words = 0;
    }

    #[inline(always)]
    pub fn words(&self) -> &[Word] {
        &self.bytes.as_chunks().0[..self.words]
    }
}

/// Returns whether an ID or a query was left out of a key.
pub fn is_masked(key: &[Word]) -> bool {
    memchr::memchr2(ID, QUERY, key.as_flattened()).is_some()
}

impl Writer<'_> {
    #[inline(always)]
    pub fn remarks(&mut self, remarks: u64) -> Option<()> {
        if remarks != 0 {
            self.mark(remarks.to_le_bytes())?;
            self.length -= remarks.leading_zeros() as usize / 8;
            self.mark([REMARKS])?;
        }
        Some(())
    }

    #[inline(always)]
    pub fn text(&mut self, slot: usize, cell: Cell<'_>) -> Option<()> {
        // Most texts are short, and need only one check for room.
        if let Some(short) = cell.padded.first_chunk::<TEXT_BYTES>().filter(|_| cell.length <= TEXT_BYTES) {
            let room = self.room()?.first_chunk_mut::<PATH_BYTES>()?;
            room[..TEXT_BYTES].copy_from_slice(short);
            room[cell.length..cell.length + 2].copy_from_slice(&[END, slot as u8]);
            self.length += cell.length + 2;
            return Some(());
        }
        self.copy::<TEXT_BYTES>(cell.padded, cell.length)?;
        self.mark([END, slot as u8])
    }

    /// Appends an error field. A long message becomes a marker, because messages often contain IDs, and they all mean that the request
    /// failed.
    #[inline(always)]
    pub fn message<P: Split>(&mut self, slot: usize, cell: Cell<'_>) -> Option<()> {
        match P::content(cell).bytes().first_chunk::<MESSAGE_BYTES_MIN>() {
            Some(start) if !start.contains(&b'\\') && !may_be_zero(start) => self.mark([MESSAGE, END, slot as u8]),
            _ => self.text(slot, cell),
        }
    }

    /// Appends a path, a URL or a request line. It masks the segments that are plainly IDs, and leaves all others in the key.
    #[inline(always)]
    pub fn path<S: Simd, P: Split>(&mut self, simd: S, slot: usize, cell: Cell<'_>, ids: Ids) -> Option<()> {
        let mut rest = P::content(cell);
        let end = if rest.length == cell.length { END } else { QUOTED_END };
        while rest.length > 0 {
            let used = self.segments::<S, P>(simd, rest, ids)?;
            rest = Cell::new(rest.padded, used, rest.length);
        }
        self.mark([end, slot as u8])
    }

    /// Pads the key with zeros.
    #[inline(always)]
    pub fn finish(mut self) -> Option<()> {
        self.mark([0; 2 * size_of::<Word>()])?;
        // Most keys with a route have three or four words. With one length for both, the loops over their words are predictable.
        let words = (self.length - 1) / size_of::<Word>() - 1;
        self.key.words = words + usize::from(words == 3);
        Some(())
    }

    /// Appends the segments within the first 64 bytes. Returns how many bytes were consumed.
    #[inline(always)]
    fn segments<S: Simd, P: Split>(&mut self, simd: S, path: Cell<'_>, ids: Ids) -> Option<usize> {
        let block = load_64(simd, path.padded, 0)?;
        let question = first(block.any_of(*b"?"));
        let has_query = question < 64 && path.bytes().get(question + 1).is_some_and(starts_parameter);
        let length = if has_query { question } else { path.length };
        let inside = before(length);
        let slashes = block.any_of(*b"/") & inside;
        let digits = block.within(b'0'..=b'9');
        let hex = (digits | block.within_or(b'a'..=b'f', *b"-") | block.within(b'A'..=b'F')) & inside;
        let extensions = block.any_of(*b".") & ((block.within(b'a'..=b'z') & inside) >> 1);
        let mut borders = slashes | extensions | block.any_of(*b" ") | !inside;
        if P::ESCAPES_SLASHES {
            borders |= block.any_of(*b"\\") & (slashes >> 1);
        }
        // The carry of the addition runs from the start of a segment to its first byte that is not hexadecimal.
        let ends = if ids == Ids::None { 0 } else { hex.wrapping_add((slashes << 1) & hex) & !hex & borders };
        let mut copied = 0;
        for end in positions(ends) {
            let start = after_last(slashes & before(end));
            let segment = before(end) & !before(start);
            if segment & !digits == 0 || (segment & digits != 0 && is_long_enough(&path.padded[start..end])) {
                self.copy::<PATH_BYTES>(&path.padded[copied..], start - copied)?;
                self.mark([ID])?;
                copied = end;
            }
        }
        // The next block starts with the last slash, because its segment may go on.
        let used = match after_last(slashes) {
            _ if length < 64 => length,
            after if after > copied.max(1) => after - 1,
            _ => 64,
        };
        self.copy::<PATH_BYTES>(&path.padded[copied..], used - copied)?;
        if has_query { self.mark([QUERY]).and(Some(path.length)) } else { Some(used) }
    }

    #[inline(always)]
    fn copy<const N: usize>(&mut self, padded: &[u8], length: usize) -> Option<()> {
        let room = self.room()?;
        match padded.first_chunk::<N>() {
            Some(short) if length <= N => *room.first_chunk_mut()? = *short,
            _ => copy_long(room, &padded[..length])?,
        }
        self.length += length;
        Some(())
    }

    #[inline(always)]
    fn mark<const N: usize>(&mut self, marker: [u8; N]) -> Option<()> {
        *self.room()?.first_chunk_mut()? = marker;
        self.length += N;
        Some(())
    }

    #[inline(always)]
    fn room(&mut self) -> Option<&mut [u8]> {
        (self.length <= KEY_BYTES_MAX).then(|| &mut self.key.bytes[self.length..])
    }
}

/// Returns whether masking is safe for a route that the reference reader has found. It is safe if all texts that differ only in the masked
/// parts get the same name. That does not hold for the host of a database URL, a password with a slash, or a regular expression.
pub fn may_mask(route: &str, ids: Ids) -> bool {
    let (url, query) = route.split_once('?').map_or((route, None), |(url, query)| (url, Some(query)));
    let Some(slash) = url.find('/') else { return route.is_empty() };
    let (head, path) = url.split_at(slash);
    let is_plain_host = |rest: &str| {
        let host = rest.split('/').next().unwrap_or_default();
        host.split_once(':').is_none_or(|(_, port)| port.parse::<u16>().is_ok())
    };
    let is_web = matches!(head.rsplit(' ').next(), Some("http:" | "https:"));
    let section = path[1..].split(['/', '.']).next().unwrap_or_default();
    let has_odd_extension = |(stem, extension): (&str, &str)| {
        may_be_id(stem)
            && extension.starts_with(|first: char| first.is_ascii_lowercase())
            && (extension.len() > EXTENSION_BYTES_MAX || !extension.bytes().all(|byte| byte.is_ascii_alphanumeric()))
    };
    (!head.contains([':', '#', ';']) || (is_web && path.strip_prefix("//").is_some_and(is_plain_host)))
        && !path.contains([' ', '('])
        && !path.split('/').filter_map(|segment| segment.split_once('.')).any(has_odd_extension)
        && query.is_none_or(|query| query.as_bytes().first().is_some_and(starts_parameter))
        && !(ids == Ids::AfterSection && may_be_id(section))
}

/// Returns whether a user's template can match some masked segments but not others, as `/api/3/{name}` and `/{from}-{to}` do.
pub fn tells_ids_apart(template: &str) -> bool {
    template.split('/').any(|segment| {
        let literal: String = segment.split(['{', '}']).step_by(2).collect();
        let stem = literal.split('.').next().unwrap_or_default();
        if literal == segment { may_be_id(stem) } else { stem.get(..1).is_some_and(is_hex) }
    })
}

fn may_be_id(segment: &str) -> bool {
    is_hex(segment) && segment.bytes().any(|byte| byte.is_ascii_digit())
}

fn is_hex(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-')
}

#[inline(always)]
fn is_long_enough(hex: &[u8]) -> bool {
    hex.len() >= UUID_BYTES_MIN || (hex.len() >= HEX_BYTES_MIN && !hex.contains(&b'-'))
}

/// Returns whether a byte can begin a query parameter. Before any other byte, a question mark may be part of a template.
#[inline(always)]
fn starts_parameter(byte: &u8) -> bool {
    byte.is_ascii_alphanumeric() || *byte == b'_'
}

/// Copies a long text. If this were inlined, the compiler would merge the short copy into the same call of `memcpy`.
#[cold]
#[inline(never)]
fn copy_long(room: &mut [u8], text: &[u8]) -> Option<()> {
    room.get_mut(..text.len())?.copy_from_slice(text);
    Some(())
}
