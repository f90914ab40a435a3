//! Device management: reads and changes the device files for the operator of a running gateway.
//!
//! Invariant: a change returns after it is on disk and applies to the next message.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use tokio::{sync::Mutex, task::spawn_blocking, time::timeout};
use weft_api::NodeClient;
use weft_core::address::Address;
use weft_registry::{ChangeError, OperatorToken, RegistryError, Retentions, RunFile, URL_FILE};

use crate::{agreements::ReportedStreams, device::DeviceDirectory, private::ChunkStore};

/// Longest wait for the node, which knows the form of addresses.
const NODE_TIME: Duration = Duration::from_secs(1);

/// The device files of a gateway, and the parts that have their content in memory.
pub(crate) struct Management {
    pub(crate) registry: PathBuf,
    pub(crate) account: Address,
    pub(crate) chunks: Arc<ChunkStore>,
    pub(crate) devices: Arc<DeviceDirectory>,
    reported: Arc<ReportedStreams>,
    node: NodeClient,
    /// Held during a request, because each one parses whole files.
    busy: Arc<Mutex<()>>,
}

impl Management {
    pub(crate) fn new(
        registry: &Path,
        account: Address,
        node: NodeClient,
        devices: Arc<DeviceDirectory>,
        reported: Arc<ReportedStreams>,
        chunks: Arc<ChunkStore>,
    ) -> Self {
        let registry = registry.to_owned();
        Self { registry, account, chunks, devices, reported, node, busy: Arc::default() }
    }

    /// Creates the operator token, and tells the commands of this machine the HTTP address. In a
    /// read-only folder both fail, and commands edit the files.
    pub(crate) fn announce(&self, mut http: SocketAddr) -> Option<RunFile> {
        // A socket on `[::]` serves IPv4 too, and a machine can lack `::1`.
        if http.ip().is_unspecified() {
            http.set_ip(Ipv4Addr::LOCALHOST.into());
        }
        let token = OperatorToken::beside(&self.registry).load_or_create();
        token.inspect_err(|error| tracing::debug!(%error, "no operator token")).ok()?;
        RunFile::create_local(&self.registry.with_file_name(URL_FILE), &format!("http://{http}"))
            .inspect_err(|error| tracing::debug!(%error, "cannot write {URL_FILE}"))
            .ok()
    }

    /// Returns the address of the account; `None` until a node has answered.
    pub(crate) async fn address(&self) -> Option<String> {
        Some(self.account.text(timeout(NODE_TIME, self.node.kind()).await.ok()?.ok()?))
    }

    /// Runs `task` with the path of the registry. The task also completes if the caller leaves.
    pub(crate) async fn read<T: Send + 'static>(
        &self,
        task: impl FnOnce(&Path) -> Result<T, ChangeError> + Send + 'static,
    ) -> Result<T, ChangeError> {
        let guard = self.busy.clone().lock_owned().await;
        let registry = self.registry.clone();
        let task = spawn_blocking(move || {
            let _guard = guard;
            task(&registry)
        });
        task.await.unwrap_or_else(|error| std::panic::resume_unwind(Box::new(error)))
    }

    /// As [`Self::read`], and loads the files that `task` may have written.
    pub(crate) async fn change(
        &self,
        task: impl FnOnce(&Path) -> Result<(), ChangeError> + Send + 'static,
    ) -> Result<(), ChangeError> {
        let devices = self.devices.clone();
        let reported = self.reported.clone();
        self.read(move |registry| {
            let result = task(registry);
            // Also after a failure, because the task may have written some of its files.
            devices.reload_all();
            reported.reload_file();
            result
        })
        .await
    }

    /// Applies the deletion rules that a change has written.
    pub(crate) async fn apply_deletions(&self) -> Result<(), ChangeError> {
        self.chunks.apply_rules().await.map_err(|cause| {
            let cause = io::Error::other(format!("the erasure does not apply yet: {cause}"));
            RegistryError::Unwritable { path: Retentions::path(&self.registry), cause }.into()
        })
    }

    /// Returns cause and next step if the gateway works with an old copy of a device file.
    pub(crate) fn problem(&self) -> Option<String> {
        let mut problems = self.devices.file_problems();
        problems.extend(self.reported.file_problem());
        problems.extend(self.chunks.rules.problem());
        (!problems.is_empty()).then(|| {
            let problems = problems.join(", ");
            format!("{problems}; the gateway uses the last valid content; restore or correct that")
        })
    }
}
