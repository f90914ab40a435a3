//! Resolution of ids: finds the stored transaction or body that an id names, or one of its members.

use weft_core::{
    codec::Decode as _,
    digest::{BodyId, TxId},
    tx::{Body, SealedBody},
};
use weft_storage::Store;

/// A stored transaction or body, and the member of it that an id names.
#[derive(Clone, Copy)]
pub(crate) struct Located<Id> {
    /// The id under which the store has the transaction or body.
    pub(crate) id: Id,
    pub(crate) member: Option<u16>,
}

/// Resolves the id of a transaction.
pub(crate) fn locate_transaction(store: &dyn Store, id: TxId) -> Option<Located<TxId>> {
    if store.entry(&id).is_some() {
        return Some(Located { id, member: None });
    }
    let bundle = store.bundle_transaction(&id)?;
    let member = id.member_of(bundle)?;
    let is_stored = member < count_members(store, &store.entry(&bundle)?.body);
    is_stored.then_some(Located { id: bundle, member: Some(member) })
}

/// Resolves the id of a body.
pub(crate) fn locate_body(store: &dyn Store, id: BodyId) -> Option<Located<BodyId>> {
    if store.has_body(&id) {
        return Some(Located { id, member: None });
    }
    let bundle = store.bundle_body(&id)?;
    let member = id.member_of(bundle)?;
    (member < count_members(store, &bundle)).then_some(Located { id: bundle, member: Some(member) })
}

/// Number of members of a stored body; 0 unless it is a bundle.
pub(crate) fn count_members(store: &dyn Store, id: &BodyId) -> u16 {
    let last = read_body(store, id).and_then(|body| body.readings().last()?.member);
    last.map_or(0, |index| index + 1)
}

/// Decodes a stored body without a copy of its content.
pub(crate) fn read_body(store: &dyn Store, id: &BodyId) -> Option<Body> {
    Some(SealedBody::from_shared(&store.sealed_body(id)?).ok()?.body)
}
