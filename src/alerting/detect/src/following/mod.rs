//! Follows each open incident until its series has recovered.

mod losses;
pub(crate) mod reading;
pub(crate) mod recovery;
