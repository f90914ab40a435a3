//! Delta log of one table: its files, its properties, and the cursor of each feed.
//!
//! Invariant: an entry is created only if its number is free, and only after all earlier entries
//! were read. So of two writers that append for the same cursor, one succeeds.
//!
//! Left out on purpose: all optional features of Delta. A table that needs one is refused.

pub(crate) mod action;
mod checkpoint;

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::json;
use weft_client::host::machine_time;

use self::action::{Action, Add, Format, Metadata, Properties, Protocol, Remove, decode_path};
use crate::{
    failure::{Exit, Failure},
    rows::{PARTITION, RULES, Table},
    store::{HistoryStore, random_name},
};

const PROTOCOL: Protocol = Protocol { min_reader_version: 1, min_writer_version: 2 };

/// Number of entries between two checkpoints.
const CHECKPOINT_INTERVAL: u64 = 100;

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
    protocol: Protocol,
    metadata: Option<Metadata>,
    cursors: BTreeMap<String, u64>,
    files: BTreeMap<String, Add>,
    tombstones: BTreeMap<String, Remove>,
}

/// Content of `_last_checkpoint`.
#[derive(Deserialize)]
struct LastCheckpoint {
    version: u64,
    parts: Option<u32>,
}

impl DeltaLog {
    /// Reads the log of a table that must exist.
    pub(crate) async fn open(store: &HistoryStore, table: Table) -> Result<Self, Failure> {
        Self::load(store, table).await?.ok_or_else(|| {
            Failure::new(Exit::NotFound, format!("{} has no table {}", store.url, table.name()))
                .next("check the location; `weft export --to` creates the tables")
        })
    }

    /// Reads the log of a table; `None` if there is none.
    pub(crate) async fn load(store: &HistoryStore, table: Table) -> Result<Option<Self>, Failure> {
        let mut log = Self::empty(store, table);
        log.read_checkpoint().await?;
        log.refresh().await?;
        Ok(log.metadata.is_some().then_some(log))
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
        self.cursors.get(app_id).copied()
    }

    /// The files of the table, with their names in the store.
    pub(crate) fn files(&self) -> impl Iterator<Item = (String, &Add)> {
        self.files.iter().map(|(path, add)| (format!("{}/{path}", self.table.name()), add))
    }

    /// Reads the new entries.
    pub(crate) async fn refresh(&mut self) -> Result<(), Failure> {
        while let Some(bytes) = self.store.read(&self.entry_name()).await? {
            for action in serde_json::Deserializer::from_slice(&bytes).into_iter() {
                self.apply(action.map_err(|error| self.store.damaged(&self.entry_name(), error))?);
            }
            self.next += 1;
        }
        self.check_versions()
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
        if !self.store.create(&self.entry_name(), lines.into()).await? {
            return self.refresh().await.map(|()| false);
        }
        actions.into_iter().for_each(|action| self.apply(action));
        if self.next > 0 && self.next.is_multiple_of(CHECKPOINT_INTERVAL) {
            self.write_checkpoint().await?;
        }
        self.next += 1;
        Ok(true)
    }

    fn empty(store: &HistoryStore, table: Table) -> Self {
        let (store, (metadata, cursors, files, tombstones)) = (store.clone(), Default::default());
        Self { store, table, next: 0, protocol: PROTOCOL, metadata, cursors, files, tombstones }
    }

    fn apply(&mut self, action: Action) {
        self.protocol = action.protocol.unwrap_or(self.protocol);
        self.metadata = action.meta_data.or(self.metadata.take());
        self.cursors.extend(action.txn.map(|txn| (txn.app_id, txn.version)));
        if let Some(add) = action.add {
            self.tombstones.remove(&decode_path(&add.path));
            self.files.insert(decode_path(&add.path), add);
        }
        if let Some(remove) = action.remove {
            self.files.remove(&decode_path(&remove.path));
            self.tombstones.insert(decode_path(&remove.path), remove);
        }
    }

    fn check_versions(&self) -> Result<(), Failure> {
        let (Protocol { min_reader_version, min_writer_version }, url) =
            (self.protocol, &self.store.url);
        let table = format!("the table {} in {url}", self.table.name());
        if min_reader_version > PROTOCOL.min_reader_version
            || min_writer_version > PROTOCOL.min_writer_version
        {
            return Err(Failure::usage(format!("{table} uses optional features of Delta"))
                .next("drop the features with the engine that added them"));
        }
        match self.property(RULES_PROPERTY) {
            Some(RULES) => Ok(()),
            Some(rules) => Err(Failure::usage(format!("{table} has the unknown rules {rules}"))
                .next("upgrade weft and weft-data")),
            None if self.metadata.is_none() => Ok(()),
            None => Err(Failure::usage(format!("{table} was not created by Weft"))
                .next("select another location")),
        }
    }

    async fn read_checkpoint(&mut self) -> Result<(), Failure> {
        let (store, pointer) = (self.store.clone(), self.name("_last_checkpoint"));
        let Some(bytes) = store.read(&pointer).await? else { return Ok(()) };
        let LastCheckpoint { version, parts } =
            serde_json::from_slice(&bytes).map_err(|error| store.damaged(&pointer, error))?;
        let count = parts.unwrap_or(1);
        for part in 1..=count {
            let part = if count > 1 { format!(".{part:010}.{count:010}") } else { String::new() };
            let name = self.name(&format!("{version:020}.checkpoint{part}.parquet"));
            let bytes =
                store.read(&name).await?.ok_or_else(|| store.damaged(&name, "not found"))?;
            let decoded = checkpoint::decode(bytes, |action| self.apply(action));
            decoded.map_err(|error| store.damaged(&name, error))?;
        }
        self.next = version + 1;
        Ok(())
    }

    /// Writes the state after the entry `next`.
    async fn write_checkpoint(&self) -> Result<(), Failure> {
        let none = Action::default;
        let head = [
            Action { protocol: Some(self.protocol), ..none() },
            Action { meta_data: self.metadata.clone(), ..none() },
        ];
        let cursors = self.cursors.iter().map(|(id, version)| Action::txn(id.clone(), *version));
        let files = self.files.values().map(|it| Action { add: Some(it.clone()), ..none() });
        let removed =
            self.tombstones.values().map(|it| Action { remove: Some(it.clone()), ..none() });
        let size = head.len() + cursors.len() + files.len() + removed.len();
        let bytes = checkpoint::encode(head.into_iter().chain(cursors).chain(files).chain(removed));
        let name = self.name(&format!("{:020}.checkpoint.parquet", self.next));
        self.store.create(&name, bytes.map_err(Failure::failed)?).await?;
        let pointer = json!({ "version": self.next, "size": size }).to_string();
        self.store.replace(&self.name("_last_checkpoint"), pointer.into()).await
    }

    fn entry_name(&self) -> String {
        self.name(&format!("{:020}.json", self.next))
    }

    fn name(&self, file: &str) -> String {
        format!("{}/_delta_log/{file}", self.table.name())
    }
}
