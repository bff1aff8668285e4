//! Decides what got worse, and which rows a table must not lose. Both look at all rows, before any list is cut. Pure.

use super::check::ROW_REQUESTS_MIN;
use super::sections::{Item, Section, Tone, WORSE};
use hourmark_console::output::row::Row;
use hourmark_console::output::statistics::{Statistic, decimals};
use hourmark_result_rows::{Measured, Verdict};
use std::collections::BTreeMap;

/// A table has at most this many rows for their traffic, and as many for their problems, so that a browser can load its page.
pub const ROWS_MAX: usize = 200;

/// An app names this many of its routes, so that one app cannot push the others out of sight.
const NAMED_ROUTES_MAX: usize = 3;

/// The page shows this error rate in red, even if it has not risen.
const HIGH_ERROR_RATE: f64 = 0.05;

/// Are added to both sides of a ratio, so that rises from zero have an order: errors of 50% are a factor of 51, and errors of 0.2% one of
/// 1.2. `report/verdicts.js` has the same values.
const SHARE_OFFSET: f64 = 0.01;
const TIME_OFFSET_MS: f64 = 0.001;

const JUDGED: [Statistic; 6] = [
    Statistic::ErrorRate,
    Statistic::Average,
    Statistic::Median,
    Statistic::Quantile(0.95),
    Statistic::Quantile(0.99),
    Statistic::Below,
];

/// The apps and routes that are worse than in the baseline or the period before. By default, nothing was compared.
#[derive(Default)]
pub struct Regressions {
    apps: BTreeMap<String, AppRegressions>,
    row_count: usize,
    undecided_count: usize,
}

/// It has at least one regression.
#[derive(Default)]
struct AppRegressions {
    own: Option<Regression>,
    routes: BTreeMap<String, Regression>,
}

struct Regression {
    /// By how much the worst statistic has grown.
    factor: f64,
    status: &'static str,
    /// Names all statistics that are worse.
    detail: String,
}

impl Regressions {
    /// Judges the rows of apps and routes, which may be in any order. No row may occur twice.
    pub fn find(rows: &[&Row]) -> Regressions {
        let of_apps = rows.iter().filter(|row| row.context.route.is_none());
        let apps = BTreeMap::from_iter(of_apps.map(|row| (&row.context.app_id, *row)));
        let mut found = Regressions { row_count: rows.len(), ..Regressions::default() };
        for row in rows {
            let app = apps.get(&row.context.app_id).copied();
            let Some(regression) = Regression::of_change(row).or_else(|| Regression::of_new_route(row, app?)) else {
                let judgement = row.context.change.as_ref().and_then(|change| change.judgement());
                found.undecided_count += usize::from(judgement.is_none_or(|judgement| judgement.doubt().is_some()));
                continue;
            };
            let is_repeated_by = |app: &Row| {
                row.measured.numbers.count >= app.measured.numbers.count && Regression::of_change(app).is_some()
            };
            let entry = found.apps.entry(row.context.app_id.clone()).or_default();
            match &row.context.route {
                None => entry.own = Some(regression),
                Some(_) if app.is_some_and(is_repeated_by) => {}
                Some(route) => entry.routes.extend([(route.clone(), regression)]),
            }
        }
        found
    }

    /// Lists each app once with its worst routes, the largest change first.
    pub fn section(&self) -> Section {
        let mut apps = Vec::from_iter(&self.apps);
        apps.sort_by(|one, other| other.1.factor().total_cmp(&one.1.factor()));
        let items = apps.into_iter().map(|(name, app)| app.item(name)).collect();
        let mut section = Section::of_first(WORSE, items, "See the tables.");
        section.notes.extend(self.apps.is_empty().then(|| "No app or route is worse beyond chance.".to_owned()));
        if self.undecided_count > 0 {
            section.notes.push(format!(
                "{} of {} apps and routes are undecided: they are new, or chance, few or missing requests, or coarse buckets can hide a \
                 change.",
                self.undecided_count, self.row_count
            ));
        }
        section
    }

    /// Keeps the first [`ROWS_MAX`] apps, and as many others: those that got worse most, and then those that fail most. Returns the rest.
    /// The order stays. `describe` returns the name and the statistics of a row.
    pub fn cut_apps<T>(&self, rows: &mut Vec<T>, describe: impl Fn(&T) -> (&str, &Measured)) -> Vec<T> {
        cut(rows, ROWS_MAX, describe, |app| Some(self.apps.get(app)?.factor()))
    }

    /// Like [`Regressions::cut_apps`] for the routes of an app, of which the first `busiest` always stay.
    pub fn cut_routes<T>(
        &self,
        app: &str,
        rows: &mut Vec<T>,
        busiest: usize,
        describe: impl Fn(&T) -> (&str, &Measured),
    ) {
        cut(rows, busiest, describe, |route| Some(self.apps.get(app)?.routes.get(route)?.factor));
    }
}

impl AppRegressions {
    fn factor(&self) -> f64 {
        self.own.iter().chain(self.routes.values()).map(|regression| regression.factor).fold(1.0, f64::max)
    }

    fn item(&self, name: &str) -> Item {
        let mut routes = Vec::from_iter(&self.routes);
        routes.sort_by(|one, other| other.1.factor.total_cmp(&one.1.factor));
        let of_routes = match routes.len() {
            0 => None,
            1 => Some("1 route got worse:".to_owned()),
            count @ 2..=NAMED_ROUTES_MAX => Some(format!("{count} routes got worse:")),
            count => Some(format!("{count} routes got worse, these {NAMED_ROUTES_MAX} most:")),
        };
        let detail = Vec::from_iter(self.own.iter().map(|own| own.detail.clone()).chain(of_routes)).join("; ");
        let named = routes.into_iter().take(NAMED_ROUTES_MAX);
        let routes = named.map(|(name, route)| Item::new(route.status, Tone::Bad, name.clone(), route.detail.clone()));
        Item { routes: routes.collect(), ..Item::new("Worse", Tone::Bad, name.to_owned(), detail) }
    }
}

impl Regression {
    /// Returns the changes of a row that are worse beyond chance.
    fn of_change(row: &Row) -> Option<Regression> {
        let changes = worse_statistics(row).map(|(statistic, values)| {
            let ([before, now], unit) = texts(statistic, values);
            (growth(statistic, values), format!("{} {before} → {now}{unit}", statistic.title(row)))
        });
        Regression::of("Worse", changes.collect())
    }

    /// A route without earlier requests has no change of its own. It counts in the statistics in which its app is worse beyond chance,
    /// if it is nearer to the app's new value than to the old one.
    fn of_new_route(route: &Row, app: &Row) -> Option<Regression> {
        if route.context.change.is_some() || route.measured.numbers.count < ROW_REQUESTS_MIN {
            return None;
        }
        let changes = worse_statistics(app).filter_map(|(statistic, [before, now])| {
            let own = statistic.of(&route.measured)?;
            let ([earlier, value], unit) = texts(statistic, [before, own]);
            let text = format!("{} {value}{unit} (the app had {earlier}{unit})", statistic.title(route));
            ((own - before) / (now - before) > 0.5).then(|| (growth(statistic, [before, own]), text))
        });
        Regression::of("New", changes.collect())
    }

    fn of(status: &'static str, changes: Vec<(f64, String)>) -> Option<Regression> {
        let (factors, texts): (Vec<f64>, Vec<String>) = changes.into_iter().unzip();
        Some(Regression { factor: factors.into_iter().reduce(f64::max)?, status, detail: texts.join(", ") })
    }
}

fn cut<T>(
    rows: &mut Vec<T>,
    busiest: usize,
    describe: impl Fn(&T) -> (&str, &Measured),
    factor_of: impl Fn(&str) -> Option<f64>,
) -> Vec<T> {
    let concern = |(place, row): (usize, &T)| {
        let (name, measured) = describe(row);
        // A factor is above 1, and an error rate is not.
        let error_rate = measured.numbers.error_rate.filter(|rate| *rate >= HIGH_ERROR_RATE);
        Some((factor_of(name).or(error_rate)?, place))
    };
    let mut concerns = Vec::from_iter(rows.iter().enumerate().skip(busiest).filter_map(concern));
    concerns.sort_by(|one, other| other.0.total_cmp(&one.0));
    let mut is_kept = Vec::from_iter((0..rows.len()).map(|place| place < busiest));
    concerns.into_iter().take(ROWS_MAX).for_each(|(_, place)| is_kept[place] = true);
    let mut is_kept = is_kept.into_iter();
    rows.extract_if(.., |_| is_kept.next() == Some(false)).collect()
}

/// Returns the statistics of a row that are worse beyond chance, each with its earlier and its present value.
fn worse_statistics(row: &Row) -> impl Iterator<Item = (Statistic, [f64; 2])> {
    let worse = JUDGED.into_iter().filter(|statistic| statistic.verdict(row) == Some(Verdict::Worse));
    worse.filter_map(|statistic| Some((statistic, [statistic.of(row.before()?)?, statistic.of(&row.measured)?])))
}

/// Returns the factor by which a time, or the share of the failed or the slow requests, has grown.
fn growth(statistic: Statistic, values: [f64; 2]) -> f64 {
    let [before, now] = values.map(|value| match statistic {
        Statistic::ErrorRate => value + SHARE_OFFSET,
        Statistic::Below => 1.0 - value + SHARE_OFFSET,
        _ => value + TIME_OFFSET_MS,
    });
    now / before
}

fn texts(statistic: Statistic, values: [f64; 2]) -> ([String; 2], &'static str) {
    let unit = if statistic.is_time() { " ms" } else { "" };
    (values.map(|value| statistic.text(value, decimals(values.into_iter()))), unit)
}
