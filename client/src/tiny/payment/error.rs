//! Errors of the verification of a payment.

/// Reason why a proof shows no payment to the device.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PaymentError {
    /// The trusted committee of the firmware is damaged.
    #[error("invalid committee: write it again with `weft firmware provision`")]
    Committee,
    /// The source of the proof failed.
    #[error("the proof could not be read: fetch it again")]
    Read,
    /// The proof is damaged or forged, or is not that of a transfer.
    #[error("invalid proof of a transfer: fetch it again")]
    Invalid,
    /// The transfer names another network.
    #[error("the payment is from another network: check the gateway and the committee")]
    Network,
    /// No quorum of the trusted committee has signed the proof or its first handover.
    #[error(
        "the trusted committee did not sign the proof: request it for the trusted epoch; after a \
         committee recovery, install the new committee"
    )]
    Untrusted,
    /// The committee of a handover does not fit into half of the memory.
    #[error("no memory for the next committee: pass more, or install that committee")]
    Memory,
    /// The proof is valid, and the ledger has refused the transfer with the outcome of this tag.
    #[error("the ledger refused the transfer with the outcome {0}: continue with the next payment")]
    Refused(u8),
    /// The proof is valid, and the transfer has no output to the account.
    #[error("the transfer pays another account: continue with the next payment")]
    Receiver,
}
