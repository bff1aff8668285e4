//! Splits a line of an access log into words, 64 bytes at a time.

use crate::formats::logs::{FIELDS_MAX, Fields, Words};
use crate::vector::{before, between_pairs, first, load_64};
use fearless_simd::Simd;

/// Like [`Words::split`], if only spaces and quotes divide the text after the timestamp. `padded` starts with the line.
///
/// Returns `None` for a line that may have escapes, tabs, brackets or lists. Some fields may already be set in that case.
#[inline(always)]
pub fn split<S: Simd>(simd: S, words: Words, padded: &[u8], fields: &mut Fields<'_>) -> Option<()> {
    let (mut start, mut at) = words.time(fields.line)?;
    fields.set(0, start, at);
    let mut number = 1;
    // `in_quotes` is all ones if the last block ended within quotes, and `in_word` is 1 if it ended within a word.
    let mut in_quotes = 0;
    let mut in_word = 0;
    while let Some(remaining) = fields.line.len().checked_sub(at) {
        let block = load_64(simd, padded, at)?;
        let quoted = between_pairs(block.any_of(*b"\"")) ^ in_quotes;
        let word = (quoted | !block.any_of(*b" ")) & before(remaining);
        let after_word = word << 1 | in_word;
        let mut starts = word & !after_word;
        let mut ends = !word & after_word;
        let unusual = block.any_of(*b"\\\t") | block.any_of(*b",") & !quoted | block.any_of(*b"[{:") & starts;
        if unusual & word != 0 {
            return None;
        }
        while ends != 0 {
            if std::mem::take(&mut in_word) == 0 {
                start = at + first(starts);
                starts &= starts.wrapping_sub(1);
            }
            fields.set((number < FIELDS_MAX).then_some(number)?, start, at + first(ends));
            ends &= ends - 1;
            number += 1;
        }
        if starts != 0 {
            start = at + first(starts);
        }
        in_quotes = (quoted >> 63).wrapping_neg();
        in_word = word >> 63;
        at += 64;
    }
    Some(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use fearless_simd::{Level, dispatch};
    use proptest::prelude::*;

    fn word() -> impl Strategy<Value = String> {
        prop_oneof![20 => r#"[a1-]{0,70}|1|"[a \[]{0,70}"|a="a b""#, 1 => r#"[1"\\\t,:\[\]{}]{1,2}|1, 1|1 : 1|(a ){64}"#]
    }

    proptest! {
        #[test]
        fn words_are_split_like_the_reference_does(parts in prop::collection::vec(word(), 0..12), joins_lists: bool) {
            let line = format!("a - [22/Nov/2026:20:15:03 +0000] {}", parts.join(" "));
            let padded = format!("{line}\n\"a {:64}", "");
            let words = Words { is_time_bare: false, joins_lists };
            let [mut found, mut expected] = [(); 2].map(|()| Fields::new(line.as_bytes()));
            prop_assert!(words.split(&mut expected));
            if dispatch!(Level::new(), simd => split(simd, words, padded.as_bytes(), &mut found)).is_some() {
                prop_assert_eq!(found.count, expected.count);
                prop_assert!((0..FIELDS_MAX).all(|number| found.raw(number) == expected.raw(number)));
            } else {
                let is_unusual = parts.concat().contains(['\\', '\t', ',', ':', '[', '{']);
                prop_assert!(is_unusual || expected.count == FIELDS_MAX);
            }
        }
    }
}
