//! Object store of a history: a folder, or a bucket of an S3-compatible server.
//!
//! Invariant: [`HistoryStore::create`] never replaces an object, and an object is complete and
//! durable when its name appears.

use std::{
    fs, io,
    path::{Path as FilePath, PathBuf},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use data_encoding::HEXLOWER;
use object_store::{
    Error, ObjectStore, ObjectStoreExt as _, PutMode, local::LocalFileSystem, memory::InMemory,
    path::Path,
};
use url::Url;
use weft_job::Remote;

use crate::{
    bucket::open_bucket, failure::Failure, output::Output, remote::root_cause, retry::Retry,
};

/// Folder for incomplete files. Engines would read such a file in the folder of a table.
const STAGING: &str = "_staging";

/// Age at which a staged file belongs to a process that has ended.
const STAGED_AGE_MAX: Duration = Duration::from_secs(3_600);

/// Location of the tables. Cheap to clone.
#[derive(Clone)]
pub(crate) struct HistoryStore {
    pub(crate) objects: Arc<dyn ObjectStore>,
    /// The URL as the user gave it.
    pub(crate) url: String,
    root: Path,
    /// `None` for a bucket.
    folder: Option<PathBuf>,
    /// Whether a bucket gets conditional writes.
    is_conditional: bool,
    /// Set if failed requests are repeated.
    retries: Option<Output>,
}

impl HistoryStore {
    /// Opens a history without a request.
    pub(crate) fn open(remote: &Remote) -> Result<Self, Failure> {
        let url = &remote.url;
        let invalid = || {
            Failure::usage(format!("unsupported location {url:?}"))
                .next("write the path of a folder, or s3://BUCKET/PREFIX")
        };
        let parsed = url.contains("://").then(|| Url::parse(url).map_err(|_| invalid()));
        let folder = match parsed.transpose()? {
            None if !url.is_empty() => PathBuf::from(url),
            Some(file) if file.scheme() == "file" => file.to_file_path().map_err(|()| invalid())?,
            Some(bucket) if matches!(bucket.scheme(), "s3" | "s3a") => {
                let objects = open_bucket(remote, bucket.host_str().ok_or_else(invalid)?)?;
                let root = Path::from_url_path(bucket.path()).map_err(|_| invalid())?;
                return Ok(Self::new(objects, url, root, None));
            }
            None | Some(_) => return Err(invalid()),
        };
        let folder = resolve(&folder).ok_or_else(invalid)?;
        let root = Path::from_absolute_path(&folder).map_err(|_| invalid())?;
        Ok(Self::new(Arc::new(LocalFileSystem::new().with_fsync(true)), url, root, Some(folder)))
    }

    pub(crate) fn in_memory() -> Self {
        Self::new(Arc::new(InMemory::new()), "memory", Path::default(), None)
    }

    fn new(objects: Arc<dyn ObjectStore>, url: &str, root: Path, folder: Option<PathBuf>) -> Self {
        Self { objects, url: url.to_owned(), root, folder, is_conditional: true, retries: None }
    }

    /// Checks that the store accepts writes and refuses a second creation. Later requests are
    /// repeated during an outage.
    pub(crate) async fn prepare(&mut self, single: bool, output: Output) -> Result<(), Failure> {
        self.folder.iter().for_each(|folder| remove_old_files(&folder.join(STAGING)));
        self.is_conditional = !single;
        let probe = format!("{STAGING}/probe-{}", random_name());
        self.create(&probe, Bytes::new()).await?;
        let is_replaced = self.create(&probe, Bytes::new()).await?;
        // A remaining test object does no harm, and a policy may forbid deletions.
        let _ = self.objects.delete(&self.path(&probe)).await;
        if is_replaced && !single {
            let cause = format!("{} ignores If-None-Match, so rows could be lost", self.url);
            return Err(Failure::usage(cause).next("run only one exporter, with --single-writer"));
        }
        self.retries = Some(output);
        Ok(())
    }

    /// Leaves these parts of a folder to their user and their group, because they get private
    /// readings. A bucket has its own policy.
    pub(crate) fn close_to_others(&self, tables: &[&str]) -> Result<(), Failure> {
        let Some(root) = &self.folder else { return Ok(()) };
        for name in tables.iter().chain([&STAGING]) {
            let folder = root.join(name);
            close_folder(&folder).map_err(|error| {
                let folder = folder.display();
                Failure::failed(format!("cannot close {folder} to other users: {error}"))
                    .next(format!("run `chmod o-rwx {folder}` as its owner"))
            })?;
        }
        Ok(())
    }

    /// The path of the object `name` in [`Self::objects`].
    pub(crate) fn path(&self, name: &str) -> Path {
        let parts = self.root.parts().map(|part| part.as_ref().to_owned());
        let whole = Vec::from_iter(parts.chain([name.to_owned()])).join("/");
        Path::parse(&whole).unwrap_or_else(|_| Path::from(whole))
    }

    /// Returns `None` if the object does not exist.
    pub(crate) async fn read(&self, name: &str) -> Result<Option<Bytes>, Failure> {
        let path = self.path(name);
        let read =
            async || absent_as_none(async { self.objects.get(&path).await?.bytes().await }.await);
        self.request("read", name, read).await
    }

    /// Returns the size of an object in bytes, if the object exists.
    pub(crate) async fn size(&self, name: &str) -> Result<Option<u64>, Failure> {
        let path = self.path(name);
        let head = async || absent_as_none(self.objects.head(&path).await.map(|found| found.size));
        self.request("read", name, head).await
    }

    /// Returns the names of the objects directly in a folder.
    pub(crate) async fn list(&self, name: &str) -> Result<Vec<String>, Failure> {
        let path = self.path(name);
        let list = async || self.objects.list_with_delimiter(Some(&path)).await;
        let found = self.request("list", name, list).await?.objects;
        Ok(found.iter().filter_map(|one| one.location.filename().map(str::to_owned)).collect())
    }

    /// Creates an object. Returns false if the name is taken, possibly by an earlier try.
    pub(crate) async fn create(&self, name: &str, bytes: Bytes) -> Result<bool, Failure> {
        let path = self.path(name);
        let create = async || match self.try_create(&path, bytes.clone()).await {
            Err(Error::AlreadyExists { .. }) => Ok(false),
            created => created.map(|()| true),
        };
        self.request("write", name, create).await
    }

    /// Creates or replaces an object.
    pub(crate) async fn replace(&self, name: &str, bytes: Bytes) -> Result<(), Failure> {
        let path = self.path(name);
        let put = async || self.objects.put(&path, bytes.clone().into()).await.map(drop);
        self.request("write", name, put).await
    }

    /// Deletes an object that only takes space. A policy may forbid that, so a failure is a note.
    pub(crate) async fn discard(&self, name: &str) -> bool {
        let deleted = absent_as_none(self.objects.delete(&self.path(name)).await);
        if let (Err(error), Some(output)) = (&deleted, self.retries) {
            output.note(&format!("note: cannot delete the obsolete {name}: {}", root_cause(error)));
        }
        deleted.is_ok()
    }

    /// Error of an object with invalid content.
    pub(crate) fn damaged(&self, name: &str, cause: impl std::fmt::Display) -> Failure {
        Failure::failed(format!("cannot use {}/{name}: {cause}", self.url.trim_end_matches('/')))
            .next("repeat the command; if the error stays, restore the file from a backup")
    }

    async fn try_create(&self, path: &Path, bytes: Bytes) -> Result<(), Error> {
        if self.folder.is_none() {
            let mode = if self.is_conditional { PutMode::Create } else { PutMode::Overwrite };
            return self.objects.put_opts(path, bytes.into(), mode.into()).await.map(drop);
        }
        let staged = self.path(&format!("{STAGING}/{}", random_name()));
        self.objects.put(&staged, bytes.into()).await?;
        let linked = self.objects.copy_if_not_exists(&staged, path).await;
        // A later start removes a file that remains.
        let _ = self.objects.delete(&staged).await;
        linked
    }

    async fn request<T>(
        &self,
        verb: &str,
        name: &str,
        request: impl AsyncFn() -> Result<T, Error>,
    ) -> Result<T, Failure> {
        let mut retry = self.retries.map(Retry::new);
        loop {
            let cause = match request().await {
                Ok(answer) => return Ok(answer),
                Err(error) => root_cause(&error),
            };
            let next = match self.folder {
                Some(_) => "check the permissions and the free space of the folder",
                None => "check the bucket, AWS_ENDPOINT_URL, AWS_REGION and the credentials",
            };
            let url = self.url.trim_end_matches('/');
            let failure =
                Failure::failed(format!("cannot {verb} {url}/{name}: {cause}")).next(next);
            match &mut retry {
                Some(retry) => retry.wait(failure).await?,
                None => return Err(failure),
            }
        }
    }
}

/// 32 random hexadecimal digits.
pub(crate) fn random_name() -> String {
    let mut bytes = [0; 16];
    aws_lc_rs::rand::fill(&mut bytes).expect("the library aborts if it has no random source");
    HEXLOWER.encode(&bytes)
}

/// Returns the absolute path without links and `..`. The last parts need not exist.
fn resolve(path: &FilePath) -> Option<PathBuf> {
    let path = std::path::absolute(path).ok()?;
    path.canonicalize().ok().or_else(|| Some(resolve(path.parent()?)?.join(path.file_name()?)))
}

fn absent_as_none<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(Error::NotFound { .. }) => Ok(None),
        other => other.map(Some),
    }
}

fn close_folder(folder: &FilePath) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    weft_durable::sync_parent(folder)?;
    #[cfg(unix)]
    {
        use std::os::unix::fs::PermissionsExt as _;

        const OTHERS: u32 = 0o007;
        let mode = fs::metadata(folder)?.permissions().mode();
        if mode & OTHERS != 0 {
            fs::set_permissions(folder, fs::Permissions::from_mode(mode & !OTHERS))?;
        }
    }
    Ok(())
}

fn remove_old_files(folder: &FilePath) {
    for file in fs::read_dir(folder).into_iter().flatten().flatten() {
        let age =
            file.metadata().and_then(|it| it.modified()).ok().and_then(|it| it.elapsed().ok());
        if age.is_some_and(|age| age > STAGED_AGE_MAX) {
            // Another exporter may have removed the file.
            let _ = fs::remove_file(file.path());
        }
    }
}
