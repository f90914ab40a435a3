//! Chain marker: the file `chain` beside the store tells a new network from a lost store.
//!
//! A validator that is a quorum alone would start a second chain on an empty store. With
//! [`ChainMarker::Started`] it waits for the commits of a peer instead.

use std::{fs, io, path::Path};

const FILE: &str = "chain";

/// The content of the marker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChainMarker {
    /// The network has no chain yet.
    New,
    /// The network has a chain, or may have one.
    Started,
}

impl ChainMarker {
    /// Reads the marker of a data directory. An unreadable marker counts as [`Self::Started`].
    pub fn read(data_dir: &Path) -> Option<Self> {
        match fs::read_to_string(data_dir.join(FILE)) {
            Ok(text) if text.trim() == "new" => Some(Self::New),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            _ => Some(Self::Started),
        }
    }

    /// Writes the marker durably. Creates a missing directory.
    pub fn write(self, data_dir: &Path) -> io::Result<()> {
        let text = match self {
            Self::New => "new\n",
            Self::Started => "started\n",
        };
        fs::create_dir_all(data_dir)?;
        weft_durable::replace_file(&data_dir.join(FILE), text.as_bytes())
    }
}
