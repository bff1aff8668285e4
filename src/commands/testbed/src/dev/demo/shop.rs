//! The services and routes of the demo's shop.
//!
//! The load time grows with the number of services, routes and instances, because each has a row for every minute of the week.

/// The service that takes its work from a queue, and its only task. Its events have an outcome, but no status.
pub const WORKER: &str = "mailer";
pub const TASK: &str = "send_receipt";

/// An app of the shop.
pub struct Service {
    pub name: &'static str,
    /// Requests per minute at night. With fewer than 30, chance alone would look like an incident.
    pub night_rate: f64,
    /// Their shares add up to 1.
    pub routes: &'static [Route],
}

/// A route, and how it behaves outside of incidents.
pub struct Route {
    pub method: &'static str,
    pub path: &'static str,
    /// Its share of the service's requests.
    pub share: f64,
    /// The median of the requests that are not served from a cache.
    pub median_ms: f64,
    /// The share of requests that are served from a cache.
    pub cached: f64,
    /// The status of a success.
    pub status: u16,
    /// The status of a client error, and its share of the requests.
    pub client_error: (u16, f64),
}

const fn get(path: &'static str, share: f64, median_ms: f64) -> Route {
    Route { method: "GET", path, share, median_ms, cached: 0.0, status: 200, client_error: (404, 0.01) }
}

const fn post(path: &'static str, share: f64, median_ms: f64) -> Route {
    Route { method: "POST", status: 201, client_error: (400, 0.02), ..get(path, share, median_ms) }
}

pub const SERVICES: &[Service] = &[
    Service {
        name: "storefront",
        night_rate: 48.0,
        routes: &[
            Route { cached: 0.5, ..get("/", 0.35, 140.0) },
            get("/products/{id}", 0.4, 260.0),
            post("/buy", 0.25, 750.0),
        ],
    },
    Service { name: "search", night_rate: 40.0, routes: &[get("/search", 0.45, 85.0), get("/suggest", 0.55, 14.0)] },
    Service {
        name: "catalog",
        night_rate: 44.0,
        routes: &[Route { cached: 0.65, ..get("/items/{id}", 0.75, 45.0) }, get("/items/{id}/reviews", 0.25, 60.0)],
    },
    Service {
        name: "cart",
        night_rate: 38.0,
        routes: &[
            get("/carts/{id}", 0.55, 12.0),
            post("/carts/{id}/items", 0.33, 32.0),
            Route { method: "DELETE", status: 204, ..get("/carts/{id}/items/{id}", 0.12, 24.0) },
        ],
    },
    Service {
        name: "checkout",
        night_rate: 36.0,
        routes: &[post("/orders", 0.45, 370.0), get("/orders/{id}", 0.3, 35.0), post("/quotes", 0.25, 170.0)],
    },
    Service {
        name: "payments",
        night_rate: 36.0,
        routes: &[
            Route { client_error: (402, 0.04), ..post("/charges", 0.65, 90.0) },
            get("/charges/{id}", 0.3, 12.0),
            post("/charges/{id}/refunds", 0.05, 120.0),
        ],
    },
    Service {
        name: "accounts",
        night_rate: 36.0,
        routes: &[
            Route { status: 302, client_error: (401, 0.08), ..post("/login", 0.3, 190.0) },
            get("/users/{id}", 0.7, 16.0),
        ],
    },
    Service {
        name: "inventory",
        night_rate: 38.0,
        routes: &[
            get("/stock/{id}", 0.75, 6.0),
            Route { client_error: (409, 0.03), ..post("/reservations", 0.25, 26.0) },
        ],
    },
    Service {
        name: "shipping",
        night_rate: 36.0,
        routes: &[get("/rates", 0.6, 60.0), get("/shipments/{id}", 0.4, 20.0)],
    },
    Service {
        name: WORKER,
        night_rate: 36.0,
        routes: &[Route { method: "", client_error: (400, 0.0), ..get(TASK, 1.0, 140.0) }],
    },
];
