//! Time stamps of a report: the authorities that an auditor trusts, and the delay that it accepts.

use std::path::PathBuf;

use weft_report::{Report, text::duration};
use weft_sdk::RangeCheck;

use crate::{args::rules::parse_span, print::report::line};

#[derive(Debug, clap::Args)]
pub(super) struct StampArgs {
    /// Require time stamps, each under a root certificate in this file; repeat for several files
    #[arg(long, value_name = "FILE")]
    stamp_authority: Vec<PathBuf>,
    /// Require that each reading and each moment of the period got a stamp within this span, such
    /// as 2h; with --cut-off, also each moment up to that time
    #[arg(long, value_name = "SPAN", value_parser = parse_span, requires = "stamp_authority")]
    stamped_within: Option<u64>,
}

impl StampArgs {
    pub(super) const fn is_used(&self) -> bool {
        !self.stamp_authority.is_empty()
    }

    pub(super) fn require(&self, check: &mut RangeCheck, cut_off: Option<u64>) {
        check.stamps.authorities.clone_from(&self.stamp_authority);
        check.stamps.within_ms = self.stamped_within;
        check.stamps.until = cut_off;
    }

    /// The result for a verified report with stamps.
    pub(super) fn line(&self, report: &Report) -> Option<String> {
        let text = match (self.is_used(), self.stamped_within) {
            (false, _) => {
                "not checked, so anybody can have made the stamps; add --stamp-authority".to_owned()
            }
            (true, None) => "trusted for each stamp".to_owned(),
            (true, Some(ms)) => {
                format!("trusted for each stamp; all was stamped within {}", duration(ms))
            }
        };
        (report.stamps.count > 0).then(|| line("authority", &text))
    }
}
