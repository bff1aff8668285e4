//! Compresses blocks and pages with zstd.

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

/// Returns the content of a frame; `None` if the frame is invalid, or if its content is larger than `bytes_max`.
pub fn decompress(frame: &[u8], bytes_max: usize) -> Option<Vec<u8>> {
    DECOMPRESSOR.with_borrow_mut(|zstd| zstd.decompress(frame, bytes_max)).ok()
}
