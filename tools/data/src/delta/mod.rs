//! Delta log of one table: its files, its properties, and the cursor of each feed.
//!
//! Invariant: an entry is created only if its number is free, and only after all earlier entries
//! were read. So of two writers that append for the same cursor, one succeeds.
//!
//! Left out on purpose: the optional features of Delta that change how rows are written or read.
//! A table that uses one is refused.

pub(crate) mod action;
mod checkpoint;
mod compaction;
mod entries;
mod replay;
mod support;

use std::collections::BTreeMap;

use bytes::Bytes;
use serde_json::json;
use weft_api::machine_time;

use self::action::{
    Action, Add, DeletionVector, Domain, Format, Metadata, Properties, Protocol, Remove, Txn,
    decode_path,
};
pub(crate) use self::entries::Deletions;
use crate::{
    failure::{Exit, Failure},
    rows::{PARTITION, Table},
    store::{HistoryStore, random_name},
};

const PROTOCOL: Protocol = Protocol {
    min_reader_version: 1,
    min_writer_version: 2,
    reader_features: None,
    writer_features: None,
};

/// Table property with the version of the rules.
pub(crate) const RULES_PROPERTY: &str = "weft.rules";

/// Table property with the id of the genesis.
pub(crate) const GENESIS_PROPERTY: &str = "weft.genesis";

/// State of a log after the entries that were read.
pub(crate) struct DeltaLog {
    pub(crate) store: HistoryStore,
    pub(crate) table: Table,
    /// Number of the next entry.
    next: u64,
    /// Content of the entry before `next`.
    last_entry: Option<Bytes>,
    protocol: Protocol,
    metadata: Option<Metadata>,
    cursors: BTreeMap<String, Txn>,
    files: BTreeMap<String, Add>,
    tombstones: BTreeMap<(String, Option<Box<DeletionVector>>), Remove>,
    domains: BTreeMap<String, Domain>,
}

impl DeltaLog {
    /// Reads the log of a table whose rows are needed.
    pub(crate) async fn open(store: &HistoryStore, table: Table) -> Result<Self, Failure> {
        let log = Self::require(store, table).await?;
        log.check_rows_readable().map(|()| log)
    }

    async fn require(store: &HistoryStore, table: Table) -> Result<Self, Failure> {
        Self::load(store, table).await?.ok_or_else(|| {
            Failure::new(Exit::NotFound, format!("{} has no table {}", store.url, table.name()))
                .next("check the location; `weft export --to` creates the tables")
        })
    }

    /// Reads the log of a table; `None` if there is none.
    pub(crate) async fn load(store: &HistoryStore, table: Table) -> Result<Option<Self>, Failure> {
        let log = Self::replay(store, table).await?;
        log.metadata.is_some().then(|| log.check_readable().map(|()| log)).transpose()
    }

    /// Creates a table with these properties. Another writer may be first, with other properties.
    pub(crate) async fn create(
        store: &HistoryStore,
        table: Table,
        configuration: Properties,
    ) -> Result<Self, Failure> {
        let digits = random_name();
        let groups = [0..8, 8..12, 12..16, 16..20, 20..32].map(|it| digits.get(it).unwrap_or("0"));
        let metadata = Metadata {
            id: groups.join("-"),
            name: Some(table.name().to_owned()),
            description: None,
            format: Format { provider: "parquet".to_owned(), options: Properties::new() },
            schema_string: table.delta_schema(),
            partition_columns: vec![PARTITION.to_owned()],
            configuration,
            created_time: Some(machine_time().as_millis()),
        };
        let mut log = Self::empty(store, table);
        // A log whose first entries were removed must not get a new first entry.
        if store.list(&log.name("")).await?.is_empty() {
            let protocol = Action { protocol: Some(PROTOCOL), ..Action::default() };
            let metadata = Action { meta_data: Some(metadata), ..Action::default() };
            log.try_append("CREATE TABLE", vec![protocol, metadata]).await?;
        }
        let incomplete = || store.damaged(&log.name(""), "no first entry and no checkpoint");
        Self::load(store, table).await?.ok_or_else(incomplete)
    }

    pub(crate) fn property(&self, key: &str) -> Option<&str> {
        self.metadata.as_ref()?.configuration.get(key)?.as_deref()
    }

    /// Fails unless the table belongs to the network with this genesis.
    pub(crate) fn check_network(&self, genesis: &str) -> Result<(), Failure> {
        let actual = self.property(GENESIS_PROPERTY).unwrap_or("none");
        if actual == genesis {
            return Ok(());
        }
        let url = &self.store.url;
        let cause = format!("{url} has tables of another network: genesis {actual}, not {genesis}");
        Err(Failure::usage(cause).next("select another location, or a node of that network"))
    }

    pub(crate) fn cursor(&self, app_id: &str) -> Option<u64> {
        self.cursors.get(app_id).map(|txn| txn.version)
    }

    /// The newest `txn` of each application.
    pub(crate) const fn txns(&self) -> &BTreeMap<String, Txn> {
        &self.cursors
    }

    /// The files of the table, with their names in the store.
    pub(crate) fn files(&self) -> impl Iterator<Item = (String, &Add)> {
        self.files.iter().map(|(path, add)| (format!("{}/{path}", self.table.name()), add))
    }

    /// Reads the new entries before a write. A cursor moves back if its entry was replaced.
    pub(crate) async fn refresh(&mut self) -> Result<(), Failure> {
        let name = self.entry_name(self.next.saturating_sub(1));
        let known = self.last_entry.clone();
        self.read_entries().await?;
        // Another engine can have deleted the entry with its successors, or have replaced it.
        if known.is_none() || self.store.read(&name).await? != known {
            *self = Self::require(&self.store, self.table).await?;
        }
        self.check_writable()
    }

    /// Appends an entry. If another writer was first, reads its entries and returns false.
    pub(crate) async fn try_append(
        &mut self,
        operation: &str,
        actions: Vec<Action>,
    ) -> Result<bool, Failure> {
        let info = json!({
            "timestamp": machine_time().as_millis(), "operation": operation, "isBlindAppend": true,
            "operationParameters": {}, "engineInfo": format!("weft-data {}", weft_job::VERSION),
        });
        let info = Action { commit_info: Some(info), ..Action::default() };
        let line = |action| serde_json::to_string(action).expect("an action is JSON") + "\n";
        let lines: String = [&info].into_iter().chain(&actions).map(line).collect();
        let entry = Bytes::from(lines);
        if !self.store.create(&self.entry_name(self.next), entry.clone()).await? {
            return self.refresh().await.map(|()| false);
        }
        actions.into_iter().for_each(|action| self.apply(action));
        self.compact(self.next).await?;
        self.next += 1;
        self.last_entry = Some(entry);
        Ok(true)
    }

    fn empty(store: &HistoryStore, table: Table) -> Self {
        let store = store.clone();
        let (metadata, cursors, files, tombstones) = Default::default();
        Self {
            store,
            table,
            next: 0,
            last_entry: None,
            protocol: PROTOCOL,
            metadata,
            cursors,
            files,
            tombstones,
            domains: BTreeMap::new(),
        }
    }

    fn apply(&mut self, action: Action) {
        if let Some(protocol) = action.protocol {
            self.protocol = protocol;
        }
        self.domains.extend(action.domain_metadata.map(|it| (it.domain.clone(), it)));
        self.metadata = action.meta_data.or(self.metadata.take());
        self.cursors.extend(action.txn.map(|txn| (txn.app_id.clone(), txn)));
        if let Some(add) = action.add {
            self.tombstones.remove(&(decode_path(&add.path), add.deletion_vector.clone()));
            self.files.insert(decode_path(&add.path), add);
        }
        if let Some(remove) = action.remove {
            // The same entry can have added the path again, with another deletion vector.
            let path = decode_path(&remove.path);
            let vector = remove.deletion_vector.clone();
            if self.files.get(&path).is_some_and(|add| add.deletion_vector == vector) {
                self.files.remove(&path);
            }
            self.tombstones.insert((path, vector), remove);
        }
    }

    fn entry_name(&self, version: u64) -> String {
        self.name(&format!("{version:020}.json"))
    }

    fn name(&self, file: &str) -> String {
        format!("{}/_delta_log/{file}", self.table.name())
    }
}
