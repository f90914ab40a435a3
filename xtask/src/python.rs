//! Tests of the Python package with real nodes: `testing/python`.

use anyhow::Result;

use crate::shell::{Command, Shell};
use crate::steps::Passed;

/// Builds the wheel that users get, at the place that the guide names.
pub(crate) const WHEEL: &str = "sh client/python/maturin.sh build --release --out target/package";

/// Downloads the other packages of the guide, whose test has no network.
pub(crate) const DOWNLOAD: &str = "python3 -m pip download --quiet --dest target/tools/wheels \
                                   pyarrow matplotlib maturin~=1.17.1 cffi";

/// Runs the quick tests with the build of step `test`.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    if !shell.has("python3") {
        let line = "not checked: the Python package; install python3 first";
        return Ok(Passed { note: "not run".to_owned(), unchecked: Some(line.to_owned()) });
    }
    let tests =
        Command::new("sh testing/python/run.sh test_client test_receipts test_series test_site");
    shell.run(&tests.env("WEFT_PYTHON_BUILD", "debug"))?;
    Ok(Passed::default())
}
