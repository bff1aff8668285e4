//! The requests that one node sends to another, apart from those of Raft and of the membership. The module that serves a request
//! defines its layout.

/// What a request between nodes is about. The number is the first byte of the request and of its response, and must never change. 132 and
/// 143 are no longer used.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub enum NodeRequest {
    /// A part of a query. The numbers below 128 are reserved for later versions of its layout.
    Read = 1,
    /// What a command in the log has done.
    Outcome = 128,
    /// The offsets and the progress of Kafka sources.
    Sources = 129,
    /// The address at which a node accepts Kafka producers.
    KafkaAddress = 130,
    /// A part of a backup or a restore.
    Backup = 131,
    /// The apps that have sent OTLP metrics to a node.
    MetricSenders = 133,
    /// A copy of retained events, for a repair.
    RetainedEvents = 134,
    /// Whether a node is giving up retained events for lack of disk space.
    DiskShortage = 135,
    /// Whether a command would need a damaged file.
    Rehearsal = 136,
    /// The attention list of the evaluator's latest round.
    Attention = 137,
    /// The apps that have sent spans without a request to a node.
    SpanSenders = 138,
    /// The replicas of a node that a check has found whole.
    WholeReplicas = 139,
    /// What needs an operator's attention on a node.
    Warnings = 140,
    /// The terms and the applied offsets of a node's replicas.
    Positions = 141,
    /// The apps that have sent request histograms to a node.
    HistogramSenders = 142,
    /// Whether the request histograms that a node has received show outcomes and routes.
    HistogramContents = 144,
    /// The instances of switched apps that have sent request histograms to a node.
    HistogramInstances = 145,
    /// The last counted points of some addresses.
    Points = 146,
}

impl NodeRequest {
    /// Returns what an encoded request is about, or `None` if this build does not know it.
    pub fn of(request: &[u8]) -> Option<NodeRequest> {
        match request.first()? {
            1 => Some(NodeRequest::Read),
            128 => Some(NodeRequest::Outcome),
            129 => Some(NodeRequest::Sources),
            130 => Some(NodeRequest::KafkaAddress),
            131 => Some(NodeRequest::Backup),
            133 => Some(NodeRequest::MetricSenders),
            134 => Some(NodeRequest::RetainedEvents),
            135 => Some(NodeRequest::DiskShortage),
            136 => Some(NodeRequest::Rehearsal),
            137 => Some(NodeRequest::Attention),
            138 => Some(NodeRequest::SpanSenders),
            139 => Some(NodeRequest::WholeReplicas),
            140 => Some(NodeRequest::Warnings),
            141 => Some(NodeRequest::Positions),
            142 => Some(NodeRequest::HistogramSenders),
            144 => Some(NodeRequest::HistogramContents),
            145 => Some(NodeRequest::HistogramInstances),
            146 => Some(NodeRequest::Points),
            _ => None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_request_is_read_from_the_byte_that_it_writes() {
        for byte in 0..=u8::MAX {
            let expected = matches!(byte, 1 | 128..=131 | 133..=142 | 144..=146).then_some(byte);
            assert_eq!(NodeRequest::of(&[byte]).map(|request| request as u8), expected);
        }
    }
}
