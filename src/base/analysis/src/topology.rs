//! Who calls whom, without any numbers.

use crate::place::{Place, environment_in_name, is_generic, is_unnamed};
use hourmark_model::domain::{AppId, Route};
use std::collections::{BTreeMap, BTreeSet};

/// A caller and one of its targets.
#[derive(Debug, Clone)]
pub struct Edge {
    /// The calling app.
    pub caller: AppId,
    /// The name under which the caller records these calls.
    pub target: Route,
    /// The apps behind that name, if any.
    pub apps: Vec<AppId>,
}

/// The edges by their ends. Each list keeps the order of the edges.
#[derive(Default)]
pub struct Topology<'a> {
    outgoing: BTreeMap<&'a AppId, Vec<&'a Edge>>,
    incoming: BTreeMap<&'a AppId, Vec<&'a Edge>>,
    /// The edges that lead to no app.
    outside: BTreeMap<&'a Route, Vec<&'a Edge>>,
    /// For each app that was looked up so far, the first by name of the apps that are connected with it by calls in any direction.
    systems: BTreeMap<&'a AppId, &'a AppId>,
    /// Like `systems`, for apps that reach each other in both directions. The value is `None` for an app that is in no cycle.
    cycles: BTreeMap<&'a AppId, Option<&'a AppId>>,
}

#[derive(Clone, Copy)]
enum Direction {
    Down,
    Up,
}

/// Returns the place of each edge that leads to a named database or host. The environment is taken from the caller's name.
pub fn places(edges: &[Edge]) -> Vec<Option<Place>> {
    let mut topology = Topology::new(edges);
    edges.iter().map(|edge| topology.place(edge, environment_in_name(&edge.caller))).collect()
}

impl<'a> Topology<'a> {
    /// Indexes the edges.
    pub fn new(edges: &'a [Edge]) -> Topology<'a> {
        let mut topology = Topology::default();
        for edge in edges {
            topology.outgoing.entry(&edge.caller).or_default().push(edge);
            edge.apps.iter().for_each(|app| topology.incoming.entry(app).or_default().push(edge));
            if edge.apps.is_empty() {
                topology.outside.entry(&edge.target).or_default().push(edge);
            }
        }
        topology
    }

    /// Returns whether an app makes or gets calls.
    pub fn has(&self, app: &AppId) -> bool {
        self.outgoing.contains_key(app) || self.incoming.contains_key(app)
    }

    /// Returns the edge from an app to one of its targets.
    pub fn edge(&self, caller: &AppId, target: &Route) -> Option<&'a Edge> {
        self.outgoing.get(caller)?.iter().copied().find(|edge| edge.target == *target)
    }

    /// Returns the apps behind a target.
    pub fn callees(&self, caller: &AppId, target: &Route) -> &'a [AppId] {
        self.edge(caller, target).map_or(&[], |edge| &edge.apps)
    }

    /// Returns the edges that lead to an app.
    pub fn callers(&self, app: &AppId) -> &[&'a Edge] {
        self.incoming.get(app).map_or(&[], Vec::as_slice)
    }

    /// Returns the edges that have this target, and lead to no app.
    pub fn namesakes(&self, target: &Route) -> &[&'a Edge] {
        self.outside.get(target).map_or(&[], Vec::as_slice)
    }

    /// Returns the place of an edge's target, unless the target is an app or has no name.
    pub fn place(&mut self, edge: &'a Edge, environment: &str) -> Option<Place> {
        (edge.apps.is_empty() && !is_unnamed(&edge.target)).then(|| {
            let system = is_generic(&edge.target).then(|| self.system(&edge.caller));
            Place::of_target(&edge.target, environment, system)
        })
    }

    /// Returns the place of the cycle of calls that contains `app`, if there is such a cycle.
    pub fn cycle(&mut self, app: &AppId) -> Option<Place> {
        let (&app, _) = self.outgoing.get_key_value(app)?;
        if !self.cycles.contains_key(app) {
            let members = &self.reach(app, &[Direction::Down]) & &self.reach(app, &[Direction::Up]);
            let first = members.first().copied().filter(|_| members.len() > 1);
            self.cycles.extend(members.into_iter().map(|member| (member, first)));
        }
        self.cycles[app].map(Place::of_cycle)
    }

    fn system(&mut self, app: &'a AppId) -> &'a AppId {
        if !self.systems.contains_key(app) {
            let members = self.reach(app, &[Direction::Down, Direction::Up]);
            let first = members.first().copied().unwrap_or(app);
            self.systems.extend(members.into_iter().map(|member| (member, first)));
        }
        self.systems[app]
    }

    /// Returns `start` and all apps that can be reached from it in these directions.
    fn reach(&self, start: &'a AppId, directions: &[Direction]) -> BTreeSet<&'a AppId> {
        let mut reached = BTreeSet::from([start]);
        let mut waiting = vec![start];
        while let Some(app) = waiting.pop() {
            for direction in directions {
                let neighbors: Vec<&'a AppId> = match direction {
                    Direction::Down => {
                        self.outgoing.get(app).into_iter().flatten().flat_map(|&edge| &edge.apps).collect()
                    }
                    Direction::Up => self.callers(app).iter().map(|&edge| &edge.caller).collect(),
                };
                waiting.extend(neighbors.into_iter().filter(|neighbor| reached.insert(neighbor)));
            }
        }
        reached
    }
}
