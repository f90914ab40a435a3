//! Accounts of key files: which account a key signs for, and the next sequence number.
//!
//! `KEYFILE.next` beside a key file holds the next sequence number for each network. A node knows
//! that number too, but may not have received yet what was posted through another node. The same
//! file is locked while a command posts, so commands with the same key run one after the other.
//!
//! The account of a site's owner passes each change to the [signer](crate::session::owner) of that
//! site, which then is the only user of these files.
//!
//! `weft_keys::account_file` finds the account of a key, and the place of these files.
//!
//! Invariant: commands on this machine never use a sequence number of an account twice. A number
//! is on disk before its body is sent. The packages for Python and TypeScript keep the same rules.

pub(crate) mod lock;

use std::{
    collections::BTreeMap,
    fs::File,
    io::{Read as _, Seek as _},
    mem,
    path::{Path, PathBuf},
    sync::Arc,
};

use futures_util::future::BoxFuture;
use tokio::time::sleep;
use weft_api::{Attach, NodeClient, Poster};
use weft_core::{
    address::{Address, NetworkKind},
    digest::GenesisId,
    keys::{Scheme, Sign as _},
    units::Sequence,
};
use weft_keys::{
    Key, Seed,
    account_file::{self, AccountLink},
};
use weft_site_api::changes::{Order, Signed};
use weft_text::{
    argument::{CONFIRM_UNPAID, KEY, ONCE},
    files::beside,
};

use self::lock::{LOCK_PAUSE, note_wait, open_counts, overwrite, try_lock, wait_for_lock};
use crate::{
    Error, Notes, key_source,
    session::{
        journal::{Journal, announce},
        once,
        owner::{self, OwnerSigner, UNCONFIRMED},
    },
    site::{OWNER_KEY, finder::SETTINGS_FILE},
};

/// Networks with a stored sequence number. Beyond this limit, all but the current one are dropped.
const NETWORKS_MAX: usize = 64;

/// The address of the account that the key `named` signs for, or the default key file.
pub fn address_of(named: Option<&Path>) -> Result<Address, Error> {
    let uri = named.map_or_else(default_key_file, |path| Ok(path.to_owned()))?;
    address_for(&uri, &*key_source::open(&uri)?)
}

/// The address of the account that `key`, opened from `uri`, signs for.
pub fn address_for(uri: &Path, key: &Key) -> Result<Address, Error> {
    Ok(account_file::find(uri, key)?)
}

/// Reports the bodies that the key `named` has left open, for a command that posts nothing.
pub async fn report_open(
    named: Option<&Path>,
    node: &NodeClient,
    notes: Notes,
) -> Result<(), Error> {
    let uri = named.map_or_else(default_key_file, |path| Ok(path.to_owned()))?;
    let key = key_source::open(&uri)?;
    if let Some(stem) = key_source::stem(&uri, &key).ok().filter(|stem| Journal::exists(stem)) {
        let network = node.constants().await?;
        let address = address_for(&uri, &key)?.text(network.kind);
        Journal::new(&stem, network.genesis, address).report(node, notes, false).await;
    }
    Ok(())
}

/// An account with its key, ready to post.
pub struct Account {
    key: Arc<Key>,
    address: Address,
    /// The path to which the files of the key append their endings.
    stem: PathBuf,
    /// `KEYFILE.next`, locked until `unlock` or the drop. `None` if the folder is not writable.
    counts: Option<File>,
    place: Place,
    /// The site that signs the changes.
    site: Option<Arc<dyn OwnerSigner>>,
    notes: Notes,
}

/// The place of a key, relative to the site that the account owns.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Place {
    /// The account owns no site.
    Elsewhere,
    /// This process opens the key in the folder of a site.
    Folder,
    /// The key stays at a site, for which this process has a login.
    Login,
    /// This process is the site, or leaves the lock and the records in its folder to the site.
    Site,
}

/// The key file for commands without `--key`.
pub fn default_key_file() -> Result<PathBuf, Error> {
    let folder = account_file::user_folder().ok_or_else(|| {
        Error::usage("cannot find the default key file: HOME is not set")
            .next(format!("select a key file with {KEY:#}"))
    })?;
    Ok(folder.join("key"))
}

/// The key file or URI `named`, or the default key file, which is created if it is missing.
pub fn named_or_default_key(named: Option<&Path>, notes: Notes) -> Result<PathBuf, Error> {
    let path = match named {
        Some(path) => path.to_owned(),
        None => default_key_file()?,
    };
    if named.is_none() && !path.exists() {
        // A new key would silently give the user of that site a second, empty account.
        crate::site::finder::unusable_site().map_or(Ok(()), Err)?;
        let seed = Seed::generate(Scheme::MlDsa44)?;
        seed.store(&path)?;
        let address = Address::of(seed.key()?.public_key().id());
        let kind = crate::addresses::remembered_kind(&crate::Settings::default().complete()?);
        let address = kind.map_or("(see `weft address`)".to_owned(), |kind| address.text(kind));
        let path = path.display();
        notes.note(&format!(
            "created a key in {path} for your new account {address}; keep the file: a lost \
             key cannot be restored"
        ));
    }
    Ok(path)
}

/// The address and the key that [`Account::open`] selects, for a command that posts nothing. It
/// takes no lock, so another command can post with the key at the same time.
pub fn open_unlocked(named: Option<&Path>, notes: Notes) -> Result<(Address, Arc<Key>), Error> {
    let uri = named_or_default_key(named, notes)?;
    let key = key_source::open(&uri)?;
    Ok((address_for(&uri, &key)?, key))
}

impl Account {
    /// Opens the account of the key file or URI `named`, or of the default key file, which is
    /// created if it is missing.
    pub fn open(named: Option<&Path>, notes: Notes) -> Result<Self, Error> {
        let path = named_or_default_key(named, notes)?;
        let account = Self::without_lock(&path, key_source::open(&path)?, notes)?;
        account.counts.iter().try_for_each(|file| wait_for_lock(file, &account.stem, notes))?;
        Ok(account)
    }

    /// As [`Self::open`], but the wait for another user of the key blocks no thread.
    pub async fn lock(named: Option<&Path>, notes: Notes) -> Result<Self, Error> {
        let path = named_or_default_key(named, notes)?;
        Self::lock_opened(&path, key_source::open(&path)?, notes).await
    }

    /// As [`Self::lock`], for the `key` that was opened from `path`.
    pub(crate) async fn lock_opened(
        path: &Path,
        key: Arc<Key>,
        notes: Notes,
    ) -> Result<Self, Error> {
        Self::without_lock(path, key, notes)?.await_lock().await
    }

    /// As [`Self::lock`], for the signer of a site, which shares the lock with other processes.
    pub async fn lock_for_signer(path: &Path) -> Result<Self, Error> {
        Self::new(path, key_source::open(path)?, None, Notes::NONE)?.await_lock().await
    }

    /// As [`Self::lock`]. Inside of a site, a payment waits for no other call.
    pub async fn lock_for_payment(named: Option<&Path>, notes: Notes) -> Result<Self, Error> {
        let path = named_or_default_key(named, notes)?;
        let mut account = Self::without_lock(&path, key_source::open(&path)?, notes)?;
        if account.place == Place::Site {
            account.counts = None;
        }
        account.await_lock().await
    }

    async fn await_lock(self) -> Result<Self, Error> {
        let mut has_waited = false;
        while let Some(file) = &self.counts
            && !try_lock(file, &self.stem)?
        {
            if !mem::replace(&mut has_waited, true) {
                note_wait(self.notes);
            }
            sleep(LOCK_PAUSE).await;
        }
        Ok(self)
    }

    fn without_lock(path: &Path, key: Arc<Key>, notes: Notes) -> Result<Self, Error> {
        Self::new(path, key, owner::hosted(path), notes)
    }

    fn new(
        path: &Path,
        key: Arc<Key>,
        site: Option<Arc<dyn OwnerSigner>>,
        notes: Notes,
    ) -> Result<Self, Error> {
        let address = address_for(path, &key)?;
        let stem = key_source::stem(path, &key)?;
        let place = if site.is_some() {
            Place::Site
        } else if path == Path::new(OWNER_KEY) {
            Place::Login
        } else if path.with_file_name(SETTINGS_FILE).exists() {
            Place::Folder
        } else {
            Place::Elsewhere
        };
        // The calls of a site take turns too, but the lock of the key is that of its signer.
        let locked = if place == Place::Site { beside(&stem, ".calls") } else { stem.clone() };
        let counts = open_counts(&locked, notes);
        Ok(Self { key, address, counts, place, site, stem, notes })
    }

    /// The same account with the key in the file `path`, to which the account is to rotate.
    pub fn successor(&self, path: &Path, notes: Notes) -> Result<Self, Error> {
        let next = Self::with_next_key(self.address, path, notes)?;
        // Checked before the lock, because this process already holds that of the current key and
        // would wait for itself.
        if next.key.public_key() == self.key.public_key() {
            let cause = format!("{} holds the current key of the account", path.display());
            return Err(Error::usage(cause)
                .next("name the file of the new key; `weft key new FILE` creates one"));
        }
        let counts = open_counts(&next.stem, notes);
        counts.iter().try_for_each(|file| wait_for_lock(file, &next.stem, notes))?;
        Ok(Self { counts, ..next })
    }

    /// The account at `address` with the key in the file `path`, which is to become its key. The
    /// result stores no sequence numbers.
    pub fn with_next_key(address: Address, path: &Path, notes: Notes) -> Result<Self, Error> {
        let key = key_source::open(path)?;
        let id = key.public_key().id();
        // A key file links to one account only, so a new link would cut the file off from its
        // present account.
        if ![Address::of(id), address].contains(&address_for(path, &key)?) {
            let cause = format!("{} is the key of another account", path.display());
            return Err(Error::usage(cause).next(
                "name another key; to use this key for both accounts, copy its file without the \
                 .account file, and name the copy",
            ));
        }
        let stem = key_source::stem(path, &key)?;
        Ok(Self { stem, key, address, counts: None, place: Place::Elsewhere, site: None, notes })
    }

    /// Writes `KEYFILE.account` for the key file `path`, which must hold the key of this account.
    pub fn keep_address(&self, path: &Path, kind: NetworkKind) -> Result<(), Error> {
        let id = self.key.public_key().id();
        if id == self.address.first_key() {
            return Ok(());
        }
        let file = account_file::path(&key_source::stem(path, &self.key)?);
        let written = AccountLink { key: id, account: self.address }.store(&file, kind);
        let file = file.display();
        written.map_err(|error| Error::failed(format!("cannot write {file}: {error}")))
    }

    pub fn key(&self) -> &Key {
        &self.key
    }

    /// The key, for tasks that sign later.
    pub fn signer(&self) -> Arc<Key> {
        Arc::clone(&self.key)
    }

    /// The path to which the files of the key append their endings.
    pub fn stem(&self) -> &Path {
        &self.stem
    }

    pub const fn address(&self) -> Address {
        self.address
    }

    /// Returns a poster for this account at `node`, after a report of the bodies left open.
    pub async fn poster(&mut self, node: NodeClient, attach: Attach) -> Result<Poster, Error> {
        let key = Arc::clone(&self.key);
        let poster = Poster::open_for(self.address, node, key, attach).await?;
        self.prepare(&poster).await?;
        Ok(poster)
    }

    /// Reports the bodies left open, and lets `poster` continue after the stored sequence number.
    pub(crate) fn prepare<'a>(
        &'a mut self,
        poster: &'a Poster,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let node = poster.node();
            if self.place == Place::Login {
                self.site = crate::site::key::signer(poster.genesis()).await?;
            } else if self.place == Place::Folder && once::id().is_some() {
                // Only the site knows the payments whose ids a restore has lost.
                let own = self.key.public_key();
                self.site =
                    crate::site::key::signer_of_file(&self.stem, own, poster.genesis()).await?;
                if self.site.is_some() {
                    (self.place, self.counts) = (Place::Site, None);
                }
            }
            if let Some(journal) = self.journal(poster) {
                journal.report(node, self.notes, true).await;
                match &self.site {
                    Some(site) => journal.hand_over(&**site).await?,
                    None => journal.forget_abandoned(node).await?,
                }
            }
            self.recall(poster).await?;
            let counted = self.stored_next(poster.genesis());
            // A node that has the key and expects sequence 0 has seen the registration refused.
            let is_refused = counted.is_some()
                && poster.next_sequence().await.registers()
                && node.account(&poster.address()).await?.registered;
            poster.count_from(Sequence(counted.filter(|_| !is_refused).unwrap_or(0))).await;
            if poster.next_sequence().await.registers() {
                self.notes
                    .progress("the first transaction registers the account (once, a few seconds)");
            }
            Ok(())
        })
    }

    pub(crate) const fn notes(&self) -> Notes {
        self.notes
    }

    pub(crate) fn is_of_site(&self) -> bool {
        self.place != Place::Elsewhere
    }

    /// The site that signs the changes of this account. A login knows it after [`Self::poster`].
    pub(crate) const fn site(&self) -> Option<&Arc<dyn OwnerSigner>> {
        self.site.as_ref()
    }

    /// The journal that this process writes. `None` inside of a site.
    pub(crate) fn journal(&self, poster: &Poster) -> Option<Journal> {
        (self.place != Place::Site).then(|| Journal::of(&self.stem, poster))
    }

    /// Lets the site sign `order` under the id of the running call. `None` without such a site.
    pub async fn order(&self, poster: &Poster, mut order: Order) -> Result<Option<Signed>, Error> {
        let Some(site) = &self.site else { return Ok(None) };
        order.once = once::id().filter(|_| once::summary(&order.payload, poster.kind()).is_some());
        order.confirm_unpaid = once::is_confirmed_unpaid();
        // A restored site lacks the ids after its backup, but this login may still have the record.
        if let (Some(id), Some(journal)) = (&order.once, self.journal(poster)) {
            order.earlier = journal.find_id_of_any_key(id)?;
        }
        let has_id = order.once.is_some();
        let error = match site.sign(order).await {
            Ok(signed) => return Ok(Some(signed)),
            Err(error) => error,
        };
        // Only the site can tell the state of a recalled body.
        if has_id {
            once::record(None);
        }
        Err(match error.code() {
            Some(UNCONFIRMED) => error.next(format!(
                "check `weft statement`; if this id is not paid yet, repeat with {CONFIRM_UNPAID}"
            )),
            _ => error,
        })
    }

    /// Tells the running call the state of an earlier body with its id.
    pub(crate) async fn recall(&self, poster: &Poster) -> Result<(), Error> {
        self.journal(poster).iter().try_for_each(|journal| journal.recall().map(drop))?;
        if let (Some(site), Some(id)) = (&self.site, once::id())
            && let Some(record) = site.find(&id).await?
        {
            announce(&record);
            once::mark_recalled();
        }
        Ok(())
    }

    /// Frees the id of a claim. After a failure, the next call only finds the same body again.
    pub(crate) async fn forget_claim(&self, poster: &Poster, id: &str) {
        if let Some(journal) = self.journal(poster) {
            let _ = journal.forget(id);
        }
        if let Some(site) = &self.site {
            let _ = site.forget(id).await;
        }
    }

    /// Whether a call can have an id, which needs a site or a writable folder.
    pub(crate) const fn keeps_records(&self) -> bool {
        self.counts.is_some() || self.site.is_some()
    }

    /// Runs `write`, which stores a signed body. Unless the body `has_id`, a failure is a warning.
    pub(crate) fn keep(
        &self,
        has_id: bool,
        write: impl FnOnce() -> Result<(), Error>,
    ) -> Result<(), Error> {
        // Without the lock, two calls could both find the id unused.
        let locked = self.counts.as_ref().ok_or_else(|| {
            Error::failed(format!("cannot write to the folder of {}", self.stem.display()))
        });
        match locked.and_then(|_| write()) {
            Err(error) if has_id => Err(error
                .during(format!("nothing was sent, because {ONCE} needs a record beside the key"))
                .next("make that folder writable, or copy the key to a writable one")),
            Err(error) if self.counts.is_some() => {
                let cause = error.cause();
                self.notes.note(&format!("warning: no later call can report this one: {cause}"));
                Ok(())
            }
            _ => Ok(()),
        }
    }

    /// Stores the next sequence number of `poster`, durably. A registration keeps its number free
    /// until a node accepts it.
    pub async fn remember(&mut self, poster: &Poster) -> Result<(), Error> {
        if self.place == Place::Site {
            return Ok(());
        }
        self.store_next(poster.genesis(), poster.next_sequence().await.0)
    }

    /// The stored next sequence number in the network `genesis`.
    pub fn stored_next(&mut self, genesis: GenesisId) -> Option<u64> {
        // The file can have a sequence beyond the limit, which a node of 0.1.0 has reported.
        self.read_counts().remove(&genesis.to_string()).filter(|next| *next < Sequence::LIMIT)
    }

    /// Stores the next sequence number in the network `genesis`, durably.
    pub fn store_next(&mut self, genesis: GenesisId, next: u64) -> Result<(), Error> {
        let mut counts = self.read_counts();
        if counts.len() >= NETWORKS_MAX {
            counts.clear();
        }
        let is_new = counts.insert(genesis.to_string(), next) != Some(next);
        let Some(file) = self.counts.as_mut().filter(|_| is_new) else { return Ok(()) };
        let text = serde_json::to_string_pretty(&counts).map_err(Error::failed)?;
        overwrite(file, text).map_err(|error| {
            Error::failed(format!("cannot store the next sequence number: {error}"))
        })
    }

    /// Lets other commands use the key. No body may be signed until [`Self::try_lock`] succeeds.
    pub fn unlock(&self) -> Result<(), Error> {
        self.counts.iter().try_for_each(File::unlock).map_err(Error::failed)
    }

    /// Locks the key if it is free, and skips the sequences that other commands have used.
    pub async fn try_lock(&mut self, poster: &Poster) -> Result<bool, Error> {
        if cfg!(windows) {
            // A cancelled signature leaves the lock, and Windows refuses a second one to its owner.
            let _ = self.unlock();
        }
        if let Some(file) = &self.counts
            && !try_lock(file, &self.stem)?
        {
            return Ok(false);
        }
        let counted = self.read_counts().remove(&poster.genesis().to_string());
        poster.count_from(Sequence(counted.unwrap_or(0))).await;
        Ok(true)
    }

    /// The stored sequence numbers. Empty if the file is unreadable: the node knows most of them.
    fn read_counts(&mut self) -> BTreeMap<String, u64> {
        let Some(file) = &mut self.counts else { return BTreeMap::new() };
        let mut text = String::new();
        let read = file.rewind().and_then(|()| file.read_to_string(&mut text));
        read.ok().and_then(|_| serde_json::from_str(&text).ok()).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn account_file_counts_only_for_its_own_key() {
        let dir = tempfile::tempdir().unwrap();
        let file = |name| dir.path().join(name);
        let made = |name| {
            Seed::generate(Scheme::MlDsa44).unwrap().store(&file(name)).unwrap();
            address_of(Some(&file(name))).unwrap()
        };
        let (address, _) = (made("old.key"), made("new.key"));
        let notes = Notes::NONE;
        let account = Account::open(Some(&file("old.key")), notes).unwrap();
        let next = account.successor(&file("new.key"), notes).unwrap();
        for kind in [NetworkKind::Test, NetworkKind::Public] {
            next.keep_address(&file("new.key"), kind).unwrap();
            assert_eq!(address_of(Some(&file("new.key"))).unwrap(), address);
        }
        fs::remove_file(file("new.key")).unwrap();
        let another = made("new.key");
        let key = Seed::load(&file("new.key")).unwrap().key().unwrap();
        assert_eq!(another, Address::of(key.public_key().id()));
    }
}
