//! Access to readings that stay off the ledger, for gateways, readers and the market.
//!
//! ```text
//!  private     the reader of private streams
//!  endpoint    sockets of those who serve chunks, and of those who ask for them
//!  ledger      the state that decides a reader's request, and the errors of a node
//!  prove       proofs of batches by the committee, which `trusted` selects
//!  signatures  errors and notes for readings without the demanded signature of a sensor
//! ```
//!
//! Left out on purpose: the cipher, the store and the sessions. They are in `weft-sealed`, which
//! has no HTTP client, because the simulator and WebAssembly build it.

mod endpoint;
mod ledger;
pub mod private;
mod prove;
pub mod signatures;
pub mod trusted;

pub use self::{
    endpoint::{BuyerEndpoint, EndpointError, SellerEndpoint},
    ledger::{found_or_none, ledger_error, ledger_view},
    prove::BatchProver,
};
