//! Signing memory: the stored record of the checkpoints that this validator signed.
//!
//! Invariant: unless a loss is open, each signed round lies at or below the last signed one, or the
//! end of the loss.

use alloc::vec::Vec;

use crate::{
    checkpoint::CheckpointRef,
    codec::{Decode, DecodeError, Encode, Reader},
    committee::Author,
    machine::interface::{Records, StateKey, Tables},
    time::Time,
    units::Round,
};

/// Loss of own checkpoints that the disk lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Loss {
    /// The highest lost round is unknown.
    Open,
    /// No lost checkpoint lies above this round.
    UpTo(Round),
}

/// Own checkpoints that the disk has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Memory {
    last: Option<CheckpointRef>,
    loss: Option<Loss>,
    /// The highest round of an own checkpoint that a peer sent.
    found: Round,
}

impl Memory {
    /// The memory of `author` as its store has it. An accepted own checkpoint above the last signed
    /// one came from a peer: the disk was lost or restored from a backup.
    pub(super) fn read(author: Author, epoch: u32, tables: &Tables<'_>) -> Self {
        let last = Signed::last(tables).map(|signed| signed.reference);
        let loss = tables.read_state(StateKey::SigningLoss);
        let mut memory = Self { last, loss, found: Round::ZERO };
        let newest = tables.read_state::<CheckpointRef>(StateKey::NewestCheckpoint(author));
        // In another epoch the place can belong to another key.
        if newest.is_some_and(|newest| newest.round.epoch() == epoch && memory.recall(&newest)) {
            memory.open();
        }
        memory
    }

    /// Notes an own checkpoint that a peer sent. Returns whether it is neither remembered nor part
    /// of the known loss.
    pub(super) fn recall(&mut self, found: &CheckpointRef) -> bool {
        self.found = self.found.max(found.round);
        let is_signed = |last: CheckpointRef| found.round < last.round || *found == last;
        let is_lost = matches!(self.loss, Some(Loss::UpTo(end)) if found.round <= end);
        !self.last.is_some_and(is_signed) && !is_lost
    }

    /// Begins a loss whose end is unknown. Returns false if one is open.
    pub(super) fn open(&mut self) -> bool {
        self.loss.replace(Loss::Open) != Some(Loss::Open)
    }

    /// Ends the open loss: no own checkpoint lies above `highest`, nor above those that peers sent.
    pub(super) fn close(&mut self, highest: Round) {
        let last = self.last.map_or(Round::ZERO, |last| last.round);
        self.loss = Some(Loss::UpTo(highest.max(self.found).max(last)));
    }

    pub(super) const fn loss(&self) -> Option<Loss> {
        self.loss
    }

    /// The highest round of an own checkpoint that a peer sent.
    pub(super) const fn found(&self) -> Round {
        self.found
    }

    /// Writes the loss to the store.
    pub(super) fn write(&self, records: &mut Records) {
        let loss = self.loss.map(|loss| loss.to_bytes().into());
        records.set_state(StateKey::SigningLoss, loss);
    }

    /// Writes a checkpoint as the last signed one, before it is sent. This ends every loss.
    pub(super) fn sign(&mut self, signed: &Signed, records: &mut Records) {
        let bytes = signed.to_bytes().into();
        records.set_state(StateKey::LastSigned, Some(bytes));
        if self.loss.take().is_some() {
            self.write(records);
        }
        self.last = Some(signed.reference);
    }
}

/// A checkpoint that this node signed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Signed {
    pub(crate) reference: CheckpointRef,
    pub(crate) time: Time,
}

impl Signed {
    /// The last signed checkpoint in the store.
    pub(crate) fn last(tables: &Tables<'_>) -> Option<Self> {
        tables.read_state(StateKey::LastSigned)
    }
}

impl Encode for Signed {
    fn encode(&self, out: &mut Vec<u8>) {
        self.reference.encode(out);
        out.extend_from_slice(&self.time.as_millis().to_le_bytes());
    }
}

impl Decode for Signed {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let reference = CheckpointRef::decode(reader)?;
        Ok(Self { reference, time: Time::from_millis(reader.u64()?) })
    }
}

impl Encode for Loss {
    fn encode(&self, out: &mut Vec<u8>) {
        match self {
            Self::Open => out.push(0),
            Self::UpTo(end) => {
                out.push(1);
                end.encode(out);
            }
        }
    }
}

impl Decode for Loss {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        match reader.u8()? {
            0 => Ok(Self::Open),
            1 => Ok(Self::UpTo(Round::decode(reader)?)),
            actual => {
                let actual = actual.into();
                Err(DecodeError::UnknownTag { field: "loss of signing memory", actual })
            }
        }
    }
}
