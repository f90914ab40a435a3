//! Guest accounts: the receivers of the Grants of links.
//!
//! Invariant: only the site acts for these accounts, after it has checked the secret of a link. So
//! no file of its folder, and no backup, opens a link.

use weft_core::{
    address::Address,
    digest::{Hasher, KeyId},
};
use weft_sdk::{Error, account::address_of};

use crate::folder::Folder;

pub(crate) struct GuestAccounts {
    /// The account of new links. Its address is a digest of the owner's, so nobody has its key, and
    /// a restored site recognises the links that it gave out after its backup.
    pub(crate) present: Address,
    /// The account of `guest.key`, for the links of version 0.3.0. The gateway refuses that key.
    earlier: Option<Address>,
}

impl GuestAccounts {
    pub(crate) fn open(folder: &Folder, owner: Address) -> Result<Self, Error> {
        let digest = Hasher::personal(b"weft.gst").chain(owner.first_key().as_bytes()).finish();
        let key = folder.guest_key();
        let earlier = key.exists().then(|| address_of(Some(&key))).transpose()?;
        Ok(Self { present: Address::of(KeyId(digest)), earlier })
    }

    pub(crate) fn all(&self) -> Vec<Address> {
        self.earlier.into_iter().chain([self.present]).collect()
    }

    pub(crate) fn contains(&self, account: Address) -> bool {
        account == self.present || Some(account) == self.earlier
    }
}
