//! Key URIs: selects the back end by prefix, and finds the files of systemd credentials.

use std::{
    env,
    path::{Path, PathBuf},
};

use super::BackendError;

/// The place that a key URI names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Location<'a> {
    /// A key file. `./agent:x` names a file whose name begins like a URI.
    File(&'a Path),
    /// The name of a systemd credential.
    Credential(&'a str),
    /// The socket of an agent.
    Agent(&'a Path),
    /// The attributes of a PKCS #11 URI.
    Pkcs11(&'a str),
    /// A key that a site keeps for its owner.
    Site,
}

impl<'a> Location<'a> {
    /// Classifies `uri`. Text without a known prefix is a path.
    pub fn of(uri: &'a Path) -> Self {
        match uri.to_str().and_then(|text| text.split_once(':')) {
            Some(("credential", name)) => Self::Credential(name),
            Some(("agent", socket)) => Self::Agent(Path::new(socket)),
            Some(("pkcs11", attributes)) => Self::Pkcs11(attributes),
            Some(("site", "owner" | "node")) => Self::Site,
            _ => Self::File(uri),
        }
    }

    /// Whether the location is a key file.
    pub const fn is_file(self) -> bool {
        matches!(self, Self::File(_))
    }

    /// The existing file of a credential.
    pub fn credential_file(self) -> Option<PathBuf> {
        let Self::Credential(name) = self else { return None };
        credential_file(name).ok()
    }
}

/// Finds the file of the credential `name`. systemd restricts the directory to the service, and
/// may set group permissions for that, so the mode of the file is not checked.
pub(super) fn credential_file(name: &str) -> Result<PathBuf, BackendError> {
    if matches!(name, "" | "." | "..") || name.contains('/') {
        let cause = format!("{name:?} is not the name of a credential");
        return Err(BackendError::setup(cause, "write credential:NAME, without a directory"));
    }
    let missing = |reason: &str| {
        BackendError::setup(
            format!("cannot find the credential {name}: {reason}"),
            format!("add LoadCredential={name}:FILE to the systemd unit"),
        )
    };
    let directory = env::var_os("CREDENTIALS_DIRECTORY").filter(|value| !value.is_empty());
    let directory = directory.ok_or_else(|| missing("CREDENTIALS_DIRECTORY is not set"))?;
    let file = Path::new(&directory).join(name);
    if !file.exists() {
        return Err(missing(&format!("{} does not exist", file.display())));
    }
    Ok(file)
}
