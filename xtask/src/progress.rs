//! Memory of the steps that have passed, so that `./check --release` continues after a stop.
//!
//! Each step has a file in `target/check/passed`, with the digest of its inputs. A long step also
//! records its parts, so that a stop costs at most one part.
//!
//! Invariant: a result counts only if the inputs were the same before and after its run, and are
//! the same now.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};

use crate::inputs::{Inputs, Sources};

const FOLDER: &str = "target/check/passed";

/// The name under which a whole step is recorded.
pub(crate) const WHOLE: &str = "";

/// The results of one step for its present inputs.
pub(crate) struct Progress {
    file: PathBuf,
    sources: Sources,
    /// The digest of the inputs when the step began.
    digest: String,
}

/// Passed parts by name, each with the lines that name its omitted checks.
type Parts = BTreeMap<String, String>;

impl Progress {
    pub(crate) fn open(root: &Path, step: &str, inputs: Inputs) -> Result<Self> {
        let sources = inputs.resolve(root)?;
        let digest = sources.digest()?;
        Ok(Self { file: root.join(FOLDER).join(format!("{step}.json")), sources, digest })
    }

    /// The omitted checks of `part`, if it has passed.
    pub(crate) fn passed(&self, part: &str) -> Option<String> {
        self.parts().remove(part)
    }

    /// Records that `part` has passed, unless an input has changed meanwhile.
    pub(crate) fn record(&self, part: &str, omitted: &str) -> Result<()> {
        if self.sources.digest()? != self.digest {
            return Ok(());
        }
        let mut parts = self.parts();
        parts.insert(part.to_owned(), omitted.to_owned());
        self.write(&parts)
    }

    /// Forgets all results, because the step runs again from its start.
    pub(crate) fn forget(&self) -> Result<()> {
        self.write(&Parts::new())
    }

    fn write(&self, parts: &Parts) -> Result<()> {
        let Self { file, digest, .. } = self;
        fs::create_dir_all(file.with_file_name(""))?;
        fs::write(file, serde_json::to_vec(&(digest, parts))?)
            .with_context(|| format!("cannot write {file:?}"))
    }

    /// A missing or torn file has no results, which only costs a further run.
    fn parts(&self) -> Parts {
        let bytes = fs::read(&self.file).unwrap_or_default();
        match serde_json::from_slice::<(String, Parts)>(&bytes) {
            Ok((digest, parts)) if digest == self.digest => parts,
            _ => Parts::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::inputs::{self, git};

    #[test]
    fn a_result_lasts_exactly_as_long_as_its_inputs() -> Result<()> {
        let folder = tempfile::tempdir()?;
        let root = folder.path();
        let write = |path: &str, text: &str| fs::write(root.join(path), text);
        let open = || Progress::open(root, "step", inputs::TESTED);
        git(root, "init")?;
        write(".gitignore", "target")?;
        write("a.rs", "a")?;
        git(root, "add .")?;

        open()?.record("first", "not run: x")?;
        write("README.md", "no input")?;
        assert_eq!(open()?.passed("first").as_deref(), Some("not run: x"));
        assert_eq!((open()?.passed("second"), open()?.passed(WHOLE)), (None, None));

        for (path, text) in [("a.rs", "b"), ("new.rs", "a"), ("new.rs", "b")] {
            let running = open()?;
            running.record(WHOLE, "")?;
            write(path, text)?;
            assert_eq!(open()?.passed(WHOLE), None, "{path}");
            running.record("late", "")?;
            assert_eq!(running.passed("late"), None, "{path} changed during the run");
        }

        open()?.record(WHOLE, "")?;
        open()?.forget()?;
        assert_eq!(open()?.passed(WHOLE), None);
        Ok(())
    }
}
