//! The tools, with their descriptions and arguments. The assistant reads all of this in every conversation, so it is short.

use super::api::{Api, Parameters};
use super::page::{Outcome, quoted};
use super::{deploys, lists, problems, statistics};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use serde_json::{Map, Value, json};

/// No name or time is longer.
const ARGUMENT_BYTES_MAX: usize = 1024;

pub struct Tool {
    name: &'static str,
    description: &'static str,
    needs_app: bool,
    /// Besides `app`, `from`, `to` and `tz`.
    arguments: &'static [Argument],
    run: for<'a> fn(&'a Api, Parameters) -> BoxFuture<'a, Outcome>,
}

/// A name, a type in JSON Schema, and a description.
type Argument = (&'static str, &'static str, &'static str);

const FROM: Argument = ("from", "string", "Such as -3h, 18:20, yesterday or 2026-11-22T20:15");
const ROUTE: Argument = ("route", "string", "Such as GET /orders/{id}");
const LABEL: Argument = ("label", "array", "Each as NAME:VALUE, such as region:eu");
const COMPARE: Argument =
    ("compare", "string", "hour, day, week or previous. Without a range: the last hour, day or week");
const DATE: Argument = ("date", "string", "YYYY-MM-DD, today, yesterday, last-week or last-month");
const HOUR: Argument = ("hour", "integer", "One hour of the date");
const HOURS: Argument = ("hours", "string", "Hours of each day, such as 9-17");
const DAYS: Argument = ("days", "string", "Such as mon-fri");
const PERCENTILES: Argument = ("percentiles", "string", "Besides p95 and p99, such as 90,99.9");
const BELOW: Argument = ("below", "number", "Adds the share of requests faster than these ms");

static TOOLS: [Tool; 7] = [
    Tool {
        name: "problems",
        description: "What is broken now and why: failing, slow and silent apps, with the origin of each fault and \
                      example errors. With from, lists the incidents of that range instead.",
        needs_app: false,
        arguments: &[("at", "string", "Check this past time instead of now")],
        run: |api, given| problems::problems(api, given).boxed(),
    },
    Tool {
        name: "statistics",
        description: "Requests, errors and response times of one app, in total or by step. Default: the last hour.",
        needs_app: true,
        arguments: &[
            ROUTE,
            LABEL,
            ("step", "string", "1m, 5m, 15m, hour, day, week or month"),
            COMPARE,
            DATE,
            HOUR,
            HOURS,
            DAYS,
            PERCENTILES,
            BELOW,
        ],
        run: |api, given| statistics::statistics(api, given).boxed(),
    },
    Tool {
        name: "rank",
        description: "Ranks apps, routes or label values, the worst first, and gives their total. Also finds the names of \
                      apps. Default: the last hour.",
        needs_app: false,
        arguments: &[
            ("contains", "string", "Part of the apps' names"),
            ("group_by", "string", "route, or a label such as instance, version or region"),
            LABEL,
            (
                "by",
                "string",
                "count, error_rate, error_count, average, median, p95 (default), any other percentile, max, sum or below. With compare, append \
                 _change to rank by growth",
            ),
            ("limit", "integer", "Default 10"),
            COMPARE,
            DATE,
            HOUR,
            HOURS,
            DAYS,
            PERCENTILES,
            BELOW,
        ],
        run: |api, given| statistics::rank(api, given).boxed(),
    },
    Tool {
        name: "deploys",
        description: "Lists an app's deploys, and says whether the latest made it slower or failing, from the hour before \
                      and after it. Default: the last 7 days.",
        needs_app: true,
        arguments: &[("version", "string", "Judge this deploy instead")],
        run: |api, given| deploys::deploys(api, given).boxed(),
    },
    Tool {
        name: "calls",
        description: "Where an app or route spends its time: its calls to services and databases. Default: the last hour.",
        needs_app: true,
        arguments: &[ROUTE, ("callers", "boolean", "List who calls the app instead"), PERCENTILES],
        run: |api, given| lists::calls(api, given).boxed(),
    },
    Tool {
        name: "examples",
        description: "Example requests of an app with trace IDs: one for each kind of error, or the slowest. Default: the \
                      last hour.",
        needs_app: true,
        arguments: &[ROUTE, ("kind", "string", "failed (default) or slowest")],
        run: |api, given| lists::examples(api, given).boxed(),
    },
    Tool {
        name: "objectives",
        description: "Service level objectives, and how much error budget is left. Default: the last 30 days.",
        needs_app: false,
        arguments: &[],
        run: |api, given| lists::objectives(api, given).boxed(),
    },
];

/// Returns the elements of the response to `tools/list`.
pub fn list() -> Vec<Value> {
    TOOLS.iter().map(Tool::describe).collect()
}

pub fn named(name: &str) -> Option<&'static Tool> {
    TOOLS.iter().find(|tool| tool.name == name)
}

impl Tool {
    pub async fn call(&self, api: &Api, arguments: &Value) -> Outcome {
        let parameters = self.parameters(arguments)?;
        let Some(app) = parameters.get("app_id") else { return (self.run)(api, parameters).await };
        let (known, outcome) = futures::join!(api.check_app(app), (self.run)(api, parameters.clone()));
        known.and(outcome)
    }

    fn all_arguments(&self) -> impl Iterator<Item = Argument> {
        [("app", "string", ""), FROM, ("to", "string", ""), ("tz", "string", "")]
            .into_iter()
            .chain(self.arguments.iter().copied())
    }

    fn describe(&self) -> Value {
        let property = |(name, kind, description): Argument| {
            let mut schema = if description.is_empty() {
                json!({"type": kind})
            } else {
                json!({"type": kind, "description": description})
            };
            if kind == "array" {
                schema["items"] = json!({"type": "string"});
            }
            (name.to_owned(), schema)
        };
        let mut schema = json!({"type": "object", "properties": Map::from_iter(self.all_arguments().map(property))});
        if self.needs_app {
            schema["required"] = json!(["app"]);
        }
        json!({"name": self.name, "description": self.description, "inputSchema": schema, "annotations": {"readOnlyHint": true}})
    }

    /// The API checks the values. A null or an empty text stands for an argument that is left out, as some assistants write it.
    fn parameters(&self, arguments: &Value) -> Result<Parameters, String> {
        if !(arguments.is_object() || arguments.is_null()) {
            return Err("The arguments must be an object.".to_owned());
        }
        let mut parameters = Parameters::default();
        for (given, value) in arguments.as_object().into_iter().flatten() {
            let Some((name, kind, _)) = self.all_arguments().find(|(name, ..)| name == given) else {
                let names = Vec::from_iter(self.all_arguments().map(|(name, ..)| name)).join(", ");
                return Err(format!("{} has no argument {}. Its arguments are {names}.", self.name, quoted(given)));
            };
            // One value can stand for a list of one.
            let values =
                value.as_array().filter(|_| kind == "array").map_or(std::slice::from_ref(value), Vec::as_slice);
            for value in values {
                let text = match value {
                    Value::Null => continue,
                    Value::String(text) if text.is_empty() => continue,
                    Value::String(text) if text.len() <= ARGUMENT_BYTES_MAX => text.clone(),
                    // JSON Schema takes 9.0 for an integer.
                    Value::Bool(_) | Value::Number(_) => value.to_string().trim_end_matches(".0").to_owned(),
                    _ => return Err(format!("{name} must be one value of up to {ARGUMENT_BYTES_MAX} bytes.")),
                };
                parameters.push(if name == "app" { "app_id" } else { name }, text);
            }
        }
        if self.needs_app && parameters.get("app_id").is_none() {
            return Err(format!("{} needs the argument app. The tool `rank` finds the names of apps.", self.name));
        }
        Ok(parameters)
    }
}
