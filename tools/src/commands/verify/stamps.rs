//! Time stamps of a report: the authorities that an auditor trusts, and the delay that it accepts.

use std::path::PathBuf;

use weft_report::{Report, text::duration};
use weft_sdk::RangeCheck;

use crate::{args::rules::parse_span, print::report::line};

/// The default of `--stamped-within`. Without a limit, a record that was replaced and then stamped
/// would pass. A site stamps each hour, so this permits one hour of failures.
const WITHIN_MS: u64 = 2 * 3_600_000;

#[derive(Debug, clap::Args)]
pub(super) struct StampArgs {
    /// Require time stamps, each under a root certificate in this file; repeat for several files
    #[arg(long, value_name = "FILE")]
    stamp_authority: Vec<PathBuf>,
    /// Require that each reading and each moment of the period got a stamp within this span; with
    /// --cut-off, also each moment up to that time [default with --stamp-authority: 2h]
    #[arg(long, value_name = "SPAN", value_parser = parse_span, requires = "stamp_authority")]
    stamped_within: Option<u64>,
}

impl StampArgs {
    pub(super) const fn is_used(&self) -> bool {
        !self.stamp_authority.is_empty()
    }

    fn within_ms(&self) -> Option<u64> {
        self.is_used().then(|| self.stamped_within.unwrap_or(WITHIN_MS))
    }

    pub(super) fn require(&self, check: &mut RangeCheck, cut_off: Option<u64>) {
        check.stamps.authorities.clone_from(&self.stamp_authority);
        check.stamps.within_ms = self.within_ms();
        check.stamps.until = cut_off;
    }

    /// The result for a verified report with stamps.
    pub(super) fn line(&self, report: &Report) -> Option<String> {
        let text = match self.within_ms() {
            None => {
                "not checked, so anybody can have made the stamps; add --stamp-authority".to_owned()
            }
            Some(ms) => {
                format!("trusted for each stamp; all was stamped within {}", duration(ms))
            }
        };
        (report.stamps.count > 0).then(|| line("authority", &text))
    }
}
