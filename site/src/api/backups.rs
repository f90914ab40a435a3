//! Backups of the running site.

use std::{
    io::{self, Write},
    sync::Arc,
};

use axum::{
    Json,
    body::Body,
    extract::{Query, State, rejection::QueryRejection},
    http::header::CONTENT_TYPE,
    response::{IntoResponse as _, Response},
};
use futures_util::stream;
use serde::{Deserialize, Serialize};
use tokio::{sync::mpsc, task::spawn_blocking};
use weft_api::machine_time;
use weft_routes::routes;
use weft_sdk::Error;

use super::{Answer, JsonBody, Refusal, Routes};
use crate::{
    access::audiences::BACKUPS,
    archive::{BackupKey, PublicBackupKey},
    backup::{self, BackupStatus, Erased, LastBackup, NewBackupKey, NewSchedule, schedule},
    journal::{Effect, Source},
    site::Site,
};

/// Pieces of the archive that wait for a slow client.
const PIECES_MAX: usize = 16;

/// Passes the archive to the body of the answer. An error cuts that body.
struct BodyWriter(mpsc::Sender<io::Result<Vec<u8>>>);

/// Query of `GET /backup`. Other parameters are ignored, as in earlier releases.
#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::IntoParams), into_params(parameter_in = Query))]
struct DownloadParams {
    /// A site with a backup key refuses a request without it.
    #[cfg_attr(test, param(inline))]
    accept: Option<Format>,
    /// A second key that opens the file, with which the caller checks its copy.
    #[cfg_attr(test, param(value_type = Option<String>))]
    check_key: Option<PublicBackupKey>,
    #[serde(default)]
    #[cfg_attr(test, param(inline))]
    erased: Erased,
    /// Whether a site without a backup key may send plain text.
    #[serde(default)]
    unencrypted: bool,
}

#[derive(Deserialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[serde(rename_all = "lowercase")]
enum Format {
    Age,
}

/// Answer of `POST /backup-keys`.
#[derive(Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
struct GeneratedKey {
    key: PublicBackupKey,
    /// The text of the key file, with the secret.
    file: String,
}

pub(super) fn routes() -> Routes {
    routes! {
        tag "backups";

        /// Returns the backup key, the schedule and the newest downloads.
        get "/site/v1/backups" => show, (BACKUPS, Effect::None), (
            operation_id = "showBackups", responses((status = 200, body = BackupStatus)),
        );

        /// Generates a backup key.
        ///
        /// The site keeps nothing of it. Save `file`, then set the key.
        post "/site/v1/backup-keys" => generate_key, (BACKUPS, Effect::None), (
            operation_id = "generateBackupKey", responses((status = 200, body = GeneratedKey)),
        );

        /// Encrypts each later backup for this key.
        post "/site/v1/backup-key" => set_key, (BACKUPS, Effect::Changes(&[Source::Backups])), (
            operation_id = "setBackupKey", request_body = NewBackupKey,
            responses((status = 200, body = BackupStatus)),
        );

        /// Writes an encrypted backup into a folder each day.
        ///
        /// It needs a backup key. The first backup begins at once, and `GET /site/v1/backups` shows
        /// its result.
        post "/site/v1/backup-schedule" => set_schedule,
            (BACKUPS, Effect::Changes(&[Source::Backups])), (
            operation_id = "scheduleBackups", request_body = NewSchedule,
            responses((status = 200, body = BackupStatus)),
        );

        /// Ends the daily backups.
        ///
        /// Their files stay.
        delete "/site/v1/backup-schedule" => end_schedule,
            (BACKUPS, Effect::Changes(&[Source::Backups])), (
            operation_id = "endBackupSchedule", responses((status = 200, body = BackupStatus)),
        );

        /// Downloads a backup of the whole site.
        ///
        /// It has all keys and readings. With a backup key, it is a file of `age`. Without one, it
        /// is a tar archive, and needs `unencrypted`. A cut archive lacks the final digest. The
        /// site logs each download.
        get "/site/v1/backup" => download, (BACKUPS, Effect::Changes(&[Source::Downloads])), (
            operation_id = "downloadBackup", params(DownloadParams),
            responses((status = 200, content(
                ("application/x-tar"), (Vec<u8> = "application/octet-stream"),
            ))),
        );

        /// Records that a downloaded backup is stored.
        ///
        /// The status then gives no warning of an old backup for seven days.
        post "/site/v1/last-backup" => record, (BACKUPS, Effect::None), (
            operation_id = "recordBackup", request_body = LastBackup,
            responses((status = 200, body = LastBackup)),
        );
    }
}

async fn show(State(site): State<Arc<Site>>) -> Answer<BackupStatus> {
    require_lasting(&site)?;
    Ok(Json(backup::status(&site)))
}

/// For the console. The site keeps nothing, so a secret that the owner fails to save does no harm.
async fn generate_key() -> Json<GeneratedKey> {
    let key = BackupKey::generate();
    Json(GeneratedKey { key: key.public(), file: key.file_text() })
}

async fn set_key(
    State(site): State<Arc<Site>>,
    JsonBody(new): JsonBody<NewBackupKey>,
) -> Answer<BackupStatus> {
    require_lasting(&site)?;
    let earlier = site.backups.state.update(|state| new.apply(state))?;
    site.backups.retry();
    if earlier.is_some_and(|earlier| earlier != new.key) {
        tracing::warn!("the backup key was replaced");
    }
    Ok(Json(backup::status(&site)))
}

async fn set_schedule(
    State(site): State<Arc<Site>>,
    JsonBody(new): JsonBody<NewSchedule>,
) -> Answer<BackupStatus> {
    require_lasting(&site)?;
    let notes = schedule::set(&site, new).await?;
    Ok(Json(BackupStatus { notes, ..backup::status(&site) }))
}

async fn end_schedule(State(site): State<Arc<Site>>) -> Answer<BackupStatus> {
    require_lasting(&site)?;
    site.backups.state.update(|state| Ok(state.schedule.take()))?;
    site.backups.retry();
    Ok(Json(backup::status(&site)))
}

async fn download(
    State(site): State<Arc<Site>>,
    params: Result<Query<DownloadParams>, QueryRejection>,
) -> Result<Response, Refusal> {
    let Query(params) = params.map_err(Error::usage)?;
    require_lasting(&site)?;
    let keys = match site.backups.state.get().key.clone() {
        None if params.unencrypted => Vec::new(),
        None => {
            let next = "run `weft backup key KEY_FILE`, or add ?unencrypted=true to the request";
            return Err(backup::no_key().next(next).into());
        }
        // The command of 0.3.0 would take the file for a cut download.
        Some(_) if params.accept.is_none() => {
            let next = "use `weft` of the site's version, or add ?accept=age to the request";
            return Err(Error::usage("this site encrypts its backups").next(next).into());
        }
        Some(key) => Vec::from_iter([key].into_iter().chain(params.check_key)),
    };
    let content_type =
        if keys.is_empty() { "application/x-tar" } else { "application/octet-stream" };
    // A task of its own, because a purge must not end halfway when the caller leaves.
    let own = site.clone();
    let taken = tokio::spawn(async move { backup::take_running(&own, params.erased).await });
    let backup = taken.await.map_err(Error::failed)??;
    log_download(&site, !keys.is_empty());
    let (sender, mut pieces) = mpsc::channel(PIECES_MAX);
    spawn_blocking(move || {
        if let Err(error) = backup.pack_for(&keys, &mut BodyWriter(sender.clone())) {
            tracing::warn!(%error, "a backup is incomplete");
            // The status has been sent, so only a cut body can tell the client of the failure.
            let _ = sender.blocking_send(Err(error));
        }
    });
    let body = Body::from_stream(stream::poll_fn(move |context| pieces.poll_recv(context)));
    Ok(([(CONTENT_TYPE, content_type)], body).into_response())
}

/// A route of its own, because only the client knows that the whole file is on its disk.
async fn record(
    State(site): State<Arc<Site>>,
    JsonBody(last): JsonBody<LastBackup>,
) -> Answer<LastBackup> {
    let time = last.time.min(machine_time().as_millis());
    backup::record(&site.plan.folder, time)?;
    Ok(Json(LastBackup { time }))
}

fn require_lasting(site: &Site) -> Result<(), Error> {
    let refusal = |_| Error::usage("`weft dev` has no backups").next("use `weft up`");
    site.settings().map(drop).map_err(refusal)
}

/// A warning, because the default log has no lower level. A full disk must not prevent a backup.
fn log_download(site: &Site, is_encrypted: bool) {
    tracing::warn!(is_encrypted, "a login downloads a backup");
    let stored = site.backups.state.update(|state| {
        state.add_download(machine_time().as_millis());
        Ok(())
    });
    if let Err(error) = stored {
        tracing::warn!(%error, "the list of downloads lacks this one");
    }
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
