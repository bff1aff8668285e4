//! Cuts a stream of lines into bodies, at line ends, with bounded memory and without work for each line.
//!
//! Where it cuts depends only on the content, never on how the bytes arrive. So if the same input is sent again under the
//! same producer, the same bodies get the same sequences, and a cluster that has counted one recognises it.
//! The exception is a live pipe, whose lines must not wait for more: it is also cut by time.
//!
//! Lines that belong together are joined after they were cut, so that joining moves no cut.

use super::buffer::Buffer;
use super::pipe::is_stop;
use super::uncounted::Uncounted;
use bytes::Bytes;
use hourmark_readers::ndjson::LINE_BYTES_MAX;
use hourmark_readers::{Layout, REJECTIONS_LISTED_MAX, Unfinished};
use memchr::{memchr, memchr_iter, memrchr};
use std::borrow::Cow;
use std::collections::VecDeque;
use std::io::{self, Read};
use std::time::Duration;
use tokio::time::Instant;

/// Bytes within which a line of the longest kind has ended, with CR and LF.
const LINE_END_MAX: usize = LINE_BYTES_MAX + 2;

/// The maximum lines in a body, so that a receipt can list them all as rejected. A body of 1 MiB reaches it only if lines have
/// less than 64 bytes, and an event needs more.
pub const LINES_MAX: usize = REJECTIONS_LISTED_MAX;

/// The size of *large* bodies, which are always sent as batches. A request costs a cluster as much as some 20,000 events, because each
/// replica of each partition takes part in it. A file that is sent in bodies of 1 MiB spends most of its time on that.
pub const LARGE_BODY_BYTES: usize = 16 << 20;

/// A large body ends with the step in which it reaches this many lines. Its batch then usually stays below the 1 MiB that proxies allow.
const LARGE_LINES: usize = 1 << 16;

/// A large body is read in steps of this size, so that its lines are counted while they are in the cache.
const LARGE_STEP_BYTES: usize = 256 << 10;

/// How long whole lines of a live pipe wait for more.
const LINGER: Duration = Duration::from_millis(150);

/// A part of the stream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Piece {
    /// Whole lines.
    Body(Body),
    /// A line that is too long to be sent: its number, counted from 1.
    TooLong(u64),
}

impl Piece {
    /// The number of its first line.
    pub fn first_line(&self) -> u64 {
        match self {
            Piece::Body(body) => body.first_line,
            Piece::TooLong(line) => *line,
        }
    }
}

/// Whole lines, for one request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Body {
    /// The lines. Only the last line of the stream may lack its line feed.
    pub bytes: Bytes,
    /// Number of its first line in the stream, counted from 1.
    pub first_line: u64,
    /// Number of lines.
    pub lines: u64,
}

/// Cuts a stream into pieces.
#[derive(Debug)]
pub struct Chunker<R> {
    source: R,
    body_bytes: usize,
    /// Bytes that were read but not cut off yet.
    rest: Buffer,
    is_at_end: bool,
    next_line: u64,
    /// Lines before which an earlier run has cut by time.
    planned: VecDeque<u64>,
    is_cut_by_time: bool,
    /// Whether the last read ended because a line had waited long enough.
    has_waited: bool,
    uncounted: Uncounted,
    layout: Layout,
    unfinished: Unfinished,
}

impl<R: Read> Chunker<R> {
    /// Creates a chunker for bodies of up to `body_bytes` bytes. A single line may be longer.
    pub fn new(source: R, body_bytes: usize) -> Chunker<R> {
        let body_bytes = body_bytes.max(1);
        Chunker {
            source,
            body_bytes,
            rest: Buffer::new(body_bytes),
            is_at_end: false,
            next_line: 1,
            planned: VecDeque::new(),
            is_cut_by_time: false,
            has_waited: false,
            uncounted: Uncounted::Nothing,
            layout: Layout::default(),
            unfinished: Unfinished::default(),
        }
    }

    /// Joins the lines of the bodies as this layout needs it.
    pub fn joining(self, layout: &Layout) -> Chunker<R> {
        Chunker { layout: layout.clone(), ..self }
    }

    /// Also cuts before these lines, which are ascending.
    pub(crate) fn cutting_before(self, lines: &[u64]) -> Chunker<R> {
        Chunker { planned: lines.iter().copied().collect(), is_cut_by_time: !lines.is_empty(), ..self }
    }

    /// Cuts where it would if the lines lacked these parts.
    pub(crate) fn not_counting(self, uncounted: Uncounted) -> Chunker<R> {
        Chunker { uncounted, ..self }
    }

    /// The number of the line that the next piece begins with.
    pub fn next_line(&self) -> u64 {
        self.next_line
    }

    /// Whether any cut so far depended on timing instead of the content.
    pub(crate) fn is_cut_by_time(&self) -> bool {
        self.is_cut_by_time
    }

    /// Cuts off the next piece; `None` at the end of the stream.
    pub fn next_piece(&mut self) -> io::Result<Option<Piece>> {
        let mut body = match self.cut_piece()? {
            Some(Piece::Body(body)) => body,
            None if !self.unfinished.is_empty() => Body { bytes: Bytes::new(), first_line: self.next_line, lines: 0 },
            other => return Ok(other),
        };
        let mut joined = self.layout.join(&body.bytes, &mut self.unfinished);
        if self.is_at_end && self.rest.is_empty() && !self.unfinished.is_empty() {
            std::mem::take(&mut self.unfinished).finish(joined.to_mut());
            body.lines = count_lines(&joined) as u64;
            self.next_line = body.first_line + body.lines;
        }
        if let Cow::Owned(joined) = joined {
            body.bytes = joined.into();
        }
        Ok((body.lines > 0).then_some(Piece::Body(body)))
    }

    fn cut_piece(&mut self) -> io::Result<Option<Piece>> {
        let (window, line_ends) = if self.is_large() { self.fill_large()? } else { self.fill_small()? };
        if self.rest.is_empty() {
            return Ok(None);
        }
        if !self.uncounted.is_nothing(self.is_large())
            && let cut @ 1.. = self.end_of_counted_lines()?
        {
            let lines = count_lines(&self.rest[..cut]);
            return Ok(Some(Piece::Body(self.cut_off(cut, lines))));
        }
        let is_last = self.is_at_end && window == self.rest.len();
        let cut = match memrchr(b'\n', &self.rest[..window]) {
            _ if is_last => Some(window),
            Some(end) => Some(end + 1),
            None => self.end_of_long_line()?,
        };
        let Some(cut) = cut else { return self.skip_line().map(Some) };
        let is_beyond_last_end = cut > window || self.rest[cut - 1] != b'\n';
        Ok(Some(Piece::Body(self.cut_off(cut, line_ends + usize::from(is_beyond_last_end)))))
    }

    fn is_large(&self) -> bool {
        self.body_bytes >= LARGE_BODY_BYTES
    }

    /// Reads a body. Returns the number of bytes within which it ends, and the number of line ends among them.
    fn fill_small(&mut self) -> io::Result<(usize, usize)> {
        self.fill(self.body_bytes)?;
        let window = self.body_bytes.min(self.rest.len());
        Ok((window, bytecount::count(&self.rest[..window], b'\n')))
    }

    /// Like [`Chunker::fill_small`] for a large body.
    fn fill_large(&mut self) -> io::Result<(usize, usize)> {
        let mut window = 0;
        let mut line_ends = 0;
        while window < self.body_bytes && line_ends < LARGE_LINES {
            let wanted = window + LARGE_STEP_BYTES;
            self.fill(wanted)?;
            let end = wanted.min(self.rest.len());
            // An interrupted pipe drops its incomplete last line, which may have begun in an earlier step.
            line_ends += bytecount::count(&self.rest[window.min(end)..end], b'\n');
            window = end;
            if end < wanted {
                break;
            }
        }
        Ok((window, line_ends))
    }

    /// Reads until `rest` holds `wanted` bytes, the stream ends, or a whole line has waited long enough.
    fn fill(&mut self, wanted: usize) -> io::Result<()> {
        let mut waiting_since = None;
        self.has_waited = false;
        while self.rest.len() < wanted && !self.is_at_end {
            match self.rest.fill(&mut self.source, wanted) {
                Ok(is_full) => self.is_at_end = !is_full,
                Err(error) if is_stop(&error) => {
                    let whole = memrchr(b'\n', &self.rest).map_or(0, |end| end + 1);
                    self.rest.truncate(whole);
                    (self.is_at_end, self.is_cut_by_time) = (true, true);
                }
                Err(error) if error.kind() != io::ErrorKind::WouldBlock => return Err(error),
                Err(_) if memchr(b'\n', &self.rest).is_none() => {}
                Err(_) if waiting_since.get_or_insert_with(Instant::now).elapsed() < LINGER => {}
                Err(_) => {
                    self.is_cut_by_time = true;
                    self.has_waited = true;
                    break;
                }
            }
        }
        Ok(())
    }

    /// Returns the end of the lines whose counted bytes fit into a body; 0 if the first one does not fit.
    fn end_of_counted_lines(&mut self) -> io::Result<usize> {
        let mut bytes_max = self.body_bytes.next_multiple_of(if self.is_large() { LARGE_STEP_BYTES } else { 1 });
        let mut cut = 0;
        let mut counted = 0;
        let mut lines = 0;
        while self.is_large() || lines < LINES_MAX {
            let Some(end) = memchr(b'\n', &self.rest[cut..]) else {
                if self.is_at_end {
                    return Ok(self.rest.len());
                }
                // A live pipe has no more for now.
                if self.has_waited || self.rest.len() - cut > bytes_max + LINE_END_MAX {
                    break;
                }
                self.fill(self.rest.len() + LARGE_STEP_BYTES)?;
                continue;
            };
            let line = &self.rest[cut..=cut + end];
            counted += self.uncounted.counted_bytes(self.next_line + lines as u64, line, self.is_large());
            if counted > bytes_max {
                break;
            }
            cut += line.len();
            lines += 1;
            if lines == LARGE_LINES {
                bytes_max = counted.next_multiple_of(LARGE_STEP_BYTES);
            }
        }
        Ok(cut)
    }

    /// The end of the first line, which is longer than a body; `None` if it is longer than any event may be.
    fn end_of_long_line(&mut self) -> io::Result<Option<usize>> {
        self.fill(LINE_END_MAX)?;
        let window = LINE_END_MAX.min(self.rest.len());
        let end = self.rest[..window].iter().position(|byte| *byte == b'\n').map(|end| end + 1);
        Ok(end.or((self.is_at_end && window == self.rest.len()).then_some(window)))
    }

    /// Removes the first `cut` bytes from `rest`, or fewer if their `lines` are too many.
    fn cut_off(&mut self, mut cut: usize, mut lines: usize) -> Body {
        self.planned.retain(|line| *line > self.next_line);
        let limit = if self.is_large() { usize::MAX } else { LINES_MAX };
        let lines_max = self.planned.front().map_or(limit, |line| (line - self.next_line).min(limit as u64) as usize);
        if lines > lines_max {
            cut = memchr_iter(b'\n', &self.rest).nth(lines_max - 1).expect("there are more lines than that") + 1;
            lines = lines_max;
        }
        let body = Body { bytes: self.rest.take(cut), first_line: self.next_line, lines: lines as u64 };
        self.next_line += body.lines;
        body
    }

    /// Skips the first line, which is too long, without holding it in memory.
    fn skip_line(&mut self) -> io::Result<Piece> {
        loop {
            if let Some(end) = self.rest.iter().position(|byte| *byte == b'\n') {
                self.rest.take(end + 1);
                break;
            }
            self.rest.truncate(0);
            self.fill(64 * 1024)?;
            if self.rest.is_empty() {
                break;
            }
        }
        self.next_line += 1;
        Ok(Piece::TooLong(self.next_line - 1))
    }
}

/// Number of lines; the last one may lack its line feed.
fn count_lines(lines: &[u8]) -> usize {
    let ends = bytecount::count(lines, b'\n');
    ends + usize::from(lines.last().is_some_and(|last| *last != b'\n'))
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// Returns at most `step` bytes per read, like a pipe.
    struct Dribble<'a>(&'a [u8], usize);

    impl Read for Dribble<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            let count = self.1.min(buffer.len()).min(self.0.len());
            buffer[..count].copy_from_slice(&self.0[..count]);
            self.0 = &self.0[count..];
            Ok(count)
        }
    }

    fn pieces(input: &[u8], body_bytes: usize, step: usize) -> Vec<Piece> {
        let mut chunker = Chunker::new(Dribble(input, step), body_bytes);
        std::iter::from_fn(|| chunker.next_piece().unwrap()).collect()
    }

    fn body(bytes: &[u8], first_line: u64, lines: u64) -> Piece {
        Piece::Body(Body { bytes: Bytes::copy_from_slice(bytes), first_line, lines })
    }

    #[test]
    fn an_empty_stream_has_no_pieces() {
        assert_eq!(pieces(b"", 10, 1), []);
    }

    #[test]
    fn cuts_at_the_last_line_end_that_fits() {
        assert_eq!(pieces(b"aa\nbb\ncc\n", 7, 100), [body(b"aa\nbb\n", 1, 2), body(b"cc\n", 3, 1)]);
        assert_eq!(pieces(b"aa\nbb\ncc", 9, 100), [body(b"aa\nbb\ncc", 1, 3)]);
        assert_eq!(pieces(b"aa\nbb\ncc", 8, 100), [body(b"aa\nbb\n", 1, 2), body(b"cc", 3, 1)]);
    }

    #[test]
    fn blank_lines_count_as_lines() {
        assert_eq!(pieces(b"\n\r\n\nx", 3, 100), [body(b"\n\r\n", 1, 2), body(b"\nx", 3, 2)]);
    }

    #[test]
    fn a_line_longer_than_a_body_goes_alone() {
        assert_eq!(pieces(b"a\nbbbbbb\nc\n", 4, 2), [body(b"a\n", 1, 1), body(b"bbbbbb\n", 2, 1), body(b"c\n", 3, 1)]);
        assert_eq!(pieces(b"bbbbbb", 4, 2), [body(b"bbbbbb", 1, 1)]);
    }

    #[test]
    fn the_longest_line_is_sent_and_a_longer_one_is_skipped() {
        let line = |length: usize, end: &str| [vec![b'x'; length], end.into()].concat();
        let longest = line(LINE_BYTES_MAX, "\r\n");
        assert_eq!(pieces(&longest, 1000, 70_000), [body(&longest, 1, 1)]);
        let input = [b"a\n".as_slice(), &line(LINE_END_MAX, "\n"), b"b\n"].concat();
        assert_eq!(pieces(&input, 1000, 70_000), [body(b"a\n", 1, 1), Piece::TooLong(2), body(b"b\n", 3, 1)]);
        let endless = line(5 * LINE_BYTES_MAX, "");
        assert_eq!(pieces(&endless, 1000, 70_000), [Piece::TooLong(1)]);
    }

    #[test]
    fn a_body_has_no_more_lines_than_a_receipt_can_list() {
        let input = b"x\n".repeat(2 * LINES_MAX + 1);
        let bodies = pieces(&input, 1 << 20, 100_000);
        let lines: Vec<_> = bodies
            .iter()
            .map(|piece| match piece {
                Piece::Body(body) => (body.first_line, body.lines),
                Piece::TooLong(line) => panic!("line {line} is short"),
            })
            .collect();
        let max = LINES_MAX as u64;
        assert_eq!(lines, [(1, max), (max + 1, max), (2 * max + 1, 1)]);
    }

    #[test]
    fn large_bodies_end_after_enough_lines_however_the_bytes_arrive() {
        let input = [b"123456789\n".repeat(2 * LARGE_LINES), b"end".to_vec()].concat();
        let first = 3 * LARGE_STEP_BYTES / 10;
        let (one, other) = input.split_at(10 * first);
        let expected = [body(one, 1, first as u64), body(other, first as u64 + 1, count_lines(other) as u64)];
        for step in [70_001, usize::MAX] {
            assert!(pieces(&input, LARGE_BODY_BYTES, step) == expected, "{step}");
        }
    }

    #[test]
    fn uncounted_cells_do_not_move_the_cuts() {
        let starts = |cell: &str, uncounted: &[bool], body_bytes| -> Vec<u64> {
            let rows: String = (0..40_u64).map(|row| format!("\"a,\",{cell},{}\n", row * row)).collect();
            let table = format!("app,route,time\n{rows}");
            let mut chunker = Chunker::new(table.as_bytes(), body_bytes)
                .not_counting(Uncounted::Columns { small: uncounted.to_vec(), large: Vec::new() });
            std::iter::from_fn(|| chunker.next_piece().unwrap()).map(|piece| piece.first_line()).collect()
        };
        for body_bytes in (1..60).chain([400, 1000]) {
            assert_eq!(
                starts("\"/x,\"\"y\"\"\"", &[false, true], body_bytes),
                starts("", &[], body_bytes),
                "{body_bytes}"
            );
        }
    }

    #[test]
    fn annotations_move_no_cut() {
        let starts = |added: &str, uncounted, body_bytes| -> Vec<u64> {
            let lines: String = (0..200_000_u64).map(|line| format!("{},{added}\n", line * line)).collect();
            let text = format!("a,b\n{lines}");
            let mut chunker = Chunker::new(text.as_bytes(), body_bytes).not_counting(uncounted);
            std::iter::from_fn(|| chunker.next_piece().unwrap()).map(|piece| piece.first_line()).collect()
        };
        for body_bytes in [50_000, 1 << 20, LARGE_BODY_BYTES] {
            let expected = starts("", Uncounted::Nothing, body_bytes);
            assert!(expected.len() > 2);
            for uncounted in
                [Uncounted::Tabbed, Uncounted::Columns { small: vec![false, true], large: vec![false, true] }]
            {
                assert_eq!(starts("\tid\tmessage\t", uncounted, body_bytes), expected);
            }
        }
    }

    /// A live pipe that has these bytes, and no more for now.
    struct Paused<'a>(&'a [u8]);

    impl Read for Paused<'_> {
        fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
            if self.0.is_empty() { Err(io::ErrorKind::WouldBlock.into()) } else { self.0.read(buffer) }
        }
    }

    #[test]
    fn whole_lines_of_a_live_pipe_do_not_wait_and_the_cut_can_be_repeated() {
        let mut live = Chunker::new(Paused(b"a\nb\nc"), 100);
        assert_eq!((live.next_piece().unwrap(), live.is_cut_by_time()), (Some(body(b"a\nb\n", 1, 2)), true));
        let mut again = Chunker::new(&b"a\nb\ncc\nd\n"[..], 100).cutting_before(&[1, live.next_line()]);
        let pieces: Vec<_> = std::iter::from_fn(|| again.next_piece().unwrap()).collect();
        assert_eq!(pieces, [body(b"a\nb\n", 1, 2), body(b"cc\nd\n", 3, 2)]);
    }

    proptest! {
        #[test]
        fn nothing_is_lost_and_cuts_do_not_depend_on_how_bytes_arrive(
            input in prop::collection::vec(prop_oneof![Just(b'\n'), Just(b'a')], 0..200),
            body_bytes in 1_usize..40,
            step in 1_usize..40,
        ) {
            let once = pieces(&input, body_bytes, 1000);
            prop_assert_eq!(&once, &pieces(&input, body_bytes, step));
            let mut joined = Vec::new();
            for piece in &once {
                let Piece::Body(body) = piece else { return Err(TestCaseError::fail("a short line was skipped")) };
                prop_assert_eq!(body.first_line, 1 + count_lines(&joined) as u64);
                prop_assert!(body.bytes.len() <= body_bytes || body.lines == 1);
                joined.extend_from_slice(&body.bytes);
            }
            prop_assert_eq!(joined, input);
        }
    }
}
