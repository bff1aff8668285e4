//! Compresses blocks, pages and entries with zstd.

use std::cell::RefCell;
use zstd::bulk::{Compressor, Decompressor};

thread_local! {
    // Creating a context takes longer than using it on a block. Higher levels find hardly anything more in so few bytes.
    static COMPRESSOR: RefCell<Compressor<'static>> = RefCell::new(Compressor::new(1).expect("the level is valid"));
    static DECOMPRESSOR: RefCell<Decompressor<'static>> = RefCell::default();
}

/// Returns one frame with these bytes.
pub fn compress(bytes: &[u8]) -> Vec<u8> {
    COMPRESSOR.with_borrow_mut(|zstd| zstd.compress(bytes)).expect("encoding into memory cannot fail")
}

/// Returns the size of a frame's content, as its header states it.
pub(super) fn content_bytes(frame: &[u8]) -> Option<usize> {
    zstd::zstd_safe::get_frame_content_size(frame).ok()??.try_into().ok()
}

/// Returns the content of a frame; `None` if the frame is invalid, or if its content is larger than `bytes_max`.
pub fn decompress(frame: &[u8], bytes_max: usize) -> Option<Vec<u8>> {
    // The library allocates the whole limit, however small the content is.
    let bytes_max = content_bytes(frame).map_or(bytes_max, |bytes| bytes.min(bytes_max));
    DECOMPRESSOR.with_borrow_mut(|zstd| zstd.decompress(frame, bytes_max)).ok()
}
