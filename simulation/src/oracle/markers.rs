//! An app whose sum tells which of its requests were counted, and how often.
//!
//! The `j`-th request to it carries one to three events, each of `64^j` ns. So the sum, written to the base of 64, has a
//! digit for each request: the number of its events that were counted, which must be all or none.

/// Limit for requests to one app: sums stay below `2^53` ns, which a double holds exactly.
pub const REQUESTS_MAX: usize = 8;

const BASE: u64 = 64;

/// What a client knows of a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Outcome {
    /// In progress, or never answered.
    Unknown,
    /// It counts.
    Acked,
    /// It does not count.
    Refused,
}

/// The requests to one app.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Markers {
    requests: Vec<(u64, Outcome)>,
}

impl Markers {
    /// Whether the app can take another request.
    pub fn has_room(&self) -> bool {
        self.requests.len() < REQUESTS_MAX
    }

    /// Notes that a request of 1 to 3 events is sent. Returns its number and the value of each of its events in ns.
    pub fn send(&mut self, events: u64) -> (usize, u64) {
        assert!(self.has_room() && (1..=3).contains(&events));
        let number = self.requests.len();
        self.requests.push((events, Outcome::Unknown));
        (number, BASE.pow(number as u32))
    }

    /// Notes the outcome of a request.
    pub fn learn(&mut self, number: usize, outcome: Outcome) {
        self.requests[number].1 = outcome;
    }

    /// Makes the outcome of each request unknown that was acknowledged after `before` was copied.
    pub fn forget_acks_since(&mut self, before: &Markers) {
        for (number, request) in self.requests.iter_mut().enumerate() {
            if request.1 == Outcome::Acked && before.requests.get(number) != Some(&*request) {
                request.1 = Outcome::Unknown;
            }
        }
    }

    /// A copy of what is known now, to check a later answer against.
    pub fn known(&self) -> Markers {
        self.clone()
    }

    /// Checks an answer. What was acked before the question must be counted; no request may be counted twice or in part, and
    /// none that was refused or not sent. `self` is known now, `before` was known when the question was asked.
    pub fn check(&self, before: &Markers, count: u64, sum_ns: u128) -> Result<(), String> {
        let mut rest = sum_ns;
        let mut events_found = 0;
        for (number, (events, outcome)) in self.requests.iter().enumerate() {
            let digit = (rest % u128::from(BASE)) as u64;
            rest /= u128::from(BASE);
            events_found += digit;
            let was_acked = before.requests.get(number).is_some_and(|(_, known)| *known == Outcome::Acked);
            match digit {
                0 if was_acked => return Err(format!("acknowledged request {number} with {events} events is missing")),
                0 => {}
                found if found != *events => {
                    return Err(format!("request {number} with {events} events was counted as {found} events"));
                }
                _ if *outcome == Outcome::Refused => {
                    return Err(format!("request {number} was rejected but is counted"));
                }
                _ => {}
            }
        }
        if rest != 0 || events_found != count {
            return Err(format!("count {count} and sum {sum_ns} ns include events that were never sent"));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn markers() -> Markers {
        let mut markers = Markers::default();
        assert_eq!(markers.send(2), (0, 1));
        assert_eq!(markers.send(1), (1, 64));
        assert_eq!(markers.send(3), (2, 4096));
        markers.learn(0, Outcome::Acked);
        markers.learn(2, Outcome::Refused);
        markers
    }

    #[test]
    fn each_digit_is_held_against_what_is_known() {
        let markers = markers();
        let check = |count, sum| markers.check(&markers, count, sum);
        assert_eq!(check(2, 2), Ok(()), "the acked one alone");
        assert_eq!(check(3, 2 + 64), Ok(()), "the unknown one too");
        assert!(check(1, 64).unwrap_err().contains("acknowledged request 0 with 2 events is missing"));
        assert!(check(4, 4).unwrap_err().contains("counted as 4 events"), "twice");
        assert!(check(1, 1).unwrap_err().contains("counted as 1 events"), "a part");
        assert!(check(5, 2 + 3 * 4096).unwrap_err().contains("was rejected"));
        assert!(check(3, 2 + 64 * 64 * 64).unwrap_err().contains("never sent"));
    }

    #[test]
    fn what_was_acked_after_the_question_may_be_missing() {
        let before = Markers::default();
        assert_eq!(markers().check(&before, 0, 0), Ok(()));
    }
}
