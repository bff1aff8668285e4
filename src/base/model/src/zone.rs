//! Time zones as people name them.

use jiff::tz::{Offset, TimeZone, TimeZoneDatabase};
use std::fmt;
use std::str::FromStr;

/// A time zone: `UTC`, an offset, or a name of the time zone database.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Zone {
    name: String,
    /// Its offsets.
    pub rules: TimeZone,
}

impl Zone {
    /// UTC.
    pub fn utc() -> Zone {
        Zone { name: "UTC".to_owned(), rules: TimeZone::UTC }
    }

    /// Returns whether it can be read on any machine, unlike a name that only this machine's database has.
    pub fn is_portable(&self) -> bool {
        offset_seconds(&self.name).is_some() || TimeZoneDatabase::bundled().get(&self.name).is_ok()
    }
}

impl FromStr for Zone {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Zone, Self::Err> {
        // A bare `+` in a query string arrives as a space.
        let name = text.replace(' ', "+");
        let rules = match offset_seconds(&name) {
            Some(seconds) => Offset::from_seconds(seconds).ok().map(TimeZone::fixed),
            None => look_up(&name, jiff::tz::db()),
        };
        let expected = "expected UTC, an offset such as +01:00, or a time zone such as Europe/Berlin";
        rules.map(|rules| Zone { name, rules }).ok_or(expected)
    }
}

impl fmt::Display for Zone {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

/// Prefers the machine's rules, which may be newer than the bundled ones. But Debian and Ubuntu leave out old names such as
/// `Asia/Calcutta`, which browsers still report.
fn look_up(name: &str, system: &TimeZoneDatabase) -> Option<TimeZone> {
    system.get(name).or_else(|_| TimeZoneDatabase::bundled().get(name)).ok()
}

/// Seconds east of UTC of `Z`, `UTC`, `GMT`, `+01`, `+0100`, `+01:00` or `UTC+1`.
pub fn offset_seconds(zone: &str) -> Option<i32> {
    let is_named =
        zone.get(..3).is_some_and(|name| name.eq_ignore_ascii_case("utc") || name.eq_ignore_ascii_case("gmt"));
    let (sign, digits) = match zone.as_bytes()[if is_named { 3 } else { 0 }..] {
        [] if is_named => return Some(0),
        [b'Z' | b'z'] if !is_named => return Some(0),
        [sign @ (b'+' | b'-'), h] if is_named => (sign, [b'0', h, b'0', b'0']),
        [sign @ (b'+' | b'-'), h, b':', m0, m1] if is_named => (sign, [b'0', h, m0, m1]),
        [sign @ (b'+' | b'-'), h0, h1] => (sign, [h0, h1, b'0', b'0']),
        [sign @ (b'+' | b'-'), h0, h1, m0, m1] | [sign @ (b'+' | b'-'), h0, h1, b':', m0, m1] => {
            (sign, [h0, h1, m0, m1])
        }
        _ => return None,
    };
    let [h0, h1, m0, m1] = digits.map(|digit| i32::from(digit) - i32::from(b'0'));
    let (hours, minutes) = (h0 * 10 + h1, m0 * 10 + m1);
    let is_offset = digits.iter().all(u8::is_ascii_digit) && hours < 24 && minutes < 60;
    is_offset.then_some((hours * 3600 + minutes * 60) * if sign == b'-' { -1 } else { 1 })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_the_machine_lacks_is_found_in_the_bundled_zones() {
        let without_zones = TimeZoneDatabase::none();
        for (name, hours) in [("Asia/Calcutta", 5.5), ("Europe/Kiev", 3.0), ("Asia/Saigon", 8.0), ("US/Eastern", -5.0)]
        {
            let offset = look_up(name, &without_zones).unwrap().to_offset(jiff::Timestamp::UNIX_EPOCH);
            assert_eq!(f64::from(offset.seconds()) / 3600.0, hours, "{name}");
        }
        assert!(look_up("Asia/Nowhere", &without_zones).is_none());
    }
}
