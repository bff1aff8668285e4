//! Follows each open incident until its series has recovered.

pub(crate) mod reading;
pub(crate) mod recovery;
