//! All routes of the server: a router, and shortcuts past it for the most frequent requests.

use crate::api::Rules;
use axum::Router;
use axum::body::Body;
use axum::http::{Request, Response, StatusCode, header};
use futures::future::BoxFuture;
use futures::{FutureExt, TryFutureExt};
use hyper::service::Service;
use hyper_util::service::TowerToHyperService;
use std::sync::Arc;

/// Calls the handler of one route directly: for a single event or hour, finding the route is a good part of the cost.
///
/// A shortcut answers as the router would have answered, because both call the same handler.
pub trait Shortcut: Send + Sync + 'static {
    /// Takes the request and answers it, or leaves it as it is for the router.
    fn answer(&self, request: &mut Request<Body>) -> Option<BoxFuture<'static, Response<Body>>>;
}

/// All routes of a server. Cheap to clone.
#[derive(Clone)]
pub struct Routes {
    router: TowerToHyperService<Router>,
    shortcuts: Arc<[Arc<dyn Shortcut>]>,
    rules: Rules,
}

impl From<Router> for Routes {
    fn from(router: Router) -> Routes {
        Routes::new(router, Vec::new())
    }
}

impl Routes {
    /// Requests that no shortcut takes go to `router`.
    pub fn new(router: Router, shortcuts: Vec<Arc<dyn Shortcut>>) -> Routes {
        Routes { router: TowerToHyperService::new(router), shortcuts: shortcuts.into(), rules: Rules::default() }
    }

    /// Sets who may use the routes.
    pub fn with_rules(self, rules: Rules) -> Routes {
        Routes { rules, ..self }
    }

    /// Returns who may use the routes.
    pub fn rules(&self) -> &Rules {
        &self.rules
    }

    /// The answer of the first shortcut that takes the request, otherwise the router's.
    pub fn answer(&self, mut request: Request<Body>) -> BoxFuture<'static, Response<Body>> {
        let answered = self.shortcuts.iter().find_map(|shortcut| shortcut.answer(&mut request));
        answered.unwrap_or_else(|| self.route(request))
    }

    /// The router's answer.
    pub fn route(&self, request: Request<Body>) -> BoxFuture<'static, Response<Body>> {
        self.router.call(request).map_ok_or_else(|never| match never {}, without_false_length).boxed()
    }
}

/// axum gives every answer the length of its body. That of a `304` would have to be the length of the answer that it confirms.
fn without_false_length(mut response: Response<Body>) -> Response<Body> {
    if response.status() == StatusCode::NOT_MODIFIED {
        response.headers_mut().remove(header::CONTENT_LENGTH);
    }
    response
}
