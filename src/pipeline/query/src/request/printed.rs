//! Reads times in the forms in which tables and CSV files show them, so that users can paste them into a query.

use hourmark_model::zone::Zone;
use jiff::Timestamp;
use jiff::civil::{Date, DateTime, Time};

/// Reads `2026-11`, or a date with an optional weekday, time and zone, such as `Sun 2026-11-22` or `2026-10-25 02:00:00 CET`. A time
/// without a zone is in `zone`.
pub fn parse(text: &str, zone: &Zone) -> Option<Timestamp> {
    // A table gives the length of an unusual day or month in parentheses.
    let text = text.split_once(" (").filter(|(_, rest)| rest.ends_with(')')).map_or(text, |(time, _)| time);
    let (weekday, text) = match text.split_once(' ') {
        Some((weekday, rest)) if weekday.starts_with(char::is_alphabetic) => (Some(weekday), rest),
        _ => (None, text),
    };
    let (date, rest) = text.split_once([' ', 'T']).unwrap_or((text, "00:00"));
    let (time, name) = rest.split_once(' ').map_or((rest, None), |(time, name)| (time, Some(name)));

    let date = if date.len() == "2026-11".len() { format!("{date}-01") } else { date.to_owned() };
    let date = Date::strptime("%F", &date).ok().filter(|day| day.year() >= 1970 && day.to_string() == date)?;
    if weekday.is_some_and(|weekday| date.strftime("%a").to_string() != weekday) {
        return None;
    }
    let time = ["%H:%M", "%H:%M:%S%.f"].into_iter().find_map(|format| Time::strptime(format, time).ok())?;
    let shown = date.to_datetime(time);
    match name {
        None => zone.rules.to_timestamp(shown).ok(),
        Some(name) => {
            abbreviated(shown, name, zone).or_else(|| name.parse::<Zone>().ok()?.rules.to_timestamp(shown).ok())
        }
    }
}

/// Returns when the clocks of `zone` show a time under this short name. The name tells apart the two times in a night that repeats an hour.
fn abbreviated(shown: DateTime, name: &str, zone: &Zone) -> Option<Timestamp> {
    let time = || zone.rules.to_ambiguous_zoned_datetime(shown);
    let mut both = [time().earlier(), time().later()].into_iter().flatten();
    both.find(|time| time.strftime("%Z").to_string() == name).map(|time| time.timestamp())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn in_paris(text: &str) -> Option<String> {
        parse(text, &"Europe/Paris".parse().unwrap()).map(|time| time.to_string())
    }

    #[test]
    fn every_printed_form_is_read() {
        for (text, utc) in [
            ("2026-11-22 20:00", "2026-11-22T19:00:00Z"),
            ("2026-11-22 20:00:30", "2026-11-22T19:00:30Z"),
            ("2026-11-22T20:00:30.5", "2026-11-22T19:00:30.5Z"),
            ("2026-11-22 20:00 UTC", "2026-11-22T20:00:00Z"),
            ("2026-11-22 20:00 Asia/Kolkata", "2026-11-22T14:30:00Z"),
            ("2026-11-22 20:00 -05:00", "2026-11-23T01:00:00Z"),
            ("2026-10-25 02:00 CEST", "2026-10-25T00:00:00Z"),
            ("2026-10-25 02:00 CET", "2026-10-25T01:00:00Z"),
            ("Sun 2026-10-25 (25 h)", "2026-10-24T22:00:00Z"),
            ("2026-11", "2026-10-31T23:00:00Z"),
        ] {
            assert_eq!(in_paris(text).as_deref(), Some(utc), "{text}");
        }
    }

    #[test]
    fn a_time_that_contradicts_itself_or_is_incomplete_is_rejected() {
        for text in ["Mon 2026-11-22", "2026-11-22 25:00", "2026-11-22 20:00 Mars", "26-11-22", "1969-12", "2026", ""] {
            assert_eq!(in_paris(text), None, "{text}");
        }
    }
}
