//! `weft forward --with-private`: sends the private streams of a site, one after the other.
//!
//! Each stream has a cursor file of its own, in the folder `CURSOR.private`.

use std::{collections::HashMap, fs, io, path::PathBuf, time::Duration};

use tokio::time::sleep;

use super::{Connector, cursor::Cursor, target::Target};
use crate::{
    failure::{Exit, Failure},
    source::{Site, SiteStream, Source},
};

/// Pause between two lists of the streams. Their chunks appear at the end of a proof interval.
const PAUSE: Duration = Duration::from_secs(2);

pub(super) struct PrivateForward<'a> {
    connector: &'a Connector<'a>,
    site: Site,
    pub(super) target: Target<'a>,
    folder: PathBuf,
    /// The cursors of the streams that this run has visited, by the names of their feeds.
    visited: HashMap<String, Option<u64>>,
}

impl<'a> PrivateForward<'a> {
    /// `--from-now` applies to the streams of the first start. A later stream begins at its start.
    pub(super) async fn open(
        connector: &'a Connector<'a>,
        site: Site,
        target: Target<'a>,
    ) -> Result<Self, Failure> {
        let folder = connector.job.cursor.with_added_extension("private");
        let private = Self { connector, site, target, folder, visited: HashMap::new() };
        let streams = private.streams().await?;
        if private.create_folder()? && connector.job.from_now {
            for stream in &streams {
                private.cursor(&private.site.source(stream)?)?.store(stream.chunks, None)?;
            }
        }
        Ok(private)
    }

    pub(super) async fn follow(&mut self) -> Result<!, Failure> {
        loop {
            self.pass().await?;
            sleep(PAUSE).await;
        }
    }

    /// Sends the new chunks of all streams. A gap in one stream does not hold up the others.
    pub(super) async fn pass(&mut self) -> Result<(), Failure> {
        let mut result = Ok(());
        for stream in self.streams().await? {
            match self.forward(&stream).await.map_err(|failure| stream.explain(failure)) {
                Err(gap) if gap.exit == Exit::NotFound => result = result.and(Err(gap)),
                sent => sent?,
            }
        }
        result
    }

    async fn forward(&mut self, stream: &SiteStream) -> Result<(), Failure> {
        let name = stream.feed.app_id();
        if self.visited.get(&name).is_some_and(|cursor| *cursor >= Some(stream.chunks)) {
            return Ok(());
        }
        let mut source = self.site.source(stream)?;
        let mut cursor = self.cursor(&source)?;
        cursor.resume(&mut source).await?;
        self.connector.send(&mut source, &mut cursor, &mut self.target).await?;
        self.visited.insert(name, cursor.position());
        Ok(())
    }

    async fn streams(&self) -> Result<Vec<SiteStream>, Failure> {
        let mut streams = self.site.streams().await?;
        streams.retain(|stream| self.connector.selects(stream.name.as_str()));
        Ok(streams)
    }

    fn cursor(&self, source: &Source) -> Result<Cursor, Failure> {
        Cursor::open(&self.folder.join(source.feed.app_id()), self.connector, source)
    }

    /// Returns whether the folder is new.
    fn create_folder(&self) -> Result<bool, Failure> {
        let folder = &self.folder;
        match fs::create_dir(folder).and_then(|()| weft_durable::sync_parent(folder)) {
            Ok(()) => Ok(true),
            Err(error) if error.kind() == io::ErrorKind::AlreadyExists => Ok(false),
            Err(error) => {
                Err(Failure::usage(format!("cannot create {}: {error}", folder.display()))
                    .next("select another file with --cursor FILE"))
            }
        }
    }
}
