//! Carries out a query: a scan for each selector, with all computing off the async threads.

use super::ApiRequest;
use futures::TryStreamExt as _;
use hourmark_model::domain::Window;
use hourmark_query::error::{Error, InvalidParameter};
use hourmark_query::promql::{Budget, Columns, Plan, Reading, Shape, Steps, check_regexes, render};
use hourmark_query::scan::Scan;
use std::sync::Arc;

/// `/api/v1/query`.
pub async fn instant(asked: ApiRequest) -> Result<String, Error> {
    let time = asked.form.time("time")?.unwrap_or_else(|| asked.query.conditions().now().0 as i64);
    asked.run(Steps::instant(time), Shape::Instant).await
}

/// `/api/v1/query_range`.
pub async fn range(asked: ApiRequest) -> Result<String, Error> {
    let start = asked.form.time("start")?.ok_or_else(|| missing("start"))?;
    let end = asked.form.time("end")?.ok_or_else(|| missing("end"))?;
    let step = asked.form.duration("step")?.ok_or_else(|| missing("step"))?;
    asked.run(Steps::range(start, end, step)?, Shape::Range).await
}

fn missing(name: &'static str) -> InvalidParameter {
    InvalidParameter::new(name, "is missing")
}

/// A parsed query, with the memory that its regular expressions need.
struct Compiled {
    plan: Plan,
    regex_bytes: usize,
}

impl ApiRequest {
    async fn run(&self, steps: Steps, shape: Shape) -> Result<String, Error> {
        let text = self.form.get("query").ok_or_else(|| missing("query"))?.to_owned();
        let query = self.query.clone();
        let compile = move || {
            let regex_bytes = check_regexes([text.as_str()])?;
            query.reserve(regex_bytes)?;
            Ok::<_, Error>(Compiled { plan: Plan::parse(&text)?, regex_bytes })
        };
        let compiled = Arc::new(self.query.compute(compile).await?);
        shape.check(&compiled.plan)?;
        self.query.in_windows(|window| self.run_in(window, compiled.clone(), steps, shape)).await
    }

    async fn run_in(
        &self,
        window: Window,
        compiled: Arc<Compiled>,
        steps: Steps,
        shape: Shape,
    ) -> Result<String, Error> {
        let columns = Arc::new(Columns::new(&compiled.plan, steps, window)?);
        let mut read = Vec::new();
        let mut budget = Budget::default();
        for place in 0..compiled.plan.reads.len() {
            let (mut reading, scan) = self.begin(&compiled, place, &columns, budget).await?;
            if let Some(scan) = scan {
                reading = self.read(reading, scan, &columns, compiled.regex_bytes).await?;
            }
            let (series, taken) = self.query.compute(move || reading.finish()).await?;
            read.push(series);
            budget = taken;
        }
        let warning = (window != self.query.conditions().window()).then(|| {
            "some hours in this time range have no 15-minute windows, so all samples cover whole hours".to_owned()
        });
        Ok(self.query.compute(move || render(&compiled.plan, &columns, (read, budget), shape, warning)).await?)
    }

    /// Begins the read at `place`. That parses its regular expressions once more, to narrow the scan.
    async fn begin(
        &self,
        compiled: &Arc<Compiled>,
        place: usize,
        columns: &Arc<Columns>,
        budget: Budget,
    ) -> Result<(Reading, Option<Scan>), Error> {
        let compiled = compiled.clone();
        let columns = columns.clone();
        let scope = self.scope.clone();
        let sketch = self.query.settings().sketch.clone();
        let begin = move || Reading::begin(&compiled.plan.reads[place], &columns, scope.as_ref(), &sketch, budget);
        Ok(self.query.compute(begin).await?)
    }

    async fn read(
        &self,
        mut reading: Reading,
        scan: Scan,
        columns: &Arc<Columns>,
        regex_bytes: usize,
    ) -> Result<Reading, Error> {
        let mut pages = self.query.pages(scan, &self.consistency).await?;
        while let Some((page, _)) = pages.try_next().await? {
            let check_alive = self.check_alive();
            let query = self.query.clone();
            let columns = columns.clone();
            let add = move || {
                reading.add_totals(&page.totals);
                for app in &page.apps {
                    check_alive()?;
                    reading.add(app)?;
                    query.reserve(regex_bytes + reading.bytes(&columns))?;
                }
                reading.drop_regex_caches();
                Ok::<_, Error>(reading)
            };
            reading = self.query.compute(add).await?;
        }
        Ok(reading)
    }
}
