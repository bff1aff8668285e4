//! Numbers for the routes of a batch.
//!
//! Naming a route takes longer than looking it up, and many requests repeat a few paths. So the first paths are remembered, unless they
//! turn out not to repeat, like the raw URLs of a log.

use super::names::Names;
use crate::domain::{ROUTE_BYTES_MAX, RouteKind, RouteTemplates};

/// Paths with IDs seldom repeat, so remembering more would only take memory.
const PATHS_MAX: usize = 4096;

/// Paths are no longer looked up when the new ones outnumber the repeated ones by this many. 1,000 routes in random order stay below it.
const LEAD_MAX: usize = 512;

/// Separates a method from its path, after the kind of the path is added. These bytes do not occur in UTF-8.
const SEPARATOR: u8 = 0xf8;

/// The distinct routes, numbered from 1 in the order in which they were added.
#[derive(Default)]
pub struct Routes {
    /// They must not change while there are routes.
    pub templates: RouteTemplates,
    names: Names,
    /// Methods with their paths, as events had them.
    paths: Names,
    /// The number of the route for each of `paths`.
    numbers: Vec<u32>,
    /// How often one of `paths` was found.
    hits: usize,
    /// Scratch memory for one of `paths`.
    path: Vec<u8>,
    /// Scratch memory for one of `names`.
    name: String,
}

impl Routes {
    /// Returns the number of a request's route, which is added if it is new; 0 if it has none.
    #[inline]
    pub fn number(&mut self, kind: RouteKind, method: &str, path: &str) -> u32 {
        if path.is_empty() || self.numbers.len() >= self.hits + LEAD_MAX || method.len() + path.len() > ROUTE_BYTES_MAX
        {
            return self.name_and_number(kind, method, path);
        }
        self.path.clear();
        self.path.extend_from_slice(method.as_bytes());
        self.path.push(SEPARATOR + kind as u8);
        self.path.extend_from_slice(path.as_bytes());
        if let Some(known) = self.paths.find(&self.path) {
            self.hits += 1;
            return self.numbers[known as usize];
        }
        let number = self.name_and_number(kind, method, path);
        if self.numbers.len() < PATHS_MAX {
            self.paths.number(&self.path);
            self.numbers.push(number);
        }
        number
    }

    /// Like [`Routes::number`] for a name that is final.
    pub fn number_of_name(&mut self, name: &str) -> u32 {
        number_in(&mut self.names, name)
    }

    /// Returns the name of the route with this number, which is empty for 0.
    pub fn name(&self, number: u32) -> &str {
        let name = number.checked_sub(1).map_or(&[][..], |index| self.names.name(index));
        str::from_utf8(name).expect("only texts are taken in")
    }

    /// Returns the names, in the order of their numbers.
    pub fn names(&self) -> Vec<&[u8]> {
        self.names.iter().collect()
    }

    /// Returns the bytes of memory that are allocated.
    pub fn memory_bytes(&self) -> usize {
        self.names.memory_bytes() + self.paths.memory_bytes() + self.name.capacity()
    }

    /// Forgets all routes, but keeps the memory.
    pub fn clear(&mut self) {
        self.names.clear();
        self.paths.clear();
        self.numbers.clear();
        self.hits = 0;
    }

    fn name_and_number(&mut self, kind: RouteKind, method: &str, path: &str) -> u32 {
        self.templates.write_name(kind, method, path, &mut self.name);
        number_in(&mut self.names, &self.name)
    }
}

fn number_in(names: &mut Names, name: &str) -> u32 {
    if name.is_empty() { 0 } else { names.number(name.as_bytes()) + 1 }
}
