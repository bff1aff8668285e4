//! The token that answers a write: for each partition that it touched, the offset that a read must include to see the write.
//!
//! As text it is `partition.offset` pairs, ascending by partition, joined by `-`: `0.123-3.456`. An empty token is `-`.

use cluster_base::{Offset, PartitionId};
use std::fmt;
use std::str::FromStr;

/// The most pairs that a token may have.
const PAIRS_MAX: usize = 1024;

/// One pair for each partition, ascending.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Token(Vec<(PartitionId, Offset)>);

/// A text that is not a token.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("invalid token: expected partition.offset pairs joined by '-', as in the response to a write")]
pub struct TokenError;

impl Token {
    /// Requires `partition` to have reached `offset`. Of several offsets the highest counts.
    pub fn add(&mut self, partition: PartitionId, offset: Offset) {
        match self.find(partition) {
            Ok(place) => self.0[place].1 = offset.max(self.0[place].1),
            Err(place) => self.0.insert(place, (partition, offset)),
        }
    }

    /// The offset that `partition` must have reached, if the write touched it.
    pub fn offset(&self, partition: PartitionId) -> Option<Offset> {
        self.find(partition).ok().map(|place| self.0[place].1)
    }

    fn find(&self, partition: PartitionId) -> Result<usize, usize> {
        self.0.binary_search_by_key(&partition, |(partition, _)| *partition)
    }

    /// All pairs, ascending by partition.
    pub fn offsets(&self) -> impl Iterator<Item = (PartitionId, Offset)> + '_ {
        self.0.iter().copied()
    }
}

impl fmt::Display for Token {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_empty() {
            return f.write_str("-");
        }
        for (index, (partition, offset)) in self.0.iter().enumerate() {
            let separator = if index == 0 { "" } else { "-" };
            write!(f, "{separator}{partition}.{offset}")?;
        }
        Ok(())
    }
}

impl FromStr for Token {
    type Err = TokenError;

    fn from_str(text: &str) -> Result<Token, TokenError> {
        let mut token = Token::default();
        if text == "-" {
            return Ok(token);
        }
        for pair in text.split('-') {
            let (partition, offset) = pair.split_once('.').ok_or(TokenError)?;
            let number = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit()).then_some(()).ok_or(TokenError);
            number(partition).and(number(offset))?;
            let partition = PartitionId(partition.parse().map_err(|_| TokenError)?);
            let offset = Offset(offset.parse().map_err(|_| TokenError)?);
            match token.find(partition) {
                Err(place) if token.0.len() < PAIRS_MAX => token.0.insert(place, (partition, offset)),
                _ => return Err(TokenError),
            }
        }
        Ok(token)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn token_reads_what_it_writes() {
        let mut token = Token::default();
        assert_eq!("-".parse(), Ok(token.clone()));
        assert_eq!(token.to_string(), "-");
        token.add(PartitionId(3), Offset(456));
        token.add(PartitionId(0), Offset(123));
        token.add(PartitionId(3), Offset(44));
        assert_eq!(token.to_string(), "0.123-3.456");
        assert_eq!("0.123-3.456".parse(), Ok(token));
    }

    #[test]
    fn anything_else_is_refused() {
        for text in ["", "0", "0.", ".1", "0.1-", "0.1-0.2", "70000.1", "0.+1", "0.1.2", "a.b", "--"] {
            assert_eq!(text.parse::<Token>(), Err(TokenError), "{text}");
        }
    }
}
