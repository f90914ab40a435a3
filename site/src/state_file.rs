//! State file: a small TOML file of the site, with its content in memory.
//!
//! Invariants: a change is on disk before anybody sees it. A file of a later format is refused, and
//! never overwritten. A file without the key `format` has format 1.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use parking_lot::Mutex;
use serde::{Serialize, de::DeserializeOwned};
use tokio::sync::watch;
use weft_sdk::Error;

use crate::folder::{read_optional, write_secret};

const FORMAT_KEY: &str = "format";

/// The content of a [`StateFile`]. Its default stands for a missing file.
pub(crate) trait State: Clone + Default + PartialEq + Serialize + DeserializeOwned {
    /// The format that this program writes. The type also reads all earlier ones.
    const FORMAT: i64 = 1;
}

pub(crate) struct StateFile<T> {
    path: PathBuf,
    content: watch::Sender<Arc<T>>,
    writing: Mutex<()>,
}

impl<T: State> StateFile<T> {
    pub(crate) fn open(path: PathBuf) -> Result<Self, Error> {
        let text = read_optional(&path)?.unwrap_or_default();
        let content: T = parse(&text, &path)?;
        Ok(Self { path, content: watch::Sender::new(content.into()), writing: Mutex::default() })
    }

    pub(crate) fn get(&self) -> Arc<T> {
        self.content.borrow().clone()
    }

    pub(crate) fn changes(&self) -> watch::Receiver<Arc<T>> {
        self.content.subscribe()
    }

    /// Applies `change`, while no other change can begin. After an error, nothing has changed.
    pub(crate) fn update<R>(
        &self,
        change: impl FnOnce(&mut T) -> Result<R, Error>,
    ) -> Result<R, Error> {
        let _writing = self.writing.lock();
        let before = self.get();
        let mut content = T::clone(&before);
        let result = change(&mut content)?;
        if content != *before {
            let fields = toml::to_string_pretty(&content).map_err(Error::failed)?;
            let text = format!("{FORMAT_KEY} = {}\n{fields}", T::FORMAT);
            write_secret(&self.path, &text)?;
            self.content.send_replace(content.into());
        }
        Ok(result)
    }
}

/// Reads the `text` of a state file. Errors name `path`.
pub(crate) fn parse<T: State>(text: &str, path: &Path) -> Result<T, Error> {
    let invalid = |cause: &str| {
        Error::usage(format!("cannot read {}: {cause}", path.display()))
            .next("correct the file, or restore a backup")
    };
    let mut table: toml::Table = toml::from_str(text).map_err(|it| invalid(it.message()))?;
    match table.remove(FORMAT_KEY) {
        None => {}
        Some(toml::Value::Integer(format)) if format <= T::FORMAT => {}
        Some(_) => {
            return Err(invalid("a later version wrote it").next("install that version of weft"));
        }
    }
    table.try_into().map_err(|it: toml::de::Error| invalid(it.message()))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use serde::Deserialize;

    use super::*;

    #[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Count<const FORMAT: i64> {
        #[serde(default)]
        count: u32,
    }

    impl<const FORMAT: i64> State for Count<FORMAT> {
        const FORMAT: i64 = FORMAT;
    }

    fn increment<const FORMAT: i64>(path: &Path) -> Result<u32, Error> {
        StateFile::<Count<FORMAT>>::open(path.to_owned())?.update(|state| {
            state.count += 1;
            Ok(state.count)
        })
    }

    #[test]
    fn earlier_formats_open_and_a_later_one_is_refused_unchanged() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("count.toml");
        fs::write(&path, "count = 0\n").unwrap();
        assert_eq!(increment::<1>(&path).unwrap(), 1);
        assert_eq!(fs::read_to_string(&path).unwrap(), "format = 1\ncount = 1\n");
        assert_eq!(increment::<2>(&path).unwrap(), 2);
        assert!(increment::<1>(&path).unwrap_err().cause().contains("a later version"));
        assert_eq!(increment::<2>(&path).unwrap(), 3);
    }

    #[test]
    fn a_failed_change_or_write_changes_nothing() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("count.toml");
        let file = StateFile::<Count<1>>::open(path.clone()).unwrap();
        let set = |result: Result<(), Error>| {
            file.update(|state| {
                state.count = 7;
                result
            })
        };
        assert!(set(Err(Error::usage("refused"))).is_err() && !path.exists());
        fs::create_dir(&path).unwrap();
        assert!(set(Ok(())).is_err());
        assert_eq!(file.get().count, 0);
    }
}
