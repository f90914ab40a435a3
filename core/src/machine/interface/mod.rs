//! Interface of the machine: inputs, outputs, stored records, limits, timers and status.
//!
//! Architecture invariant: this folder knows no component of the machine.

mod context;
mod epoch;
mod epoch_status;
mod input;
mod limits;
mod link_load;
mod link_window;
mod member_check;
mod outbox;
mod reads;
mod records;
mod recovery;
mod request_id;
mod state_key;
mod status;
mod timers;

pub use self::epoch::Epoch;
pub use self::epoch_status::{EpochStatus, Phase, Report, ValidatorStatus};
pub use self::input::{Fault, Input, Source, Ticket};
pub use self::limits::{History, Limits, RoundLimits, ShareLimits};
pub use self::link_load::LinkLoad;
pub use self::link_window::{LinkWindow, WindowBudget};
pub use self::member_check::{MemberCheck, StartKind};
pub use self::outbox::{Attached, Batch, DropReason, Event, Outbox, SubmitRefusal, ToNet};
pub use self::reads::{LogEntry, Reads};
pub use self::records::{Records, Table};
pub use self::recovery::{Recovery, RecoveryRefusal};
pub use self::status::{
    Adoption, By, PeerStatus, RecoveryReport, RestStatus, SecondHistory, Signing, SplitStatus,
    Status, SubmissionStatus, SyncStatus, WaitsFor, WitnessStatus,
};
pub(crate) use self::{
    context::{Context, Shared, TIMER_MIN},
    reads::View,
    records::{Tables, checkpoint_key, scan, scan_few},
    request_id::RequestId,
    state_key::StateKey,
    timers::{Timer, Timers},
};
