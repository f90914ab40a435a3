//! Backups of the running site.

use std::{
    io::{self, Write},
    sync::Arc,
    time::Duration,
};

use axum::{
    Json,
    body::Body,
    extract::State,
    http::header::CONTENT_TYPE,
    response::{IntoResponse as _, Response},
};
use futures_util::stream;
use tokio::{
    sync::mpsc,
    task::spawn_blocking,
    time::{sleep, timeout},
};
use weft_client::host::machine_time;
use weft_sdk::Error;

use super::{Answer, JsonBody, Refusal, readings::prove_waiting};
use crate::{
    backup::{self, LastBackup},
    site::Site,
};

/// Longest wait for the proof of the waiting readings. The backup has them in any case.
const FLUSH_TIME: Duration = Duration::from_secs(5);

/// Time for the seller to seal these readings. A restored site does not sell the unsealed ones.
const SEAL_TIME: Duration = Duration::from_secs(3);

/// Pieces of the archive that wait for a slow client.
const PIECES_MAX: usize = 16;

/// Passes the archive to the body of the answer. An error cuts that body.
struct BodyWriter(mpsc::Sender<io::Result<Vec<u8>>>);

pub(super) async fn download(State(site): State<Arc<Site>>) -> Result<Response, Refusal> {
    let folder = site.plan.folder.clone();
    site.settings().map_err(|_| Error::usage("`weft dev` has no backups").next("use `weft up`"))?;
    if !matches!(timeout(FLUSH_TIME, prove_waiting(&site)).await, Ok(Ok(()))) {
        tracing::info!("the backup has readings that are not proved yet");
    }
    if !site.sales.get().offered.is_empty() {
        sleep(SEAL_TIME).await;
    }
    let pause = site.sales.pause();
    let backup = spawn_blocking(move || backup::take(&folder)).await.map_err(Error::failed)??;
    drop(pause);
    let (sender, mut pieces) = mpsc::channel(PIECES_MAX);
    spawn_blocking(move || {
        if let Err(error) = backup.pack(BodyWriter(sender.clone())) {
            tracing::warn!(%error, "a backup is incomplete");
            let _ = sender.blocking_send(Err(error));
        }
    });
    let body = Body::from_stream(stream::poll_fn(move |context| pieces.poll_recv(context)));
    Ok(([(CONTENT_TYPE, "application/x-tar")], body).into_response())
}

/// A route of its own, because only the client knows that the whole file is on its disk.
pub(super) async fn record(
    State(site): State<Arc<Site>>,
    JsonBody(last): JsonBody<LastBackup>,
) -> Answer<LastBackup> {
    let time = last.time.min(machine_time().as_millis());
    backup::record(&site.plan.folder, time)?;
    Ok(Json(LastBackup { time }))
}

impl Write for BodyWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let sent = self.0.blocking_send(Ok(bytes.to_vec()));
        sent.map(|()| bytes.len()).map_err(|_| io::Error::other("the client has left"))
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
