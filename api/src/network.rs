//! Network governance: the current epoch, configs of all epochs, trusted committees and recovery.
//!
//! A governor posts proposals and approvals like any other payload:
//!
//! ```no_run
//! use std::time::Duration;
//! use weft_api::{NodeClient, Poster};
//! use weft_core::tx::{GovernanceApproval, Payload};
//!
//! # async fn example(node: NodeClient, poster: Poster) -> Result<(), Box<dyn std::error::Error>> {
//! let network = node.network().await?;
//! let proposal = network.proposals.first().ok_or("no proposal is open")?.id;
//! let approval = Payload::GovernanceApproval(GovernanceApproval { proposal });
//! let posted = poster.post_draft(|builder, next| builder.payload(next, approval.clone())).await?;
//! println!("{:?}", poster.finish(posted.body, Duration::from_secs(30)).await?);
//! # Ok(())
//! # }
//! ```

mod answers;
mod clock_command;
mod recovery;

pub use answers::{
    CommitInfo, ConfigInfo, EpochInfo, GovernorInfo, LastCommit, MemberInfo, NetworkInfo,
    ParamsInfo, PendingInfo, ProposalInfo, RecoveryReportInfo, ValidatorInfo,
};
pub use clock_command::{AcceptClock, NodeClocks};
pub use recovery::{DismissReports, RECOVERY_REPORTED, RecoveryCommand, WARNING_HEADER};
use weft_core::epoch::EpochProofError;
pub use weft_core::epoch::{Trust, TrustFileError};

use super::ClientError;

/// Reason why a trusted committee cannot be advanced to the newest epoch.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TrustError {
    /// A request failed.
    #[error(transparent)]
    Client(#[from] ClientError),
    /// The node has another config for the trusted epoch.
    #[error(
        "the node has another config for epoch {0}; check the file and the network of the node"
    )]
    OtherConfig(u32),
    /// The epoch began with a recovery file, so no signatures lead to its committee.
    #[error(
        "epoch {0} began with a recovery file; get that file from the operators, and run `weft \
         committee trust FILE`"
    )]
    Unsigned(u32),
    /// A handover is invalid.
    #[error("{0}; ask another node")]
    Invalid(#[from] EpochProofError),
}
