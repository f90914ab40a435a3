//! Version of a node: refuses one that is older than the oldest supported release.
//!
//! Invariant: the tips and the status of such a node reach no caller. Nobody signs without the
//! tips, so the refusal precedes each signature.
//!
//! Each release states its version in the status. Since 0.5.0 the tips have it too, which saves a
//! request. A server that states none, such as a proxy with few routes, is not refused.

use serde::Deserialize;

use super::NodeClient;
use crate::ClientError;

/// Major and minor version of the oldest release that this program works with.
pub(crate) const OLDEST_RELEASE: (u32, u32) = (0, 4);

impl NodeClient {
    /// Fails with [`ClientError::Outdated`] if the node is too old. It explains an answer that no
    /// supported node gives, so another failure of its request is no error.
    pub async fn refuse_outdated(&self) -> Result<(), ClientError> {
        if self.endpoint().is_supported.get().is_some() {
            return Ok(());
        }
        match self.tips().await {
            Err(error @ ClientError::Outdated { .. }) => Err(error),
            _ => Ok(()),
        }
    }

    /// Checks the version in the status or the tips of this pinned node.
    pub(super) fn check_version(&self, answer: &[u8]) -> Result<(), ClientError> {
        if let Some(version) = stated_version(answer)
            && is_outdated(&version)
        {
            return Err(ClientError::Outdated { url: self.url().to_owned(), version });
        }
        self.endpoint().is_supported.get_or_init(|| ());
        Ok(())
    }

    /// Checks the version of this pinned node, which has answered with `tips`.
    pub(super) async fn check_version_of_tips(&self, tips: &[u8]) -> Result<(), ClientError> {
        if self.endpoint().is_supported.get().is_some() {
            return Ok(());
        }
        if stated_version(tips).is_some() {
            return self.check_version(tips);
        }
        match self.exchange(self.get(&["v1", "status"], &[])).await {
            Ok(status) => self.check_version(&status),
            Err(error) if error.is_transient() => Err(error),
            Err(_) => self.check_version(tips),
        }
    }
}

/// Reads nothing but the version, because an old answer can lack other fields.
fn stated_version(answer: &[u8]) -> Option<String> {
    #[derive(Deserialize)]
    struct Answer {
        version: String,
    }
    serde_json::from_slice::<Answer>(answer).ok().map(|answer| answer.version)
}

fn is_outdated(version: &str) -> bool {
    let mut numbers = version.split('.').map(str::parse::<u32>);
    match (numbers.next(), numbers.next()) {
        (Some(Ok(major)), Some(Ok(minor))) => (major, minor) < OLDEST_RELEASE,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_compare_as_numbers() {
        for version in ["0.1.0", "0.2.0", "0.3.0", "0.3.12"] {
            assert!(is_outdated(version), "{version}");
        }
        for version in ["0.4.0", "0.10.0", "1.0.0", "0.5.0-rc.1", "", "unknown"] {
            assert!(!is_outdated(version), "{version}");
        }
    }
}
