//! Protocol versions, and what each of them changed.
//!
//! The rules of all versions stay: each network begins under protocol 1, and a node that syncs by
//! commits executes each commit under the rules of its epoch. Code asks [`ProtocolRules`] for a
//! rule by name. It uses a number only to say which version a feature needs, or to compare what two
//! programs support.
//!
//! Invariant: the flags of a released version never change. A new rule gets a new flag and version.

/// Protocol version of every genesis.
pub const PROTOCOL_GENESIS: u16 = 1;
/// Protocol version that introduces epochs. Each config after the genesis has at least this one.
pub const PROTOCOL_EPOCHS: u16 = 2;
/// Protocol version that introduces the round time as a part of the config.
pub const PROTOCOL_ROUND_TIME: u16 = 3;
/// Protocol version that introduces devices, Grants and networks for members.
pub const PROTOCOL_DEVICES: u16 = 4;
/// Protocol version that introduces recovery policies, firmware releases and privacy sets.
pub const PROTOCOL_RECOVERY: u16 = 5;
/// Protocol version that introduces modules and agreements.
pub const PROTOCOL_AGREEMENTS: u16 = 6;
/// Protocol version that corrects the rules of devices, members and agreements, and adds top-ups.
pub const PROTOCOL_CORRECTIONS: u16 = 7;
/// Protocol version that introduces bundles, counted streams, halts and updates of offers.
pub const PROTOCOL_BUNDLES: u16 = 8;
/// Newest protocol version whose rules this program contains.
pub const PROTOCOL_NEWEST: u16 = 8;
/// Newest protocol version for which validators signal support by default.
pub const PROTOCOL_RELEASED: u16 = 8;

const _: () = assert!(PROTOCOL_RELEASED <= PROTOCOL_NEWEST);

/// The rules in which protocol versions differ. Each holds from its version on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ProtocolRules {
    // Protocol 2
    /// The network has left its first epoch, and an epoch can end at any time.
    pub epochs: bool,

    // Protocol 3
    /// The config sets the round time.
    pub round_time: bool,
    /// The consensus state that each commit stores omits the old leaders.
    pub abridged_consensus_state: bool,
    /// The validators of a small committee send transactions to each other directly.
    pub small_mesh: bool,

    // Protocol 4
    /// Devices and Grants exist.
    pub devices: bool,
    /// The config can restrict issuers and nodes to the members of an organisation.
    pub members: bool,
    /// The first commit of each root period has a state root.
    pub timed_state_roots: bool,

    // Protocol 5
    /// Guardians can replace the key of an account.
    pub key_recovery: bool,
    /// A Grant can release firmware.
    pub firmware_releases: bool,
    /// Accounts can join a privacy set.
    pub privacy_sets: bool,

    // Protocol 6
    /// Modules, agreements and their timers exist.
    pub agreements: bool,

    // Protocol 7
    /// A party can add to its deposit.
    pub top_ups: bool,
    /// A vote for a settlement expires, and ends when its basis changes.
    pub expiring_votes: bool,
    /// The buyer of a source, an arbiter or a voter does not acquire its role in an agreement.
    pub buyers_get_no_role: bool,
    /// An ended agreement stays in the ledger while its Grants without a bond last.
    pub agreements_outlast_grants: bool,
    /// A Device owns no devices, because its sale would not void its Grants on them.
    pub devices_own_nothing: bool,
    /// The ledger remembers the last owner of a retired device, and refuses transfers to it.
    pub retired_devices: bool,
    /// A guardian that has become a Device can still withdraw its approval.
    pub device_guardians_withdraw: bool,
    /// An account can act in its agreements after its membership has ended.
    pub roles_need_no_membership: bool,
    /// The outcome `not_member` uses the sequence, so the body never takes effect later.
    pub final_refusals: bool,
    /// The validators of any committee send transactions to each other directly.
    pub full_mesh: bool,

    // Protocol 8
    /// One body can hold many readings, and each of them can be evidence.
    pub bundles: bool,
    /// The ledger can commit to all readings of a stream.
    pub counted_streams: bool,
    /// A long gap between two commits extends the periods that run.
    pub halts: bool,
    /// An offer can have a description, and can be renewed or corrected.
    pub offer_updates: bool,
    /// A signer can confirm a Grant that names it, and a name counts from its publication.
    pub confirmed_names: bool,
    /// The source of an agreement can be a published selector.
    pub selectors: bool,
    /// The code of a module may be longer.
    pub long_modules: bool,
    /// An invited party can decline a proposal.
    pub declines: bool,
    /// An active agreement with one party has no settlement.
    pub sole_party_cannot_settle: bool,
    /// A proposal that ends without a start leaves the ledger with the next record.
    pub unstarted_proposals_leave: bool,
    /// A reading for an agreement fails if its fuel runs out.
    pub readings_need_fuel: bool,
    /// A change of the key restarts sequences that the old key has used up.
    pub sequence_restarts: bool,
    /// A refused body of an outsider opens no account, and is remembered only for a time.
    pub outsiders_leave_nothing: bool,
    /// A token bucket limits the rate of rounds.
    pub round_budget: bool,
}

impl ProtocolRules {
    /// The rules of `protocol`.
    #[inline]
    pub const fn of(protocol: u16) -> Self {
        Self {
            epochs: protocol >= PROTOCOL_EPOCHS,

            round_time: protocol >= PROTOCOL_ROUND_TIME,
            abridged_consensus_state: protocol >= PROTOCOL_ROUND_TIME,
            small_mesh: protocol >= PROTOCOL_ROUND_TIME,

            devices: protocol >= PROTOCOL_DEVICES,
            members: protocol >= PROTOCOL_DEVICES,
            timed_state_roots: protocol >= PROTOCOL_DEVICES,

            key_recovery: protocol >= PROTOCOL_RECOVERY,
            firmware_releases: protocol >= PROTOCOL_RECOVERY,
            privacy_sets: protocol >= PROTOCOL_RECOVERY,

            agreements: protocol >= PROTOCOL_AGREEMENTS,

            top_ups: protocol >= PROTOCOL_CORRECTIONS,
            expiring_votes: protocol >= PROTOCOL_CORRECTIONS,
            buyers_get_no_role: protocol >= PROTOCOL_CORRECTIONS,
            agreements_outlast_grants: protocol >= PROTOCOL_CORRECTIONS,
            devices_own_nothing: protocol >= PROTOCOL_CORRECTIONS,
            retired_devices: protocol >= PROTOCOL_CORRECTIONS,
            device_guardians_withdraw: protocol >= PROTOCOL_CORRECTIONS,
            roles_need_no_membership: protocol >= PROTOCOL_CORRECTIONS,
            final_refusals: protocol >= PROTOCOL_CORRECTIONS,
            full_mesh: protocol >= PROTOCOL_CORRECTIONS,

            bundles: protocol >= PROTOCOL_BUNDLES,
            counted_streams: protocol >= PROTOCOL_BUNDLES,
            halts: protocol >= PROTOCOL_BUNDLES,
            offer_updates: protocol >= PROTOCOL_BUNDLES,
            confirmed_names: protocol >= PROTOCOL_BUNDLES,
            selectors: protocol >= PROTOCOL_BUNDLES,
            long_modules: protocol >= PROTOCOL_BUNDLES,
            declines: protocol >= PROTOCOL_BUNDLES,
            sole_party_cannot_settle: protocol >= PROTOCOL_BUNDLES,
            unstarted_proposals_leave: protocol >= PROTOCOL_BUNDLES,
            readings_need_fuel: protocol >= PROTOCOL_BUNDLES,
            sequence_restarts: protocol >= PROTOCOL_BUNDLES,
            outsiders_leave_nothing: protocol >= PROTOCOL_BUNDLES,
            round_budget: protocol >= PROTOCOL_BUNDLES,
        }
    }
}
