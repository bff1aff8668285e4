//! Describes faults in English, for `--list`, the story of a run and its timeline.

use super::fault::Fault;
use serde_json::{Map, Value};

/// The name of each fault in a plan, and what it does. Each of its fields appears in braces.
pub const FAULTS: &[(&str, &str)] = &[
    ("split", "{who} is cut off from the other nodes for {ms}"),
    ("cut_off", "{who} is cut off from all nodes and clients for {ms}"),
    ("mute", "the messages of {who} to other nodes are lost for {ms}"),
    ("deaf", "{who} receives nothing from other nodes for {ms}"),
    ("halves", "the nodes up to number {nodes} are cut off from the rest for {ms}"),
    ("bridge", "the other nodes reach only {who} for {ms}"),
    ("flap", "{who} is disconnected or reconnected every {every_ms}, for {ms}"),
    ("loss", "{permille} of 1,000 messages break their connection, for {ms}"),
    ("slow_link", "messages from and to {who} take up to {latency_ms}, for {ms}"),
    ("cut_link", "node {to} receives nothing from {who} for {ms}"),
    ("delay_link", "messages between {who} and node {to} take {latency_ms}, for {ms}"),
    ("power_cut", "{who} loses power for {down_ms}"),
    ("power_cut_in", "{who} loses power during its next {operation}, for {down_ms}"),
    ("power_cut_all", "all nodes lose power for {down_ms}"),
    ("kill", "{who} is killed, and restarts after {down_ms}"),
    ("stop", "{who} shuts down, and restarts after {down_ms}"),
    ("restart_loop", "{who} is killed and restarted every {every_ms}, {times} times"),
    ("move_all", "all nodes lose power for {down_ms}, and return at other addresses"),
    ("pause", "the network and the disk of {who} stop for {ms}"),
    ("slow_processor", "{who} alternately runs for {runs_ms} and stops for {stops_ms}, for {ms}"),
    ("fail_reads", "the disk of {who} fails {count} of its next reads"),
    ("fail_writes", "the disk of {who} fails {count} of its next writes"),
    ("fail_sync", "the next fsync of {who} fails"),
    ("full_disk", "the disk of {who} is full for {ms}"),
    ("fill_disk", "the disk of {who} is full until all other faults have ended"),
    ("damage_everywhere", "a bit flips in each copy of partition {partition}, chosen by the number {draw}"),
    ("old_copy", "after {after_ms}, {who} stops for {down_ms} and returns with a copy of its current files"),
    ("old_snapshot", "after {after_ms}, {who} stops for {down_ms} and returns with a snapshot of its current disk"),
    ("clone", "a clone of {who} starts at another address"),
    ("hang_disk", "the disk of {who} hangs for {ms}"),
    ("slow_disk", "each disk operation of {who} takes {extra_ms} longer, for {ms}"),
    ("flip_bit", "{who} loses power for {down_ms}, and a bit flips in its {place}, chosen by the number {draw}"),
    ("clock_jump", "the clock of {who} is off by {by_ms}, for {ms}"),
    ("sleep", "all nodes and clients sleep for {by_ms}"),
    ("certify", "{who} restarts with a certificate"),
    ("bad_certificate", "{who} has an invalid certificate ({flaw}) for {ms}"),
    ("join", "a new node joins"),
    ("abandon", "a new node joins, and is switched off for good"),
    ("drain", "the operator drains {who} for {ms}"),
    ("remove", "the operator drains and removes {who}"),
    ("lose", "{who} is lost with its disk, and the operator removes it"),
    ("replace", "{who} is lost, and so are {times} replacements after {lives_ms} each; the next one stays"),
    ("unmount", "the first node runs with an empty directory for {ms}"),
    ("set_factor", "the operator requests a replication factor of {factor}"),
    ("aggregator_panics", "aggregators panic at {times} of their next entries"),
    ("aggregators_hang", "the aggregators of {who} hang for {ms}"),
    ("poison_entry", "the next log entry makes every aggregator panic"),
];

impl Fault {
    /// Returns its name in a plan.
    pub(crate) fn name(&self) -> String {
        self.fields()["fault"].as_str().expect("the tag is a string").to_owned()
    }

    /// Describes the fault, given the name of the node that it affects.
    pub(crate) fn sentence(&self, node: &str) -> String {
        let name = self.name();
        let (_, template) = FAULTS.iter().find(|(listed, _)| *listed == name).expect("every fault is listed");
        self.fields().iter().fold((*template).to_owned(), |text, (field, value)| {
            let words = match value {
                _ if field == "who" => node.to_owned(),
                _ if field.ends_with("ms") => duration(value.as_f64().expect("a time is a number")),
                Value::String(word) => word.clone(),
                number => number.to_string(),
            };
            text.replace(&format!("{{{field}}}"), &words)
        })
    }

    /// Returns how long the fault lasts, in ms, or 0 if it has no fixed end.
    pub(crate) fn lasts_ms(&self) -> u64 {
        match *self {
            Fault::RestartLoop { times, every_ms, .. } => times.saturating_mul(every_ms),
            _ => self.fields().get("ms").and_then(Value::as_u64).unwrap_or(self.longest_ms()),
        }
    }

    fn fields(&self) -> Map<String, Value> {
        serde_json::to_value(self).and_then(serde_json::from_value).expect("a fault is a JSON object")
    }
}

/// Formats a time in a unit that fits it.
pub(crate) fn duration(ms: f64) -> String {
    match ms.abs() {
        ..1000.0 => format!("{ms} ms"),
        ..120_000.0 => format!("{:.1} s", ms / 1000.0),
        ..172_800_000.0 => format!("{:.0} min", ms / 60_000.0),
        _ => format!("{:.0} days", ms / 86_400_000.0),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn every_fault_can_be_written_from_its_description() {
        let error = serde_json::from_value::<Fault>(json!({"fault": "?"})).unwrap_err().to_string();
        assert!(error.split('`').skip(3).step_by(2).eq(FAULTS.iter().map(|(name, _)| *name)), "{error}");
        for (name, template) in FAULTS {
            let mut line = json!({"fault": name});
            let words = json!({"operation": "sync", "place": "log", "flaw": "expired"});
            for field in template.split(['{', '}']).skip(1).step_by(2) {
                line[field] = words.get(field).cloned().unwrap_or(json!(2));
            }
            assert!(!serde_json::from_value::<Fault>(line).unwrap().sentence("n2").contains('{'), "{name}");
        }
    }
}
