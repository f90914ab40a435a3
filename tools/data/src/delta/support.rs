//! Supported tables: the versions and properties with which a table can be read, or also written.

use weft_formats::Rules;

use super::{DeltaLog, PROTOCOL, RULES_PROPERTY};
use crate::failure::Failure;

/// Version 3 adds only CHECK constraints, and stays after their removal.
const WRITER_VERSION_MAX: i32 = 3;

/// Prefix of the table properties with CHECK constraints.
const CONSTRAINTS: &str = "delta.constraints.";

/// Table property that lets other engines delete cursors.
const CURSOR_RETENTION: &str = "delta.setTransactionRetentionDuration";

impl DeltaLog {
    /// The version of the decoding rules. A table keeps the version of its creation.
    pub(crate) fn rules(&self) -> Result<Rules, Failure> {
        let foreign = || self.refusal("was not created by Weft").next("select another location");
        let text = self.property(RULES_PROPERTY).ok_or_else(foreign)?;
        text.parse().ok().and_then(Rules::from_number).ok_or_else(|| {
            self.refusal(&format!("has the unknown rules {text}"))
                .next("upgrade weft and weft-data")
        })
    }

    pub(crate) fn check_writable(&self) -> Result<(), Failure> {
        self.check_readable()?;
        if self.protocol.min_writer_version > WRITER_VERSION_MAX {
            return Err(self.unsupported_features());
        }
        let mut keys = self.metadata.iter().flat_map(|metadata| metadata.configuration.keys());
        if let Some(name) = keys.find_map(|key| key.strip_prefix(CONSTRAINTS)) {
            let cause = format!("has the constraint {name}, which the exporter cannot check");
            return Err(self.refusal(&cause).next("drop the constraint"));
        }
        if self.property(CURSOR_RETENTION).is_some() {
            let cause = format!("has the property {CURSOR_RETENTION}, so its cursors can expire");
            return Err(self.refusal(&cause).next("unset the property"));
        }
        if !self.files.is_empty() && !self.cursors.keys().any(|id| id.starts_with("weft.")) {
            let refusal = self.refusal("has lost its cursors, so an export would repeat rows");
            return Err(refusal.next("restore its log from a backup, or select another location"));
        }
        Ok(())
    }

    pub(super) fn check_readable(&self) -> Result<(), Failure> {
        if self.protocol.min_reader_version > PROTOCOL.min_reader_version {
            return Err(self.unsupported_features());
        }
        self.rules().map(drop)
    }

    fn unsupported_features(&self) -> Failure {
        self.refusal("uses optional features of Delta")
            .next("drop the features with the engine that added them")
    }

    fn refusal(&self, cause: &str) -> Failure {
        Failure::usage(format!("the table {} in {} {cause}", self.table.name(), self.store.url))
    }
}
