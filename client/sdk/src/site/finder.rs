//! Finder: the running site of this user or machine, for commands without a selected context.
//!
//! Invariant: the local login goes only to a port that the site holds at this moment. A command
//! that selects a node, or runs beside another gateway, finds no site.

use std::{
    collections::BTreeSet,
    env, fs,
    io::{self, Read as _},
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, Ordering},
    thread,
};

use data_encoding::HEXLOWER;
use weft_api::{AbsentSite, Authorities, GatewayClient, guard_url};
use weft_keys::account_file::user_folder;
use weft_registry::RunFile;
use weft_site_api::{SiteClient, api::SiteStatus, code::fingerprint};
use weft_text::{argument::DEVICES, files::data_folder};

use crate::{
    Error, ErrorKind, Settings,
    devices::{
        names::{REGISTRY, nearby_registry},
        registry::{remote, running},
    },
    files::contexts::{self, Context, Contexts},
};

/// Variable with the folder of a site.
pub const VARIABLE: &str = "WEFT_SITE";

/// Folder of the site of the shipped systemd unit.
pub const SERVICE_FOLDER: &str = "/var/lib/weft-site";

/// The link by which systemd starts that unit at boot.
const SERVICE_LINK: &str = "/etc/systemd/system/multi-user.target.wants/weft-site.service";

/// File with the settings, which marks a folder as that of a site.
pub const SETTINGS_FILE: &str = "site.toml";

/// [`RunFile`] with the URL of the running site.
pub const URL_FILE: &str = "site.url";

/// File with the login of the users who can read the folder.
pub const LOGIN_FILE: &str = "local.token";

/// File with the key of the owner's account.
pub const OWNER_KEY_FILE: &str = "owner.key";

const LOGIN_BYTES_MAX: u64 = 1_024;

static IS_OFF: AtomicBool = AtomicBool::new(false);

/// Lets this process find no site. A context that is already in use stays.
pub fn ignore_sites() {
    IS_OFF.store(true, Ordering::Relaxed);
}

/// The folder of a user's first site.
pub fn default_folder() -> Option<PathBuf> {
    Some(data_folder()?.join("site"))
}

/// Notes that this user has a site in `folder`, an absolute path. Does nothing without a home.
pub fn remember(folder: &Path) {
    let Some((list, text)) = list_folder().zip(folder.to_str()) else { return };
    let name = HEXLOWER.encode(fingerprint(text).split_at(8).0);
    let _ = fs::create_dir_all(&list);
    let _ = weft_durable::replace_file(&list.join(name), text.as_bytes());
}

/// The folders of the sites that this user can open: that of [`VARIABLE`], or else all known ones.
pub fn folders() -> Vec<PathBuf> {
    selected_folder().map_or_else(known_folders, |folder| vec![folder])
}

/// The folders of this user's sites and of the system's site, whichever one is selected.
pub fn known_folders() -> Vec<PathBuf> {
    let mut all = remembered_folders();
    all.insert(SERVICE_FOLDER.into());
    all.into_iter().filter(|folder| has_site(folder)).collect()
}

/// The folder of `weft up` without `--dir`: the default one, unless the user's site is elsewhere.
pub fn folder_to_start() -> Result<PathBuf, Error> {
    let default = default_folder().ok_or_else(|| {
        Error::usage("cannot find the default folder: HOME is not set").next("pass --dir DIR")
    })?;
    if has_site(&default) {
        return Ok(default);
    }
    let mut known = folders();
    if known.len() > 1 {
        let known = Vec::from_iter(known.iter().map(|folder| folder.display().to_string()));
        return Err(Error::usage(format!("you have several sites: {}", known.join(", ")))
            .next("select one, or the folder for a further site, with --dir DIR"));
    }
    Ok(known.pop().unwrap_or(default))
}

/// The advice for a user whose sites have all left their folders. It blocks no command, because
/// the user may have deleted them.
pub fn moved_site_advice() -> Option<String> {
    if !folders().is_empty() {
        return None;
    }
    let is_gone = |folder: &PathBuf| matches!(folder.join(SETTINGS_FILE).try_exists(), Ok(false));
    let gone = remembered_folders().into_iter().filter(is_gone);
    let gone = Vec::from_iter(gone.map(|folder| folder.display().to_string())).join(" or ");
    (!gone.is_empty()).then(|| {
        format!("if you have moved your site from {gone}, start it with `weft up --dir NEW_FOLDER`")
    })
}

/// The context of the site in `folder`; `None` unless it runs and this user can read its login.
pub fn context_of(folder: &Path) -> Option<Context> {
    let url = RunFile::read_local(&folder.join(URL_FILE))?;
    let login = read_login(&folder.join(LOGIN_FILE)).ok()?;
    Some(Context::of_site(&url, login.trim()))
}

/// The folder of the site that runs at `url`, if this user can read its login.
pub fn folder_at(url: &str) -> Option<PathBuf> {
    let runs_there = |folder: &PathBuf| {
        context_of(folder).is_some_and(|context| context.node.as_deref() == Some(url))
    };
    folders().into_iter().find(runs_there)
}

/// The status of the site that runs in `folder`, whatever the context is.
pub async fn status_of(folder: &Path) -> Result<SiteStatus, Error> {
    client_of(folder)?.status().await
}

/// The client of the site that runs in `folder`, whatever the context is.
pub fn client_of(folder: &Path) -> Result<SiteClient, Error> {
    let context = context_of(folder).unwrap_or_default();
    let stopped = || Error::failed(format!("no site runs in {}", folder.display()));
    let (url, login) = context.site().ok_or_else(stopped)?;
    let client = GatewayClient::new(url, Authorities::default())?.with_token(login);
    Ok(SiteClient::new(client))
}

/// The site of the context, unless `settings` select another node or gateway.
pub fn selected_site(settings: &Settings) -> Option<SiteClient> {
    let context = contexts::active().ok()?;
    let (url, token) = context.site()?;
    let has_other_node = settings.nodes.as_deref().is_some_and(|nodes| nodes != url);
    let has_other_gateway = settings.devices.as_deref().is_some_and(|it| it != Path::new(url));
    if has_other_node || has_other_gateway {
        return None;
    }
    let settings = Settings { ca_file: context.ca.clone(), ..Settings::default() };
    Some(SiteClient::new(remote::client(Path::new(url), &settings).ok()?.with_token(token)))
}

/// As [`selected_site`], for an operation that only a site has.
pub(crate) fn require_site(settings: &Settings) -> Result<SiteClient, Error> {
    selected_site(settings).ok_or_else(missing)
}

/// Makes a request of the context's site for code that cannot await, also inside of a runtime.
pub(crate) fn ask_site<T: Send>(
    call: impl AsyncFnOnce(&SiteClient) -> Result<T, Error> + Send,
) -> Result<T, Error> {
    let run = || {
        let site = require_site(&Settings::default())?;
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        runtime.map_err(Error::failed)?.block_on(call(&site))
    };
    let ended = thread::scope(|scope| scope.spawn(run).join());
    ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic))
}

/// The context of the one running site.
pub(crate) fn running_context() -> Result<Option<Context>, Error> {
    if !is_wanted() {
        return Ok(None);
    }
    let found = folders().into_iter().filter_map(|dir| Some((context_of(&dir)?, dir)));
    let mut found = Vec::from_iter(found);
    if found.len() > 1 {
        let folders = Vec::from_iter(found.iter().map(|(_, dir)| dir.display().to_string()));
        return Err(Error::usage(format!("several sites run: {}", folders.join(", ")))
            .next(format!("select one with {VARIABLE}=FOLDER")));
    }
    let Some((context, folder)) = found.pop() else { return Ok(None) };
    // A command can outlast its site, and any user could then listen on that port.
    let url = context.node.clone().unwrap_or_default();
    let file = folder.join(URL_FILE);
    guard_url(url.clone(), move || RunFile::read_local(&file).as_ref() == Some(&url));
    Ok(Some(context))
}

/// The error for a command that is meant for a site which it cannot use. Such a command must create
/// no key and no registry. `None` if the user has no site, or works with something else.
pub fn unusable_site() -> Option<Error> {
    if !is_wanted() || !contexts::is_absent() || running::has_any() {
        return None;
    }
    let other = format!("for another network, pass --node, or set {}=", contexts::VARIABLE);
    let service = Path::new(SERVICE_FOLDER);
    let denied = |folder: &Path| {
        let found = folder.join(SETTINGS_FILE).try_exists();
        found.is_err_and(|it| it.kind() == io::ErrorKind::PermissionDenied) && folder.exists()
    };
    let stopped = folders().into_iter().next().filter(|folder| !denied(folder));
    if let Some(folder) = stopped {
        let start = match folder == service {
            // systemctl would refuse a start after several failed ones.
            true => "`sudo weft up --service`".to_owned(),
            false => format!("`weft up --dir {}`", folder.display()),
        };
        let cause = format!("the site in {} does not run", folder.display());
        return Some(
            Error::new(ErrorKind::Unreachable, cause)
                .next(format!("start it with {start}; {other}")),
        );
    }
    // The package creates the closed folder also on a machine that never runs a site.
    let enabled = || Path::new(SERVICE_LINK).is_symlink().then(|| service.to_owned());
    let closed = selected_folder().or_else(enabled)?;
    if closed == service && matches!(service.join(SETTINGS_FILE).try_exists(), Ok(false)) {
        let cause = format!("the service has no site in {SERVICE_FOLDER}");
        let next = format!("`sudo journalctl -u weft-site` names the next step; {other}");
        return Some(Error::new(ErrorKind::Unreachable, cause).next(next));
    }
    denied(&closed).then(|| {
        Error::usage(format!("this user is not logged in to the site in {}", closed.display()))
            .next(format!("run `weft login $(sudo weft login --new)` once; {other}"))
    })
}

/// Explains an unreachable default node, as the [`SiteFinder`](weft_api::SiteFinder) of a client.
pub fn absent_site() -> Option<AbsentSite> {
    if !is_wanted() {
        return None;
    }
    let Some(error) = unusable_site() else { return moved_site_advice().map(AbsentSite::Moved) };
    let cause = error.cause().to_owned();
    let next = error.next_step().unwrap_or_default().to_owned();
    Some(match error.kind() {
        ErrorKind::Usage => AbsentSite::Closed { cause, next },
        _ => AbsentSite::Stopped { cause, next },
    })
}

/// The refusal of an unselected new registry, whose devices the user's site would never admit. It
/// applies to a stopped site too, which may be starting. [`contexts::VARIABLE`] turns it off.
pub(crate) fn registry_conflict() -> Option<Error> {
    if env::var_os(contexts::VARIABLE).is_some() {
        return None;
    }
    let folder = folders().into_iter().next()?;
    let cause = format!(
        "this folder has no registry, and your site in {} is not selected",
        folder.display()
    );
    Some(Error::usage(cause).next(format!(
        "for the site, omit --node and WEFT_NODE, and check `weft context list`; for another \
         gateway, select {REGISTRY} with {DEVICES}"
    )))
}

/// Whether `weft up` without a folder means the system's site, which only root can change. Fails
/// for another user of that site or of a remote one, because a new site would be a second network.
pub fn is_service_meant() -> Result<bool, Error> {
    if default_folder().is_some_and(|folder| has_site(&folder)) {
        return Ok(false);
    }
    if has_site(Path::new(SERVICE_FOLDER)) {
        return Ok(true);
    }
    let saved = Contexts::load()?;
    let context = saved.active_name().and_then(|name| saved.named(&name).ok());
    let cause = match context.and_then(Context::site) {
        _ if Path::new(SERVICE_LINK).is_symlink() => {
            format!("this machine has a site as a system service, in {SERVICE_FOLDER}")
        }
        Some((url, _)) => format!("you are logged in to the site at {url}"),
        None => return Ok(false),
    };
    Err(Error::usage(format!("{cause}; no second site was created")).next(
        "to start or change that site, run this command on its machine, with sudo for a service; \
         for a further site, add --dir DIR",
    ))
}

/// The error for an operation that only a site has.
pub fn missing() -> Error {
    unusable_site().unwrap_or_else(|| {
        Error::usage("this needs a site, and none is selected").next(
            "start one with `weft up`, or log in with `weft login CODE`; omit --node and --devices",
        )
    })
}

/// Follows no link: root would send the login of another site to the port of this one.
fn read_login(path: &Path) -> io::Result<String> {
    let file = fs::File::open(path)?;
    #[cfg(unix)]
    {
        use std::os::unix::fs::MetadataExt as _;

        let identity = |found: fs::Metadata| (found.dev(), found.ino());
        if identity(file.metadata()?) != identity(fs::symlink_metadata(path)?) {
            return Err(io::ErrorKind::InvalidInput.into());
        }
    }
    io::read_to_string(file.take(LOGIN_BYTES_MAX))
}

/// Whether this process looks for a site.
fn is_wanted() -> bool {
    let has_node = env::var_os("WEFT_NODE").is_some_and(|node| !node.is_empty());
    let has_gateway_here = || running::url_of(nearby_registry()).is_some();
    !IS_OFF.load(Ordering::Relaxed)
        && !has_node
        && env::var_os(contexts::VARIABLE).is_none()
        && (selected_folder().is_some() || !has_gateway_here())
}

/// The folder that [`VARIABLE`] names.
pub fn selected_folder() -> Option<PathBuf> {
    env::var_os(VARIABLE).filter(|folder| !folder.is_empty()).map(PathBuf::from)
}

fn has_site(folder: &Path) -> bool {
    folder.join(SETTINGS_FILE).exists()
}

fn remembered_folders() -> BTreeSet<PathBuf> {
    let entries = list_folder().and_then(|list| fs::read_dir(list).ok()).into_iter().flatten();
    let listed = entries.filter_map(|entry| weft_durable::read_text(entry.ok()?.path()).ok());
    listed.map(PathBuf::from).collect()
}

fn list_folder() -> Option<PathBuf> {
    Some(user_folder()?.join("sites"))
}
