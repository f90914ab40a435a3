//! Jobs: the interface between the programs `weft` and `weft-data`.
//!
//! `weft` parses and checks all arguments, and writes a [`Job`] as one line of JSON to the standard
//! input of `weft-data`. So there is one command line, and secrets are in no argument. Both
//! programs also take their exit codes and their cursor file from here.
//!
//! Left out on purpose: compatibility. Both programs must have the same version. `Debug` is not
//! implemented, because jobs contain secrets.

mod credentials;
mod cursor;
mod exit;
mod mark;

use std::{net::SocketAddr, path::PathBuf};

use serde::{Deserialize, Serialize};
use weft_formats::{Decoded, series::Selector};

pub use self::{
    credentials::{CREDENTIALS_FILE, parse_credentials},
    cursor::CursorFile,
    exit::Exit,
    mark::{CommitMark, NodeHistory},
};

/// Version of both programs.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// First line of the standard input of `weft-data`.
#[derive(Serialize, Deserialize)]
pub struct Job<T = Task> {
    /// Version of `weft`.
    pub version: String,
    /// Whether results, notes and errors are JSON.
    pub json: bool,
    /// The work.
    pub task: T,
}

/// Work of `weft-data`.
#[derive(Serialize, Deserialize)]
pub enum Task {
    /// `weft export --to`.
    Export(Export),
    /// `weft forward`.
    Forward(Forward),
    /// `weft sql`.
    Sql(Sql),
    /// `weft proof --history`.
    Proof(ProofQuery),
    /// `weft export --history`: prints one [`ExportedReading`] per line, sorted by time.
    Readings(ReadingQuery),
    /// `weft export --out FILE.parquet`: reads one [`ExportedReading`] per line, and prints a file.
    Parquet,
}

/// Address and credentials of a node.
#[derive(Serialize, Deserialize)]
pub struct Node {
    /// One or several URLs.
    pub url: String,
    /// File with further certificate authorities, also for stores and targets.
    pub ca: Option<PathBuf>,
    /// Reader token.
    pub token: Option<String>,
}

/// Location of tables, or a target.
#[derive(Serialize, Deserialize)]
pub struct Remote {
    /// URL, or the path of a folder.
    pub url: String,
    /// Whether another machine may be reached without TLS.
    pub allow_http: bool,
    /// File with further certificate authorities.
    pub ca: Option<PathBuf>,
    /// Variables with credentials, which override those of the environment.
    pub credentials: Vec<(String, String)>,
}

/// Origin of the data.
#[derive(Serialize, Deserialize)]
pub struct Source {
    /// The node.
    pub node: Node,
    /// A sealed stream, in place of the ledger.
    pub sealed: Option<SealedStream>,
    /// Whether to continue after data that the node or the gateway has deleted.
    pub accept_gap: bool,
    /// Whether to end after the data that is final at the start.
    pub once: bool,
    /// Whether to also take the private streams of the node's site.
    pub with_private: bool,
    /// File with the trusted committee, which verifies the batches of sealed and private chunks.
    pub committee: Option<PathBuf>,
}

/// Sealed stream at a gateway, and the account that reads it.
#[derive(Serialize, Deserialize)]
pub struct SealedStream {
    /// Node id of the gateway's endpoint.
    pub endpoint: [u8; 32],
    /// Address of that endpoint.
    pub address: SocketAddr,
    /// Name of the stream.
    pub stream: String,
    /// Address of the device; zero for the fleet.
    pub device: [u8; 32],
    /// Id of the Grant.
    pub grant: Option<[u8; 32]>,
    /// Address of the reader.
    pub account: [u8; 32],
    /// Path or URI of the reader's key.
    pub key: PathBuf,
}

/// Export into tables.
#[derive(Serialize, Deserialize)]
pub struct Export {
    /// Origin.
    pub source: Source,
    /// Location of the tables.
    pub history: Remote,
    /// Time that one file covers, for new tables.
    pub span_ms: Option<u64>,
    /// Maximum number of rows in a file, for new tables.
    pub file_rows: Option<u32>,
    /// Whether to write the tables for proofs.
    pub proofs: bool,
    /// Whether a store without conditional writes is allowed.
    pub single_writer: bool,
    /// Whether to compare the tables with the source, in place of an export.
    pub check: bool,
    /// Whether the comparison adds the missing rows.
    pub repair: bool,
}

/// Delivery of rows to another system.
#[derive(Serialize, Deserialize)]
pub struct Forward {
    /// Origin.
    pub source: Source,
    /// The other system.
    pub target: Remote,
    /// Patterns of stream names; empty for all streams.
    pub streams: Vec<String>,
    /// The series of those streams.
    pub selector: Selector,
    /// File with the position.
    pub cursor: PathBuf,
    /// Whether to continue at the cursor of another target or selection.
    pub adopt_cursor: bool,
    /// Whether a new cursor begins at the newest data.
    pub from_now: bool,
    /// Addresses of the user and of the gateway, whose sensors come first for a name.
    pub callers: Vec<[u8; 32]>,
    /// Whether to send the readings of all accounts that post to a name.
    pub all_issuers: bool,
    /// Ids of messages that are not sent.
    pub skip: Vec<String>,
}

/// SQL query.
#[derive(Serialize, Deserialize)]
pub struct Sql {
    /// Location of the tables.
    pub history: Remote,
    /// Node for the rows that are not exported yet.
    pub node: Option<Node>,
    /// The statement.
    pub query: String,
    /// Whether the result is CSV.
    pub csv: bool,
}

/// Proof from tables.
#[derive(Serialize, Deserialize)]
pub struct ProofQuery {
    /// Location of the tables.
    pub history: Remote,
    /// Position of the transaction.
    pub position: u64,
    /// Epoch whose committee the verifier trusts.
    pub trust: u32,
    /// File for the proof; `-` for standard output.
    pub out: PathBuf,
    /// Index of a sealed reading, and the file for its path.
    pub item: Option<(u16, PathBuf)>,
    /// Stream of that reading, which selects its chunk among those of a bundle.
    pub stream: Option<String>,
    /// Index of a public reading, which selects the member of a bundle.
    pub member_item: Option<u16>,
}

/// Selection of readings from tables.
#[derive(Serialize, Deserialize)]
pub struct ReadingQuery {
    /// Location of the tables.
    pub history: Remote,
    /// Name of the stream.
    pub stream: String,
    /// Start of the range in ms since the Unix epoch, inclusive.
    pub since: Option<u64>,
    /// End of the range, exclusive.
    pub until: Option<u64>,
    /// Address of the only issuer.
    pub issuer: Option<String>,
}

/// Decoded reading with its origin.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct ExportedReading {
    /// Time and values. Tables do not contain the content as sent.
    pub decoded: Decoded,
    /// Name of the stream.
    pub stream: String,
    /// Address of the issuer.
    pub issuer: String,
    /// Index of the commit.
    pub commit: u64,
    /// Index of the transaction in the commit.
    pub leaf: u32,
    /// Ledger time of the commit, in ms since the Unix epoch.
    pub committed: u64,
}
