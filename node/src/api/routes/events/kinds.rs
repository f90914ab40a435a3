//! Kinds of events: the parameter `kinds`, and the progress that each kind needs.

use weft_core::units::CommitIndex;

use super::{commits::CommitKind, resume::CommitProgress};
use crate::{
    api::http::problem::{ApiResult, Problem},
    pipeline::feed::FinalityProgress,
};

/// Kinds of events that a subscriber receives.
#[derive(Clone, Copy, Default)]
pub(super) struct Kinds {
    pub(super) attached: bool,
    /// The events of commits. Two such kinds would have the same event ids.
    pub(super) commits: Option<CommitKind>,
    pub(super) certified: bool,
    pub(super) epochs: bool,
}

impl Kinds {
    pub(super) fn parse(text: &str) -> ApiResult<Self> {
        let mut kinds = Self::default();
        for name in text.split(',') {
            match name {
                "attached" => kinds.attached = true,
                "committed" => kinds.select(CommitKind::Committed)?,
                "certified" => kinds.certified = true,
                "epochs" => kinds.epochs = true,
                "readings" => kinds.select(CommitKind::Readings)?,
                "devices" => kinds.select(CommitKind::Devices)?,
                "agreements" => kinds.select(CommitKind::Agreements)?,
                _ => {
                    let detail = "kinds must be attached, committed, certified, readings, epochs, \
                                  devices or agreements, separated by commas";
                    return Err(Problem::parameter(detail));
                }
            }
        }
        Ok(kinds)
    }

    fn select(&mut self, kind: CommitKind) -> ApiResult<()> {
        let Some(other) = self.commits.replace(kind).filter(|other| *other != kind) else {
            return Ok(());
        };
        let other = other.name();
        let kind = kind.name();
        Err(Problem::parameter(format!("{other} and {kind} need one event stream each")))
    }

    /// Whether a pruned commit ends the stream. Other streams skip that commit.
    pub(super) const fn is_gapless(self) -> bool {
        matches!(self.commits, Some(CommitKind::Agreements | CommitKind::Readings))
    }

    fn has_steps(self) -> bool {
        self.commits == Some(CommitKind::Agreements)
    }

    /// The last commit whose events are due. Steps wait for their certificate.
    pub(super) fn last_commit(self, reached: FinalityProgress) -> CommitIndex {
        if self.has_steps() { reached.committed.min(reached.certified) } else { reached.committed }
    }

    pub(super) const fn of_finality(self) -> bool {
        self.commits.is_some() || self.certified || self.epochs
    }

    /// The progress in commits that event ids contain.
    pub(super) fn shown(self, shown: CommitProgress, last: CommitIndex) -> Option<CommitProgress> {
        let progress = if self.commits.is_some() { shown } else { CommitProgress::all_of(last) };
        self.of_finality().then_some(progress)
    }
}
