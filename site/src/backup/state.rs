//! State of the backups: `backups.toml`, with the public half of the backup key.

use serde::{Deserialize, Serialize};
use weft_sdk::Error;

use crate::{
    archive::PublicBackupKey,
    folder::Folder,
    state_file::{State, StateFile},
};

/// Number of the downloads that the file lists. The log has all.
const DOWNLOADS_MAX: usize = 20;

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(crate) struct BackupState {
    pub(crate) key: Option<PublicBackupKey>,
    /// The times of the newest downloads, in ms since the Unix epoch. The oldest is first.
    pub(crate) downloads: Vec<u64>,
}

impl State for BackupState {}

impl BackupState {
    pub(crate) fn open(folder: &Folder) -> Result<StateFile<Self>, Error> {
        StateFile::open(folder.backups())
    }

    pub(crate) fn add_download(&mut self, time: u64) {
        self.downloads.push(time);
        self.downloads.drain(..self.downloads.len().saturating_sub(DOWNLOADS_MAX));
    }
}
