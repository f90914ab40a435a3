//! Event ids: the position from which an event stream resumes.
//!
//! ```text
//! 17        the first 17 transactions of the log; the id in streams of `attached` events alone
//! 17.5      and all commits up to 5
//! 17.5.3    and the first 3 transactions of commit 6, where each member of a bundle counts as one
//! 17-2      17, and the first 2 members of the next transaction; also before `.5` and `.5.3`
//! ```

use std::{fmt, str::FromStr};

use weft_core::units::CommitIndex;

use crate::api::http::{params::Cursor, problem::Problem};

/// Progress in the commits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct CommitProgress {
    /// This commit and all before it.
    pub(super) commit: CommitIndex,
    /// Events of the next commit, by their numbers.
    pub(super) leaves: u32,
}

impl CommitProgress {
    /// All transactions up to and including `commit`.
    pub(super) const fn all_of(commit: CommitIndex) -> Self {
        Self { commit, leaves: 0 }
    }
}

/// A parsed event id.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Resume {
    /// Progress in the log.
    pub(super) cursor: Cursor,
    /// Members of the bundle after the cursor that the client has passed.
    pub(super) members: u16,
    /// Progress in the commits, if the stream contains them.
    pub(super) shown: Option<CommitProgress>,
}

impl fmt::Display for Resume {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.cursor.fmt(f)?;
        if self.members > 0 {
            write!(f, "-{}", self.members)?;
        }
        match self.shown {
            None => Ok(()),
            Some(CommitProgress { commit, leaves: 0 }) => write!(f, ".{commit}"),
            Some(CommitProgress { commit, leaves }) => write!(f, ".{commit}.{leaves}"),
        }
    }
}

impl FromStr for Resume {
    type Err = Problem;

    fn from_str(text: &str) -> Result<Self, Problem> {
        // Each part is written like a cursor: digits only.
        let number = |text: &str| text.parse::<Cursor>().map(|cursor| cursor.begin().0);
        let mut parts = text.splitn(3, '.');
        let in_log = parts.next().unwrap_or_default();
        let (cursor, members) = in_log.split_once('-').unwrap_or((in_log, "0"));
        let cursor = cursor.parse()?;
        let members = u16::try_from(number(members)?)
            .map_err(|_| Problem::parameter("invalid event id: no bundle has so many members"))?;
        let commit = parts.next().map(number).transpose()?;
        let leaves = parts.next().map(number).transpose()?.unwrap_or(0);
        let leaves = u32::try_from(leaves).map_err(|_| {
            Problem::parameter("invalid event id: no commit has so many transactions")
        })?;
        let shown = commit.map(|commit| CommitProgress { commit: CommitIndex(commit), leaves });
        Ok(Self { cursor, members, shown })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_written_is_read() {
        for text in ["0", "17", "17.0", "17.5", "17.5.3", "17-2", "17-2.5.3"] {
            assert_eq!(text.parse::<Resume>().unwrap().to_string(), text);
        }
        for text in
            ["", ".", "1.", "1.x", "-1.2", "1-", "1-65536", "1.2.", "1.2.3.4", "1.2.9999999999"]
        {
            assert!(text.parse::<Resume>().is_err(), "{text:?}");
        }
        let plain: Resume = "17".parse().unwrap();
        assert_eq!(plain.shown, None);
    }
}
