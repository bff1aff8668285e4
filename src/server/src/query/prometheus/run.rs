//! Carries out a query: a scan for each selector, with all computing off the async threads.

use super::{ApiRequest, too_long};
use futures::TryStreamExt as _;
use hourmark_model::domain::Window;
use hourmark_query::error::{Error, InvalidParameter};
use hourmark_query::promql::{Budget, Columns, Plan, Reading, Shape, Steps, render};
use hourmark_query::scan::Scan;
use std::sync::Arc;
use tokio::time::Instant;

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

impl ApiRequest {
    async fn run(&self, steps: Steps, shape: Shape) -> Result<String, Error> {
        let text = self.form.get("query").ok_or_else(|| missing("query"))?.to_owned();
        let plan = Arc::new(self.query.tasks().in_turn(move || Plan::parse(&text)).await?);
        shape.check(&plan)?;
        self.query.in_windows(|window| self.run_in(window, plan.clone(), steps, shape)).await
    }

    async fn run_in(&self, window: Window, plan: Arc<Plan>, steps: Steps, shape: Shape) -> Result<String, Error> {
        let (columns, sketch) = (Columns::new(&plan, steps, window)?, &self.query.settings().sketch);
        let (mut read, mut budget) = (Vec::new(), Budget::default());
        for one in &plan.reads {
            let (mut reading, scan) = Reading::begin(one, &columns, self.scope.as_ref(), sketch, budget)?;
            if let Some(scan) = scan {
                reading = self.read(reading, scan).await?;
            }
            let (series, taken) = self.query.tasks().in_turn(move || reading.finish()).await?;
            read.push(series);
            budget = taken;
        }
        let warning = (window != self.query.conditions().window()).then(|| {
            "some hours in this time range have no 15-minute windows, so all samples cover whole hours".to_owned()
        });
        Ok(self.query.tasks().in_turn(move || render(&plan, &columns, (read, budget), shape, warning)).await?)
    }

    async fn read(&self, mut reading: Reading, scan: Scan) -> Result<Reading, Error> {
        let (mut pages, deadline) = (self.query.pages(scan, &self.consistency).await?, self.deadline);
        while let Some((page, _)) = pages.try_next().await? {
            let add = move || {
                reading.add_totals(&page.totals);
                for app in &page.apps {
                    // Nothing else stops a slow regular expression once the request is given up.
                    if Instant::now() > deadline {
                        return Err(too_long());
                    }
                    reading.add(app)?;
                }
                Ok(reading)
            };
            reading = self.query.tasks().in_turn(add).await?;
        }
        Ok(reading)
    }
}
