//! Published names: an owner states the name of a device, and which account signs its readings.
//!
//! The statement is a Grant from the owner to the device itself. So it allows nothing to others, is
//! never pruned, and is void after a sale (docs/spec/devices.md).
//!
//! Each owner can use each name. A new signer gets a further Grant: the oldest Grant gives the age
//! of the name, and the newest one its present signer.

use weft_core::{
    address::Address,
    device::{AccountRef, Actions, Grant, GrantState, Receiver, Rights, Scope},
    digest::{BodyId, KeyId},
    time::Time,
};

/// Text before the name in the scope of the Grant.
const SCOPE_PREFIX: &str = "name:";

/// Maximum length of a device name, in bytes.
pub const NAME_BYTES_MAX: usize = 48;

/// The name that an owner gave to a device.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct PublishedName {
    /// The name, which is the first level of the streams of the device at a gateway.
    pub name: String,
    /// The account that gave the name.
    pub owner: Address,
    /// The device, in the generation of that owner.
    pub device: AccountRef,
    /// The account that signs the readings: the device, or its gateway.
    pub signer: Address,
    /// The Grant with the statement.
    pub grant: BodyId,
    /// Ledger time of the statement.
    pub created: Time,
}

/// Whether `text` has 1 to 48 characters of `A-Z a-z 0-9 . _ - : @`.
pub fn is_device_name(text: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-:@".contains(&byte);
    (1..=NAME_BYTES_MAX).contains(&text.len()) && text.bytes().all(is_plain)
}

impl PublishedName {
    /// The rights of the Grant that publishes `name`; `None` for an invalid name.
    pub fn rights(name: &str, device: AccountRef, signer: Address) -> Option<Rights> {
        let scope = Scope::parse(&format!("{SCOPE_PREFIX}{name}")).ok()?;
        is_device_name(name).then(|| Rights {
            device: Some(device),
            terms: signer.first_key().0,
            ..Rights::new(Receiver::Account(device), Actions::COMMAND, scope)
        })
    }

    /// The name in `grant`; `None` for each other Grant. The caller checks the generation.
    pub fn of(grant: &Grant) -> Option<Self> {
        let name = grant.rights.scope.as_str().strip_prefix(SCOPE_PREFIX)?;
        let device = grant.rights.device?;
        let signer = Address::of(KeyId(grant.rights.terms));
        // Others write the text of requests, of derived Grants, and of the Grants of agreements,
        // which expire.
        let is_from_owner = grant.state == GrantState::Given
            && grant.expiry.is_none()
            && grant.rights == Self::rights(name, device, signer)?;
        let name = name.to_owned();
        let owner = grant.giver;
        is_from_owner.then_some(Self {
            name,
            owner,
            device,
            signer,
            grant: grant.id,
            created: grant.created,
        })
    }

    /// The key that sorts statements by age, the oldest first, in the same way on each node.
    pub const fn order(&self) -> (Time, BodyId) {
        (self.created, self.grant)
    }
}

#[cfg(test)]
mod tests {
    use weft_core::units::Amount;

    use super::*;

    #[test]
    fn only_a_grant_that_the_owner_wrote_is_a_name() {
        let [owner, address, signer] = [1, 2, 3].map(|byte| Address::of(KeyId([byte; 32])));
        let device = AccountRef { address, generation: 1 };
        let grant = Grant {
            id: BodyId([4; 32]),
            giver: owner,
            rights: PublishedName::rights("box-7", device, signer).unwrap(),
            state: GrantState::Given,
            bond: Amount(1),
            created: Time::ZERO,
            expiry: None,
        };
        let name = PublishedName {
            name: "box-7".into(),
            owner,
            device,
            signer,
            grant: grant.id,
            created: grant.created,
        };
        assert_eq!(PublishedName::of(&grant), Some(name));
        let changes: [fn(&mut Grant); 7] = [
            |grant| grant.expiry = Some(Time::ZERO),
            |grant| grant.state = GrantState::Requested,
            |grant| grant.state = GrantState::Approved,
            |grant| grant.rights.parent = Some(grant.id),
            |grant| grant.rights.device = None,
            |grant| grant.rights.receiver = Receiver::Anyone,
            |grant| grant.rights.scope = Scope::parse("name:a/*").unwrap(),
        ];
        for change in changes {
            let mut other = grant.clone();
            change(&mut other);
            assert_eq!(PublishedName::of(&other), None, "{other:?}");
        }
    }
}
