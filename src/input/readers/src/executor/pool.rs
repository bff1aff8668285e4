//! Keeps executors between texts, because one request or chunk is too short to fill a cache.

use super::output::Columns;
use super::runner::Executor;
use crate::reference::{self, Syntax};
use crate::sink::Sink;
use hourmark_model::domain::{RouteKind, RouteTemplates};
use hourmark_model::format::BatchBuilder;
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};

/// A few lines are not worth an executor.
const TEXT_BYTES_MIN: usize = 1024;

/// This many idle executors are kept for other settings. In addition, a pool has one executor for each thread that has used it
/// concurrently.
const SPARE_MAX: usize = 3;

/// The idle executors of one layout.
#[derive(Default)]
pub struct Pool {
    executors: Mutex<Vec<(Settings, Box<Executor>)>>,
    /// Builders are reused, because growing a new builder takes about as long as filling it.
    builders: Mutex<Vec<BatchBuilder>>,
}

/// What may differ between the texts of a pool: the templates, and the weight field and the kind of routes of the native format.
type Settings = (RouteTemplates, Option<String>, RouteKind);

impl Pool {
    /// Returns the pool of the native format.
    pub fn native() -> &'static Pool {
        static NATIVE: Pool = Pool { executors: Mutex::new(Vec::new()), builders: Mutex::new(Vec::new()) };
        &NATIVE
    }

    /// Reads lines into a sink. Returns how many of them did not need the reference reader.
    pub fn read(&self, syntax: Syntax<'_>, text: &[u8], sink: &mut Sink<'_>) -> u64 {
        if text.len() < TEXT_BYTES_MIN {
            reference::read(syntax, text, sink, &mut |sink, record| record.push_to(sink));
            return 0;
        }
        let weight_field = if let Syntax::Native { weight_field } = syntax { weight_field } else { None };
        let settings = (sink.templates().clone(), weight_field.map(str::to_owned), sink.route_kind());
        let mut executor = self
            .take(&settings, sink.label_sets().numbering())
            .unwrap_or_else(|| Box::new(Executor::new(syntax, &settings.0)));
        let hits = executor.read(syntax, text, sink, &mut Columns::default());
        lock(&self.executors).push((settings, executor));
        hits
    }

    /// Lends a builder, which may hold earlier events.
    pub fn with_builder<T>(&self, work: impl FnOnce(&mut BatchBuilder) -> T) -> T {
        let mut builder = lock(&self.builders).pop().unwrap_or_default();
        let result = work(&mut builder);
        lock(&self.builders).push(builder);
        result
    }

    /// Takes an idle executor with these settings. One that knows the numbers of label sets in this numbering is preferred.
    fn take(&self, settings: &Settings, numbering: u64) -> Option<Box<Executor>> {
        let mut idle = lock(&self.executors);
        let suitable = (0..idle.len()).filter(|index| idle[*index].0 == *settings);
        let found = suitable.max_by_key(|index| idle[*index].1.numbering() == Some(numbering));
        if found.is_none() && idle.len() > SPARE_MAX {
            idle.remove(0);
        }
        found.map(|index| idle.remove(index).1)
    }
}

impl fmt::Debug for Pool {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pool").finish_non_exhaustive()
    }
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
