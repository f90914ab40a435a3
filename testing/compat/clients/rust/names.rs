//! Public names of the Rust API at ccb3971. Of the packages of nodes, only the renamed ones.
//!
//! A name that vanishes breaks the programs of users: keep it as an alias of the new one.
#![expect(unused_imports, reason = "that the names exist is the test")]

mod client {
    use weft_client::{Attacher, Builder, Draft, DraftError, Place};
}
mod client_host {
    use weft_client::host::{
        Account, Attach, ChannelEnd, ChannelState, ChannelTerms, ClientError, Commit, CommitLeaf,
        Committed, Content, Cursor, CursorError, Described, Done, Fate, Filter, Final, Finality,
        Followed, Gap, Kinds, LedgerAccount, LedgerChannel, ListedOffer, LogLine, MarketPage,
        NewReading, NodeClient, OfferSaid, Output, Page, Peer, PostError, Posted, Poster, Problem,
        Readiness, ReadinessCheck, Reading, Received, Retry, Said, State, Status, Submitted, Tips,
        Told, attach_on_all_cores,
    };
}
mod client_host_market {
    use weft_client::host::market::{
        Bought, Budget, Buying, Caller, Claimed, Counter, HttpLedger, MarketError, Progress, Sale,
        Selling, claim, close, post, sample,
    };
}
mod client_tiny {
    use weft_client::tiny::{
        Clock, Device, Flash, FlashError, RECORD_BYTES, REGISTRATION_STREAM, RESERVED, Random,
        SLOTS, SealError, Sealed, Sequences, Work, seal, sealed_bytes,
    };
}
mod core_account {
    use weft_core::account::Account;
}
mod core_address {
    use weft_core::address::{Address, AddressError, NetworkKind};
}
mod core_admit {
    use weft_core::admit::{
        Candidate, Refusal, Rules, Verified, admit, check_signatures, reattached,
    };
}
mod core_checkpoint {
    use weft_core::checkpoint::{
        Checkpoint, CheckpointCandidate, CheckpointCore, CheckpointRef, CheckpointRefusal, Content,
        VerifiedCheckpoint, Vote, list_digest, weight_of,
    };
}
mod core_codec {
    use weft_core::codec::{
        Decode, DecodeError, Encode, NoRoom, Reader, Sink, SliceSink, encode_blob, encode_list,
        encode_text,
    };
}
mod core_commit {
    use weft_core::commit::{
        Certificate, CertificateError, CommitRecord, Evidence, Leaf, Mountain, Offence, Path,
        Placed, Signer,
    };
}
mod core_commit_merkle {
    use weft_core::commit::merkle::{PATH_MAX, Path, leaf, node, root};
}
mod core_commit_mountain {
    use weft_core::commit::mountain::{Mountain, Placed, path, root};
}
mod core_committee {
    use weft_core::committee::{Author, Committee, VALIDATORS_MAX, Validator};
}
mod core_digest {
    use weft_core::digest::{
        BodyId, CheckpointId, CommitId, DIGEST_BYTES, Domain, GenesisId, Hasher, KeyId, NodeId,
        ParseIdError, PayRoot, PayWord, SALT_BYTES, Salt, StreamId, TxId, digest,
    };
}
mod core_genesis {
    use weft_core::genesis::{Genesis, LABEL_BYTES_MAX};
}
mod core_keys {
    use weft_core::keys::{
        DeviceKey, DeviceVerifier, Dilithium2Key, HostKey, HostVerifier, KeyError, PublicKey,
        Scheme, SeedKey, Sign, Signature, SignatureError, Signer, UnknownScheme, Verify, key_id,
        put_public_key, put_signature,
    };
}
mod core_market_batch {
    use weft_core::market::batch::{
        CHUNK_BYTES_MAX, CHUNK_READINGS_MAX, Chunk, READING_BYTES_MAX, Reading, SealLevel,
        SealedBatch, ciphertext_digest, key_commitment,
    };
}
mod core_market_chain {
    use weft_core::market::chain::{
        CHAIN_MAX, CLAIM_NODES_MAX, ClaimPath, LEAF_EVERY, PayChain, PayRoot, PayWord, Salt,
        claim_holds, descend, is_length, leaf, leaf_count, root,
    };
}
mod core_market_objects {
    use weft_core::market::objects::{Channel, Ending, Listing, Settlement};
}
mod core_market_terms {
    use weft_core::market::terms::{
        DUE_AT_ONCE, EXPIRY_AHEAD_MAX, GRACE_MAX, GRACE_MIN, REACH_MAX, Sample, TITLE_BYTES_MAX,
        Unit, WITHDRAW_DELAY, may_expire, offer_bond,
    };
}
mod core_message {
    use weft_core::message::{
        End, GetCheckpoints, GetCommits, GetCone, GetObjects, Hello, Lane, Message, PeerAddress,
    };
}
mod core_object {
    use weft_core::object::{Object, ObjectKey};
}
mod core_outcome {
    use weft_core::outcome::Outcome;
}
mod core_params {
    use weft_core::params::{
        ADDRESSES_MAX, ANCHOR_LAG, ATTACHMENTS_MAX, CHECKPOINT_BYTES_MAX, FRAME_BYTES_MAX,
        GAPS_MAX, GC_DEPTH, IDS_MAX, JUMP_MIN, KEEP_ROUNDS, LEAVES_MAX, ORDER_LAG, OUTPUTS_MAX,
        PART_BYTES_MAX, PAYLOAD_BYTES_MAX, PROTOCOL_VERSION, Params, RECOVER_ROUNDS, REF_LAG,
        REFERENCE_BYTES_MAX, SCHEDULE_LEADERS, STATE_ROOT_EVERY, STREAM_BYTES_MAX, TIPS_MAX,
        TRANSACTION_BYTES_MAX, VOTES_MAX, WANTS_MAX, WORK_BITS_MAX,
    };
}
mod core_pow {
    use weft_core::pow::{
        FREE_BYTES, REGISTRATION_BITS, STRIDE, Search, required_bits, trailing_zero_bits,
    };
}
mod core_proof {
    use weft_core::proof::{Linked, NoLowerBound, Proof, ProofError, Proven, Signed};
}
mod core_time {
    use weft_core::time::{Span, Time};
}
mod core_trie {
    use weft_core::trie::{EMPTY, KEY_BITS, Step, TrieProof, branch, join, leaf, root};
}
mod core_tx {
    use weft_core::tx::{
        Attachment, Body, ChannelClaim, ChannelClose, ChannelOpen, ChannelTopUp, ChannelWithdraw,
        Claim, CommitRef, ContentType, Data, Head, KeyRotate, NetworkId, Offer, OfferEnd, Output,
        Payload, Reading, Seal, SealedBody, StreamName, Title, Transaction, Transfer,
        WORK_PREFIX_BYTES, choose_parents, put_seal, seal_bytes,
    };
}
mod core_units {
    use weft_core::units::{Amount, CommitIndex, Position, Round, Sequence};
}
mod gateway {
    use weft_gateway::{Addresses, Clock, Config, Gateway, MessageId, StartError};
}
mod gateway_config {
    use weft_gateway::config::{
        CoapConfig, Config, GatewayConfig, HttpConfig, MqttConfig, QueueConfig, TlsConfig,
    };
}
mod gateway_device {
    use weft_gateway::device::{
        Device, DeviceName, DeviceNameError, NAME_BYTES_MAX, Quota, Registrar, Registry,
        RegistryError, Token, TokenHash,
    };
}
mod market {
    use weft_market::{ALPN, Paid};
}
mod market_buyer {
    use weft_market::buyer::{
        Answer, Buyer, Counter, End, Enquiry, Event, Exposure, Input, Limits, Out, Settings,
        Ticket, Wanted,
    };
}
mod market_drive {
    use weft_market::drive::{
        Answer, Dial, DialError, Dialled, EnquireError, Ledger, LedgerError, LinkError, OpenError,
        Opening, Past, PressError, Resumed, SampleChunk, Sampled, Scribe, Shop, ShopError,
        ShopEvent, ShopSettings, Stall, StallError, Told, enquire, open, resume,
    };
}
mod market_frame {
    use weft_market::frame::{
        ALPN, Again, Ask, CIPHERTEXT_BYTES_MAX, Code, FRAME_BYTES_MAX, FrameError, Hello, Key,
        LEAVES_MAX, Quote, Refusal, Sample, SealedChunk, Splitter, Tick, ToBuyer, ToSeller,
        Welcome,
    };
}
mod market_hello {
    use weft_market::hello::{EXPORTER_LABEL, Exporter, hello_digest};
}
mod market_ledger {
    use weft_market::ledger::Found;
}
mod market_seal {
    use weft_market::seal::{
        Cut, Cutter, CutterError, NotAsSealed, OpenError, Sealed, StreamSecret, TAG_BYTES,
        check_chunk, check_ciphertext, open, seal, ticks,
    };
}
mod market_seller {
    use weft_market::seller::{
        Ask, Close, Connection, Counter, Input, Limits, Listed, Opened, Out, Revenue, Seller, Send,
        Settings, Ticket, Write, Writes,
    };
}
mod market_shelf {
    use weft_market::shelf::{
        Batch, BuyerBook, FjallShelf, MemoryShelf, Purchase, SellerBook, Shelf, ShelfError,
        StoredChunk, Table,
    };
}
mod verifier {
    use weft_verifier::{BYTES_MAX, judge};
}
#[expect(deprecated, reason = "aliases of renamed items")]
mod renamed {
    use weft_core::machine::PaceLimits;
    use weft_net::{Door, Farewell, GUESTS_MAX, Guest, Guests};
}
