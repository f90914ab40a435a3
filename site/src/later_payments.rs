//! Later payments: those that a replaced folder has and its backup lacks, which a restore can undo.
//!
//! Invariant: the opening of a store repairs its files, so only copies are opened. No failure here
//! fails the restore.

use std::{
    fs, io,
    path::{Path, PathBuf},
    thread,
};

use tempfile::TempDir;
use weft_api::{
    content::foreign,
    time_text::{self, TimeZone},
};
use weft_core::{
    address::{Address, NetworkKind},
    codec::Decode as _,
    digest::{BodyId, KeyId},
    machine::{Archive, Reads, Table},
    statement::{Cause, Entry, EntryKind},
    time::Time,
    tx::{Payload, SealedBody},
    units::CommitIndex,
};
use weft_keys::genesis_file;
use weft_node::history::StoppedStore;
use weft_sdk::{Error, account::address_of};
use weft_text::format::date;

use crate::{folder::Folder, members::Roster, settings::SiteSettings};

/// Payments that the notes show. The file has all.
const SHOWN_MAX: usize = 10;

/// Start of the stored keys that list, for each commit, the accounts with statement entries.
const ENTRY_ACCOUNTS: &[u8] = b"j";

/// A movement of money from one account to another.
struct Payment {
    time: Time,
    to: Address,
    /// The credit, whose partner is the payer.
    entry: Entry,
    reference: String,
}

/// The copy of the store of a site. The drop removes it.
struct StoreCopy {
    store: StoppedStore,
    _folder: TempDir,
}

/// The names that a site has for accounts.
struct AccountNames {
    kind: NetworkKind,
    /// Address and name.
    known: Vec<(String, String)>,
}

/// The CSV file of the payments. Only [`Self::finish`] gives it its name.
struct PaymentFile {
    draft: csv::Writer<tempfile::NamedTempFile>,
    path: PathBuf,
}

/// The notes on the changes of the ledger after `time`, the time of the backup in `restored`.
pub(crate) fn notes(
    restored: &Folder,
    roster: &Roster,
    replaced: Option<&Path>,
    time: u64,
) -> Vec<String> {
    let since = date(time);
    let mut notes = vec![if roster.others().next().is_some() || has_listed_peers(restored) {
        format!(
            "note: payments and other changes of the ledger after {since} return from the other \
             sites. The restore undoes them only if no site supplies them, as after `weft up \
             --accept-rollback`. Even then, a member can bring back a payment that has not \
             expired, so let the ledger run for 10 minutes before you repeat one"
        )
    } else {
        format!(
            "warning: the restore undoes all payments after {since}, also those of buyers and \
             between other accounts, and all later agreements, public readings and proofs, because \
             the backup knows no other site that has the ledger"
        )
    }];
    let Some(replaced) = replaced else { return notes };
    // A damaged record can cause a panic.
    let listed = thread::scope(|scope| scope.spawn(|| list(restored, roster, replaced)).join());
    match listed.unwrap_or_else(|_| Err(Error::failed("a record is damaged"))) {
        Ok(listed) => notes.extend(listed),
        Err(error) => notes.push(format!(
            "warning: cannot list the later payments from {}: {}; ask your buyers and partners \
             for theirs",
            replaced.display(),
            // The store appends the next step for a node.
            error.cause().split("; ").next().unwrap_or_default()
        )),
    }
    notes
}

fn has_listed_peers(folder: &Folder) -> bool {
    let settings = SiteSettings::load(folder).ok().flatten();
    let node = settings.and_then(|settings| settings.node(folder).ok());
    node.is_some_and(|node| !node.p2p.peers.is_empty())
}

/// Writes the later payments to a file beside `replaced`, and returns the notes on them.
fn list(restored: &Folder, roster: &Roster, replaced: &Path) -> Result<Vec<String>, Error> {
    let old = Folder::at(replaced)?;
    // The empty folder of a system service has only its lock.
    if !old.settings().exists() && !old.node().exists() {
        return Ok(Vec::new());
    }
    let genesis = genesis_file::load(&restored.genesis())?;
    if genesis_file::load(&old.genesis()).is_ok_and(|other| other != genesis) {
        return Err(Error::failed("that site belongs to another network"));
    }
    let backup = StoreCopy::of(restored)?;
    let newer = StoreCopy::of(&old)?;
    let lacking = first_lacking(backup.store.reads(), newer.store.reads());
    let logged = Archive::new(newer.store.reads()).logged_from(last_commit(newer.store.reads()));
    let names = AccountNames::of(restored, roster, genesis.kind);

    let mut table = PaymentFile::beside(replaced)?;
    let mut shown = Vec::new();
    let mut count = 0;
    for payment in payments(newer.store.reads(), lacking) {
        table.add(&payment, genesis.kind)?;
        count += 1;
        if count <= SHOWN_MAX {
            shown.push(payment.describe(&names));
        }
    }
    // A failed read looks like a missing record, so the list could be incomplete without this
    // check.
    backup.store.check().and(newer.store.check()).map_err(Error::failed)?;

    let mut notes = Vec::new();
    if logged > lacking {
        notes.push(format!(
            "warning: the replaced folder lacks the payments of commits {lacking} to {}",
            logged.0 - 1
        ));
    }
    if newer.store.is_cut() {
        notes.push(
            "warning: the replaced folder has lost its newest transactions, so it can lack further \
             payments; ask your buyers and partners for theirs"
                .to_owned(),
        );
    }
    if count == 0 {
        notes.push("note: the replaced folder has no payment that the backup lacks".to_owned());
        return Ok(notes);
    }
    if count > SHOWN_MAX {
        shown.push(format!("and {} more", count - SHOWN_MAX));
    }
    let payments = if count == 1 { "1 payment".to_owned() } else { format!("{count} payments") };
    notes.push(format!(
        "warning: the replaced folder has {payments} that the backup lacks:\n  {}\n  {} lists all. \
         After the start, each payer compares its own with `weft statement` before it pays again",
        shown.join("\n  "),
        table.finish()?.display()
    ));
    Ok(notes)
}

/// The first commit of `newer` that `backup` lacks. After an earlier restore, both can have
/// different commits with one index.
fn first_lacking(backup: &dyn Reads, newer: &dyn Reads) -> CommitIndex {
    let end = last_commit(backup).min(last_commit(newer)).0 + 1;
    first_index(end, |index| {
        let records = Archive::new(backup).record(index).zip(Archive::new(newer).record(index));
        records.is_some_and(|(one, other)| one != other)
    })
}

fn last_commit(store: &dyn Reads) -> CommitIndex {
    let is_beyond =
        |index: CommitIndex| store.records(Table::Commit, &index.0.to_be_bytes(), 1).is_empty();
    CommitIndex(first_index(u64::MAX, is_beyond).0.saturating_sub(1))
}

/// The first index below `end` from which `holds` is true for all; otherwise `end`.
fn first_index(mut end: u64, holds: impl Fn(CommitIndex) -> bool) -> CommitIndex {
    let mut start = 0;
    while start < end {
        let middle = start.midpoint(end);
        if holds(CommitIndex(middle)) {
            end = middle;
        } else {
            start = middle + 1;
        }
    }
    CommitIndex(start)
}

/// The credits of all accounts from the commit `first` on, oldest commit first.
fn payments(store: &dyn Reads, first: CommitIndex) -> impl Iterator<Item = Payment> {
    let accounts_from = move |from: u64| {
        let start = [ENTRY_ACCOUNTS, &from.to_be_bytes()].concat();
        let (key, accounts) = store.records(Table::State, &start, 1).pop()?;
        let index = u64::from_be_bytes(key.strip_prefix(ENTRY_ACCOUNTS)?.try_into().ok()?);
        Some((CommitIndex(index), accounts))
    };
    let commits =
        std::iter::successors(accounts_from(first.0), move |(last, _)| accounts_from(last.0 + 1));
    commits.flat_map(|(index, accounts)| {
        let accounts = accounts.as_chunks().0.iter().map(|id| Address::of(KeyId(*id)));
        Vec::from_iter(accounts.flat_map(|account| credits(store, account, index)))
    })
}

fn credits(store: &dyn Reads, to: Address, index: CommitIndex) -> Vec<Payment> {
    let Some((_, commit)) = Archive::new(store).entries(&to, index, 1).pop() else {
        return Vec::new();
    };
    let time = commit.time;
    let credits = commit.entries.into_iter().filter(|entry| entry.kind == EntryKind::Credit);
    let payment = |entry: Entry| {
        let reference = reference(store, &entry).unwrap_or_default();
        Payment { time, to, entry, reference }
    };
    credits.map(payment).collect()
}

fn reference(store: &dyn Reads, entry: &Entry) -> Option<String> {
    if entry.cause != Cause::Transfer {
        return None;
    }
    let sealed = SealedBody::from_bytes(&store.sealed_body(&BodyId(entry.object))?).ok()?;
    let Payload::Transfer(transfer) = sealed.body.payload else { return None };
    Some(String::from_utf8_lossy(transfer.reference()).into_owned())
}

impl Payment {
    fn describe(&self, names: &AccountNames) -> String {
        let from = self.entry.partner.map_or("nobody".to_owned(), |from| names.describe(from));
        let to = names.describe(self.to);
        let purpose = match self.entry.cause {
            Cause::Transfer if self.reference.is_empty() => String::new(),
            Cause::Transfer => format!(", reference {:?}", self.reference),
            cause => format!(", {}", cause.name()),
        };
        let time = date(self.time.as_millis());
        format!("{time}  {} from {from} to {to}{purpose}", self.entry.amount)
    }
}

impl AccountNames {
    fn of(folder: &Folder, roster: &Roster, kind: NetworkKind) -> Self {
        let mut known = Vec::new();
        if let Ok(owner) = address_of(Some(&folder.owner_key())) {
            known.push((owner.text(kind), "this site".to_owned()));
        }
        known.extend(roster.others().map(|it| (it.card.owner.clone(), it.name.clone())));
        Self { kind, known }
    }

    /// The name of an account, or else its address.
    fn describe(&self, account: Address) -> String {
        let address = account.text(self.kind);
        let known = self.known.iter().find(|(known, _)| *known == address);
        known.map_or(address, |(_, name)| name.clone())
    }
}

impl PaymentFile {
    fn beside(replaced: &Path) -> Result<Self, Error> {
        let draft = tempfile::NamedTempFile::new_in(parent(replaced)).map_err(Error::failed)?;
        let mut draft = csv::Writer::from_writer(draft);
        let columns = ["time", "from", "to", "amount", "reference", "cause"];
        draft.write_record(columns).map_err(Error::failed)?;
        Ok(Self { draft, path: replaced.with_added_extension("payments.csv") })
    }

    fn add(&mut self, payment: &Payment, kind: NetworkKind) -> Result<(), Error> {
        let row = [
            time_text::format(payment.time, &TimeZone::UTC),
            payment.entry.partner.map(|from| from.text(kind)).unwrap_or_default(),
            payment.to.text(kind),
            payment.entry.amount.to_string(),
            foreign::cell(&payment.reference).into_owned(),
            payment.entry.cause.name().to_owned(),
        ];
        self.draft.write_record(row).map_err(Error::failed)
    }

    fn finish(self) -> Result<PathBuf, Error> {
        let draft = self.draft.into_inner().map_err(Error::failed)?;
        draft.as_file().sync_all().map_err(Error::failed)?;
        let (_, written) = draft.keep().map_err(Error::failed)?;
        weft_durable::rename(&written, &self.path).map_err(Error::failed)?;
        Ok(self.path)
    }
}

impl StoreCopy {
    fn of(site: &Folder) -> Result<Self, Error> {
        let source = site.node().join("store");
        let mut builder = tempfile::Builder::new();
        builder.prefix(".weft-restore-");
        // The copy has the ledger, which only the user of the site may read.
        #[cfg(unix)]
        builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
        let folder = builder.tempdir_in(parent(site.path())).map_err(Error::failed)?;
        let failed = |error: io::Error| Error::failed(error).during(source.display());
        let copy = folder.path().join("store");
        fs::create_dir(&copy).map_err(failed)?;
        fs::copy(source.join("format"), copy.join("format")).map_err(failed)?;
        copy_database(&source.join("data"), &copy.join("data")).map_err(failed)?;
        // Without its witness, a store cannot notice a loss, but it still opens.
        let _ = fs::copy(source.join("witness"), copy.join("witness"));
        let store = StoppedStore::open(folder.path()).map_err(Error::failed)?;
        let store = store.ok_or_else(|| Error::failed("the copy of the store is gone"))?;
        Ok(Self { store, _folder: folder })
    }
}

/// Links the tables, which never change and can fill most of the disk, and copies the other files.
fn copy_database(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir(to)?;
    let has_tables = from.ends_with("tables") || from.ends_with("blobs");
    for entry in fs::read_dir(from)? {
        let entry = entry?;
        let copy = to.join(entry.file_name());
        let kind = entry.file_type()?;
        if kind.is_dir() {
            copy_database(&entry.path(), &copy)?;
        } else if kind.is_file() && !(has_tables && fs::hard_link(entry.path(), &copy).is_ok()) {
            fs::copy(entry.path(), &copy)?;
        }
    }
    Ok(())
}

fn parent(folder: &Path) -> &Path {
    folder.parent().unwrap_or(folder)
}
