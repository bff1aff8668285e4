//! Locates the trace ID and the error message in a line. They differ from line to line, so they are not cached.

use super::plan::{Cell, Plan, Split};
use super::values::without_escapes;
use crate::annotation::is_message;
use hourmark_model::domain::Annotation;

/// The start and the length of the trace ID and of the message, within the text of a run. That text is shorter than 64 KiB.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub struct Locations([u16; 4]);

impl Locations {
    /// Searches the line at `at`, which has just been split. Returns `None` if a text has to be decoded first.
    #[inline(always)]
    pub fn find<P: Split>(plan: &Plan, splitter: &P, text: &[u8], at: usize, has_failed: bool) -> Option<Locations> {
        let locate = |cell: Cell<'_>| match cell.length {
            0 => Some([0; 2]),
            length => u16::try_from(text.len() - cell.padded.len()).ok().map(|start| [start, length as u16]),
        };
        let mut trace_id = [0; 2];
        let mut message = [0; 2];
        if splitter.present() & plan.trace_id != 0 {
            let content = P::content(splitter.cell(&text[at..], plan.trace_id.trailing_zeros() as usize));
            without_escapes(content)?;
            trace_id = locate(content)?;
        }
        if has_failed && splitter.present() & plan.annotations & !plan.trace_id != 0 {
            message = locate(find_message(plan, splitter, &text[at..])?)?;
        }
        Some(Locations([trace_id[0], trace_id[1], message[0], message[1]]))
    }

    #[inline(always)]
    pub fn is_empty(self) -> bool {
        self == Locations::default()
    }

    #[inline]
    pub fn within(self, text: &[u8]) -> Annotation<'_> {
        let [id_start, id_length, start, length] = self.0.map(usize::from);
        let message = if length == 0 { "" } else { str::from_utf8(&text[start..][..length]).unwrap_or_default() };
        Annotation { trace_id: &text[id_start..][..id_length], message }
    }
}

#[inline(never)]
fn find_message<'a, P: Split>(plan: &Plan, splitter: &'a P, line: &'a [u8]) -> Option<Cell<'a>> {
    let mut best = (None, Cell::default());
    for &(slot, kind) in plan.message_sources.iter().filter(|(slot, _)| splitter.present() >> slot & 1 == 1) {
        let cell = Some(splitter.cell(line, slot)).filter(|cell| !cell.bytes().starts_with(b"{"))?;
        let text = without_escapes(P::content(cell))?;
        if is_message(text) && Some((kind, text)) > best.0 {
            best = (Some((kind, text)), P::content(cell));
        }
    }
    Some(best.1)
}
