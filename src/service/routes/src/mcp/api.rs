//! Reads the HTTP API within the node. The handlers get the caller's key, so they apply its scope and its limits as they always do.

use super::page::{Page, quoted};
use super::responses::Response;
use axum::Router;
use axum::body::Body;
use axum::http::{Extensions, Request, StatusCode};
use hourmark_admin_api::LACKS_QUARANTINED_HEADER;
use hourmark_auth::Account;
use hourmark_model::domain::EventTime;
use hourmark_query::request::calendar::compared_length;
use hourmark_query::response::AppsResponse;
use hourmark_query::response::overview::TopResponse;
use hourmark_server::http::{Problem, Routes};
use serde::de::{DeserializeOwned, IgnoredAny};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// How many apps are compared with an unknown name, and how many of them are suggested.
const COMPARED_APPS: &str = "1000";
const SUGGESTED_APPS_MAX: usize = 3;
const SIMILARITY_MIN: f64 = 0.75;

/// The arguments of a tool, by the names of the API's parameters.
#[derive(Debug, Clone, Default)]
pub struct Parameters(BTreeMap<&'static str, Vec<String>>);

/// The API as one caller sees it.
pub struct Api {
    routes: Routes,
    account: Option<Arc<Account>>,
    lacks_quarantined: AtomicBool,
    /// When the request has arrived.
    pub now: EventTime,
}

/// An error response of the API.
pub struct ApiError {
    /// The parameter that it blames, if any.
    pub parameter: Option<String>,
    /// Whether it only says that the app has no events in the range.
    pub is_empty_range: bool,
    /// For the assistant.
    pub text: String,
}

impl From<ApiError> for String {
    fn from(error: ApiError) -> String {
        error.text
    }
}

impl Parameters {
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name)?.first().map(String::as_str)
    }

    pub fn with(mut self, name: &'static str, value: impl ToString) -> Parameters {
        self.0.insert(name, vec![value.to_string()]);
        self
    }

    /// Adds a value of a parameter that may be repeated.
    pub fn push(&mut self, name: &'static str, value: String) {
        self.0.entry(name).or_default().push(value);
    }

    /// Sets a parameter unless the caller has.
    pub fn or(self, name: &'static str, value: &str) -> Parameters {
        if self.0.contains_key(name) { self } else { self.with(name, value) }
    }

    pub fn take(&mut self, name: &str) -> Option<String> {
        self.0.remove(name)?.pop()
    }

    pub fn has_range(&self) -> bool {
        ["from", "to", "date", "hour"].iter().any(|name| self.0.contains_key(name))
    }

    /// Selects the latest time of this length, unless the caller has given any part of a range.
    pub fn or_last(self, length: &str) -> Parameters {
        if self.has_range() { self } else { self.with("last", length) }
    }

    /// Selects the last hour, or with `compare` the last day or week, unless the caller has given any part of a range.
    pub fn or_compared_range(self) -> Parameters {
        let length = compared_length(self.get("compare").unwrap_or_default());
        self.or_last(length)
    }

    /// Replaces the argument `percentiles` with the parameter `q`, which always has the 95th and the 99th.
    pub fn with_quantiles(mut self) -> Result<Parameters, String> {
        let mut all = vec![0.95, 0.99];
        for text in self.take("percentiles").iter().flat_map(|list| list.split(',')).map(str::trim) {
            // Moves the point in the text, because 99.9 / 100 is not the same double as 0.999.
            let percentile = || format!("{}e-2", text.trim_start_matches('p')).parse().ok();
            let q = text.parse().ok().filter(|q| *q < 1.0).or_else(percentile).filter(|q| (0.0..=1.0).contains(q));
            let q: f64 = q.ok_or("percentiles must be numbers up to 100, such as 90,99.9.")?;
            all.extend(Some(q).filter(|q| !all.contains(q)));
        }
        Ok(self.with("q", Vec::from_iter(all.iter().map(f64::to_string)).join(",")))
    }
}

impl Api {
    /// `extensions` are those of a request that has passed the gate.
    pub fn new(queries: Router, extensions: &Extensions, now: EventTime) -> Api {
        Api {
            routes: queries.into(),
            account: extensions.get().cloned(),
            lacks_quarantined: AtomicBool::new(false),
            now,
        }
    }

    /// Returns whether any response so far may lack quarantined events.
    pub fn lacks_quarantined(&self) -> bool {
        self.lacks_quarantined.load(Ordering::Relaxed)
    }

    /// Requests a route, and returns its response.
    pub async fn get<T: Response>(&self, parameters: &Parameters) -> Result<T, ApiError> {
        self.request(T::PATH, parameters).await.map_err(|problem| ApiError {
            is_empty_range: problem.code == "no_events",
            parameter: problem.parameter.map(String::from),
            text: format!("The query has no result: {}.", quoted(&problem.detail)),
        })
    }

    /// Fails if an app has no events at all. Most queries would return an empty list, which sounds like good news.
    pub async fn check_app(&self, app: &str) -> Result<(), String> {
        let given = Parameters::default().with("app_id", app).with("last", "1h");
        match self.request::<IgnoredAny>("summary", &given).await {
            Err(problem) if problem.code == "unknown_app" => {
                let ever = Parameters::default().with("app_id", app).with("from", "1970-01-01");
                let ranking: TopResponse = self.get(&ever).await?;
                if ranking.caveats.coverage.is_none() {
                    return Err(format!("No app has the name {}.{}", quoted(app), self.similar_apps(app).await));
                }
                let mut page = Page::of(self.now, &ranking.context());
                page.line(format!("No request of the app {} has been counted.", quoted(app)));
                Err(page.finish())
            }
            _ => Ok(()),
        }
    }

    /// Returns a sentence with the names that the caller may have meant.
    async fn similar_apps(&self, wanted: &str) -> String {
        let list = self.request::<AppsResponse>("apps", &Parameters::default().with("limit", COMPARED_APPS)).await;
        let similarity = |name: &str| {
            let (name, wanted) = (name.to_lowercase(), wanted.to_lowercase());
            if name.contains(&wanted) { 1.0 } else { strsim::jaro(&name, &wanted) }
        };
        let names = list.iter().flat_map(|list| &list.apps).map(|app| &app.app_id);
        let mut apps = Vec::from_iter(names.map(|name| (similarity(name), name)));
        apps.sort_by(|one, other| other.0.total_cmp(&one.0));
        let similar = apps.iter().take(SUGGESTED_APPS_MAX).filter(|(similarity, _)| *similarity >= SIMILARITY_MIN);
        match Vec::from_iter(similar.map(|(_, app)| quoted(app))).join(", ") {
            names if names.is_empty() => " The tool `rank` finds the names of apps.".to_owned(),
            names => format!(" Similar apps: {names}."),
        }
    }

    async fn request<T: DeserializeOwned>(&self, name: &str, parameters: &Parameters) -> Result<T, Problem> {
        let failed = |why: &str| Problem::new(StatusCode::INTERNAL_SERVER_ERROR, "internal", why);
        let pairs = parameters.0.iter().flat_map(|(name, values)| values.iter().map(move |value| (name, value)));
        let query = form_urlencoded::Serializer::new(String::new()).extend_pairs(pairs).finish();
        let uri = format!("/v1/{name}?{query}");
        let mut request = Request::get(uri).body(Body::empty()).map_err(|_| failed("the arguments are too long"))?;
        if let Some(account) = &self.account {
            request.extensions_mut().insert(account.clone());
        }
        let (head, body) = self.routes.route(request).await.into_parts();
        self.lacks_quarantined.fetch_or(head.headers.contains_key(LACKS_QUARANTINED_HEADER), Ordering::Relaxed);
        // The limits of queries bound the response.
        let bytes = axum::body::to_bytes(body, usize::MAX).await.map_err(|_| failed("the response is incomplete"))?;
        let unreadable = |error| failed(&format!("the response of /v1/{name} is unreadable: {error}"));
        if !head.status.is_success() {
            return Err(serde_json::from_slice(&bytes).unwrap_or_else(unreadable));
        }
        serde_json::from_slice(&bytes).map_err(unreadable)
    }
}
