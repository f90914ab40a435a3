//! The check `validator`: whether the node signs, or else why it pauses.

use weft_core::machine::Signing;

use super::{Check, HealthSnapshot};
use crate::ops::{
    peer_check::{describe_missing_chain, describe_wait},
    split,
};

impl HealthSnapshot<'_> {
    pub(super) fn validator(&self) -> Check {
        if let Some(wait) = describe_wait(&self.submissions)
            && self.status.signing != Signing::Alarmed
        {
            return Check::failed("validator", wait);
        }
        match self.status.signing {
            Signing::Follower => Check::passed(
                "validator",
                "not a validator: this node's key is not in the committee",
            ),
            Signing::Asking { .. } | Signing::Observer if self.submissions.awaits_epoch => {
                let detail = "signing paused: the disk lacked rounds that this validator signed; \
                              a new epoch starts 30 s after the last data from a peer; keep the \
                              peers running";
                Check::failed("validator", detail)
            }
            Signing::Active => Check::passed("validator", "signs checkpoints"),
            Signing::Asking { .. } if self.split.has_stopped => Check::failed(
                "validator",
                "signing paused: other validators report a recovery; see the check `recovery`",
            ),
            Signing::Asking { .. } if self.split.is_asking => {
                Check::failed("validator", split::ASKING)
            }
            Signing::Asking { .. } if self.is_starting_epoch() => {
                Check::passed("validator", "starts a new epoch")
            }
            Signing::Asking { answered, quorum } => {
                let detail = format!(
                    "recovering its last signed round from the other validators: {answered} of \
                     {quorum} needed answers; start the others and let UDP reach them, then \
                     signing resumes"
                );
                Check::failed("validator", detail)
            }
            Signing::Observer if self.submissions.lacks_chain => {
                Check::failed("validator", describe_missing_chain(&self.submissions))
            }
            Signing::Observer => {
                let detail = match self.status.signs_from {
                    None => "signing paused: the disk lacks checkpoints that this validator \
                             signed; start all other validators and let UDP reach them, then \
                             signing resumes"
                        .to_owned(),
                    Some(from) => format!(
                        "signing paused: the disk lacks checkpoints that this validator signed; \
                         signing resumes at round {}, the committee is at round {}; wait, and \
                         restart no other validator meanwhile",
                        from.count(),
                        self.status.round.count()
                    ),
                };
                Check::failed("validator", detail)
            }
            Signing::Alarmed => {
                let detail = "consensus safety violation: validator stopped signing; do not \
                              restart the node, keep its data directory and log, and tell the \
                              other operators";
                Check::failed("validator", detail)
            }
        }
    }
}
