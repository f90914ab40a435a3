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
mod split;
mod state_key;
mod status;
mod timers;
mod witness_status;

pub use self::witness_status::{Adoption, SecondHistory, WitnessStatus};
pub(crate) use self::{
    context::{Context, Shared, TIMER_MIN},
    reads::View,
    records::{Tables, checkpoint_key, scan, scan_few},
    request_id::RequestId,
    state_key::StateKey,
    timers::{Timer, Timers},
};
pub use self::{
    epoch::Epoch,
    epoch_status::{EpochStatus, Phase, Report, ValidatorStatus},
    input::{Fault, Input, Source, Ticket},
    limits::{History, Limits, RoundLimits, ShareLimits},
    link_load::LinkLoad,
    link_window::{LinkWindow, WindowBudget},
    member_check::{MemberCheck, StartKind},
    outbox::{Attached, Batch, DropReason, Event, Outbox, SubmitRefusal, ToNet},
    reads::{LogEntry, Reads},
    records::{Records, Table},
    recovery::{Recovery, RecoveryRefusal},
    split::{RecoveryReport, SplitStatus},
    status::{By, PeerStatus, RestStatus, Signing, Status, SubmissionStatus, SyncStatus, WaitsFor},
};
