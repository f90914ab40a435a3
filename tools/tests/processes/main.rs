//! Process tests: run the program `weft` with real QUIC connections and real disks.
//!
//! ```text
//! agree      agreements from their proposal to their verification
//! cli        each command with valid and invalid input: exit codes and output
//! clock      machines with wrong clocks
//! commands   1,000 commands through a gateway that is killed, and their log
//! conflicts  double spends, sent to two nodes at once
//! delivery   an MQTT client whose gateway is killed
//! dev        `weft dev` from its banner to its summary
//! devices    owners, grants and members on a network of protocol 4
//! digests    large files from their digests to the check of a folder
//! epochs     changes of committee, parameters and protocol; recovery
//! examples   the examples of `weft-sdk`
//! expiry     warnings of certificates and tokens that expire
//! firmware   a firmware release from its publication to its withdrawal
//! first_run  the way of a new user through `weft dev`
//! folders    the folder of `weft init`: validated and moved
//! join       a further node of a running network
//! keys       credentials, and agents that refuse or are killed
//! market     paid streams between two processes that are killed
//! open_files more connections than the limit of open files allows
//! peers      devices and people that authenticate while the node is stopped
//! power      a gateway on a disk that loses everything without a sync
//! network    several nodes: same transactions, after crashes and for new nodes
//! recovery   guardians of an account, and privacy sets
//! reports    readings from a gateway to an agreement, and steps and alarms to a webhook
//! site       `weft up`: private readings, logins, partners, kills and backups
//! tokens     reader tokens from their creation to their removal
//! units      the commands of the systemd units with their environment
//! wallet     one account on all nodes: faucet, transfers, history, key rotation
//! ```
//! Tests wait for events, not for fixed times, and fail at a deadline. A test that is long or needs
//! another program is ignored; `cargo xtask test weft` runs those tests too.

#![cfg(unix)]
#![expect(
    clippy::indexing_slicing,
    clippy::unwrap_used,
    reason = "a test that cannot go on fails; the lints know test functions only, not helpers"
)]

mod agree;
mod cli;
mod clock;
mod commands;
mod conflicts;
mod delivery;
mod dev;
mod devices;
mod digests;
mod epochs;
mod examples;
mod expiry;
mod firmware;
mod first_run;
mod folders;
mod founders;
mod gateway;
mod join;
mod keys;
mod market;
mod market_period;
mod market_restore;
mod money;
mod network;
mod open_files;
mod pairing;
mod peers;
mod power;
mod recovery;
mod reports;
mod site;
mod support;
mod tokens;
mod units;
mod wallet;
