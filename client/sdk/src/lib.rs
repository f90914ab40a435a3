//! Library for applications.

mod client;
mod error;
mod notes;

// Parts that the program `weft` shares with this library. They are no released interface.
#[doc(hidden)]
pub mod account;
#[doc(hidden)]
pub mod addresses;
#[doc(hidden)]
pub mod advertise;
#[doc(hidden)]
pub mod agreements;
#[doc(hidden)]
pub mod argument;
#[doc(hidden)]
pub mod clock;
#[doc(hidden)]
pub mod content;
#[doc(hidden)]
pub mod devices;
#[doc(hidden)]
pub mod files;
#[doc(hidden)]
pub mod grants;
#[doc(hidden)]
pub mod ids;
#[doc(hidden)]
pub mod key_source;
#[doc(hidden)]
pub mod market;
#[doc(hidden)]
pub mod network;
#[doc(hidden)]
pub mod private;
#[doc(hidden)]
pub mod query;
#[doc(hidden)]
pub mod session;
#[doc(hidden)]
pub mod text;

pub use weft_client::host::{
    FinalReading, ListedOffer, Posted, StreamSummary,
    content::Decoded,
    devices::GrantInfo,
    market::{Budget, ClaimResult},
};
pub use weft_core::{
    device::DisableReason, digest::BodyId, market::terms::Unit, time::Time, tx::ContentType,
};
pub use weft_registry::{InputSettings, Quota, TopicPattern, TopicRule};

pub use self::{
    agreements::{
        propose::Proposal,
        settle::Settlement,
        step_text::StepLine,
        summary::{
            AgreementChange, AgreementParty, AgreementResult, AgreementSource, AgreementStatus,
            AgreementSummary, ListedAgreement, PledgedDevice, ProposedAgreement,
        },
        tally::{SourceTally, Tally},
        terms::Terms,
    },
    client::{
        AcceptOptions, BoughtReading, BoughtStream, BuyOptions, Client, FollowCursor,
        FollowOptions, FollowedReading, Follower, Measurement, NewGrant, Readings, Settings,
        Transfer,
    },
    devices::manage::{DeviceToken, ListedDevice, NamedDevice, NewDevice},
    error::{ChangeResult, Error, ErrorKind},
    grants::{GivenGrant, SharedStreams},
    market::sale::{Sale, SaleEvent, SaleSummary, SellOptions},
    notes::{Note, Notes},
    private::share::Share,
    query::{ALL_ISSUERS, ReadOptions},
    session::{Applied, once::once},
};
