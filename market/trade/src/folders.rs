//! Folders of an account: where its sales and purchases are, whatever the current folder is.
//!
//! ```text
//! DATA/weft/market/NETWORK/ACCOUNT/           new records, and the locks of bought streams
//! DATA/weft/market/NETWORK/ACCOUNT/folders    the path of each known `weft-market`, one per line
//! ```
//!
//! Up to 0.4.0, each current folder had a `weft-market` of its own. Those stay where they are,
//! because services, scripts and backups name them. A folder that the user names stands alone, and
//! the empty path names none. client/js/src/node/market-folders.ts keeps the same rules.
//!
//! Invariant: a record continues in the first folder that has it, and a buyer reads all folders.

use std::{
    env,
    fs::{self, DirBuilder, OpenOptions},
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use weft_api::NodeClient;
use weft_core::digest::GenesisId;
use weft_text::{
    Error,
    argument::DIRECTORY,
    files::{canonical_path, data_folder},
};

use crate::context::file_prefix;

/// The folder that earlier versions created below the current one.
pub(crate) const LOCAL: &str = "weft-market";

const LIST_FILE: &str = "folders";

/// The folders with the records of one seller or buyer.
#[derive(Clone, Debug)]
pub struct MarketFolders {
    /// Gets each new record.
    pub(crate) home: PathBuf,
    /// In the order of the search for a record.
    pub all: Vec<PathBuf>,
}

impl MarketFolders {
    /// A folder that the user has named.
    pub fn only(dir: &Path) -> Self {
        Self { home: dir.to_owned(), all: vec![dir.to_owned()] }
    }

    /// The folders of the account with `address`, unless the user has `named` one.
    pub fn of_account(named: &Path, genesis: GenesisId, address: &str) -> Result<Self, Error> {
        if is_named(named) {
            return Ok(Self::only(named));
        }
        let home = root().map(|root| network_folder(&root, genesis).join(address));
        Self::open(home, Path::new(LOCAL))
    }

    /// Creates `home`, and notes an existing `local` folder there.
    fn open(home: Option<PathBuf>, local: &Path) -> Result<Self, Error> {
        let cause = match home {
            Some(home) => match prepare(&home, local) {
                Ok(()) => return Ok(Self { all: search_order(local, vec![home.clone()]), home }),
                Err(error) => format!("cannot write to {}: {error}", home.display()),
            },
            None => "HOME is not set".to_owned(),
        };
        // A service can have a writable working folder, and no home.
        if local.is_dir() {
            return Ok(Self::only(local));
        }
        let next = format!(
            "set HOME, or StateDirectory= in a systemd unit, or pass the same {DIRECTORY:#} to \
             each run"
        );
        Err(Error::usage(format!("no folder for the records of the market: {cause}")).next(next))
    }

    /// The first folder that `has` a record, or else the one for new records.
    pub fn select(&self, has: impl Fn(&Path) -> bool) -> &Path {
        self.all.iter().find(|dir| has(dir)).unwrap_or(&self.home)
    }
}

/// The folders of all accounts of this user, unless the user has `named` one. Without `genesis`,
/// those of all networks. Writes nothing, and needs no key.
pub fn of_user(named: &Path, genesis: Option<GenesisId>) -> Vec<PathBuf> {
    if is_named(named) {
        return vec![named.to_owned()];
    }
    let networks = match (root(), genesis) {
        (Some(root), Some(genesis)) => vec![network_folder(&root, genesis)],
        (Some(root), None) => subfolders(&root),
        (None, _) => Vec::new(),
    };
    search_order(Path::new(LOCAL), networks.iter().flat_map(|it| subfolders(it)).collect())
}

/// As [`of_user`], for the network of `node`. Most users have no records, and need no request.
pub async fn of_network(named: &Path, node: &NodeClient) -> Result<Vec<PathBuf>, Error> {
    let mut genesis = None;
    if !is_named(named) && root().is_some_and(|root| root.is_dir()) {
        genesis = match node.constants().await {
            Ok(network) => Some(network.genesis),
            // The token of a reader may not open that route, and the files need no token.
            Err(error) if error.problem().is_some() => None,
            Err(error) => return Err(error.into()),
        };
    }
    Ok(of_user(named, genesis))
}

/// Whether the user has named `dir`. The empty path stands for the folders of the account.
pub fn is_named(dir: &Path) -> bool {
    !dir.as_os_str().is_empty()
}

/// A service of systemd often has a home folder that it cannot write to.
fn root() -> Option<PathBuf> {
    let of_service = env::var_os("STATE_DIRECTORY").and_then(|all| env::split_paths(&all).next());
    match of_service.filter(|path| path.is_absolute()) {
        Some(state) => Some(state.join("market")),
        None => Some(data_folder()?.join("market")),
    }
}

fn network_folder(root: &Path, genesis: GenesisId) -> PathBuf {
    root.join(file_prefix(&genesis.to_string()))
}

fn subfolders(dir: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    let mut paths = Vec::from_iter(entries.map(|entry| entry.path()).filter(|it| it.is_dir()));
    paths.sort();
    paths
}

fn prepare(home: &Path, local: &Path) -> io::Result<()> {
    let missing = Vec::from_iter(home.ancestors().take_while(|it| !it.exists()));
    let mut builder = DirBuilder::new();
    #[cfg(unix)]
    std::os::unix::fs::DirBuilderExt::mode(&mut builder, 0o700);
    builder.recursive(true).create(home)?;
    for created in missing {
        weft_durable::sync_parent(created)?;
    }
    if !local.is_dir() {
        return Ok(());
    }
    let local = canonical_path(local)?;
    if noted(home).contains(&local) {
        return Ok(());
    }
    // One appending write, so that two commands lose no line of each other.
    let list = home.join(LIST_FILE);
    let mut file = OpenOptions::new().append(true).create(true).open(&list)?;
    file.write_all(format!("{}\n", local.display()).as_bytes())?;
    file.sync_all()?;
    weft_durable::sync_parent(&list)
}

fn noted(home: &Path) -> Vec<PathBuf> {
    let text = weft_durable::read_text(home.join(LIST_FILE)).unwrap_or_default();
    text.lines().map(PathBuf::from).collect()
}

/// Each existing folder once. `local` is the first, so that a service continues its own records.
fn search_order(local: &Path, homes: Vec<PathBuf>) -> Vec<PathBuf> {
    let earlier = Vec::from_iter(homes.iter().flat_map(|home| noted(home)));
    let mut seen = Vec::new();
    let mut all = Vec::new();
    for dir in [local.to_owned()].into_iter().chain(homes).chain(earlier) {
        if let Ok(real) = fs::canonicalize(&dir)
            && real.is_dir()
            && !seen.contains(&real)
        {
            seen.push(real);
            all.push(dir);
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(32))]

        #[test]
        fn a_record_is_found_from_each_folder_once_its_own_was_visited(
            has_local in any::<[bool; 3]>(),
            visits in prop::collection::vec(0..3_usize, 1..8),
        ) {
            let temporary = tempfile::tempdir().unwrap();
            let root = canonical_path(temporary.path()).unwrap();
            let home = root.join("data/network/account");
            let local = |place: usize| root.join(place.to_string()).join(LOCAL);
            for place in (0..3).filter(|place| has_local[*place]) {
                fs::create_dir_all(local(place).join(format!("buy-{place}"))).unwrap();
            }
            let mut known = [false; 3];
            for visit in visits {
                known[visit] = has_local[visit];
                let folders = MarketFolders::open(Some(home.clone()), &local(visit)).unwrap();
                let count = known.iter().filter(|is_known| **is_known).count();
                prop_assert_eq!((folders.all.len(), noted(&home).len()), (count + 1, count));
                for (place, is_known) in known.into_iter().enumerate() {
                    let expected = if is_known { local(place) } else { home.clone() };
                    let selected = folders.select(|dir| dir.join(format!("buy-{place}")).exists());
                    prop_assert_eq!(selected, expected.as_path());
                }
            }
        }
    }

    #[test]
    fn without_a_usable_home_only_an_existing_local_folder_serves() {
        let root = tempfile::tempdir().unwrap();
        let local = root.path().join(LOCAL);
        fs::write(root.path().join("file"), "").unwrap();
        let homes = [None, Some(root.path().join("file/account"))];
        for home in homes.clone() {
            let error = MarketFolders::open(home, &local).unwrap_err();
            assert!(error.cause().starts_with("no folder for the records"), "{error}");
        }
        fs::create_dir(&local).unwrap();
        for home in homes {
            assert_eq!(MarketFolders::open(home, &local).unwrap().home, local);
        }
    }
}
