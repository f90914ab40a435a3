//! Stored logins: tokens stay valid after a restart, also without a node.

use weft_core::{
    address::Address,
    codec::{Decode, DecodeError, Encode, Reader, encode_text},
    digest::KeyId,
    time::Time,
};
use weft_registry::TokenHash;

use super::{Store, StoreError, entry::device, store::key};
use crate::device::Login;

/// Maximum length of an address as text (BIP-350), in bytes.
const ADDRESS_BYTES_MAX: usize = 90;

impl Encode for Login {
    fn encode(&self, out: &mut Vec<u8>) {
        encode_text(&self.address, out);
        encode_text(self.name.as_str(), out);
        self.token.0.encode(out);
        self.expiry.encode(out);
        self.owner.encode(out);
        self.generation.to_le_bytes().encode(out);
        self.key.encode(out);
    }
}

impl Decode for Login {
    fn decode(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self {
            address: reader.text("address", ADDRESS_BYTES_MAX)?.to_owned(),
            name: device(reader)?,
            token: TokenHash(reader.array()?),
            expiry: Time::decode(reader)?,
            owner: Address::decode(reader)?,
            generation: reader.u32()?,
            key: KeyId::decode(reader)?,
        })
    }
}

impl Store {
    /// Returns all logins.
    pub(crate) fn logins(&self) -> Result<Vec<(Address, Login)>, StoreError> {
        let login = |item: fjall::Guard| {
            let (key, value) = item.into_inner()?;
            let address = Address::from_bytes(key.get(1..).unwrap_or_default());
            let decoded = address.and_then(|address| Ok((address, Login::from_bytes(&value)?)));
            decoded.map_err(|error| StoreError::Record(error.to_string()))
        };
        self.database.prefix(b"l").map(login).collect()
    }

    /// Stores or removes the login of a device durably.
    pub(crate) fn set_login(
        &self,
        address: &Address,
        login: Option<&Login>,
    ) -> Result<(), StoreError> {
        let key = key(b'l', address.first_key().as_bytes());
        let mut writes = self.write_batch();
        match login {
            Some(login) => writes.insert(key, login.to_bytes()),
            None => writes.remove(key),
        }
        writes.commit(None)
    }
}
