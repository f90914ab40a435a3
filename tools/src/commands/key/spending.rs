//! Daily amount of the signing agent: a sliding window over the signed amounts, per hour.
//!
//! Invariant: an amount is on disk before its signature leaves the agent, and counts for at least
//! 24 hours. Amounts of later hours count too, so a clock that steps back frees nothing.

use std::{collections::BTreeMap, fs::File, io::ErrorKind, path::PathBuf};

use weft_keys::agent::Reason;
use weft_text::files::{beside, replace_private_file};

use crate::failure::Failure;

const HOUR_MS: u64 = 3_600_000;

/// Complete hours that count besides the current one.
const WINDOW_HOURS: u64 = 24;

/// The amounts that one key signed for.
pub(super) struct Spending {
    limit: u64,
    file: PathBuf,
    /// Base units by hour since 1970. Each record removes the hours before the window.
    hours: BTreeMap<u64, u64>,
    /// Excludes a second agent, which would count separately.
    _lock: File,
}

impl Spending {
    /// Locks and reads `file`. A missing file is empty, and a damaged one is an error.
    pub(super) fn open(file: PathBuf, limit: u64) -> Result<Self, Failure> {
        let name = file.display();
        let lock = File::create(beside(&file, ".lock")).map_err(|error| {
            Failure::usage(format!("cannot store the signed amounts in {name}: {error}"))
                .next("let the agent write to that folder")
        })?;
        lock.try_lock().map_err(|error| {
            Failure::failed(format!("cannot lock {name}: {error}"))
                .next("stop the other agent that has a daily amount for this key")
        })?;
        let hours = match weft_durable::read_text(&file) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(BTreeMap::new()),
            Err(error) => Err(error.to_string()),
            Ok(text) => serde_json::from_str(&text).map_err(|error| error.to_string()),
        };
        let hours = hours.map_err(|error| {
            Failure::usage(format!("cannot read the signed amounts in {name}: {error}"))
                .next("restore the file, or delete it to count from zero")
        })?;
        Ok(Self { limit, file, hours, _lock: lock })
    }

    /// Fails if `amount` exceeds the rest of the daily amount.
    pub(super) fn check(&self, amount: u64, now_ms: u64) -> Result<(), Reason> {
        let counted = self.hours.range(first_hour(now_ms)..).map(|(_, amount)| *amount);
        let limit = self.limit;
        let signed = counted.fold(0, u64::saturating_add);
        let rest = limit.saturating_sub(signed);
        if amount <= rest {
            return Ok(());
        }
        Err(Reason {
            cause: format!("amount {amount} exceeds the rest {rest} of the daily amount {limit}"),
            next: "pay less, wait up to 25 hours, or ask the operator of the agent for a higher \
                   --daily-amount"
                .to_owned(),
        })
    }

    /// Adds `amount` durably. After an error the amount does not count.
    pub(super) fn record(&mut self, amount: u64, now_ms: u64) -> Result<(), Failure> {
        let mut hours = self.hours.clone().split_off(&first_hour(now_ms));
        let sum = hours.entry(now_ms / HOUR_MS).or_default();
        *sum = sum.saturating_add(amount);
        let text = serde_json::to_string_pretty(&hours).map_err(Failure::failed)?;
        replace_private_file(&self.file, &text)?;
        self.hours = hours;
        Ok(())
    }
}

const fn first_hour(now_ms: u64) -> u64 {
    (now_ms / HOUR_MS).saturating_sub(WINDOW_HOURS)
}
