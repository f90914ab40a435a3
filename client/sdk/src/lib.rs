//! The Rust library for applications of Weft, a ledger for machines.
//!
//! A [`Client`] posts and reads sensor data, pays, manages devices, shares streams, makes
//! agreements, and buys and sells. The program `weft` and the Python package run the same code, so
//! names and results mean the same in all three. A client needs a Tokio runtime, and can use its
//! key file beside commands and other programs.
//!
//! ```no_run
//! use weft_sdk::{Client, ReadOptions, Settings, Transfer, once};
//!
//! # async fn run() -> Result<(), weft_sdk::Error> {
//! let client = Client::new(Settings::default().with_key("app.key"))?;
//! client.post("hall/temp", 21.4).await?;
//! client.flush().await?;
//!
//! let mut readings = client.read("hall/temp", &ReadOptions::last(10)).await?;
//! while let Some(reading) = readings.next().await? {
//!     println!("{:?}", reading.decoded.text);
//! }
//!
//! once("invoice 2041", client.send(&Transfer::new("shop", 7_000))).await?;
//! # Ok(())
//! # }
//! ```
//!
//! Begin with the programs `readings`, `pay` and `agreement` in the folder `examples`; `buy` and
//! `sell` show the market. They run beside `weft dev`, which starts a network on this machine.
//!
//! # Operations
//!
//! | Purpose | Methods |
//! |---|---|
//! | Post | [`Client::post`], [`Client::post_many`], [`Client::post_batches`], [`Client::flush`] |
//! | Read, also private streams | [`Client::read`], [`Client::follow`], [`Client::streams`] |
//! | Summarise per interval | [`Client::series`] |
//! | Pay | [`Client::send`], [`Client::balance`], [`Client::address`] |
//! | Prove | [`Client::proof`], [`Client::range_proof`], [`verify_range`] |
//! | Count | [`Client::count_streams`], [`Client::counts`], [`Client::end_counts`] |
//! | Manage devices | [`Client::add_device`], [`Client::devices`], [`Client::disable_device`] |
//! | Share | [`Client::grant`], [`Client::grants`], [`Client::revoke`] |
//! | Agree | [`Client::propose`], [`Client::accept`], [`Client::top_up`], [`Client::settle`] |
//! | Command a device | [`Client::command`] |
//! | Buy and sell | [`Client::offers`], [`Client::buy`], [`Client::subscribe`], [`Client::sell`] |
//! | Account for money | [`Client::bill`], [`Client::statement`] |
//!
//! # Errors and open results
//!
//! Each call fails with an [`Error`]. Programs act on its [`kind`](Error::kind) and its
//! [`code`](Error::code), such as `ambiguous`, `sealed` or `insufficient`. Its text is for people,
//! and states the cause and the next step.
//!
//! An error does not always mean that nothing happened, because an answer can be lost after a node
//! has received a payment. [`Error::result`] tells the state of the signed body:
//!
//! | Result | Meaning |
//! |---|---|
//! | `None` | The call handed no body to a node. |
//! | [`ChangeResult::Refused`] | The body can never take effect. |
//! | [`ChangeResult::Open`] | The body may have taken effect, or still can. |
//! | [`ChangeResult::Applied`] | The body took effect, and a later step failed. |
//!
//! A call that moves money is safe to repeat after each error, a cancellation or a crash: it
//! continues the equal call whose result never arrived. [`again()`] makes it a new one. Under
//! [`once()`], with your own id, a repeat is also safe after a success.
//!
//! # Notes
//!
//! Warnings that do not end a call, such as a gap in a purchase or omitted readings, go to standard
//! error. [`Client::with_notes`] selects another receiver, such as your log or [`Notes::NONE`].
//!
//! # Stability
//!
//! The items on this page are the released interface. The modules that the documentation hides
//! serve the program `weft`, and can change in each release.

mod client;
mod statement;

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
pub mod commands;
#[doc(hidden)]
pub mod content;
#[doc(hidden)]
pub mod counts;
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
pub mod network;
#[doc(hidden)]
pub mod private;
#[doc(hidden)]
pub mod query;
#[doc(hidden)]
pub mod session;
#[doc(hidden)]
pub mod signatures;
#[doc(hidden)]
pub mod site;

#[doc(hidden)]
pub use self::client::{FollowEvent, internal};

pub use weft_api::{
    DetailedOffer, FinalReading, ListedOffer, OfferActivity, Posted, StreamCount, StreamSummary,
    bill::{Bill, BillRow, BillSide},
    commands::{Command, CommandReport, CommandResult},
    content::{
        Decoded,
        offer::{Area, Place, Profile, Sensor as OfferSensor},
    },
    devices::GrantInfo,
    offer_search::OfferSearch,
    series::{Interval, Selector as SeriesSelector, Series, SeriesPage, Tags, TimeSpan},
    statement::{Statement, StatementEntry},
};
pub use weft_core::{
    device::DisableReason, digest::BodyId, market::terms::Unit, time::Time, tx::ContentType,
};
pub use weft_market::purchase::PeriodPrice;
pub use weft_readings::private::Share;
pub use weft_registry::{InputSettings, Quota, RetainMode, TopicPattern, TopicRule};
pub use weft_site_api::credentials::DeviceToken;
pub use weft_text::{ChangeResult, Error, ErrorKind, Note, Notes, measurement::Measurement};
pub use weft_trade::{
    buy::{BoughtReading, BoughtStream, Budget, BuyOptions, SubscribeOptions, Subscription},
    sell::{ClaimResult, Sale, SaleEvent, SaleSummary, SellOptions, Seller},
};

pub use self::{
    agreements::{
        alerts::Alert,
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
        AcceptOptions, BillOptions, Client, FollowCursor, FollowOptions, FollowedReading, Follower,
        NewGrant, Readings, Settings, Transfer,
    },
    counts::{CountOptions, Period, RangeCheck, RangeReading, VerifiedRange, verify_range},
    devices::manage::{ListedDevice, NamedDevice, NewDevice},
    grants::{GivenGrant, SharedStreams},
    query::{ALL_ISSUERS, ReadOptions},
    session::{
        Applied,
        once::{confirm_unpaid, once},
        unanswered::again,
    },
    statement::StatementOptions,
};
