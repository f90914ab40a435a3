//! A local network of `weft node` processes.

use std::{collections::BTreeSet, path::Path, pin::pin, sync::Arc};

use futures_util::StreamExt as _;
use tempfile::TempDir;
use tokio::time::{Instant, timeout_at};
use weft_api::{Attach, Cursor, EventFilter, NodeClient, NodeEvent, Poster, Retry};
use weft_core::{
    digest::{BodyId, TxId},
    keys::{HostKey, Scheme},
};
use weft_testing::WAIT;

use super::{DEADLINE, Process, base_port, http, run};

/// A folder of `weft init`, and its running nodes.
pub(crate) struct Nodes {
    dir: TempDir,
    base: u16,
    running: Vec<Option<Process>>,
}

impl Nodes {
    /// Creates a network of `count` nodes without starting them.
    ///
    /// The proof of work is small, because its time is random. `weft dev` tests the usual one.
    pub(crate) fn init(count: usize) -> Self {
        Self::init_with(count, &["--work-bits", "4"])
    }

    pub(crate) fn init_with(count: usize, more: &[&str]) -> Self {
        let (dir, base) = (tempfile::tempdir().unwrap(), base_port());
        let (nodes, port) = (count.to_string(), base.to_string());
        let args = ["init", "--nodes", &nodes, "--out", "net", "--base-port", &port];
        run(dir.path(), &[&args[..], more].concat()).ok();
        Self { dir, base, running: (0..count).map(|_| None).collect() }
    }

    /// Creates a network and starts all nodes.
    pub(crate) fn start_all(count: usize) -> Self {
        Self::init(count).started()
    }

    /// Creates a network that stays in epoch 0.
    pub(crate) fn init_old(count: usize) -> Self {
        Self::init_with(count, &["--work-bits", "4", "--protocol", "1"])
    }

    /// Starts all nodes, and waits for the first upgrade.
    pub(crate) fn started(mut self) -> Self {
        (0..self.running.len()).for_each(|index| self.start(index));
        self.wait_for_first_upgrade();
        self
    }

    pub(crate) fn wait_for_first_upgrade(&self) {
        for index in 0..self.running.len() {
            let address = self.url(index).replace("http://", "");
            WAIT.every_ms(20).until(|| http(&address, "GET", "/readyz", "", "").unwrap().0 == 200);
        }
    }

    /// Starts a node and waits until it is ready.
    pub(crate) fn start(&mut self, index: usize) {
        self.start_with(index, &[]);
    }

    pub(crate) fn start_with(&mut self, index: usize, more: &[&str]) {
        let config = format!("net/node{index}.toml");
        let args = [&["node", "--json", "--config", &config], more].concat();
        let process = Process::start(self.dir(), &format!("node{index}"), &args);
        let ready = process.json();
        assert_eq!(ready["event"], "ready");
        assert_eq!(ready["api"], self.url(index));
        *self.running.get_mut(index).unwrap() = Some(process);
    }

    pub(crate) fn take(&mut self, index: usize) -> Process {
        self.running.get_mut(index).unwrap().take().unwrap()
    }

    pub(crate) fn dir(&self) -> &Path {
        self.dir.path()
    }

    pub(crate) fn url(&self, index: usize) -> String {
        format!("http://127.0.0.1:{}", usize::from(self.base) + index)
    }

    pub(crate) fn client(&self, index: usize) -> NodeClient {
        NodeClient::new(&self.url(index)).unwrap()
    }

    /// A poster at a node, for the account of the key from `seed`.
    pub(crate) async fn poster(&self, index: usize, seed: u8, attach: Attach) -> Poster {
        let key = Arc::new(HostKey::from_seed(Scheme::MlDsa44, &[seed; 32]).unwrap());
        let poster = Poster::open(self.client(index), key, attach).await.unwrap();
        poster.with_retry(Retry { tries: 1_000, patience: DEADLINE })
    }

    /// Waits until a node has reported all `bodies`. Fails if it reports one twice.
    pub(crate) async fn shows(&self, index: usize, bodies: &BTreeSet<BodyId>) {
        let filter = EventFilter { after: Some(Cursor::START), ..EventFilter::default() };
        let mut events = pin!(self.client(index).events(filter));
        let (mut shown, mut missing) = (BTreeSet::new(), bodies.clone());
        // The deadline counts from the last reading, because reconnects are events too.
        let mut until = Instant::now() + DEADLINE;
        while !missing.is_empty() {
            let event = timeout_at(until, events.next()).await.unwrap_or_else(|_| {
                panic!("node {index} lacks {} of {}", missing.len(), bodies.len())
            });
            if let NodeEvent::Reading(reading) = event.unwrap().unwrap() {
                assert!(shown.insert(reading.body), "{} twice on node {index}", reading.body);
                missing.remove(&reading.body);
                until = Instant::now() + DEADLINE;
            }
        }
    }

    /// Ids of all transactions on a node. Fails on duplicates.
    pub(crate) async fn log(&self, index: usize) -> BTreeSet<TxId> {
        let client = self.client(index);
        let (mut log, mut after) = (BTreeSet::new(), Cursor::START);
        loop {
            let page = client.transactions(after, 170).await.unwrap();
            for line in &page.items {
                assert!(line.cursor > after, "ascending");
                after = line.cursor;
                assert!(log.insert(line.id), "{} twice on node {index}", line.id);
            }
            if page.items.is_empty() {
                assert_eq!(page.next, after);
                return log;
            }
        }
    }

    /// Waits until a node has `count` peers.
    pub(crate) async fn has_peers(&self, index: usize, count: usize) {
        let client = self.client(index);
        WAIT.every_ms(20).until_async(async || client.peers().await.unwrap().len() >= count).await;
    }

    /// Waits until all nodes have executed a commit.
    pub(crate) async fn reach(&self, commit: u64) {
        for index in 0..self.running.len() {
            let client = self.client(index);
            let has_commit = async || client.status().await.unwrap().finality.committed >= commit;
            WAIT.every_ms(20).until_async(has_commit).await;
        }
    }
}
