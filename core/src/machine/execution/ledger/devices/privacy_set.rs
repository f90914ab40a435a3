//! Rules of privacy sets: an address of the set obtains its own membership with a Merkle path.
//!
//! The membership has no bond, because a payment to the address would link the address to a payer.
//!
//! Invariant: only sequence 0 joins. So an address joins once, and a revocation is final.

use super::{Changeset, generation, grant, grants::store};
use crate::{
    address::Address,
    device::{AccountRef, Actions, BatchProof, Grant, Receiver, Rights},
    epoch::NetworkConfig,
    machine::interface::Tables,
    outcome::Outcome,
    time::Time,
    tx::{Body, GrantIssuance, Payload},
    units::{Amount, Sequence},
};

pub(super) fn join(
    proof: &BatchProof,
    sequence: Sequence,
    set: &mut Changeset<'_>,
) -> Result<(), Outcome> {
    let address = set.issuer;
    let created = set.now;
    let published = checked_set(proof, &address, sequence, created, set.tables)?;
    let generation = generation(&address, set.tables).ok_or(Outcome::NoDevice)?;
    let receiver = Receiver::Account(AccountRef { address, generation });
    let rights = Rights { receiver, ..published.rights };
    store(Grant { id: set.id, rights, bond: Amount::ZERO, created, ..published }, set);
    Ok(())
}

/// Whether `body` joins a privacy set of the organisation of the network.
pub(super) fn admits(body: &Body, config: &NetworkConfig, now: Time, tables: &Tables<'_>) -> bool {
    let Payload::GrantIssuance(issuance) = &body.payload else { return false };
    let GrantIssuance::Join(proof) = &**issuance else { return false };
    let published = checked_set(proof, &body.issuer, body.sequence, now, tables);
    published.is_ok_and(|published| Some(published.giver) == config.members)
}

/// The Grant of the set, if the issuer may join the set with this sequence.
fn checked_set(
    proof: &BatchProof,
    issuer: &Address,
    sequence: Sequence,
    now: Time,
    tables: &Tables<'_>,
) -> Result<Grant, Outcome> {
    let published = grant(&proof.grant, now, tables).ok_or(Outcome::NoGrant)?;
    let may_join = published.rights.actions == Actions::MEMBER
        && sequence.registers()
        && proof.proves(issuer, &published.rights.receiver);
    if may_join { Ok(published) } else { Err(Outcome::NotAllowed) }
}
