//! Owners of device files: a replacement keeps the access of the gateway, also if root writes it.

use std::{
    fs::{self, File, Metadata},
    io::{self, Write as _},
    path::Path,
};

use crate::RegistryError;

/// Readers of a new file.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Readers {
    Owner,
    All,
}

/// Creates or replaces `path` durably. A new file gets the owner of `registry`, or of its folder.
pub(crate) fn replace(
    registry: &Path,
    path: &Path,
    text: &str,
    readers: Readers,
) -> Result<(), RegistryError> {
    let write = |draft: &mut File| {
        adopt(draft, registry, fs::metadata(path).ok(), readers)?;
        draft.write_all(text.as_bytes())
    };
    weft_durable::replace_with(path, readers == Readers::Owner, write)
        .map_err(|cause| RegistryError::Unwritable { path: path.into(), cause })
}

/// Gives `file` the owner and mode of the `old` one. Fails if that owner would lose its access.
#[cfg(unix)]
pub(crate) fn adopt(
    file: &File,
    registry: &Path,
    old: Option<Metadata>,
    readers: Readers,
) -> io::Result<()> {
    use std::{
        fs::Permissions,
        os::unix::fs::{MetadataExt as _, PermissionsExt as _, fchown},
    };

    // A mode that admits a group, but not all users, is a decision of the operator.
    let is_kept = |mode: &u32| readers == Readers::All || mode & 0o007 == 0;
    if let Some(mode) = old.as_ref().map(|old| old.mode() & 0o666).filter(is_kept) {
        // Some file systems have no modes.
        let _ = file.set_permissions(Permissions::from_mode(mode));
    }
    let sibling = old.or_else(|| fs::metadata(registry).ok());
    let folder = || fs::metadata(Path::new(".").join(registry.parent()?)).ok();
    let Some(model) = sibling.clone().or_else(folder) else { return Ok(()) };
    let own = file.metadata()?;
    if (own.uid(), own.gid()) == (model.uid(), model.gid())
        || fchown(file, Some(model.uid()), Some(model.gid())).is_ok()
    {
        return Ok(());
    }
    let has_group = fchown(file, None, Some(model.gid())).is_ok() && own.mode() & 0o040 != 0;
    if sibling.is_none() || own.uid() == model.uid() || has_group || own.mode() & 0o004 != 0 {
        return Ok(());
    }
    let user = model.uid();
    Err(io::Error::other(format!(
        "user {user} owns the files, and could not read this one; run as that user, or as root"
    )))
}

/// A new file inherits the access rules of its folder.
#[cfg(not(unix))]
pub(crate) fn adopt(_: &File, _: &Path, _: Option<Metadata>, _: Readers) -> io::Result<()> {
    Ok(())
}

#[cfg(all(test, unix))]
mod tests {
    use std::os::unix::fs::{MetadataExt as _, PermissionsExt as _, chown};

    use super::*;

    #[test]
    fn a_replacement_keeps_owner_and_group_access_and_a_new_file_follows_the_registry() {
        let dir = tempfile::tempdir().unwrap();
        let [registry, new] = ["devices.toml", "private.toml"].map(|name| dir.path().join(name));
        let state =
            |path: &Path| fs::metadata(path).map(|it| (it.uid(), it.mode() & 0o777)).unwrap();
        fs::write(&registry, "").unwrap();
        // Only root can give a file away. Other users test the modes.
        let _ = chown(&registry, Some(65_534), None);
        let (user, _) = state(&registry);
        for (before, after) in [(0o640, 0o640), (0o644, 0o600)] {
            fs::set_permissions(&registry, fs::Permissions::from_mode(before)).unwrap();
            replace(&registry, &registry, "text", Readers::Owner).unwrap();
            assert_eq!(state(&registry), (user, after));
        }
        replace(&registry, &new, "text", Readers::Owner).unwrap();
        assert_eq!(state(&new), (user, 0o600));
    }
}
