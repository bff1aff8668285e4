//! Joins tables of routes with the state of their handlers.

use super::endpoint::{Endpoint, Responding, Row, Verb};
use crate::http::Shortcut;
use axum::Router;
use axum::extract::Request;
use axum::routing::{MethodFilter, on};
use std::sync::Arc;
use utoipa::openapi::OpenApi;

/// The part of the HTTP API that one module serves.
#[derive(Default)]
pub struct Endpoints {
    /// The routes, with the state of their handlers.
    pub routes: Router,
    /// Their declarations.
    pub rows: Vec<&'static Row>,
    /// Answer the module's most frequent requests without the router.
    pub shortcuts: Vec<Arc<dyn Shortcut>>,
    /// Complete the schemas of its responses in `/openapi.json`.
    pub amendments: Vec<fn(&mut OpenApi)>,
}

impl Endpoints {
    /// Serves these tables. Each request gets a clone of `state`.
    pub fn new<S: Clone + Send + Sync + 'static>(tables: &[&'static [Endpoint<S>]], state: S) -> Endpoints {
        Endpoints::prepared(tables, Arc::new(move |_| state.clone()))
    }

    /// Serves these tables. `prepare` sees each request before its handler, and returns the handler's state.
    pub fn prepared<S: 'static>(tables: &[&'static [Endpoint<S>]], prepare: Prepare<S>) -> Endpoints {
        let mut endpoints = Endpoints::default();
        for endpoint in tables.iter().copied().flatten() {
            let prepare = prepare.clone();
            let handler = move |mut request| (endpoint.handler)(prepare(&mut request), request);
            endpoints = endpoints.with_route(endpoint, Arc::new(handler));
        }
        endpoints
    }

    /// Adds the routes of `other`.
    pub fn and(mut self, other: Endpoints) -> Endpoints {
        self.rows.extend(other.rows);
        self.shortcuts.extend(other.shortcuts);
        self.amendments.extend(other.amendments);
        Endpoints { routes: self.routes.merge(other.routes), ..self }
    }

    /// Adds a shortcut to one of the routes.
    pub fn with_shortcut(mut self, shortcut: Arc<dyn Shortcut>) -> Endpoints {
        self.shortcuts.push(shortcut);
        self
    }

    /// Adds what the types of the responses cannot say about their schemas.
    pub fn with_amendment(mut self, amend: fn(&mut OpenApi)) -> Endpoints {
        self.amendments.push(amend);
        self
    }

    /// This function is not generic, so that axum's handler and its services are compiled once.
    fn with_route(mut self, row: &'static Row, handler: Arc<dyn Fn(Request) -> Responding + Send + Sync>) -> Endpoints {
        let methods = match row.verb {
            Verb::Get => MethodFilter::GET,
            Verb::Post => MethodFilter::POST,
            Verb::Put => MethodFilter::PUT,
            Verb::Delete => MethodFilter::DELETE,
            Verb::GetOrPost => MethodFilter::GET.or(MethodFilter::POST),
        };
        let serve = move |mut request: Request| {
            request.extensions_mut().insert(row);
            handler(request)
        };
        self.rows.push(row);
        Endpoints { routes: self.routes.route(row.path, on(methods, serve)), ..self }
    }
}

type Prepare<S> = Arc<dyn Fn(&mut Request) -> S + Send + Sync>;
