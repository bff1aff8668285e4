//! Parses and validates the parameters of queries. Each error names the parameter.

pub mod calendar;
pub mod grid;
pub mod measures;
mod printed;
pub mod time_range;

use crate::error::InvalidParameter;
use crate::scan::{EventFilter, Scan, not_stored};
use data_encoding::HEXLOWER_PERMISSIVE;
use hourmark_model::domain::{
    AppId, EventTime, Hour, Label, LabelName, OutcomeKind, Quantile, Route, RouteKind, RouteTemplates,
};
use hourmark_model::format::Token;
use hourmark_scan::{LabelFilter, RouteFilter};
use std::collections::BTreeSet;

/// The maximum number of quantiles in one query.
pub(crate) const QUANTILES_MAX: usize = 32;

/// The quantiles if the query names none.
pub(crate) const QUANTILES_DEFAULT: [f64; 4] = [0.5, 0.9, 0.95, 0.99];

/// Hours that one page may have.
pub const HOURS_MAX: usize = 10_000;
/// Hours of a page if the query has no `limit`.
pub const HOURS_DEFAULT: usize = 1_000;

/// Apps that one page may have.
pub const APPS_MAX: usize = 1_000;
/// Apps of a page if the query has no `limit`.
pub const APPS_DEFAULT: usize = 1_000;

// The descriptions of `q` and `limit` in `/openapi.json` name these numbers.
const _: () = assert!(QUANTILES_MAX == 32);
const _: () = assert!(HOURS_MAX == 10_000);

/// The parameters that select some of an app's events.
#[derive(Debug, Default, Clone)]
pub struct FilterParameters {
    /// A route.
    pub route: Option<String>,
    /// `ok` or `error`.
    pub outcome: Option<String>,
    /// Each as `NAME:VALUE`.
    pub labels: Vec<String>,
}

/// What the rows of a ranking or an export stand for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum GroupBy {
    /// Whole apps.
    App,
    /// The routes of each app.
    Route,
    /// The values that this label has in each app.
    Label(LabelName),
}

/// The read consistency. A `linearizable` result includes all events that were acknowledged before the query. A `local`
/// result includes the events that the queried node has stored.
#[derive(utoipa::ToSchema)]
#[schema(as = Consistency, rename_all = "snake_case")]
#[allow(dead_code, reason = "only its schema is used")]
pub enum ConsistencyName {
    /// The result includes every event that was acknowledged before the query.
    Linearizable,
    /// The result is read from the node's own replica.
    Local,
}

/// Which events a result must include.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Consistency {
    /// Every event acknowledged before the query.
    Linearizable,
    /// Those that this node's replica has, but at least the writes that the token names.
    Local(Token),
}

impl Consistency {
    /// Reads `consistency` and `after`. A linearizable result includes every acknowledged write anyway, so its token is only
    /// checked.
    pub fn parse(consistency: Option<&str>, after: Option<&str>) -> Result<Consistency, InvalidParameter> {
        let token: Token = match after {
            Some(text) => text.parse().map_err(|error| InvalidParameter::new("after", error))?,
            None => Token::default(),
        };
        match consistency {
            None | Some("linearizable") => Ok(Consistency::Linearizable),
            Some("local") => Ok(Consistency::Local(token)),
            Some(other) => {
                Err(InvalidParameter::new("consistency", format!("must be linearizable or local, not {other:?}")))
            }
        }
    }
}

impl FilterParameters {
    /// Reads `route`, `label` and `outcome`. Rejects a combination that is not stored.
    pub fn parse(&self) -> Result<EventFilter, InvalidParameter> {
        let route = self.route.as_deref().map(parse_route).transpose()?;
        let labels = parse_labels(self.labels.iter().map(String::as_str))?;
        if route.is_some() && !labels.iter().all(|label| label.name.is_version()) {
            return Err(not_stored("label"));
        }
        Ok(EventFilter { route, labels, outcome: parse_outcome(self.outcome.as_deref())? })
    }
}

impl GroupBy {
    /// Reads `group_by`. Rejects a combination with `filter` that is not stored.
    pub fn parse(text: Option<&str>, filter: &EventFilter) -> Result<GroupBy, InvalidParameter> {
        let mut selected = filter.labels.iter().map(|label| &label.name);
        match text {
            None => Ok(GroupBy::App),
            Some("route") if filter.route.is_some() => {
                Err(InvalidParameter::new("group_by", "cannot be combined with `route`"))
            }
            Some("route") if selected.all(LabelName::is_version) => Ok(GroupBy::Route),
            Some("route") => Err(not_stored("group_by")),
            Some(text) if text.contains(',') => Err(several_groups()),
            Some(text) => {
                let name: LabelName = text.parse().map_err(|error| InvalidParameter::new("group_by", error))?;
                if selected.any(|selected| *selected == name) {
                    return Err(InvalidParameter::new(
                        "group_by",
                        "names the same label as `label`, which selects one value",
                    ));
                }
                if filter.route.is_some() && !name.is_version() {
                    return Err(not_stored("group_by"));
                }
                Ok(GroupBy::Label(name))
            }
        }
    }

    /// Returns the label, if the groups are its values.
    pub fn label(&self) -> Option<&LabelName> {
        if let GroupBy::Label(name) = self { Some(name) } else { None }
    }

    /// Returns the same scan with these groups.
    pub fn apply(&self, scan: Scan) -> Scan {
        match self {
            GroupBy::App => scan,
            GroupBy::Route => Scan { routes: RouteFilter::Each, ..scan },
            GroupBy::Label(name) => Scan { labels: LabelFilter::Each(name.clone()), ..scan },
        }
    }
}

/// Returns the error for several names in `group_by`.
pub fn several_groups() -> InvalidParameter {
    InvalidParameter::new(
        "group_by",
        "must be one name: group by one label, and select values of the others with `label`",
    )
}

/// Reads each `label`. Returns them ascending by name, and a repeated one once.
pub fn parse_labels<'a>(texts: impl Iterator<Item = &'a str>) -> Result<Vec<Label>, InvalidParameter> {
    let labels = Vec::from_iter(texts.map(parse_label).collect::<Result<BTreeSet<_>, _>>()?);
    let Some([label, _]) = labels.array_windows().find(|[one, next]| one.name == next.name) else { return Ok(labels) };
    let why = format!("an event has only one value of {:?}: to see several, group by that label", label.name.as_str());
    Err(InvalidParameter::new("label", why))
}

/// A value may have commas and colons, so only a standard name after a comma shows that the text is a list of labels.
fn parse_label(text: &str) -> Result<Label, InvalidParameter> {
    let mut further = text.split(',').skip(1).filter_map(|part| part.split_once(':'));
    if further.any(|(name, _)| LabelName::STANDARD.contains(&name)) {
        return Err(InvalidParameter::new("label", "must be one label: repeat `label` to require several"));
    }
    text.parse::<Label>().map_err(|error| InvalidParameter::new("label", error))
}

/// Reads the parameter `route`.
pub fn parse_route(text: &str) -> Result<Route, InvalidParameter> {
    let mut name = String::new();
    RouteTemplates::default().write_name(RouteKind::Template, "", text, &mut name);
    Route::new(&name).ok_or_else(|| InvalidParameter::new("route", "is blank: use a name such as `GET /cart/{id}`"))
}

/// Reads `outcome`.
pub fn parse_outcome(text: Option<&str>) -> Result<Option<OutcomeKind>, InvalidParameter> {
    match text {
        None => Ok(None),
        Some("ok") => Ok(Some(OutcomeKind::Ok)),
        Some("error") => Ok(Some(OutcomeKind::Error)),
        Some(other) => Err(InvalidParameter::new("outcome", format!("must be ok or error, not {other:?}"))),
    }
}

/// Reads an app id, which is percent-decoded already.
pub fn parse_app(text: &str) -> Result<AppId, InvalidParameter> {
    AppId::new(text).map_err(|error| InvalidParameter::new("app_id", error))
}

/// Reads `prefix`. Without it the prefix is empty, which all app ids begin with.
pub fn parse_prefix(text: Option<String>) -> Result<String, InvalidParameter> {
    let prefix = text.unwrap_or_default();
    match AppId::check(&prefix) {
        Err(error) if !prefix.is_empty() => Err(InvalidParameter::new("prefix", error)),
        _ => Ok(prefix),
    }
}

/// Reads `contains`. Without it the part is empty, which all app ids have.
pub fn parse_part(text: Option<String>) -> Result<String, InvalidParameter> {
    let part = text.unwrap_or_default();
    match AppId::check(&part) {
        Err(error) if !part.is_empty() => Err(InvalidParameter::new("contains", error)),
        _ => Ok(part),
    }
}

/// Parses an hour: `2026-11-22T20`, or in the format of responses, `2026-11-22T20:00:00Z`.
pub fn parse_hour(text: &str) -> Result<Hour, InvalidParameter> {
    let border = Hour::parse_border(text).filter(|time| time.hour().start() == *time && text.contains(['T', 't']));
    let hour = border.filter(|time| *time < EventTime::end()).map(EventTime::hour);
    hour.ok_or_else(|| InvalidParameter::new("hour", format!("{text:?} is not an hour such as 2026-11-22T20 (UTC)")))
}

/// Reads `q`.
pub fn parse_quantiles(text: Option<&str>) -> Result<Vec<Quantile>, InvalidParameter> {
    let Some(text) = text else {
        return Ok(QUANTILES_DEFAULT.into_iter().filter_map(Quantile::new).collect());
    };
    let quantile = |part: &str| {
        let number = part.parse::<f64>().ok().and_then(Quantile::new);
        number.ok_or_else(|| InvalidParameter::new("q", format!("{part:?} is not a number from 0 to 1")))
    };
    if text.split(',').count() > QUANTILES_MAX {
        return Err(InvalidParameter::new("q", format!("must have at most {QUANTILES_MAX} quantiles")));
    }
    text.split(',').map(quantile).collect()
}

/// The cursor of a page that begins with `hour`.
pub(crate) fn hour_cursor(hour: Hour) -> String {
    hour.to_string()[..13].to_owned()
}

/// Reads a cursor that a page of hours returned as `next`.
pub fn parse_hour_cursor(text: &str) -> Result<Hour, InvalidParameter> {
    Hour::parse(text)
        .ok_or_else(|| InvalidParameter::new("cursor", "must be the value of `next` from the previous page"))
}

/// The cursor of a page that begins after `app`: its bytes in hexadecimal, which need no escapes in a URL.
pub fn app_cursor(app: &AppId) -> String {
    HEXLOWER_PERMISSIVE.encode(app.as_str().as_bytes())
}

/// Reads a cursor that [`app_cursor`] made.
pub fn parse_app_cursor(text: &str) -> Result<String, InvalidParameter> {
    let invalid = || InvalidParameter::new("cursor", "must be the value of `next` from the previous page");
    let bytes = HEXLOWER_PERMISSIVE.decode(text.as_bytes()).map_err(|_| invalid())?;
    let app = String::from_utf8(bytes).map_err(|_| invalid())?;
    AppId::check(&app).map_err(|_| invalid())?;
    Ok(app)
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    /// The parameter that an error names.
    fn rejected<T: std::fmt::Debug>(result: Result<T, InvalidParameter>) -> String {
        result.unwrap_err().name.to_owned()
    }

    #[test]
    fn hours_have_two_forms() {
        let hour = Hour::parse("2026-11-22T20").unwrap();
        assert_eq!(parse_hour("2026-11-22T20").unwrap(), hour);
        assert_eq!(parse_hour("2026-11-22T20:00:00Z").unwrap(), hour);
        for text in
            ["2026-11-22T24", "2026-11-22T20:30:00Z", "2026-11-22", "2026-11-22T2", "now", "", "2300-01-01T00:00:00Z"]
        {
            assert_eq!(rejected(parse_hour(text)), "hour", "{text}");
        }
    }

    #[test]
    fn quantiles_are_bounded_in_value_and_number() {
        let values = |text| parse_quantiles(text).unwrap().into_iter().map(Quantile::value).collect::<Vec<_>>();
        assert_eq!(values(None), QUANTILES_DEFAULT);
        assert_eq!(values(Some("0,1,0.5,0.5")), [0.0, 1.0, 0.5, 0.5]);
        for text in ["", "1.5", "-0.1", "NaN", "inf", "0.5,", "half", "0.5;0.9"] {
            assert_eq!(rejected(parse_quantiles(Some(text))), "q", "{text}");
        }
        assert_eq!(values(Some(&["0.5"; QUANTILES_MAX].join(","))).len(), QUANTILES_MAX);
        assert_eq!(rejected(parse_quantiles(Some(&["0.5"; QUANTILES_MAX + 1].join(",")))), "q");
    }

    #[test]
    fn consistency_and_token_are_checked() {
        assert_eq!(Consistency::parse(None, Some("0.3")).unwrap(), Consistency::Linearizable);
        assert_eq!(Consistency::parse(Some("local"), Some("0.3")).unwrap(), Consistency::Local("0.3".parse().unwrap()));
        assert_eq!(rejected(Consistency::parse(Some("eventual"), None)), "consistency");
        assert_eq!(rejected(Consistency::parse(None, Some("zzz"))), "after");
    }

    #[test]
    fn a_cursor_is_only_what_a_page_gave() {
        let hour = Hour::parse("2026-11-22T20").unwrap();
        assert_eq!(parse_hour_cursor(&hour_cursor(hour)).unwrap(), hour);
        for text in ["", "zz", "+1", "0", "ff", "00", "0a"] {
            assert_eq!(rejected(parse_app_cursor(text)), "cursor", "{text}");
        }
        assert_eq!(rejected(parse_hour_cursor("next")), "cursor");
    }

    proptest! {
        #[test]
        fn app_cursors_round_trip(name in "[^\\x00-\\x1f\\x7f]{1,40}") {
            let app = AppId::new(&name).unwrap();
            prop_assert_eq!(parse_app_cursor(&app_cursor(&app)).unwrap(), name);
        }

        #[test]
        fn any_text_is_read_or_rejected(text: String) {
            let _ = (parse_hour(&text), parse_quantiles(Some(&text)), parse_route(&text), parse_label(&text));
            let _ = (parse_hour_cursor(&text), parse_app_cursor(&text), Consistency::parse(Some(&text), Some(&text)));
        }
    }
}
