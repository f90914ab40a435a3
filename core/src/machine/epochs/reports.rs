//! Reports: requests for the state of a peer, its recovery vote, and the handovers that it knows.
//!
//! The request is a `GetObjects` for the snapshot 2^63 + epoch. Programs of protocol 1 give an
//! empty answer to it, whereas they ban the sender of an unknown message.
//!
//! Invariant: one request per peer is open at a time.

use alloc::{collections::BTreeMap, vec::Vec};

use bytes::Bytes;

use super::GRACE;
use crate::{
    checkpoint::Vote,
    codec::{Decode, DecodeError, Encode, Reader, encode_option},
    commit::Signer,
    digest::NodeId,
    machine::interface::{Context, Reads, Report, RequestId, Table},
    message::{GetObjects, Message},
    time::{Span, Time},
    units::CommitIndex,
};

const RESERVED: u64 = 1 << 63;
/// Length of the handovers in an answer from which no further one is added, in bytes.
const HANDOVER_BYTES: usize = 256 << 10;
/// Length limit of an answer, in bytes. A handover of 100 validators has at most 600 kB.
const ANSWER_BYTES_MAX: usize = 1 << 20;
/// Time for which a report counts as recent.
const RECENT: Span = Span::from_secs(3);

/// Open requests and last reports, by connected peer.
#[derive(Debug, Default)]
pub(crate) struct Reports {
    peers: BTreeMap<NodeId, Polled>,
    count: u64,
}

#[derive(Debug, Default)]
struct Polled {
    open: Option<(RequestId, Vec<u8>)>,
    /// The epoch in the last request, and the time from which the same request may be repeated.
    asked: (u32, Time),
    report: Option<(Report, Time)>,
}

/// The answer to a request for a report.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct ReportAnswer {
    pub(crate) report: Report,
    pub(crate) recovery: Option<Signer>,
    /// Consecutive handovers. They are decoded one by one, because those after a protocol upgrade
    /// can have another encoding.
    pub(crate) handovers: Bytes,
}

impl Reports {
    /// Requests a report with the handovers after `epoch`, unless that was done just now.
    pub(crate) fn request(&mut self, peer: NodeId, epoch: u32, cx: &mut Context<'_>) {
        let polled = self.peers.entry(peer).or_default();
        if polled.open.is_some() || (epoch, cx.now) < polled.asked {
            return;
        }
        let id = RequestId::Report(self.count);
        self.count += 1;
        polled.open = Some((id, Vec::new()));
        polled.asked = (epoch, cx.now + GRACE);
        let snapshot = CommitIndex(RESERVED + u64::from(epoch));
        cx.out.ask(peer, id, Message::GetObjects(GetObjects { snapshot, part: 0 }));
    }

    /// The epoch in a request for a report. `None` for any other request.
    pub(crate) fn requested_epoch(request: &GetObjects) -> Option<u32> {
        request.snapshot.0.checked_sub(RESERVED)?.try_into().ok()
    }

    /// Adds bytes of an answer. Bytes beyond the limit are dropped, which invalidates the answer.
    pub(crate) fn add_bytes(&mut self, peer: &NodeId, id: RequestId, bytes: &[u8]) {
        if let Some(Polled { open: Some((open, answer)), .. }) = self.peers.get_mut(peer)
            && *open == id
            && answer.len() < ANSWER_BYTES_MAX
        {
            answer.extend_from_slice(bytes);
        }
    }

    /// Closes a request. Returns the received bytes.
    pub(crate) fn close(&mut self, peer: &NodeId, id: RequestId) -> Option<Vec<u8>> {
        self.peers.get_mut(peer)?.open.take_if(|(open, _)| *open == id).map(|(_, bytes)| bytes)
    }

    pub(crate) fn note(&mut self, peer: NodeId, report: Report, now: Time) {
        self.peers.entry(peer).or_default().report = Some((report, now));
    }

    /// The last report of a peer, if it is recent.
    pub(crate) fn recent(&self, peer: &NodeId, now: Time) -> Option<Report> {
        let (report, at) = self.peers.get(peer)?.report?;
        (now.since(at) <= RECENT).then_some(report)
    }

    pub(crate) fn handle_disconnect(&mut self, peer: &NodeId) {
        self.peers.remove(peer);
    }
}

impl ReportAnswer {
    /// An answer with the first stored handovers after `epoch`.
    pub(crate) fn new(
        report: Report,
        recovery: Option<Signer>,
        epoch: u32,
        reads: &dyn Reads,
    ) -> Self {
        let mut handovers = Vec::new();
        let mut after = epoch.to_be_bytes().to_vec();
        while handovers.len() < HANDOVER_BYTES {
            // The lowest key above the last.
            after.push(0);
            let Some((key, bytes)) = reads.records(Table::Handover, &after, 1).pop() else { break };
            handovers.extend_from_slice(&bytes);
            after = key;
        }
        Self { report, recovery, handovers: handovers.into() }
    }
}

impl Encode for ReportAnswer {
    fn encode(&self, out: &mut Vec<u8>) {
        let Report { epoch, commit, protocol, is_syncing, lacks_memory, signs_from } = self.report;
        out.extend_from_slice(&epoch.to_le_bytes());
        commit.encode(out);
        out.extend_from_slice(&protocol.to_le_bytes());
        out.extend_from_slice(&[is_syncing.into(), lacks_memory.into()]);
        encode_option(signs_from.as_ref(), out);
        encode_option(self.recovery.as_ref(), out);
        out.extend_from_slice(&self.handovers);
    }
}

impl Decode for ReportAnswer {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let report = Report {
            epoch: reader.u32()?,
            commit: Vote::decode(reader)?,
            protocol: reader.u16()?,
            is_syncing: reader.flag()?,
            lacks_memory: reader.flag()?,
            signs_from: reader.option("first signed round")?,
        };
        let recovery = reader.option("recovery vote")?;
        Ok(Self { report, recovery, handovers: reader.bytes("handovers", reader.remaining())? })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{digest::CommitId, fuzz, units::Round};

    #[test]
    fn an_answer_has_its_golden_bytes_and_one_encoding() {
        let report = Report {
            epoch: 7,
            commit: Vote { index: CommitIndex(8), id: CommitId([9; 32]) },
            protocol: 2,
            is_syncing: false,
            lacks_memory: true,
            signs_from: Some(Round::new(7, 6)),
        };
        let answer = ReportAnswer { report, recovery: None, handovers: Bytes::from_static(&[5]) };
        let head = [7, 0, 0, 0, 8, 0, 0, 0, 0, 0, 0, 0];
        let tail = [2, 0, 0, 1, 1, 6, 0, 0, 0, 0, 7, 0, 0, 0, 5];
        let bytes = [&head[..], &[9; 32], &tail].concat();
        assert_eq!(answer.to_bytes(), bytes);
        assert_eq!(ReportAnswer::from_bytes(&bytes), Ok(answer));
        fuzz::run_changed(&[("report", fuzz::round_trip::<ReportAnswer>)], &[("", bytes)], 100);
    }
}
