//! Rules of a purchase, without I/O: its deposits, its first chunk, and the chunks of a period.

mod deposit;
mod period;
mod start;

pub use self::{
    deposit::{ChannelFunds, DepositPlan, DepositRule},
    period::{PeriodChunks, measured_times},
    start::{LiveStart, StartRule},
};
