//! Rules of modules and selectors: publication, and the bond of the account that needs one longest.

use super::{super::changeset::Changeset, module};
use crate::{
    agreement::{self, StoredModule, StoredSelector},
    digest::ModuleId,
    market::terms::may_expire,
    object::{Object, ObjectKey},
    outcome::Outcome,
    time::Time,
    tx::{ModulePublication, SelectorPublication},
    units::Amount,
};

pub(super) fn publish(
    publication: &ModulePublication,
    dust: Amount,
    set: &mut Changeset<'_>,
) -> Result<(), Outcome> {
    let id = ModuleId::of(&publication.code);
    let module = match module(&id, set.tables) {
        Some(stored) => stored,
        None => {
            let is_long = set.rules.long_modules;
            let instrument = if is_long { weft_vm::instrument_long } else { weft_vm::instrument };
            let code = instrument(&publication.code).or(Err(Outcome::NoModule))?.into();
            StoredModule { id, holder: set.issuer, bond: Amount::ZERO, expiry: Time::ZERO, code }
        }
    };
    if !may_expire(publication.expiry, set.now) {
        return Err(Outcome::BadExpiry);
    }
    keep_until(module, publication.expiry, dust, set)
}

/// Keeps `module` at least until `expiry`. A later expiry moves the bond to the issuer.
pub(super) fn keep_until(
    module: StoredModule,
    expiry: Time,
    dust: Amount,
    set: &mut Changeset<'_>,
) -> Result<(), Outcome> {
    if expiry <= module.expiry {
        return Ok(());
    }
    let holder = set.issuer;
    let bond = agreement::bond(dust, module.code.len());
    set.credit(module.holder, module.bond);
    set.debit(holder, bond)?;
    let module = StoredModule { holder, bond, expiry, ..module };
    set.set(ObjectKey::module(&module.id), Some(Object::Module(module.into())));
    Ok(())
}

/// Keeps a selector at least until its expiry. A later expiry moves the bond to the issuer.
pub(in super::super) fn publish_selector(
    SelectorPublication { expiry, selector }: &SelectorPublication,
    set: &mut Changeset<'_>,
) -> Result<(), Outcome> {
    if !may_expire(*expiry, set.now) {
        return Err(Outcome::BadExpiry);
    }
    let key = ObjectKey::selector(&selector.stream());
    match set.get(&key) {
        Some(Object::Selector(stored)) if *expiry <= stored.expiry => return Ok(()),
        Some(Object::Selector(stored)) => set.credit(stored.holder, stored.bond),
        _ => {}
    }
    let bond = agreement::bond(set.dust, selector.as_str().len());
    set.debit(set.issuer, bond)?;
    let stored =
        StoredSelector { selector: selector.clone(), holder: set.issuer, bond, expiry: *expiry };
    set.set(key, Some(Object::Selector(stored.into())));
    Ok(())
}
