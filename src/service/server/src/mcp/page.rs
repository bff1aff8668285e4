//! The text of a result. It has a limit, says what was cut, and keeps stored text within quotes. Pure.

use hourmark_model::domain::{EventTime, Hour};
use serde_json::Value;
use std::fmt::Write as _;

/// About 2,000 tokens.
pub const RESULT_BYTES_MAX: usize = 6000;

/// The room for the sentences that say what was cut.
const CUT_NOTES_BYTES: usize = 600;

/// A longer text is shortened. The longest sentences of the detector fit.
const QUOTED_BYTES_MAX: usize = 700;

/// The header of [`statistics`].
pub const STATISTICS: &str = "count,errors,error_%,average,min,median,p95,p99,max";

/// The parameter `q` that gives the quantiles of [`STATISTICS`].
pub const QUANTILES: &str = "0.95,0.99";

/// The fields that limit what a response means, wherever in it they are true.
const FLAGS: [(&str, &str); 3] = [
    ("estimated", "Some numbers are estimates from sampled requests, so small differences can be chance."),
    (
        "from_buckets",
        "Some numbers come from histogram buckets. Their percentiles are rough estimates, so even a large change of one \
         may not count as significant.",
    ),
    ("overflowed", "There are too many routes or label values, so some requests count as \"(other)\"."),
];

/// The text of a result, or of an error that the assistant can act on.
pub type Outcome = Result<String, String>;

/// A result.
pub struct Page {
    text: String,
    /// These follow the text, whatever else is cut.
    cut_notes: String,
}

impl Page {
    /// Begins with the time, and with the range and the caveats of a response.
    pub fn of(now: EventTime, response: &Value) -> Page {
        let mut page = Page { text: format!("Now: {}Z.", &now.to_string()[..19]), cut_notes: String::new() };
        page.text += &range(" Range:", response).unwrap_or_default();
        page.text += &range(" Compared with:", &response["compared"]).unwrap_or_default();
        page.text.push('\n');
        page.add_caveats(response);
        page
    }

    /// Adds the caveats of a response that it does not have yet.
    pub fn add_caveats(&mut self, response: &Value) {
        let mut caveats = Vec::from_iter(
            FLAGS
                .iter()
                .filter(|(flag, _)| has_any(response, &|row| row[flag] == true))
                .map(|(_, text)| (*text).to_owned()),
        );
        if has_any(response, &|row| {
            row["outcome_count"].as_u64().is_some_and(|known| Some(known) < row["count"].as_u64())
        }) {
            caveats.push("Some requests have no status or outcome, and error_% leaves them out.".to_owned());
        }
        if let Some(window) = response["cut"]["window"].as_str().filter(|window| *window != "1m") {
            caveats.push(format!("The range was rounded to windows of {window}."));
        }
        if let Some(from) = response["compared_incomplete"]["data_from"].as_str() {
            caveats.push(format!("The earlier range is incomplete, because the data begins at {from}."));
        }
        for (field, what) in [("count_without_route", "a route"), ("count_without_label", "this label")] {
            let count = response[field].as_u64().filter(|count| *count > 0);
            caveats.extend(count.map(|count| format!("{count} requests without {what} are only in the total.")));
        }
        caveats.extend(response["notices"].as_array().into_iter().flatten().take(1).map(quoted));
        for caveat in caveats.iter().map(|caveat| format!("Note: {caveat}")) {
            if !self.text.contains(&caveat) {
                self.line(caveat);
            }
        }
    }

    /// Adds a line if it fits, and returns whether it does.
    pub fn line(&mut self, line: impl AsRef<str>) -> bool {
        let fits = self.text.len() + line.as_ref().len() < RESULT_BYTES_MAX - CUT_NOTES_BYTES;
        if fits {
            self.text += line.as_ref();
            self.text.push('\n');
        } else if self.cut_notes.is_empty() {
            self.cut_notes += "Cut: the result is too long.\n";
        }
        fits
    }

    /// Adds a header and as many rows as fit, unless there are none.
    pub fn list(&mut self, header: impl AsRef<str>, rows: &[String], omitted: Omitted, advice: &str) {
        if rows.is_empty() {
            return;
        }
        let shown = if self.line(header) { rows.iter().take_while(|row| self.line(row)).count() } else { 0 };
        let missing = (rows.len() - shown) as u64;
        let count = match omitted {
            Omitted::Count(0) if missing == 0 => return,
            Omitted::Count(count) => (missing + count).to_string(),
            Omitted::Some => format!("at least {}", missing + 1),
        };
        let note = format!("Not shown: {count} more. {advice}");
        if !self.line(&note) && self.cut_notes.len() + note.len() < CUT_NOTES_BYTES {
            self.cut_notes += &(note + "\n");
        }
    }

    pub fn finish(self) -> String {
        let text = self.text + &self.cut_notes;
        assert!(text.len() <= RESULT_BYTES_MAX, "a result has {} bytes", text.len());
        text
    }
}

/// The rows that a list has besides those that it is given.
#[derive(Clone, Copy)]
pub enum Omitted {
    Count(u64),
    /// Nobody has counted them.
    Some,
}

impl Omitted {
    pub const NONE: Omitted = Omitted::Count(0);

    /// Reads the field `truncated` of a response.
    pub fn of(response: &Value) -> Omitted {
        if response["truncated"] == true { Omitted::Some } else { Omitted::NONE }
    }

    /// Returns what is left of a total.
    pub fn beyond(total: &Value, rows: &[String]) -> Omitted {
        Omitted::Count(total.as_u64().unwrap_or_default().saturating_sub(rows.len() as u64))
    }
}

/// Returns a text as a JSON string without invisible characters, and nothing for any other value.
pub fn quoted(text: &Value) -> String {
    let Some(text) = text.as_str() else { return String::new() };
    let mut out = String::from('"');
    for letter in text.chars() {
        if out.len() >= QUOTED_BYTES_MAX {
            out.push('…');
            break;
        }
        // Rust escapes all other characters that leave no mark, and those that only change their neighbor.
        let is_blank = matches!(letter, '\u{115f}' | '\u{1160}' | '\u{2800}' | '\u{3164}' | '\u{ffa0}');
        match letter {
            '"' | '\\' => out.extend(['\\', letter]),
            _ if letter == '\'' || (letter.escape_debug().len() == 1 && !is_blank) => out.push(letter),
            _ => {
                for unit in letter.encode_utf16(&mut [0; 2]) {
                    write!(out, "\\u{unit:04x}").expect("a string takes any text");
                }
            }
        }
    }
    out + "\""
}

/// Formats a number with at least three digits, and nothing for any other value.
pub fn number(value: Option<f64>) -> String {
    match value {
        None => String::new(),
        Some(0.0) => "0".to_owned(),
        Some(value) => format!("{value:.*}", (2.0 - value.abs().log10().floor()).max(0.0) as usize),
    }
}

/// Formats a fraction as a percentage, without its sign.
pub fn percent(fraction: &Value) -> String {
    // Rounding must not turn "nearly all" into "all".
    number(
        fraction.as_f64().map(|fraction| if fraction < 1.0 { (100.0 * fraction).min(99.9) } else { 100.0 * fraction }),
    )
}

/// Lists the counts of a row's statuses, such as `200=95 404=5`. Client errors are not among its errors.
pub fn statuses(row: &Value) -> Option<String> {
    let all = row["statuses"].as_object().filter(|all| !all.is_empty())?;
    Some(Vec::from_iter(all.iter().map(|(status, count)| format!("{status}={count}"))).join(" "))
}

/// Returns the cells of [`STATISTICS`].
pub fn statistics(row: &Value) -> String {
    let counts = [&row["count"], &row["error_count"]].map(|count| count.as_u64().map(|count| count.to_string()));
    let [p95, p99] = [0.95, 0.99].map(|q| quantile(row, q));
    let times = [&row["average_ms"], &row["min_ms"], &row["median_ms"], p95, p99, &row["max_ms"]];
    let cells = counts.map(Option::unwrap_or_default).into_iter().chain([percent(&row["error_rate"])]);
    Vec::from_iter(cells.chain(times.map(|ms| number(ms.as_f64())))).join(",")
}

/// Returns the value of a quantile, or null.
pub fn quantile(row: &Value, q: f64) -> &Value {
    let mut all = row["quantiles"].as_array().into_iter().flatten();
    all.find(|found| found["q"] == q).map_or(&Value::Null, |found| &found["value_ms"])
}

/// Lists the significant changes of a row as factors, such as `p95 x2.10`. The query must have had [`QUANTILES`].
pub fn changes(row: &Value) -> String {
    let change = &row["change"];
    if change.is_null() {
        return "no earlier requests".to_owned();
    }
    let named = ["count", "error_rate", "average", "median"].map(|name| (name, &change[name]));
    let all = named.into_iter().chain([("p95", &change["quantiles"][0]), ("p99", &change["quantiles"][1])]);
    let significant = all.filter(|(_, change)| change["is_significant"] == true).map(|(name, change)| {
        change["ratio"].as_f64().map_or(format!("{name} up from 0"), |ratio| format!("{name} x{}", number(Some(ratio))))
    });
    Some(Vec::from_iter(significant).join("; ")).filter(|text| !text.is_empty()).unwrap_or_else(|| "none".to_owned())
}

fn range(label: &str, times: &Value) -> Option<String> {
    // A range without an end has the last possible time.
    let to = Some(times["to"].as_str()?).filter(|to| Hour::parse_border(to) < Some(EventTime::end()));
    Some(format!("{label} {} to {}.", times["from"].as_str()?, to.unwrap_or("now")))
}

/// Returns whether any object within a value meets a condition.
fn has_any(value: &Value, holds: &dyn Fn(&Value) -> bool) -> bool {
    match value {
        Value::Object(fields) => holds(value) || fields.values().any(|inner| has_any(inner, holds)),
        Value::Array(elements) => elements.iter().any(|inner| has_any(inner, holds)),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use serde_json::json;

    #[test]
    fn invisible_characters_are_escaped() {
        let text = json!("a \"b\"\n\u{e0041}\u{200b}\u{202e}\u{fe0f}\u{2028}\u{3164}ü語'");
        assert_eq!(quoted(&text), r#""a \"b\"\u000a\udb40\udc41\u200b\u202e\ufe0f\u2028\u3164ü語'""#);
    }

    #[test]
    fn a_range_without_an_end_ends_now() {
        let to = |to: &str| range("Range:", &json!({"from": "2026-01-01T00:00:00Z", "to": to})).unwrap();
        assert!(to("2262-01-01T00:00:00Z").ends_with(" to now."));
        assert!(to("2026-01-02T00:00:00Z").ends_with(" to 2026-01-02T00:00:00Z."));
    }

    proptest! {
        #[test]
        fn any_text_stays_within_one_string(text in any::<String>()) {
            prop_assert_eq!(serde_json::from_str::<String>(&quoted(&json!(text))).unwrap(), text);
        }

        #[test]
        fn a_result_keeps_its_limit_and_counts_what_it_cuts(lists in prop::collection::vec((1..900usize, 1..60usize), 1..4)) {
            let mut page = Page::of(EventTime(0), &json!({"rows": [{"from_buckets": true}]}));
            for (bytes, count) in &lists {
                page.list("header", &vec!["#".repeat(*bytes); *count], Omitted::NONE, "Ask for less.");
            }
            let text = page.finish();
            let cut = text.lines().filter_map(|line| line.strip_prefix("Not shown: ")?.split(' ').next()?.parse::<usize>().ok());
            let shown = text.lines().filter(|line| line.starts_with('#')).count();
            prop_assert_eq!(shown + cut.sum::<usize>(), lists.iter().map(|(_, count)| count).sum::<usize>());
            prop_assert!(text.contains("histogram buckets"));
        }
    }
}
