//! Decides when a file that has left its list can be removed. Pure.
//!
//! A file that leaves its list is *retired*: the row store may still list the file, so a restart would need it. After the next flush the
//! file is *unlisted*, and can be removed when its last reader is done.

use std::sync::Arc;

/// A value that may have a numbered file.
pub trait Numbered {
    /// Returns the number of the file; `None` if the value has no file of its own.
    fn file_number(&self) -> Option<u64>;
}

/// The files that a list no longer has, and that have not been removed yet.
pub struct Retirement<F> {
    retired: Vec<Arc<F>>,
    unlisted: Vec<Arc<F>>,
}

/// The retired files that one flush removes from the stored list.
pub struct Retired<F>(Vec<Arc<F>>);

impl<F: Numbered> Retirement<F> {
    /// Adds files that the row store may still list.
    pub fn retire(&mut self, files: impl IntoIterator<Item = Arc<F>>) {
        self.retired.extend(files);
    }

    /// Adds files that the row store does not list.
    pub fn unlist(&mut self, files: impl IntoIterator<Item = Arc<F>>) {
        self.unlisted.extend(files);
    }

    /// Notes that a durable snapshot has replaced all rows, so that neither these files nor the retired files are listed any more.
    pub fn unlist_all(&mut self, listed: impl IntoIterator<Item = Arc<F>>) {
        self.unlisted.extend(listed);
        self.unlisted.append(&mut self.retired);
    }

    /// Returns whether some files wait for a flush before they can be removed.
    pub fn has_retired(&self) -> bool {
        !self.retired.is_empty()
    }

    /// Takes the retired files for a flush. [`Retirement::written`] or [`Retirement::not_written`] must follow.
    pub fn take_retired(&mut self) -> Retired<F> {
        Retired(std::mem::take(&mut self.retired))
    }

    /// Notes that the flush is durable.
    pub fn written(&mut self, Retired(files): Retired<F>) {
        self.unlist(files);
    }

    /// Notes that the flush may or may not be in the row store.
    pub fn not_written(&mut self, Retired(files): Retired<F>) {
        self.retire(files);
    }

    /// Returns the numbers of the unlisted files that nobody reads, in ascending order.
    pub fn removable(&self) -> Vec<u64> {
        let unread = self.unlisted.iter().filter(|file| Arc::strong_count(file) == 1);
        let mut numbers: Vec<u64> = unread.filter_map(|file| file.file_number()).collect();
        numbers.sort_unstable();
        numbers
    }

    /// Notes that [removable](Retirement::removable) files have been removed. Returns whether no unlisted file is left.
    pub fn removed(&mut self, numbers: &[u64]) -> bool {
        assert!(numbers.is_sorted(), "{numbers:?} is not in ascending order");
        self.unlisted.retain(|file| file.file_number().is_some_and(|number| numbers.binary_search(&number).is_err()));
        self.unlisted.is_empty()
    }
}

// Deriving these would require `F: Default`.
impl<F> Default for Retirement<F> {
    fn default() -> Self {
        Retirement { retired: Vec::new(), unlisted: Vec::new() }
    }
}

impl<F> Default for Retired<F> {
    fn default() -> Self {
        Retired(Vec::new())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl Numbered for u64 {
        fn file_number(&self) -> Option<u64> {
            Some(*self)
        }
    }

    #[test]
    fn a_file_is_removable_only_after_a_durable_flush_and_its_last_reader() {
        let mut retirement = Retirement::default();
        let being_read = Arc::new(7);
        retirement.retire([Arc::clone(&being_read), Arc::new(3)]);
        let failed = retirement.take_retired();
        retirement.not_written(failed);
        assert!(retirement.has_retired() && retirement.removable().is_empty());

        let flushed = retirement.take_retired();
        retirement.written(flushed);
        assert_eq!(retirement.removable(), [3]);
        assert!(!retirement.removed(&[3]));

        drop(being_read);
        assert_eq!(retirement.removable(), [7]);
        assert!(retirement.removed(&[7]));
    }
}
