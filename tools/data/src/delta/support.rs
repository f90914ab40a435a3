//! Supported tables: the features, schemas and properties with which a table can be read, or also
//! written.
//!
//! Invariant: a feature that is only permitted, and not in use, refuses no table.

use serde::Deserialize;
use serde_json::{Map, Value};
use weft_formats::Rules;

use super::{DeltaLog, RULES_PROPERTY};
use crate::{failure::Failure, rows::PARTITION};

/// The versions from which on a protocol lists its features.
const READER_VERSION_MAX: i32 = 3;
const WRITER_VERSION_MAX: i32 = 7;

/// Features that change nothing for Weft, or whose use the checks below detect.
const READER_FEATURES: [&str; 7] = [
    "columnMapping",
    "deletionVectors",
    "timestampNtz",
    "typeWidening",
    "vacuumProtocolCheck",
    "variantShredding",
    "variantType",
];

/// The same for a writer. An entry that only adds files needs no files for the change feed.
const WRITER_FEATURES: [&str; 9] = [
    "allowColumnDefaults",
    "appendOnly",
    "changeDataFeed",
    "checkConstraints",
    "domainMetadata",
    "generatedColumns",
    "identityColumns",
    "inCommitTimestamp",
    "invariants",
];

/// Prefixes of the keys in the metadata of a column that oblige a writer, with their meanings.
const COLUMN_RULES: [(&str, &str); 4] = [
    ("delta.invariants", "an invariant"),
    ("delta.generationExpression", "a generation expression"),
    ("delta.identity.", "an identity"),
    ("CURRENT_DEFAULT", "a default"),
];

/// Prefix of the table properties with CHECK constraints.
const CONSTRAINTS: &str = "delta.constraints.";

/// Table property that lets other engines delete cursors.
const CURSOR_RETENTION: &str = "delta.setTransactionRetentionDuration";

const COLUMN_MAPPING: &str = "delta.columnMapping.mode";
const COMMIT_TIMESTAMPS: &str = "delta.enableInCommitTimestamps";

const UNDO: &str = "undo the change with the engine that made it, such as by RESTORE";

#[derive(Deserialize)]
struct Schema {
    fields: Vec<Column>,
}

#[derive(Deserialize)]
struct Column {
    name: String,
    #[serde(rename = "type")]
    kind: Value,
    nullable: bool,
    #[serde(default)]
    metadata: Map<String, Value>,
}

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

    /// Fails unless the log itself can be read.
    pub(super) fn check_readable(&self) -> Result<(), Failure> {
        let protocol = &self.protocol;
        let is_known = protocol.min_reader_version <= READER_VERSION_MAX;
        self.check_features(is_known, protocol.reader_features.as_deref(), &[])?;
        self.rules().map(drop)
    }

    /// Fails unless the files give the rows of the table as they are.
    pub(crate) fn check_rows_readable(&self) -> Result<(), Failure> {
        self.check_own_columns(&self.columns()?)?;
        if self.files.values().any(|add| add.deletion_vector.is_some()) {
            let next = "rewrite those files with REORG TABLE .. APPLY (PURGE), or with OPTIMIZE";
            return Err(self.refusal("has files with deletion vectors").next(next));
        }
        Ok(())
    }

    pub(crate) fn check_writable(&self) -> Result<(), Failure> {
        self.check_readable()?;
        let is_known = self.protocol.min_writer_version <= WRITER_VERSION_MAX;
        self.check_features(is_known, self.protocol.writer_features.as_deref(), &WRITER_FEATURES)?;
        let columns = self.columns()?;
        self.check_own_columns(&columns)?;
        columns.iter().try_for_each(|column| self.check_column_rules(column))?;
        if self.partitions() != [PARTITION] {
            return Err(self
                .refusal(&format!("is not partitioned by {PARTITION} alone"))
                .next(UNDO));
        }
        self.check_properties()?;
        if !self.files.is_empty() && !self.cursors.keys().any(|id| id.starts_with("weft.")) {
            let refusal = self.refusal("has lost its cursors, so an export would repeat rows");
            return Err(refusal.next("restore its log from a backup, or select another location"));
        }
        Ok(())
    }

    fn check_features(
        &self,
        is_version_known: bool,
        features: Option<&[String]>,
        further: &[&str],
    ) -> Result<(), Failure> {
        if !is_version_known {
            let refusal = self.refusal("needs a later version of the Delta protocol");
            return Err(refusal.next("upgrade weft and weft-data"));
        }
        let is_known = |name: &str| READER_FEATURES.iter().chain(further).any(|it| *it == name);
        let mut names = features.unwrap_or_default().iter();
        match names.find(|name| !is_known(name.trim_end_matches("-preview"))) {
            Some(name) => Err(self
                .refusal(&format!("has the Delta feature {name}, which Weft does not support"))
                .next(format!("remove it with ALTER TABLE .. DROP FEATURE {name}"))),
            None => Ok(()),
        }
    }

    /// Each column of Weft must be in the files, with its name and its type.
    fn check_own_columns(&self, columns: &[Column]) -> Result<(), Failure> {
        for (name, kind) in self.table.delta_columns() {
            let found = columns.iter().find(|column| column.name == name);
            let stored_as =
                found.and_then(|it| it.metadata.get("delta.columnMapping.physicalName"));
            let cause = match found {
                None => format!("lacks the column {name}"),
                Some(column) if column.kind != kind => {
                    format!("has the type {} in the column {name}, not {kind}", column.kind)
                }
                _ if stored_as.is_some_and(|stored| stored != name) => {
                    format!("stores the column {name} under another name")
                }
                _ if name != PARTITION && self.partitions().iter().any(|it| it == name) => {
                    format!("is partitioned by {name}")
                }
                _ => continue,
            };
            return Err(self.refusal(&cause).next(UNDO));
        }
        Ok(())
    }

    fn check_column_rules(&self, column: &Column) -> Result<(), Failure> {
        let has = |prefix: &str| column.metadata.keys().any(|key| key.starts_with(prefix));
        let rule = COLUMN_RULES.iter().find(|(prefix, _)| has(prefix)).map(|(_, rule)| *rule);
        let is_met = column.nullable || self.table.always_fills(&column.name);
        let Some(rule) = rule.or((!is_met).then_some("NOT NULL")) else { return Ok(()) };
        let cause =
            format!("has {rule} on the column {}, which the exporter cannot meet", column.name);
        Err(self.refusal(&cause).next("remove that rule from the column"))
    }

    fn check_properties(&self) -> Result<(), Failure> {
        let mut keys = self.metadata.iter().flat_map(|metadata| metadata.configuration.keys());
        if let Some(name) = keys.find_map(|key| key.strip_prefix(CONSTRAINTS)) {
            let cause = format!("has the constraint {name}, which the exporter cannot check");
            return Err(self.refusal(&cause).next("drop the constraint"));
        }
        let differs = |key, off| self.property(key).is_some_and(|it| !it.eq_ignore_ascii_case(off));
        let (key, effect) = if self.property(CURSOR_RETENTION).is_some() {
            (CURSOR_RETENTION, "its cursors can expire")
        } else if differs(COLUMN_MAPPING, "none") {
            (COLUMN_MAPPING, "its files need the ids of their columns")
        } else if differs(COMMIT_TIMESTAMPS, "false") {
            (COMMIT_TIMESTAMPS, "its entries need ascending times")
        } else {
            return Ok(());
        };
        Err(self
            .refusal(&format!("has the property {key}, so {effect}"))
            .next("unset the property"))
    }

    fn columns(&self) -> Result<Vec<Column>, Failure> {
        let text = self.metadata.as_ref().map_or("", |metadata| &metadata.schema_string);
        let invalid =
            |error| self.store.damaged(&self.name(""), format!("invalid schema: {error}"));
        Ok(serde_json::from_str::<Schema>(text).map_err(invalid)?.fields)
    }

    fn partitions(&self) -> &[String] {
        self.metadata.as_ref().map_or(&[], |metadata| &metadata.partition_columns)
    }

    fn refusal(&self, cause: &str) -> Failure {
        Failure::usage(format!("the table {} in {} {cause}", self.table.name(), self.store.url))
    }
}
