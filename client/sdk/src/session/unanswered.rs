//! Unanswered calls: an equal call continues the body whose result its caller never got.
//!
//! A call that moves money has a file in the folder `unanswered`, and locks it while the caller
//! waits. The result deletes the file. So a file without a lock is that of a caller that was
//! killed, cancelled, or left with an open result. Such a file takes the place of a call id.
//!
//! ```text
//! CHANGE-CALL.json    the signed body; CHANGE is a digest of network, account and terms
//! CHANGE-CALL.tried   the time of the last repeat
//! ```
//!
//! Invariants: the file is on disk before its body is sent. It has no result, so each repeat asks
//! today's ledger. A repeat signs anew only if the earlier body can never take effect.
//!
//! The caller's side remembers, also for a login: no site knows whether its answer has arrived.

use std::{
    cell::RefCell,
    cmp::Reverse,
    fmt::Display,
    fs::{self, File, TryLockError},
    io::{self, Write as _},
    path::{Path, PathBuf},
    thread,
};

use futures_util::future::BoxFuture;
use serde::{Deserialize, Serialize};
use weft_api::{NodeClient, Poster, codes};
use weft_core::{
    digest::Hasher,
    tx::{Body, Payload},
};
use weft_delivery::{Origin, Verdict};
use weft_keys::{Location, account_file::keys_folder};
use weft_site_api::changes::{Record, Signed};
use weft_text::{
    argument::{AGAIN, is_command_line},
    clock::now_ms,
    format::{date, hex},
};

use super::{change::Change, journal, once};
use crate::{
    ChangeResult, Error, ErrorKind,
    account::{Account, default_key_file},
};

const FOLDER: &str = "unanswered";

/// Ending of the file with the time of the last repeat.
const TRIED: &str = "tried";

/// Code of the refusal of a call that equals an old unanswered one.
const REPEATED: &str = "repeated";

/// Time for which an equal call counts as a repeat, in ms. Each failed repeat starts it again, so a
/// script that retries through a long outage never meets the refusal, and so never passes it.
const RECENT_MS: u64 = 3_600_000;

/// Files of one folder. Beyond, a new call deletes those that are as old as an expired call id.
const FILES_MAX: usize = 1_024;

tokio::task_local! {
    static STATE: RefCell<CallState>;
    static IS_ANEW: ();
}

/// The care that a call takes against a second body with its terms.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Stake {
    /// The call takes [`again`], and fails rather than guess or run without a file.
    Money,
    /// The call has no such choice. The ledger or a module judges a second body, or that body only
    /// locks a bond.
    Bond,
}

/// The part of the running call that concerns its file.
#[derive(Default)]
struct CallState {
    /// The digest of the arguments as they were typed.
    arguments: Option<String>,
    /// `None` if the call keeps no file.
    target: Option<Target>,
    file: Option<CallFile>,
    /// The applied body of the earlier call, until this call takes it as its own.
    continued: Option<Signed>,
}

/// The place of the files of one change.
#[derive(Clone)]
struct Target {
    /// The first writable one gets a new file.
    folders: Vec<PathBuf>,
    change: String,
    is_required: bool,
}

/// The locked file of a call.
struct CallFile {
    path: PathBuf,
    lock: File,
    content: Content,
}

#[derive(Clone, Serialize, Deserialize)]
struct Content {
    /// As in [`CallState`]. A repeat that reaches no node knows nothing else of its change.
    arguments: Option<String>,
    /// In ms by the node's clock, because that of a small machine can step after each start.
    signed_at: u64,
    /// The same instant by the clock of this machine.
    begun_at: u64,
    record: Record,
}

/// The meaning of an unanswered call for an equal one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Relation {
    /// Both are one change.
    Repeat,
    /// The earlier body may have paid, and nothing shows whether a second payment is meant.
    Unclear,
    /// The earlier body can never take effect.
    Void,
}

/// Runs a call that moves money as a new one, also if it equals an unanswered call.
///
/// Without this and without [`once`](crate::once), a call continues an equal one whose result its
/// caller never got, and so pays nothing. An hour later it fails once with the code `repeated`.
///
/// ```no_run
/// # async fn pay(client: weft_sdk::Client) -> Result<(), weft_sdk::Error> {
/// let rent = weft_sdk::Transfer::new("landlord", 7_000);
/// weft_sdk::again(client.send(&rent)).await?;
/// # Ok(())
/// # }
/// ```
pub async fn again<T>(call: impl Future<Output = T>) -> T {
    IS_ANEW.scope((), Box::pin(call)).await
}

/// Runs a whole call of `key` that moves money. Its `arguments` need no node, so a try that fails
/// before it has reached one still counts as a repeat.
pub async fn repeatable<T>(
    key: Option<&Path>,
    arguments: &str,
    call: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let call = Box::pin(call);
    once::tracked(async {
        let arguments =
            with_state(|state| state.arguments.get_or_insert_with(|| digest(arguments)).clone());
        let result = call.await;
        if result.is_err() && with_state(|state| state.file.is_none()) {
            let key = key.map(Path::to_owned).or_else(|| default_key_file().ok());
            note_failed_try(&folders(&key.unwrap_or_default()), &arguments, now_ms());
        }
        result
    })
    .await
}

/// Runs a tracked call, and deletes its file unless a repeat could pay twice.
pub(super) async fn scope<T>(call: impl Future<Output = Result<T, Error>>) -> Result<T, Error> {
    let run = async {
        let result = call.await;
        let Some(file) = with_state(|state| state.file.take()) else { return result };
        match result {
            Err(error) if once::may_have_paid() => Err(advise_repeat(error)),
            result => {
                file.remove();
                result
            }
        }
    };
    STATE.scope(RefCell::default(), run).await
}

/// Names the change of the running call by its `terms`, which have no relative time and no salt.
/// If an equal call is unanswered, this brings its body to a result, or fails.
pub(crate) fn resume<'a>(
    account: &'a Account,
    poster: &'a Poster,
    terms: &'a str,
    stake: Stake,
) -> BoxFuture<'a, Result<(), Error>> {
    Box::pin(async move {
        // A site gives each of its own payments an id.
        if account.journal(poster).is_none() || STATE.try_with(|_| ()).is_err() {
            return Ok(());
        }
        let is_anew = once::id().is_some() || IS_ANEW.try_with(|()| ()).is_ok();
        let target = Target {
            folders: folders(account.stem()),
            change: digest(&format!("{}\n{}\n{terms}", poster.genesis(), poster.address())),
            is_required: !is_anew && stake == Stake::Money,
        };
        let earlier = if is_anew { Vec::new() } else { target.take_over()? };
        with_state(|state| state.target = Some(target));
        for file in earlier {
            let (relation, verdict) = examine(poster, &file).await?;
            if relation == Relation::Repeat {
                if continue_call(account, poster, file, stake).await? {
                    break;
                }
                continue;
            }
            let refusal = refuse(&file.content, verdict);
            file.remove();
            if relation == Relation::Unclear && stake == Stake::Money {
                return Err(refusal);
            }
        }
        Ok(())
    })
}

/// Writes the file of the running call, before `record` is sent.
pub(super) async fn keep(node: &NodeClient, record: &Record) -> Result<(), Error> {
    let Ok(Some(target)) = STATE.try_with(|state| state.borrow().target.clone()) else {
        return Ok(());
    };
    let body = &record.sealed.body;
    let is_kept = with_state(|state| state.file.as_ref().is_some_and(|it| it.body() == body));
    if record.summary.is_none() || is_kept {
        return Ok(());
    }
    let signed_at = node_time(node).await;
    let content = Content {
        arguments: with_state(|state| state.arguments.clone()),
        signed_at,
        begun_at: now_ms(),
        // A repeat without the id must not write the record of that id.
        record: Record::new(record.sealed.clone(), record.summary.clone(), None),
    };
    // A repeat with the same id replaces the file, and its result deletes it.
    let call = digest(&record.once.clone().unwrap_or_else(|| body.id().to_string()));
    // The file of a refused first body goes before the second one can get its name.
    if let Some(refused) = with_state(|state| state.file.take()) {
        refused.remove();
    }
    match target.create(&call, &content) {
        Ok(file) => with_state(|state| state.file = Some(file)),
        Err(error) if target.is_required => return Err(error),
        Err(_) => {}
    }
    Ok(())
}

/// The payload of the earlier call that the running one continues.
pub(crate) fn continued_payload() -> Option<Payload> {
    let payload = STATE.try_with(|state| {
        state.borrow().continued.as_ref().map(|signed| signed.sealed.body.payload.clone())
    });
    payload.ok().flatten()
}

/// The applied body that stands for the running call.
pub(super) fn take_continued() -> Option<Signed> {
    STATE.try_with(|state| state.borrow_mut().continued.take()).ok().flatten()
}

/// Gives the next key of an account the files that lie beside its present key.
pub(crate) fn copy_files(stem: &Path, next: &Path) -> Result<(), Error> {
    let Some(to) = folders(next).into_iter().next() else { return Ok(()) };
    for path in list(&journal::folder_of(stem).join(FOLDER)) {
        let copy = || {
            let text = weft_durable::read_text(&path)?;
            create_folder(&to)?;
            let name = path.file_name().unwrap_or_default();
            weft_durable::replace_file(&to.join(name), text.as_bytes())
        };
        match copy() {
            Err(error) if path.exists() => return Err(unusable(&path, &error)),
            _ => {}
        }
    }
    Ok(())
}

async fn examine(poster: &Poster, file: &CallFile) -> Result<(Relation, Verdict), Error> {
    let node = poster.node();
    let body = file.body();
    let address = poster.address();
    let mut verdict = node.examine(&address, body, Origin::Journal).await?.verdict;
    // A body also looks open if a proxy hides it, and last week's payment must not be continued.
    if verdict == Verdict::Open && node.account(&address).await?.ledger.has_used(body.sequence) {
        verdict = Verdict::Pruned;
    }
    // The holder has ended that Grant since, and now wants another one.
    if verdict == Verdict::Applied
        && matches!(body.payload, Payload::GrantIssuance(_) | Payload::GrantRequest(_))
        && node.grant(body.id()).await.is_err_and(|error| error.has_code(codes::NOT_FOUND))
    {
        return Ok((Relation::Void, verdict));
    }
    let age_ms = node_time(node).await.saturating_sub(file.content.signed_at);
    let pause_ms = last_try(&file.path).map(|time| time.abs_diff(now_ms()));
    Ok((relate(verdict, age_ms, pause_ms), verdict))
}

/// `pause_ms` is the time since the last repeat, if there was one.
fn relate(verdict: Verdict, age_ms: u64, pause_ms: Option<u64>) -> Relation {
    let is_recent = age_ms < RECENT_MS || pause_ms.is_some_and(|pause| pause < RECENT_MS);
    match verdict {
        Verdict::Refused(_) => Relation::Void,
        Verdict::Applied | Verdict::Pruned if !is_recent => Relation::Unclear,
        _ => Relation::Repeat,
    }
}

/// Sends the body of `file` again, and waits for its result. Returns false after a refusal.
async fn continue_call(
    account: &Account,
    poster: &Poster,
    file: CallFile,
    stake: Stake,
) -> Result<bool, Error> {
    note_try(&file.path, now_ms());
    let record = file.content.record.clone();
    let sealed = record.sealed.clone();
    let what = describe(&file.content);
    let mut change = Change::of_record(account, poster, record);
    let mut result = change.send(poster).await;
    if result.is_ok() {
        result = change.settle(poster).await.map(drop);
    }
    if result.as_ref().is_err_and(|error| error.result() == Some(ChangeResult::Refused)) {
        once::record(None);
        file.remove();
        return Ok(false);
    }
    with_state(|state| state.file = Some(file));
    let mut note = format!("this repeats {what}, whose result never arrived, and signs nothing");
    if stake == Stake::Money {
        note += &format!("; for a second one, pass {AGAIN}");
    }
    account.notes().note_with(&note, &[("body", sealed.body.id().to_string().into())]);
    result?;
    let settled = change.delivered().settled;
    with_state(|state| state.continued = Some(Signed { sealed, repeat: true, settled }));
    Ok(true)
}

/// The error has no result, because a program would take that for the result of this call.
fn refuse(content: &Content, verdict: Verdict) -> Error {
    let result = if verdict == Verdict::Applied { "took effect" } else { "may have taken effect" };
    let cause = format!(
        "nothing was sent, because this equals {} from {}, whose result never arrived: it {result}",
        describe(content),
        date(content.signed_at)
    );
    Error::new(ErrorKind::Refused, cause)
        .with_code(REPEATED)
        .next(format!("if you mean a second one, repeat with {AGAIN}"))
}

fn describe(Content { record, .. }: &Content) -> String {
    let summary = record.summary.as_deref().unwrap_or("change");
    format!("transaction {} ({summary})", record.sealed.body.id())
}

fn advise_repeat(error: Error) -> Error {
    if error.code() != Some("late") || once::id().is_some() {
        return error;
    }
    let Some(body) = error.body() else { return error };
    let is_anew = IS_ANEW.try_with(|()| ()).is_ok();
    let how = if is_anew { format!("without {AGAIN}") } else { "unchanged".to_owned() };
    error.next(format!(
        "repeat it {how}, which continues this transaction; check `weft get {body}` before you \
         repeat it with other arguments"
    ))
}

fn with_state<T>(change: impl FnOnce(&mut CallState) -> T) -> T {
    STATE.with(|state| change(&mut state.borrow_mut()))
}

async fn node_time(node: &NodeClient) -> u64 {
    node.clock().await.ok().flatten().map_or_else(now_ms, |time| time.as_millis())
}

/// The folders for the files of a key or a stem. That of the user serves logins, also after a
/// renewal of the site's key, and key files in a read-only folder.
fn folders(key: &Path) -> Vec<PathBuf> {
    let of_user = keys_folder();
    let is_key_file = Location::of(key).is_file() && key.parent() != of_user.as_deref();
    let beside_key = is_key_file.then(|| journal::folder_of(key));
    [beside_key, of_user].into_iter().flatten().map(|folder| folder.join(FOLDER)).collect()
}

impl Target {
    /// Locks the files of this change for which no caller waits. The newest is the first.
    fn take_over(&self) -> Result<Vec<CallFile>, Error> {
        let mut files = Vec::new();
        for path in self.folders.iter().flat_map(|folder| list(folder)) {
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            if name.starts_with(&self.change) {
                files.extend(CallFile::take_over(&path).map_err(|it| unusable(&path, &it))?);
            }
        }
        files.sort_by_key(|file: &CallFile| Reverse(file.body().sequence));
        Ok(files)
    }

    fn create(&self, call: &str, content: &Content) -> Result<CallFile, Error> {
        let mut cause = "HOME is not set".to_owned();
        for folder in &self.folders {
            let path = folder.join(format!("{}-{call}.json", self.change));
            match create_folder(folder).and_then(|()| CallFile::create(&path, content)) {
                Ok(file) => {
                    prune(folder);
                    return Ok(file);
                }
                Err(error) => cause = format!("cannot write {}: {error}", path.display()),
            }
        }
        Err(Error::failed(cause)
            .during("nothing was sent, because a repeat could not find this transaction")
            .next(format!("make that folder writable, or accept the risk with {AGAIN}")))
    }
}

impl CallFile {
    fn create(path: &Path, content: &Content) -> io::Result<Self> {
        let bytes = serde_json::to_vec_pretty(content)?;
        let mut lock = None;
        // The draft is locked, so no other call sees the file without its lock.
        weft_durable::replace_with(path, false, |draft| {
            draft.lock()?;
            lock = Some(draft.try_clone()?);
            draft.write_all(&bytes)
        })?;
        let lock = lock.expect("the draft was written");
        Ok(Self { path: path.to_owned(), lock, content: content.clone() })
    }

    /// `None` if the caller still waits, or has got its result meanwhile.
    fn take_over(path: &Path) -> io::Result<Option<Self>> {
        let lock = match File::options().read(true).write(true).open(path) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            opened => opened?,
        };
        match lock.try_lock() {
            Ok(()) if path.exists() => {}
            Ok(()) | Err(TryLockError::WouldBlock) => return Ok(None),
            Err(TryLockError::Error(error)) => return Err(error),
        }
        // A damaged file must not count as missing, or its repeat would pay a second time.
        let content = serde_json::from_str(&io::read_to_string(&lock)?)?;
        Ok(Some(Self { path: path.to_owned(), lock, content }))
    }

    const fn body(&self) -> &Body {
        &self.content.record.sealed.body
    }

    /// A file that stays makes the next equal call report this one, which pays nothing twice.
    fn remove(self) {
        remove_files(&self.path);
        // After a power failure, the file would otherwise swallow the next equal payment.
        let path = self.path.clone();
        let sync = move || drop(weft_durable::sync_parent(&path));
        // A command has printed its result. A program gets it only after this returns, so a kill
        // during a wait for the disk would lose the result together with the file.
        if is_command_line() {
            sync();
        } else {
            let _ = thread::Builder::new().spawn(sync);
        }
    }
}

/// A child process that is just starting shares the lock, and would keep it beyond the close.
impl Drop for CallFile {
    fn drop(&mut self) {
        let _ = self.lock.unlock();
    }
}

/// Extends the time of each recent file with these `arguments`. An old one stays old.
fn note_failed_try(folders: &[PathBuf], arguments: &str, now: u64) {
    for path in folders.iter().flat_map(|folder| list(folder)) {
        let text = weft_durable::read_text(&path).unwrap_or_default();
        let Ok(content) = serde_json::from_str::<Content>(&text) else { continue };
        let last = last_try(&path).unwrap_or(content.begun_at);
        if content.arguments.as_deref() == Some(arguments) && last.abs_diff(now) < RECENT_MS {
            note_try(&path, now);
        }
    }
}

/// After a failure, a repeat can meet the refusal of an old call, which pays nothing.
fn note_try(path: &Path, now: u64) {
    let _ = weft_durable::replace_file(&path.with_extension(TRIED), now.to_string().as_bytes());
}

fn last_try(path: &Path) -> Option<u64> {
    weft_durable::read_text(path.with_extension(TRIED)).ok()?.parse().ok()
}

fn remove_files(path: &Path) {
    let _ = fs::remove_file(path);
    let _ = fs::remove_file(path.with_extension(TRIED));
}

fn prune(folder: &Path) {
    let files = list(folder);
    if files.len() <= FILES_MAX {
        return;
    }
    for path in files {
        let modified = fs::metadata(&path).and_then(|it| it.modified());
        if modified.is_ok_and(|time| time.elapsed().unwrap_or_default() > journal::DONE_AGE_MIN) {
            remove_files(&path);
        }
    }
}

fn create_folder(folder: &Path) -> io::Result<()> {
    if folder.is_dir() {
        return Ok(());
    }
    fs::create_dir_all(folder)?;
    folder.ancestors().take(2).try_for_each(weft_durable::sync_parent)
}

fn list(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    paths.filter(|path| path.extension().is_some_and(|ending| ending == "json")).collect()
}

/// The first 16 bytes of the hash, in hexadecimal.
fn digest(text: &str) -> String {
    hex(Hasher::personal(b"weft.una").chain(text.as_bytes()).finish().split_at(16).0)
}

fn unusable(path: &Path, cause: &dyn Display) -> Error {
    Error::failed(format!("cannot use {}: {cause}", path.display()))
        .next("that file is of a call without a result; check `weft history`, and remove it")
}

#[cfg(test)]
mod tests {
    use proptest::{prelude::*, sample::select};
    use weft_core::outcome::Outcome;

    use super::*;

    const WEEK_MS: u64 = 7 * 24 * RECENT_MS;

    fn content() -> Content {
        let text = include_str!("../../../../testing/compat/files/change.json");
        let record = serde_json::from_str(text).unwrap();
        Content { arguments: Some("rent".to_owned()), signed_at: 0, begun_at: 0, record }
    }

    fn target(folders: &[PathBuf], terms: &str) -> Target {
        Target { folders: folders.to_vec(), change: digest(terms), is_required: true }
    }

    proptest! {
        #[test]
        fn a_repeat_signs_nothing_while_the_first_body_may_pay_and_swallows_no_old_one(
            verdict in select(vec![
                Verdict::Applied,
                Verdict::Pruned,
                Verdict::Open,
                Verdict::Obstructed,
                Verdict::Refused(Outcome::Expired),
                Verdict::Refused(Outcome::Insufficient),
            ]),
            age_ms in 0..3 * RECENT_MS,
            pause_ms in prop::option::of(0..3 * RECENT_MS),
        ) {
            let relation = relate(verdict, age_ms, pause_ms);
            prop_assert_eq!(relation == Relation::Void, matches!(verdict, Verdict::Refused(_)));
            let is_old = age_ms.min(pause_ms.unwrap_or(u64::MAX)) >= RECENT_MS;
            let has_ended = matches!(verdict, Verdict::Applied | Verdict::Pruned);
            prop_assert_eq!(relation == Relation::Unclear, is_old && has_ended);
        }
    }

    #[test]
    fn only_an_equal_call_takes_over_a_file_and_only_after_its_caller_has_left() {
        let dir = tempfile::tempdir().unwrap();
        let folders = [dir.path().join(FOLDER)];
        let rent = target(&folders, "rent");
        let waiting = rent.create("first", &content()).unwrap();
        assert!(rent.take_over().unwrap().is_empty());
        drop(waiting);
        assert!(target(&folders, "power").take_over().unwrap().is_empty());
        let repeat = rent.take_over().unwrap().pop().unwrap();
        assert!(rent.take_over().unwrap().is_empty(), "a third call is another payment");
        repeat.remove();
        assert!(rent.take_over().unwrap().is_empty());
    }

    #[test]
    fn a_call_needs_one_writable_folder_and_a_damaged_file_stops_its_repeat() {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join("key.changes"), "no folder").unwrap();
        let folders = [dir.path().join("key.changes").join(FOLDER), dir.path().join(FOLDER)];
        assert!(target(&folders[..1], "rent").create("first", &content()).is_err());
        let rent = target(&folders, "rent");
        let path = rent.create("first", &content()).unwrap().path.clone();
        assert_eq!(rent.take_over().unwrap().len(), 1);
        fs::write(path, "{").unwrap();
        assert!(rent.take_over().is_err());
    }

    #[test]
    fn tries_without_a_node_keep_a_call_recent_but_revive_no_old_one() {
        let dir = tempfile::tempdir().unwrap();
        let folders = [dir.path().join(FOLDER)];
        let file = target(&folders, "rent").create("first", &content()).unwrap();
        note_failed_try(&folders, "power", 1);
        assert_eq!(last_try(&file.path), None);
        for now in (1..=3).map(|hour| hour * (RECENT_MS - 1)) {
            note_failed_try(&folders, "rent", now);
            assert_eq!(last_try(&file.path), Some(now));
        }
        note_failed_try(&folders, "rent", WEEK_MS);
        assert_eq!(last_try(&file.path), Some(3 * (RECENT_MS - 1)));
    }

    #[tokio::test]
    async fn the_file_outlasts_only_a_call_that_may_have_paid_without_an_answer() {
        let dir = tempfile::tempdir().unwrap();
        let rent = target(&[dir.path().join(FOLDER)], "rent");
        let body = content().record.sealed.body.id();
        let begin = |result| {
            let file = rent.create("first", &content()).unwrap();
            with_state(|state| state.file = Some(file));
            once::record(Some((body, result)));
        };
        for (result, succeeds, stays) in [
            (ChangeResult::Applied, true, false),
            (ChangeResult::Applied, false, true),
            (ChangeResult::Open, false, true),
            (ChangeResult::Refused, false, false),
        ] {
            let call = once::track(None, async {
                begin(result);
                if succeeds { Ok(()) } else { Err(Error::failed("lost")) }
            });
            assert_eq!(call.await.is_ok(), succeeds);
            assert_eq!(rent.take_over().unwrap().len(), usize::from(stays), "{result:?}");
        }

        let mut cancelled = Box::pin(once::track(None, async {
            begin(ChangeResult::Open);
            std::future::pending::<Result<(), Error>>().await
        }));
        assert!(futures_util::FutureExt::now_or_never(&mut cancelled).is_none());
        assert!(rent.take_over().unwrap().is_empty());
        drop(cancelled);
        assert_eq!(rent.take_over().unwrap().len(), 1);
    }
}
