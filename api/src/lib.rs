//! The API of Weft: JSON types, HTTP clients, parallel proof of work, and a poster with retries.
//!
//! Input: the URL of a node's API and a key. Output: acknowledgements of durable storage, pages of
//! stored readings, and a stream of new ones.
//!
//! **Invariant: each error states whether a retry can help.** [`ClientError`] separates refusals
//! from transient failures, and contains the delay that the node requested.
//!
//! The node writes its answers with the types that have an OpenAPI schema. Their comments are the
//! descriptions in its OpenAPI document.
//!
//! Certificates of https URLs are checked against those of the system, of `SSL_CERT_FILE`, and of
//! [`Authorities`]. Proxies of the environment (`http_proxy`, `https_proxy`, `no_proxy`) are not
//! used for addresses of this machine.
//!
//! ```no_run
//! use std::sync::Arc;
//! use futures_util::StreamExt as _;
//! use weft_api::{Attach, NodeEvent, EventFilter, NodeClient, NewReading, Poster};
//! use weft_core::keys::{HostKey, Scheme};
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let node = NodeClient::new("http://127.0.0.1:14265")?;
//! let key = Arc::new(HostKey::from_seed(Scheme::MlDsa44, &[7; 32])?);
//!
//! let poster = Poster::open(node.clone(), key, Attach::Here).await?;
//! let posted = poster.post(NewReading::text("hall/temp", "21.4")).await?;
//! println!("{} is stored at {}", posted.id, node.url());
//!
//! let mut events = Box::pin(node.events(EventFilter::stream("hall/temp")));
//! while let Some(event) = events.next().await {
//!     if let NodeEvent::Reading(reading) = event? {
//!         println!("{}: {:?}", reading.issuer, reading.content.text);
//!     }
//! }
//! # Ok(())
//! # }
//! ```

pub mod agreements;
mod answers;
pub mod bill;
mod body_view;
mod certificate;
mod clock;
pub mod codes;
pub mod commands;
mod counts;
mod currency;
mod delivery;
pub mod derived;
pub mod devices;
mod epcis_answers;
mod error;
mod events;
pub mod expiry;
mod final_answers;
mod fixed_peer;
mod http;
pub mod locks;
pub mod lookups;
mod market_answers;
pub mod names;
pub mod network;
pub mod offer_search;
mod operation;
pub mod pages;
pub mod payloads;
#[cfg(feature = "peer-quic")]
pub mod peer;
mod poster;
mod read_rights;
mod resolution;
mod series_params;
pub mod site_streams;
mod sse;
pub mod statement;
pub mod status;
mod stream_answers;
pub mod text;
pub mod time_text;
mod transport;
pub mod webhook;
mod work;

pub use answers::{
    Account, Cursor, CursorError, LogLine, Page, Readiness, ReadinessCheck, Reading, RestartInfo,
    Submitted, SubmittedBodies, Tips, TxDetails,
};
pub use body_view::{BodyView, DecodedContent, ReadingView, TransferOutput};
pub use certificate::TlsFault;
pub use clock::{
    CLOCK_DIFFERENCE_MAX, ClockComparison, clock_problem, machine_time, machine_uptime,
};
pub use counts::StreamCount;
pub use currency::{Currency, ShopFacts};
#[doc(hidden)]
pub use delivery::Finding;
pub use epcis_answers::{
    CaptureJob, CapturePreview, EpcisCompany, EpcisSource, EventPreview, EventState, SourceState,
};
#[doc(hidden)]
pub use error::{AbsentSite, SiteFinder};
pub use error::{ClientError, Problem, ProblemReason};
#[doc(hidden)]
pub use events::LedgerCursor;
pub use events::{EventFilter, EventKinds, FeedEvent, FinalFeed, FinalReadings, NodeEvent};
pub use final_answers::{
    Commit, CommitLeaf, Committed, Finality, HistoryEntry, IncomingTransfer, LedgerAccount,
    SequenceGap, TxOutcome, TxState, TxStatus,
};
pub use fixed_peer::{FixedPeer, ParsePeerError};
pub use http::{
    Access, CsvDownload, DEFAULT_NODES, EpcisClient, GatewayClient, GatewayDescription,
    GatewayLogin, LoginError, NodeClient, Obstacle, Readers, SeriesFilter, SeriesRequest,
};
#[doc(hidden)]
pub use http::{NetworkConstants, SiteAnswer, SiteRequest};
pub use market_answers::{
    ChannelEnd, ChannelState, ChannelTerms, DetailedOffer, LedgerChannel, ListedOffer, MarketPage,
    OfferActivity, OfferTerms, OwnPayments,
};
pub use operation::describe_operation;
pub use poster::{
    Attach, Chain, FinalOutcome, NewReading, PostError, Posted, Poster, Resumption, Retry,
};
pub use resolution::{NameScope, Resolution, SignerCache, StreamSigner};
pub use series_params::{SeriesParams, SeriesParamsError};
#[doc(hidden)]
pub use stream_answers::BodyPosition;
pub use stream_answers::{
    FinalReading, IssuerSummary, StreamPage, StreamSummary, TimePage, TimeQuery,
};
#[doc(hidden)]
pub use transport::guard_url;
pub use transport::{Authorities, AuthoritiesError};
pub use weft_formats as content;
pub use weft_series as series;
pub use work::attach_on_all_cores;

pub use weft_views::{StreamFilter, StreamPattern, StreamPatternError, omits_journal};

// The rules that node, gateway and site share.
#[doc(hidden)]
pub use self::read_rights::{ReadRights, StreamOrigin};

// Answers that the node writes, and that `NodeClient` converts before it returns them.
#[doc(hidden)]
pub use self::{
    answers::{LogPage, TipsAnswer},
    counts::CountPage,
    market_answers::ChannelPage,
};
