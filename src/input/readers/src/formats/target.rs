//! What the fields of a format are read for.

use crate::left_out::LeftOut;
use crate::optional::OptionalField;

/// One use of a field.
#[derive(Debug, Clone, Copy)]
pub enum Target {
    /// An index into the [cells](crate::cells::record::Cells).
    Cell(usize),
    Optional(OptionalField),
    /// An index into the names of the labels.
    Label(usize),
    LeftOut(LeftOut),
}
