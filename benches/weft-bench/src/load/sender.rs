//! Accounts that sign readings and post them over HTTP.

use std::{sync::Arc, time::Duration};

use tokio::task::spawn_blocking;
use weft_client::{
    Builder,
    host::{Attach, ClientError, NewReading, NodeClient, Poster, Retry},
};
use weft_core::{
    address::Address,
    keys::{HostKey, Scheme, Sign as _},
    time::Time,
    tx::{ContentType, SealedBody},
    units::Sequence,
};
use weft_node::key_file::Seed;

use weft_cli::{failure::Failure, time::now_ms};

/// Stream of the readings.
const STREAM: &str = "bench/load";

/// How long to wait for the registration of an account.
const REGISTER_TIME: Duration = Duration::from_secs(60);

/// An account and the node it posts to.
#[derive(Clone)]
pub(crate) struct Sender {
    pub(crate) poster: Arc<Poster>,
    key: Arc<HostKey>,
}

impl Sender {
    /// Creates an account and waits until it is registered on all nodes.
    pub(crate) async fn register(node: NodeClient) -> Result<Self, Failure> {
        // Errors under load are counted, not hidden by retries.
        Self::register_with(node, Retry { tries: 1, ..Retry::default() }).await
    }

    /// Like [`Self::register`], for an account that repeats its readings by `retry`.
    pub(crate) async fn register_with(node: NodeClient, retry: Retry) -> Result<Self, Failure> {
        let key = Arc::new(Seed::generate(Scheme::MlDsa44)?.key()?);
        let poster = Poster::open(node, key.clone(), Attach::Here).await?;
        let posted = poster.post(NewReading::text(STREAM, "registers")).await?;
        poster.finish(posted.body, REGISTER_TIME).await?;
        Ok(Self { poster: Arc::new(poster.with_retry(retry)), key })
    }

    /// Signs `count` readings with `bytes` bytes of content.
    pub(crate) async fn sign(
        &self,
        count: usize,
        bytes: usize,
    ) -> Result<Vec<SealedBody>, Failure> {
        let sender = self.clone();
        let sign = move || (1..).take(count).map(|sequence| sender.seal(sequence, bytes)).collect();
        spawn_blocking(sign).await.map_err(Failure::failed)?
    }

    /// Signs one reading with `bytes` bytes of content.
    pub(crate) fn seal(&self, sequence: u64, bytes: usize) -> Result<SealedBody, Failure> {
        let builder = Builder::new(self.poster.network(), Address::of(self.key.public_key().id()));
        let draft =
            builder.reading(Sequence(sequence), STREAM, ContentType::TEXT, vec![b'x'; bytes]);
        let sealed =
            draft.and_then(|draft| draft.time(Time::from_millis(now_ms())).seal(&*self.key));
        sealed.map_err(|error| ClientError::from(error).into())
    }
}
