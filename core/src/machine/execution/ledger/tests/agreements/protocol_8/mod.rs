//! The rules of protocol 8, most of them beside those of protocol 7.

mod bundles;
mod counts;
mod frozen;
mod halts;
mod offers;
mod ranges;
mod replay;
mod rules;

use super::{
    super::pair::{key, rotation},
    *,
};
use crate::{
    commit::Leaf,
    epoch::PROTOCOL_BUNDLES,
    machine::{Archive, LogEntry, execution::chain::Leaves},
    object::ObjectKey,
    tx::{Attachment, Body, Bundle, BundleMember, CommitRef, CountEnd, CountStart, Seal},
    units::Position,
};

const HOUR: u64 = 3_600_000;

impl Network {
    fn newest() -> Self {
        let mut net = Self::new();
        net.change_config(|config| config.protocol = PROTOCOL_BUNDLES);
        net
    }

    /// The results of a scenario under protocols 7 and 8.
    fn under_7_and_8<T>(scenario: impl Fn(&mut Self) -> T) -> [T; 2] {
        [Self::upgraded(), Self::newest()].each_mut().map(scenario)
    }

    /// Executes the first record after a halt of `ms`.
    fn halt(&mut self, ms: u64) {
        self.wait_from(self.now, ms);
    }

    fn archive(&mut self) -> Archive<'_> {
        self.store().flush();
        Archive::new(&self.ledgers[1].1.written)
    }

    /// Stores and executes a body in the last record, and counts its readings.
    fn submit(&mut self, body: &Body) -> (TxId, Outcome) {
        let nonce = self.store().written.1.len() as u64;
        let attachment = Attachment { parents: [TxId::ZERO; 2], anchor: CommitRef::NONE, nonce };
        let id = attachment.id(&body.id());
        let seal =
            Seal { key: body.sequence.registers().then(|| key(0)), signature: rotation(0).proof };
        let entry = LogEntry {
            position: Position(nonce),
            id,
            attachment,
            body: body.id(),
            bytes: 0,
            is_own: false,
        };
        self.store().written.1.push((entry, [body.to_bytes(), seal.to_bytes()].concat().into()));
        let at = self.moment();
        let tx = Executed { id, body_id: body.id(), body, anchor_ok: true };
        let [outcome, other] = self.ledgers.each_mut().map(|(ledger, store)| {
            let outcome = ledger.execute(at, tx, &mut store.tables());
            let index = at.index.0.to_be_bytes();
            let earlier = store.tables().read::<Leaves>(Table::Leaves, &index);
            let mut leaves = earlier.map(|leaves| leaves.0).unwrap_or_default();
            if outcome == Outcome::Applied {
                let number = leaves.len().try_into().unwrap();
                ledger.count_readings(at, number, tx, &attachment, &mut store.tables());
            }
            leaves.push(Leaf { tx: id, body: tx.body_id, outcome });
            store.tables().write(Table::Leaves, &index, &Leaves(leaves));
            outcome
        });
        assert_eq!(outcome, other);
        self.check();
        (id, outcome)
    }

    /// Executes a record with one applied body of the carrier.
    fn post(&mut self, payload: Payload) -> TxId {
        self.wait(10);
        let sequence = self.sequence(CARRIER);
        let (id, outcome) = self.submit(&body(CARRIER, sequence, payload));
        assert_eq!(outcome, Outcome::Applied);
        id
    }
}

fn name(stream: &str) -> StreamName {
    StreamName::parse(stream).unwrap()
}

fn member(stream: &str, time: u64, content: impl Into<Bytes>) -> BundleMember {
    BundleMember {
        time: Time::from_millis(time),
        data: Data { stream: name(stream), ..data(content) },
    }
}

fn bundle(members: Vec<BundleMember>) -> Payload {
    Payload::Bundle(Bundle::new([7; 16], members).unwrap())
}

fn count_start(issuer: u8) -> CountStart {
    CountStart { issuer: address(issuer), streams: vec![stream()], consent: None }
}

fn count(issuer: u8) -> Payload {
    Payload::CountStart(count_start(issuer).into())
}

fn end_count(issuer: u8) -> Payload {
    Payload::CountEnd(CountEnd { issuer: address(issuer), streams: vec![stream()] })
}
