//! The text of a result. It has a limit, says what was cut, and keeps stored text within quotes. Pure.

use super::responses::Context;
use hourmark_model::domain::{EventTime, Hour, Resolution};
use hourmark_result_rows::{
    Caveats, Comparison, Coverage, Cut, Incomplete, Judgement, Measured, Milliseconds, Numbers, SelectedTime, Times,
    Topic, Verdict, Wording,
};
use std::fmt::Write as _;

/// About 2,000 tokens.
pub const RESULT_BYTES_MAX: usize = 6000;

/// The room for the sentences that say what was cut.
const CUT_NOTES_BYTES: usize = 600;

/// A longer text is shortened. The longest sentences of the detector fit.
const QUOTED_BYTES_MAX: usize = 700;

/// Takes the place of a sentence that says "none".
const NOTHING_VISIBLE: &str = "Nothing was found, but that does not mean that there was nothing: see the notes above.";

const ESTIMATED: &str = "Some numbers are estimates from sampled requests, so small differences can be chance.";
const FROM_BUCKETS: &str = "Some numbers come from histogram buckets. Their percentiles are rough estimates, and are judged \
                            by the counts of the buckets.";
const OVERFLOWED: &str = "There are too many routes or label values, so some requests count as \"(other)\".";
const WITHOUT_OUTCOME: &str = "Some requests have no status or outcome, and error_% leaves them out.";

/// The text of a result, or of an error that the assistant can act on.
pub type Outcome = Result<String, String>;

/// A result.
pub struct Page {
    text: String,
    /// These follow the text, whatever else is cut.
    cut_notes: String,
    /// Whether a note says that something cannot be seen.
    has_gaps: bool,
}

impl Page {
    /// Begins with the time, and with the range and the caveats of a response.
    pub fn of(now: EventTime, context: &Context<'_>) -> Page {
        let mut page =
            Page { text: format!("Now: {}Z.", &now.to_string()[..19]), cut_notes: String::new(), has_gaps: false };
        if let Some(times) = &context.times {
            page.text += &range(" Range:", times);
            page.text.extend(context.caveats.compared.iter().map(|times| range(" Compared with:", times)));
        }
        page.text.push('\n');
        page.add_caveats(context);
        page
    }

    /// Adds the caveats of a response that it does not have yet.
    pub fn add_caveats(&mut self, context: &Context<'_>) {
        let rows = || context.rows.iter();
        let has_unknown_outcomes = rows().any(|row| row.outcome_count.is_some_and(|known| known < row.count));
        // Calls have no coverage.
        let counts_them = context.caveats.coverage.as_ref().is_some_and(|coverage| coverage.without_outcome > 0);
        let flags = [
            (rows().any(|row| row.estimated == Some(true)), ESTIMATED),
            (context.from_buckets || rows().any(|row| row.from_buckets), FROM_BUCKETS),
            (context.overflowed, OVERFLOWED),
            (has_unknown_outcomes && !counts_them, WITHOUT_OUTCOME),
        ];
        let mut caveats =
            Vec::from_iter(flags.into_iter().filter(|(holds, _)| *holds).map(|(_, text)| text.to_owned()));
        caveats.extend(hourmark_result_rows::untimed_note(context.totals.iter().copied()));
        let mut notes = context.caveats.notes(&ForAssistant);
        let gaps = notes.take(Topic::Gap);
        self.has_gaps |= gaps.len() > 0;
        caveats.extend(notes.rest().map(|note| note.text));
        let ungrouped = context.ungrouped.filter(|(count, _)| *count > 0);
        caveats
            .extend(ungrouped.map(|(count, what)| format!("{count} requests without {what} are only in the total.")));
        caveats.extend(context.notice.map(quoted));
        caveats.extend(gaps.map(|note| note.text));
        for caveat in caveats.iter().map(|caveat| format!("Note: {caveat}")) {
            if !self.text.contains(&caveat) {
                self.line(caveat);
            }
        }
    }

    /// Adds a sentence that says "none", unless a gap may hide the answer.
    pub fn none(&mut self, sentence: &str) {
        self.line(if self.has_gaps { NOTHING_VISIBLE } else { sentence });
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

    /// Converts the field `truncated` of a response.
    pub fn of(truncated: bool) -> Omitted {
        if truncated { Omitted::Some } else { Omitted::NONE }
    }

    /// Returns what is left of a total.
    pub fn beyond(total: u64, rows: &[String]) -> Omitted {
        Omitted::Count(total.saturating_sub(rows.len() as u64))
    }
}

/// Like [`quoted`]. The result is empty without a text.
pub fn quoted_or_empty(text: Option<&str>) -> String {
    text.map(quoted).unwrap_or_default()
}

/// Returns a text as a JSON string without invisible characters.
pub fn quoted(text: &str) -> String {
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

/// Formats a number with at least three digits. The result is empty without a number.
pub fn number(value: Option<f64>) -> String {
    match value {
        None => String::new(),
        Some(0.0) => "0".to_owned(),
        Some(value) => format!("{value:.*}", (2.0 - value.abs().log10().floor()).max(0.0) as usize),
    }
}

/// Formats a fraction as a percentage, without its sign.
pub fn percent(fraction: Option<f64>) -> String {
    // Rounding must not turn "nearly all" into "all".
    number(fraction.map(|fraction| if fraction < 1.0 { (100.0 * fraction).min(99.9) } else { 100.0 * fraction }))
}

/// Lists the counts of a row's statuses, such as `200=95 404=5`. Client errors are not among its errors.
pub fn statuses(row: &Numbers) -> Option<String> {
    let all = row.statuses.as_ref().filter(|all| !all.is_empty())?;
    Some(Vec::from_iter(all.iter().map(|(status, count)| format!("{status}={count}"))).join(" "))
}

/// Returns the titles of the [`statistics`] of any row of a response, each after a prefix.
pub fn titles(prefix: &str, row: &Measured) -> String {
    Vec::from_iter(cells(row).iter().map(|(title, _)| format!("{prefix}{title}"))).join(",")
}

/// Returns the statistics of a row, with all quantiles and the limit that the query has asked for.
pub fn statistics(row: &Measured) -> String {
    Vec::from_iter(cells(row).into_iter().map(|(_, cell)| cell)).join(",")
}

fn cells(Measured { numbers: row, below, .. }: &Measured) -> Vec<(String, String)> {
    let time = |title: &str, ms: Option<Milliseconds>| (title.to_owned(), number(ms.map(|ms| ms.as_f64())));
    let mut cells = vec![
        ("count".to_owned(), row.count.to_string()),
        ("errors".to_owned(), row.error_count.map(|count| count.to_string()).unwrap_or_default()),
        ("error_%".to_owned(), percent(row.error_rate)),
        time("average", row.known(row.average_ms)),
        time("min", row.known_min_ms()),
        time("median", row.known(row.median_ms)),
    ];
    cells.extend(row.quantiles.iter().map(|found| time(&percentile(found.q), row.known(found.value_ms))));
    cells.push(time("max", row.known_max_ms()));
    if let Some(below) = below {
        let [share, low, high] = [below.share, below.share_low, below.share_high].map(|share| percent(Some(share)));
        let bounds = if low == high { String::new() } else { format!(" ({low} to {high})") };
        cells.push((format!("below_{}ms_%", below.limit_ms), share + &bounds));
    }
    cells
}

/// Names a quantile, such as `p99.9`.
fn percentile(q: f64) -> String {
    format!("p{}", (q * 1e12).round() / 1e10)
}

/// Returns the value of a quantile in ms, if the query has asked for it.
pub fn quantile(row: &Numbers, q: f64) -> Option<f64> {
    Some(row.known(row.quantiles.iter().find(|found| found.q == q)?.value_ms)?.as_f64())
}

/// Lists the significant changes of a row as factors, such as `p95 x2.10`.
pub fn changes(comparison: Option<&Comparison>, caveats: &Caveats) -> String {
    let Some(Comparison { before, count, error_rate, average, median, quantiles, below, .. }) = comparison else {
        let is_unknown = Coverage::leaves_out_hours(caveats.compared_coverage.as_ref());
        return if is_unknown { "unknown" } else { "no earlier requests" }.to_owned();
    };
    let percentiles = Vec::from_iter(before.numbers.quantiles.iter().map(|found| percentile(found.q)));
    let mut all = vec![
        ("count", Some(count)),
        ("error_rate", error_rate.as_ref()),
        ("average", Some(average)),
        ("median", Some(median)),
    ];
    all.extend(percentiles.iter().map(String::as_str).zip(quantiles.iter().map(Some)));
    all.push(("below", below.as_ref()));
    let significant = all.iter().copied().filter_map(|(name, change)| {
        let ratio = change.filter(|change| change.verdict.map_or(change.is_significant, Verdict::is_difference))?.ratio;
        Some(if ratio.is_some() { format!("{name} x{}", number(ratio)) } else { format!("{name} up from 0") })
    });
    let verdicts = all.iter().copied().filter_map(|(name, change)| Some((name, change?.verdict?)));
    verdict_list(significant.collect(), verdicts, comparison.and_then(Comparison::judgement))
}

/// Joins the `differences` of a row with the statistics that its buckets leave undecided. Only a row that is the same has `none`.
pub fn verdict_list<'a>(
    mut differences: Vec<String>,
    verdicts: impl Iterator<Item = (&'a str, Verdict)>,
    overall: Option<Judgement>,
) -> String {
    let coarse = Vec::from_iter(verdicts.filter_map(|(name, one)| (one == Verdict::UndecidedBuckets).then_some(name)));
    if !coarse.is_empty() {
        differences.push(format!("{} undecided (coarse buckets)", coarse.join(" and ")));
    }
    let unsaid = overall.filter(|overall| overall.verdict != Verdict::UndecidedBuckets);
    if let Some(doubt) = unsaid.and_then(Judgement::doubt) {
        differences.push(format!("undecided ({doubt})"));
    }
    if differences.is_empty() { "none".to_owned() } else { differences.join("; ") }
}

fn range(label: &str, Times { from, to }: &Times) -> String {
    // A range without an end has the last possible time.
    let has_end = Hour::parse_border(to) < Some(EventTime::end());
    format!("{label} {from} to {}.", if has_end { to } else { "now" })
}

/// Words the caveats of a result for an assistant, which has the range in UTC.
struct ForAssistant;

impl Wording for ForAssistant {
    fn cut(&self, cut: &Cut) -> Option<String> {
        let window = match cut.window {
            Resolution::Minute => return None,
            Resolution::Hour => "1h".to_owned(),
            window => format!("{}m", window.minutes()),
        };
        Some(format!("The range was rounded to windows of {window}."))
    }

    fn selected(&self, selected: &SelectedTime) -> Option<String> {
        Some(format!("Only the selected hours and days count, which are {} seconds.", selected.seconds))
    }

    fn incomplete(&self, incomplete: &Incomplete) -> String {
        format!("The earlier range is incomplete, because the data begins at {}.", incomplete.data_from)
    }

    fn name(&self, app: &str) -> String {
        quoted(app)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn invisible_characters_are_escaped() {
        let text = "a \"b\"\n\u{e0041}\u{200b}\u{202e}\u{fe0f}\u{2028}\u{3164}ü語'";
        assert_eq!(quoted(text), r#""a \"b\"\u000a\udb40\udc41\u200b\u202e\ufe0f\u2028\u3164ü語'""#);
    }

    #[test]
    fn a_range_without_an_end_ends_now() {
        let to = |to: &str| range("Range:", &Times { from: "2026-01-01T00:00:00Z".to_owned(), to: to.to_owned() });
        assert!(to("2262-01-01T00:00:00Z").ends_with(" to now."));
        assert!(to("2026-01-02T00:00:00Z").ends_with(" to 2026-01-02T00:00:00Z."));
    }

    proptest! {
        #[test]
        fn any_text_stays_within_one_string(text in any::<String>()) {
            prop_assert_eq!(serde_json::from_str::<String>(&quoted(&text)).unwrap(), text);
        }

        #[test]
        fn a_result_keeps_its_limit_and_counts_what_it_cuts(lists in prop::collection::vec((1..900usize, 1..60usize), 1..4)) {
            let mut page = Page::of(EventTime(0), &Context { from_buckets: true, ..Context::default() });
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
