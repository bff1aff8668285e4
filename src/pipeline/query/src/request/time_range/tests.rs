//! Tests of ranges of time.

use super::*;
use proptest::prelude::*;

/// A Wednesday; in Paris it is Thursday already.
const NOW: &str = "2026-10-28T23:10:00Z";

/// Reads parameters written as in a URL.
fn range(query: &str) -> Result<TimeRange, InvalidParameter> {
    let value =
        |name: &str| query.split('&').find_map(|pair| pair.strip_prefix(name)?.strip_prefix('=')).map(str::to_owned);
    let parameters = RangeParameters {
        from: value("from"),
        to: value("to"),
        last: value("last"),
        tz: value("tz"),
        date: value("date"),
        hour: value("hour"),
    };
    TimeRange::parse(&parameters, Hour::parse_border(NOW).unwrap())
}

fn parse_range(from: Option<&str>, to: Option<&str>) -> Result<Range<Hour>, InvalidParameter> {
    let parameters =
        RangeParameters { from: from.map(str::to_owned), to: to.map(str::to_owned), ..RangeParameters::default() };
    TimeRange::parse(&parameters, EventTime(0)).map(|range| range.hours())
}

fn rejected<T: std::fmt::Debug>(result: Result<T, InvalidParameter>) -> String {
    result.unwrap_err().name.to_owned()
}

/// From the month to the minute.
fn short(period: &Range<Minute>) -> String {
    format!("{} {}", &period.start.to_string()[5..16], &period.end.to_string()[5..16])
}

#[test]
fn a_range_holds_the_hours_that_begin_in_it() {
    let hour = |text| Hour::parse(text).unwrap();
    let day = parse_range(Some("2026-11-22"), Some("2026-11-23")).unwrap();
    assert_eq!(day, hour("2026-11-22T00")..hour("2026-11-23T00"));
    let part = parse_range(Some("2026-11-22T20:30:00+01:00"), Some("2026-11-22T22:00:00.001Z")).unwrap();
    assert_eq!(part, hour("2026-11-22T20")..hour("2026-11-22T23"));
    assert_eq!(parse_range(None, None).unwrap(), Hour(0)..EventTime::end().hour());
    assert_eq!(parse_range(None, Some("9999-12-31T23:59:59Z")).unwrap(), parse_range(None, None).unwrap());
    assert!(parse_range(Some("2026-11-22"), Some("2026-11-22")).unwrap().is_empty());
    assert!(parse_range(Some("2262-01-01"), None).unwrap().is_empty());
}

#[test]
fn a_bad_border_is_rejected() {
    assert_eq!(rejected(parse_range(Some("soon"), None)), "from");
    assert_eq!(rejected(parse_range(None, Some("2026-13-01"))), "to");
    assert_eq!(rejected(parse_range(Some("2026-11-23"), Some("2026-11-22"))), "to");
    assert_eq!(rejected(parse_range(Some("1969-12-31T00:00:00Z"), None)), "from");
}

#[test]
fn times_are_read_as_people_mean_them_and_a_cut_is_told() {
    for (query, window, period, is_cut) in [
        ("from=yesterday&to=today", Resolution::Hour, "10-27T00:00 10-28T00:00", false),
        ("from=yesterday&to=today&tz=Europe/Paris", Resolution::Hour, "10-27T23:00 10-28T23:00", false),
        ("from=today&to=now", Resolution::Hour, "10-28T00:00 10-29T00:00", false),
        ("last=1h", Resolution::Hour, "10-28T22:00 10-29T00:00", true),
        ("last=1h", Resolution::Quarter, "10-28T22:00 10-28T23:15", true),
        ("last=15m", Resolution::Minute, "10-28T22:55 10-28T23:10", false),
        ("last=90s", Resolution::Minute, "10-28T23:08 10-28T23:10", false),
        ("from=2026-10-28T20:32&to=2026-10-28T20:47", Resolution::Minute, "10-28T20:32 10-28T20:47", false),
        ("from=2026-10-28T20:32&to=2026-10-28T20:47", Resolution::FiveMinutes, "10-28T20:35 10-28T20:50", true),
        ("last=70m", Resolution::Hour, "10-28T22:00 10-29T00:00", false),
        ("from=-1w&to=now-1d", Resolution::Hour, "10-21T23:00 10-28T00:00", true),
        ("from=2026-10-28T20:30&to=2026-10-28T21", Resolution::Hour, "10-28T21:00 10-28T21:00", true),
        ("from=2026-10-28T20:30&to=2026-10-28T21", Resolution::Quarter, "10-28T20:30 10-28T21:00", false),
        ("from=2026-10-27&to=2026-10-28&tz=Asia/Kolkata", Resolution::Hour, "10-26T19:00 10-27T19:00", true),
        ("from=2026-10-27&to=2026-10-28&tz=Asia/Kathmandu", Resolution::Quarter, "10-26T18:15 10-27T18:15", false),
        ("from=2026-10-27T00:00:00Z&to=2026-10-28&tz=-05:00", Resolution::Hour, "10-27T00:00 10-28T05:00", false),
    ] {
        let range = range(query).unwrap();
        assert_eq!((short(&range.period(window)).as_str(), range.cut(window).is_some()), (period, is_cut), "{query}");
    }
    for (query, name) in [("tz=Paris", "tz"), ("last=0", "last"), ("last=1y", "last"), ("last=1h&to=now", "last")] {
        assert_eq!(rejected(range(query)), name);
    }
}

#[test]
fn local_days_have_23_24_and_25_hours() {
    let hours = |query, step| {
        let (periods, cut) = range(query).unwrap().steps(step, Resolution::Hour).unwrap();
        (periods.0.iter().map(|period| (period.end.0 - period.start.0) / 60).collect::<Vec<_>>(), cut.is_some())
    };
    assert_eq!(hours("from=2026-03-28&to=2026-03-31&tz=Europe/Paris", Step::Day), (vec![24, 23, 24], false));
    assert_eq!(hours("from=2026-10-24&to=2026-10-27&tz=Europe/Paris", Step::Day), (vec![24, 25, 24], false));
    assert_eq!(hours("from=2026-10-18&to=2026-10-27&tz=Europe/Paris", Step::Week), (vec![24, 169, 24], false));
    assert_eq!(hours("from=2026-01-31&to=2026-03-01", Step::Month), (vec![24, 28 * 24], false));
    assert_eq!(
        hours("from=2026-01-01T00:00:00Z&to=2026-01-02T00:00:00Z&tz=Asia/Kolkata", Step::Day),
        (vec![19, 5], true)
    );
    assert_eq!(rejected(range("last=200d").unwrap().steps(Step::Hour, Resolution::Hour)), "step");
}

#[test]
fn a_range_without_a_whole_window_is_rejected_with_the_nearest_one() {
    for (query, nearest) in [
        ("from=2026-10-20T10:15&to=2026-10-20T10:45", Some("2026-10-20T10:00:00Z to 2026-10-20T11:00:00Z")),
        ("from=2026-10-20T10:00&to=2026-10-20T10:30", Some("2026-10-20T10:00:00Z to 2026-10-20T11:00:00Z")),
        ("date=2026-10-20&hour=16&tz=Asia/Kolkata", Some("2026-10-20T10:00:00Z to 2026-10-20T12:00:00Z")),
        ("from=2026-10-28T23:05&to=now", Some("2026-10-28T23:00:00Z to 2026-10-29T00:00:00Z")),
        ("from=2026-10-20T10:00&to=2026-10-20T10:59", None),
        ("from=2026-10-20T10:15&to=2026-10-20T12:00", None),
        ("from=2026-10-28T23&to=now", None),
        ("from=2026-10-20&to=2026-10-20", None),
        ("last=5m", None),
        ("", None),
    ] {
        let reason = range(query).unwrap().check_fits(Resolution::Hour).err().map(|invalid| invalid.reason);
        assert_eq!(reason.as_deref().map(|reason| reason.rsplit("is from ").next().unwrap()), nearest, "{query}");
    }
}

#[test]
fn the_week_before_has_the_same_local_times() {
    let (before, now) = range("from=today&tz=Europe/Paris").unwrap().with_earlier(Some("week")).unwrap();
    assert_eq!(short(&now.period(Resolution::Hour)), "10-28T23:00 10-29T00:00");
    assert_eq!(short(&before.unwrap().period(Resolution::Hour)), "10-21T22:00 10-21T23:00");
    assert_eq!(rejected(range("").unwrap().with_earlier(Some("week"))), "compare");
}

#[test]
fn a_window_is_on_both_sides_of_a_comparison_only_if_the_ranges_overlap() {
    for (query, compare, window, periods) in [
        ("last=1h", "hour", Resolution::Hour, "10-28T22:00 10-28T23:00, 10-28T23:00 10-29T00:00"),
        ("last=30m", "hour", Resolution::Hour, "10-28T22:00 10-28T23:00, 10-28T23:00 10-29T00:00"),
        ("last=1h", "hour", Resolution::Quarter, "10-28T21:15 10-28T22:15, 10-28T22:15 10-28T23:15"),
        ("last=1h", "day", Resolution::Hour, "10-27T22:00 10-28T00:00, 10-28T22:00 10-29T00:00"),
        ("last=7d", "week", Resolution::Hour, "10-15T00:00 10-22T00:00, 10-22T00:00 10-29T00:00"),
        ("last=3h", "hour", Resolution::Hour, "10-28T19:00 10-28T23:00, 10-28T20:00 10-29T00:00"),
    ] {
        let (before, now) = range(query).unwrap().with_earlier(Some(compare)).unwrap();
        let both = format!("{}, {}", short(&before.unwrap().period(window)), short(&now.period(window)));
        assert_eq!(both, periods, "{query} {compare}");
    }
}

#[test]
fn a_comparison_knows_how_much_of_each_range_has_passed() {
    for (query, compare, window, earlier, ratio) in [
        ("last=1h", "week", Resolution::Hour, "10-21T22:00 10-22T00:00", 70.0 / 120.0),
        ("last=1h", "previous", Resolution::Hour, "10-28T20:00 10-28T22:00", 70.0 / 120.0),
        ("last=15m", "previous", Resolution::Minute, "10-28T22:40 10-28T22:55", 1.0),
        ("from=2026-10-20&to=2026-10-23", "previous", Resolution::Hour, "10-17T00:00 10-20T00:00", 1.0),
        ("from=2026-10-28T23&to=2026-10-30", "day", Resolution::Minute, "10-27T23:00 10-27T23:10", 1.0),
        ("from=2026-10-28T23&to=2026-10-30", "previous", Resolution::Quarter, "10-28T22:45 10-28T23:00", 10.0 / 15.0),
        ("from=2026-11-01&to=2026-11-02", "day", Resolution::Hour, "10-31T00:00 11-01T00:00", 1.0),
    ] {
        let (before, now) = range(query).unwrap().with_earlier(Some(compare)).unwrap();
        let before = before.unwrap();
        assert_eq!(short(&before.period(window)), earlier, "{query} {compare}");
        assert_eq!(now.span_ratio(&before, window), ratio, "{query} {compare}");
    }
}

#[test]
fn a_cut_of_the_earlier_range_alone_is_told() {
    let day = range("from=2026-10-05&to=2026-10-06&tz=Australia/Lord_Howe").unwrap();
    let (before, day) = day.with_earlier(Some("day")).unwrap();
    assert_eq!(day.cut(Resolution::Hour), None);
    assert_eq!(day.cut_with(before.as_ref(), Resolution::Hour).unwrap().answered.from, "2026-10-03T14:00:00Z");
}

proptest! {
    #[test]
    fn any_range_is_rejected_or_divided_without_gaps(
        from in "(1970|2026|2261|9999)-(01|03|10|12)-(01|25|29|31)(T[012][02](:[03]0)?)?|-[0-9]{1,6}[mhdw]|.{0,16}",
        tz in "UTC|Pacific/Apia|Australia/Lord_Howe|America/Sao_Paulo|-23:59",
        step in prop::sample::select(&[Step::Quarter, Step::Hour, Step::Day, Step::Week, Step::Month]),
        window in prop::sample::select(&[Resolution::Hour, Resolution::Quarter]),
    ) {
        let Ok((before, range)) = range(&format!("from={from}&tz={tz}")).and_then(|range| range.with_earlier(Some("day"))) else { return Ok(()) };
        let whole = range.period(window);
        prop_assert!(before.unwrap().period(window).end <= whole.end);
        let Ok((periods, _)) = range.steps(step, window) else { return Ok(()) };
        let end = periods.0.iter().try_fold(whole.start, |start, period| (period.start == start && !period.is_empty()).then_some(period.end));
        prop_assert_eq!(end, Some(whole.end));
    }
}

#[test]
fn a_date_has_the_hours_of_its_time_zone() {
    let hours = |date: &str, hour: Option<&str>, last: Option<&str>| {
        let (date, tz) = (Some(date.into()), Some("Europe/Paris".into()));
        let given =
            RangeParameters { date, tz, hour: hour.map(Into::into), last: last.map(Into::into), from: None, to: None };
        let hours = TimeRange::parse(&given, EventTime(0)).ok()?.hours();
        Some((hours.start.0 % 24, hours.end.0 - hours.start.0))
    };
    assert_eq!(hours("2026-11-22", Some("20"), None), Some((19, 1)));
    assert_eq!(hours("2026-10-25", None, None), Some((22, 25)));
    assert_eq!(hours("2026-10-25", Some("2"), None), Some((0, 2)));
    assert_eq!(hours("2026-03-29", Some("2"), None), Some((1, 0)));
    assert_eq!(hours("2026-11-22", None, Some("1h")), None);
}

#[test]
fn a_month_follows_the_calendar_of_the_time_zone() {
    let month = |text: &str, tz: &str| {
        let parameters = RangeParameters { tz: Some(tz.to_owned()), ..RangeParameters::default() };
        let now = Hour::parse_border("2026-12-31T23:30:00Z").unwrap();
        let range = TimeRange::parse(&parameters, now).unwrap().in_month(text).unwrap();
        let Times { from, to } = Times::from(&range.period(Resolution::Hour));
        format!("{from} {to}")
    };
    assert_eq!(month("2026-10", "Europe/Paris"), "2026-09-30T22:00:00Z 2026-10-31T23:00:00Z");
    assert_eq!(month("this", "UTC"), "2026-12-01T00:00:00Z 2027-01-01T00:00:00Z");
    assert_eq!(month("last", "Europe/Paris"), "2026-11-30T23:00:00Z 2026-12-31T23:00:00Z");
    for text in ["2026-13", "2026-11-22", "1969-12", "november"] {
        assert_eq!(rejected(range("").unwrap().in_month(text)), "month", "{text}");
    }
    assert_eq!(rejected(range("last=1h").unwrap().in_month("this")), "month");
}

#[test]
fn a_comparison_of_hours_keeps_its_length_when_the_clocks_change() {
    let earlier = |ends: &str| {
        let range = range(&format!("{ends}&tz=America/New_York")).unwrap();
        short(&range.with_earlier(Some("week")).unwrap().0.unwrap().period(Resolution::Minute))
    };
    assert_eq!(earlier("from=2026-11-01T05:30:00Z&to=2026-11-01T06:00:00Z"), "10-25T05:30 10-25T06:00");
    assert_eq!(earlier("from=2026-03-08T06:30:00Z&to=2026-03-08T07:30:00Z"), "03-01T06:30 03-01T07:30");
    assert_eq!(earlier("from=2026-03-08&to=2026-03-09"), "03-01T05:00 03-02T05:00");
}
