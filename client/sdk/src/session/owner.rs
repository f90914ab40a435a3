//! Owner's signer: the typed requests by which a site signs and delivers the changes of its owner.
//!
//! ```text
//! sign      the site finds the body of a call id, or signs and stores a new one
//! deliver   the site sends that body, and follows it with the delivery machine
//! ```
//!
//! Invariant: a site sends no body before `deliver`. So the caller knows each body that can take
//! effect, also after a lost answer, and can repeat both requests.

use std::{
    path::{Path, PathBuf},
    sync::{Arc, Weak},
};

use futures_util::future::BoxFuture;
use parking_lot::{Mutex, MutexGuard};
use weft_site_api::changes::{Delivered, Delivery, Order, Record, Reserved, Signed};

#[doc(hidden)]
pub use weft_delivery::{Verdict, next_sequence};

use crate::Error;

/// Code of the refusal of a new id whose payment may be one that a backup lacks.
pub const UNCONFIRMED: &str = "unconfirmed";

/// The signers of the sites in this process, by the file of the owner's key.
static HOSTED: Mutex<Vec<(PathBuf, Weak<dyn OwnerSigner>)>> = Mutex::new(Vec::new());

/// The answer of a site.
pub type Reply<'a, T> = BoxFuture<'a, Result<T, Error>>;

/// A site, in this process or behind its routes.
pub trait OwnerSigner: Send + Sync {
    /// Returns the body of the order's id, unless that body is void. Otherwise signs a new one.
    fn sign(&self, order: Order) -> Reply<'_, Signed>;

    /// Sends a signed body, or waits for its outcome. An open result is an error.
    fn deliver(&self, delivery: Delivery) -> Reply<'_, Delivered>;

    /// Takes sequences that no other change gets, for payloads that depend on their sequence.
    fn reserve(&self, count: u32) -> Reply<'_, Reserved>;

    /// The record of a call id.
    fn find<'a>(&'a self, id: &'a str) -> Reply<'a, Option<Record>>;

    /// Stores a record from before the site kept ids, unless the site knows that id.
    fn adopt(&self, record: Record) -> Reply<'_, ()>;

    /// Frees the id of a claim. The ids of other changes stay.
    fn forget<'a>(&'a self, id: &'a str) -> Reply<'a, ()>;
}

/// Lets `signer` sign for each account that this process opens from the file `key`.
pub fn host(key: &Path, signer: Weak<dyn OwnerSigner>) {
    let mut hosted = hosted_signers();
    hosted.retain(|(known, signer)| known != key && signer.strong_count() > 0);
    hosted.push((key.to_owned(), signer));
}

/// The signer of [`host`].
pub(crate) fn hosted(key: &Path) -> Option<Arc<dyn OwnerSigner>> {
    hosted_signers().iter().find(|(known, _)| known == key)?.1.upgrade()
}

fn hosted_signers() -> MutexGuard<'static, Vec<(PathBuf, Weak<dyn OwnerSigner>)>> {
    HOSTED.lock()
}
