//! Count history: each tally that a range proof passes through, and the stamps that fit them.
//!
//! Invariant: the tallies follow from the first one and from the entries alone. A lone validator
//! can sign parts that skip entries, so the tally at the start of a later part is never used.

use weft_core::{
    address::Address,
    codec::{DecodeError, Encode as _, Reader},
    commit::merkle,
    count::{CountedReading, Tally},
    digest::{DIGEST_BYTES, GenesisId, Hasher},
    time::Time,
    tx::StreamName,
};
use weft_report::{
    Evidence, Period,
    log::Log,
    stamp_list::{Stamp, StampList},
};

use crate::{
    StampError, Token, TrustedAuthorities,
    batch::{CountName, message_of},
};

/// The ledger time and the digest of an entry.
type Leaf = [u8; 8 + DIGEST_BYTES];

/// The leaves of a verified range proof.
pub struct CountHistory {
    pub(crate) genesis: GenesisId,
    pub(crate) issuer: Address,
    pub(crate) stream: StreamName,
    /// The start of the count.
    pub(crate) start: Time,
    pub(crate) before: RunningTally,
    pub(crate) leaves: Vec<Leaf>,
}

/// A [`Tally`] that can grow outside of the ledger.
#[derive(Clone, Default)]
pub(crate) struct RunningTally {
    last: Option<Leaf>,
    /// Number of the leaves before the last one, and the peaks of their mountain range.
    earlier: u64,
    peaks: Vec<[u8; DIGEST_BYTES]>,
}

impl CountHistory {
    pub fn new(evidence: &Evidence, log: &Log) -> Self {
        Self {
            genesis: evidence.genesis_id,
            issuer: evidence.issuer_address,
            stream: log.stream.clone(),
            start: Time::from_millis(evidence.counted_since),
            before: RunningTally::new(&evidence.before).expect("a tally has this encoding"),
            leaves: log.entries.iter().map(leaf).collect(),
        }
    }

    /// Selects the stamps that a report of `period` needs: the first one on each moment of the
    /// period, and on each entry in `wanted`, which has ascending places in the proof. The last
    /// stamp from before the period precedes them, and stands for all earlier ones.
    ///
    /// Stamps of another history are left out, such as those from before a restore.
    pub fn select(&self, offered: &StampList, period: Period, wanted: &[usize]) -> StampList {
        let before = self.before.count();
        let mut list = StampList::default();
        let mut reached = period.from;
        let mut wanted = wanted;
        let fits = |(stamp, message): &(&Stamp, Option<Vec<u8>>)| {
            let token = offered.token(stamp);
            message.as_ref().is_some_and(|it| Token::parse(&token).is_ok_and(|own| own.stamps(it)))
        };
        let all = offered.stamps.iter().zip(self.messages(offered));
        let (earlier, later): (Vec<_>, Vec<_>) = all.partition(|it| it.0.precedes(period.from));
        let anchor = earlier.into_iter().rfind(fits).filter(|_| later.iter().any(fits));
        for candidate in anchor.into_iter().chain(later) {
            let stamp = candidate.0;
            let covered = wanted.partition_point(|place| before + (*place as u64) < stamp.leaves);
            let is_needed = covered > 0
                || stamp.precedes(period.from)
                || (reached < period.to && stamp.reach() > reached);
            if is_needed && fits(&candidate) {
                list.push(stamp.clone(), offered.signer(stamp));
                reached = reached.max(stamp.reach());
                wanted = wanted.split_at(covered).1;
            }
        }
        list
    }

    /// Checks each claim of `list`. The error has the stated time of the first false stamp.
    pub fn check(
        &self,
        list: &StampList,
        trusted: Option<&TrustedAuthorities>,
    ) -> Result<(), (u64, StampError)> {
        let check = |stamp: &Stamp, message: Option<Vec<u8>>| {
            let token = list.token(stamp);
            let token = Token::parse(&token)?;
            if !message.is_some_and(|message| token.stamps(&message)) {
                return Err(StampError::OtherHistory);
            }
            if token.time() != stamp.time || token.signer() != list.signer(stamp).name {
                return Err(StampError::OtherClaim);
            }
            token.verify(trusted)
        };
        let mut stamps = list.stamps.iter().zip(self.messages(list));
        stamps.try_for_each(|(stamp, it)| check(stamp, it).map_err(|error| (stamp.time, error)))
    }

    /// For each stamp, the message that its token must have. `None` if the proof lacks its tally.
    fn messages(&self, list: &StampList) -> Vec<Option<Vec<u8>>> {
        let mut messages = vec![None; list.stamps.len()];
        let Self { genesis, issuer, ref stream, start, .. } = *self;
        let name = CountName { genesis, issuer, stream, start };
        let mut by_leaves = Vec::from_iter(list.stamps.iter().zip(&mut messages));
        by_leaves.sort_by_key(|(stamp, _)| stamp.leaves);
        let mut tally = self.before.clone();
        let mut leaves = self.leaves.iter();
        for (stamp, message) in by_leaves {
            while tally.count() < stamp.leaves
                && let Some(leaf) = leaves.next()
            {
                tally.push(*leaf);
            }
            if tally.count() == stamp.leaves && tally.committed() == stamp.committed {
                *message = message_of(stamp, name.digest(&tally.to_bytes()));
            }
        }
        messages
    }
}

impl RunningTally {
    fn new(tally: &Tally) -> Result<Self, DecodeError> {
        let bytes = tally.to_bytes();
        let mut reader = Reader::new(&bytes);
        if !reader.flag()? {
            return Ok(Self::default());
        }
        let last = Some(reader.array()?);
        let earlier = reader.u64()?;
        Ok(Self { last, earlier, peaks: reader.rest().as_chunks().0.to_vec() })
    }

    pub(crate) fn count(&self) -> u64 {
        self.earlier.saturating_add(self.last.is_some().into())
    }

    pub(crate) fn push(&mut self, leaf: Leaf) {
        let Some(before) = self.last.replace(leaf) else { return };
        let mut peak = merkle::leaf(&before);
        for _ in 0..self.earlier.trailing_ones() {
            peak = merkle::node(&self.peaks.pop().expect("a peak for each set bit"), &peak);
        }
        self.peaks.push(peak);
        self.earlier += 1;
    }

    /// The bytes of the [`Tally`].
    pub(crate) fn to_bytes(&self) -> Vec<u8> {
        let Some(last) = &self.last else { return vec![0] };
        [&[1], last.as_slice(), &self.earlier.to_le_bytes(), self.peaks.as_flattened()].concat()
    }

    fn committed(&self) -> u64 {
        self.last.and_then(|leaf| leaf.first_chunk().copied()).map_or(0, u64::from_le_bytes)
    }
}

/// The leaf of docs/spec/counted-streams.md.
fn leaf(entry: &CountedReading) -> Leaf {
    // The time of the commit is followed by device time 8, content type 2 and blind 16.
    let bytes = entry.to_bytes();
    let (committed, rest) = bytes.split_at(8);
    let digest = Hasher::personal(b"weft.rdg").chain(rest.split_at(26).0).chain(&entry.bytes);
    [committed, &digest.finish()].concat().try_into().expect("a time and a digest")
}
