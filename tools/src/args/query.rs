//! Arguments of `weft read` and `weft export` that select readings.

use std::path::PathBuf;

use weft_sdk::{ALL_ISSUERS, ReadOptions, Share};

use super::{series::SeriesArgs, summary::SummaryArgs};
use crate::{failure::Failure, target::Target};

/// Arguments that select readings.
#[derive(Debug, clap::Args)]
pub(crate) struct QueryArgs {
    /// Start of the range, inclusive: 2026-12-15, "2026-12-15 14:00", 2026-12-15T14:00+01:00, or a
    /// span before now such as 2h or 30d
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub(crate) since: Option<String>,
    /// End of the range, exclusive
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    pub(crate) until: Option<String>,
    /// Only the newest N readings of the range, for each stream
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    pub(crate) last: Option<u32>,
    /// Read and write times in the time zone of TZ or of this machine [default: UTC]
    #[arg(long)]
    pub(crate) local: bool,
    /// Only readings posted by this address, label or device [default: your device, the oldest
    /// published name, or the only issuer]
    #[arg(long, value_name = "ADDRESS")]
    pub(crate) issuer: Option<String>,
    /// Readings of all accounts that post to the stream
    #[arg(long, conflicts_with = "issuer")]
    pub(crate) all_issuers: bool,
    /// Read the name as a pattern, even if a stream of yours has exactly this name
    #[arg(long)]
    pub(crate) pattern: bool,
    /// Verify each reading with this genesis or committee file, and state what is proved; a counted
    /// stream is also proved complete
    #[arg(long, value_name = "FILE")]
    pub(crate) committee: Option<PathBuf>,
    #[command(flatten)]
    series: Box<SeriesArgs>,
    #[command(flatten)]
    pub(crate) summary: Box<SummaryArgs>,
    #[command(flatten)]
    private: Box<PrivateArgs>,
    #[command(flatten)]
    pub(crate) target: Target,
}

/// Arguments that open private streams.
#[derive(Clone, Debug, clap::Args)]
struct PrivateArgs {
    /// Grant and gateway of a private device, as `weft grant create` prints them; needed once. An
    /// owner omits the grant
    #[arg(long, value_name = "GRANT@ID@HOST:PORT", conflicts_with_all = ["sealed", "all_issuers"])]
    share: Option<Share>,
    /// For a private or paid stream: select the sealed batches on the ledger
    #[arg(long)]
    sealed: bool,
    /// Directory of `weft market buy`, whose bought readings open a paid stream [default:
    /// those of your accounts]
    #[arg(long, value_name = "DIR")]
    market_dir: Option<PathBuf>,
    /// Require that each private or bought reading is signed by its sensor: `any`, or its address
    #[arg(long, value_name = "ADDRESS", conflicts_with = "sealed")]
    sensor_signature: Option<String>,
}

impl QueryArgs {
    pub(crate) fn options(&self) -> Result<ReadOptions, Failure> {
        let mut options = ReadOptions::default();
        options.since.clone_from(&self.since);
        options.until.clone_from(&self.until);
        options.last = self.last;
        options.issuer =
            if self.all_issuers { Some(ALL_ISSUERS.to_owned()) } else { self.issuer.clone() };
        options.share.clone_from(&self.private.share);
        options.sealed = self.private.sealed;
        options.market_directory.clone_from(&self.private.market_dir);
        options.sensor_signature.clone_from(&self.private.sensor_signature);
        options.pattern = self.pattern;
        options.local = self.local;
        options.series = self.series.selector()?;
        Ok(options)
    }
}
