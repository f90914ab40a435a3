//! Reference model of counted streams, for C3 and C20: bonds, and a plain list of the readings.
//!
//! Left out on purpose: the removal of an ended count after 366 days, which no run reaches.

use weft_core::{
    address::Address,
    count::CountedStream,
    digest::{BodyId, Hasher, StreamId},
    machine::Archive,
    outcome::Outcome,
    time::Time,
    tx::{Body, CallInput, CountEnd, CountStart, Data, Payload, StreamName},
};

use super::{Rule, Violation, devices::Devices, expect};

/// All running and ended counts.
#[derive(Debug, Default)]
pub(super) struct Counts(pub(super) Vec<Count>);

#[derive(Debug)]
pub(super) struct Count {
    id: BodyId,
    pub(super) issuer: Address,
    pub(super) stream: StreamName,
    payer: Address,
    bond: u64,
    pub(super) start: Time,
    pub(super) end: Option<Time>,
    pub(super) readings: Vec<Reading>,
}

/// An applied reading of a counted stream.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Reading {
    /// Time of the commit.
    pub(super) committed: Time,
    /// Time of the device.
    pub(super) time: Time,
    pub(super) data: Data,
}

impl Counts {
    /// Executes a permitted start in `body`. Returns the sum of the bonds.
    pub(super) fn start(
        &mut self,
        body: &Body,
        start: &CountStart,
        time: Time,
        bond: u64,
        balance: u64,
    ) -> Result<u64, Outcome> {
        let is_new =
            |stream: &&StreamName| !self.0.iter().any(|one| one.counts(start.issuer, stream));
        let streams = Vec::from_iter(start.streams.iter().filter(is_new));
        let bonds = bond * streams.len() as u64;
        if bonds > balance {
            return Err(Outcome::Insufficient);
        }
        for stream in streams {
            let id = Hasher::personal(b"weft.cid").chain(&body.id().0);
            self.0.push(Count {
                id: BodyId(id.chain(stream.as_str().as_bytes()).finish()),
                issuer: start.issuer,
                stream: stream.clone(),
                payer: body.issuer,
                bond,
                start: time,
                end: None,
                readings: Vec::new(),
            });
        }
        Ok(bonds)
    }

    /// Executes an end by the payer, the payer's present or last owner, or the issuer's owner.
    pub(super) fn end(
        &mut self,
        by: Address,
        end: &CountEnd,
        time: Time,
        devices: &Devices,
    ) -> Outcome {
        let is_entitled = |payer: Address| {
            [payer, devices.payee(payer)].contains(&by)
                || [payer, end.issuer].iter().any(|account| devices.owner(account) == Some(by))
        };
        let is_named = |one: &&mut Count| end.streams.iter().any(|it| one.counts(end.issuer, it));
        let named = Vec::from_iter(self.0.iter_mut().filter(is_named));
        if named.iter().any(|count| !is_entitled(count.payer)) {
            return Outcome::NotYours;
        }
        named.into_iter().for_each(|count| count.end = Some(time));
        Outcome::Applied
    }

    /// Appends the readings of an applied body.
    pub(super) fn append(&mut self, body: &Body, committed: Time) {
        let readings = match &body.payload {
            Payload::Data(data) => vec![(body.time, data)],
            Payload::AgreementCall(call) if let CallInput::Reading(data) = &call.input => {
                vec![(body.time, data)]
            }
            Payload::Bundle(all) => all.members().iter().map(|one| (one.time, &one.data)).collect(),
            _ => return,
        };
        for (time, data) in readings {
            if let Some(count) = self.0.iter_mut().find(|it| it.counts(body.issuer, &data.stream)) {
                count.readings.push(Reading { committed, time, data: data.clone() });
            }
        }
    }

    /// C3: `archive` has each count, with its bond and its number of leaves.
    pub(super) fn compare(&self, archive: Archive<'_>) -> Result<(), Violation> {
        self.0.iter().try_for_each(|count| {
            let Count { payer, bond, start, end, readings, .. } = count;
            let expected = (*payer, *bond, *start, *end, readings.len() as u64);
            let kept = count.stored(archive);
            let kept = kept.map(|it| (it.payer, it.bond.0, it.start, it.end, it.tally.count()));
            expect(Rule::C3Conservation, kept == Some(expected), || {
                format!("count {} is {kept:?} instead of {expected:?}", count.id)
            })
        })
    }
}

impl Count {
    /// The object of this count on a node.
    pub(super) fn stored(&self, archive: Archive<'_>) -> Option<CountedStream> {
        archive.counts(self.issuer, (StreamId::ZERO, BodyId::ZERO)).find(|one| one.id == self.id)
    }

    fn counts(&self, issuer: Address, stream: &StreamName) -> bool {
        self.end.is_none() && self.issuer == issuer && self.stream == *stream
    }
}
