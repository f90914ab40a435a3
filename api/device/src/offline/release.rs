//! Name of a firmware release: `MODEL/MAJOR.MINOR.PATCH`, the scope of its Grant.
//!
//! Invariant: a name has one text form, so equal versions have equal scopes.

use alloc::string::{String, ToString as _};
use core::{fmt, str::FromStr};

use weft_core::device::{Actions, Grant, Receiver, Rights, Scope};

/// A firmware version. Versions are ordered by major, minor and patch number.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version(pub [u32; 3]);

/// A model with a version.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ReleaseName {
    model: String,
    version: Version,
}

/// Error while parsing a [`ReleaseName`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "expected MODEL/MAJOR.MINOR.PATCH in at most 64 bytes, without `*` and leading zeros, such as \
     acme/t100/1.2.0"
)]
#[non_exhaustive]
pub struct ParseReleaseError;

impl ReleaseName {
    /// The name of `grant`, if the Grant is a release with a valid name.
    pub fn of(grant: &Grant) -> Option<Self> {
        let Rights { receiver, actions, scope, .. } = &grant.rights;
        let is_release = *actions == Actions::INSTALL && *receiver == Receiver::Anyone;
        scope.as_str().parse().ok().filter(|_| is_release)
    }

    /// The model.
    pub fn model(&self) -> &str {
        &self.model
    }

    /// The version.
    pub const fn version(&self) -> Version {
        self.version
    }

    /// The rights that publish this release, for an image with the Merkle root `root`.
    pub fn rights(&self, root: [u8; 32]) -> Rights {
        let scope = Scope::parse(&self.to_string()).expect("the name was parsed from a scope");
        Rights { terms: root, ..Rights::new(Receiver::Anyone, Actions::INSTALL, scope) }
    }
}

impl FromStr for ReleaseName {
    type Err = ParseReleaseError;

    fn from_str(text: &str) -> Result<Self, ParseReleaseError> {
        let (model, version) = text.rsplit_once('/').ok_or(ParseReleaseError)?;
        let mut numbers = version.split('.');
        let mut next = || numbers.next().and_then(parse_number).ok_or(ParseReleaseError);
        let version = Version([next()?, next()?, next()?]);
        let is_model = !model.is_empty() && !model.contains('*');
        if !is_model || numbers.next().is_some() || Scope::parse(text).is_err() {
            return Err(ParseReleaseError);
        }
        Ok(Self { model: model.into(), version })
    }
}

fn parse_number(text: &str) -> Option<u32> {
    text.parse().ok().filter(|_| text == "0" || !text.starts_with(['0', '+']))
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [major, minor, patch] = self.0;
        write!(f, "{major}.{minor}.{patch}")
    }
}

impl fmt::Display for ReleaseName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.model, self.version)
    }
}
