//! One suite for command line, Rust, Python and TypeScript: `testing/behaviours`.

use anyhow::Result;

use crate::artefacts::NPM_ARCHIVE;
use crate::shell::{Command, Shell};
use crate::steps::Passed;
use crate::wasm::{TARGET, has_target};

/// The operations that move money, as `test_failing_requests.py` names them.
const OPERATIONS: [&str; 7] =
    ["payment", "proposal", "acceptance", "top_up", "purchase", "device_claim", "grant"];

/// Runs all cases, and a fixed slice of the failing requests.
pub(crate) fn step(shell: &Shell) -> Result<Passed> {
    run(shell, "slice", "")
}

/// Fails each request of each operation in each way, with and without an id.
pub(crate) fn full_step(shell: &Shell) -> Result<Passed> {
    let mut passed = Passed::default();
    for matrix in ["plain", "ids"] {
        for operation in OPERATIONS {
            let test = format!("test_failing_requests.FailingRequests.test_{operation}");
            passed = run(shell, matrix, &test)?;
        }
    }
    Ok(passed)
}

fn run(shell: &Shell, matrix: &str, tests: &str) -> Result<Passed> {
    if !shell.has("python3") || !shell.has("npm") || !has_target(shell, TARGET)? {
        let line = format!("not checked: behaviours; install python3, npm and the target {TARGET}");
        return Ok(Passed { note: "not run".to_owned(), unchecked: Some(line) });
    }
    let suite = Command::new(&format!("sh testing/behaviours/run.sh {tests}"))
        .env("WEFT_MATRIX", matrix)
        .env("WEFT_ARCHIVE", NPM_ARCHIVE);
    shell.part(&format!("{matrix} {tests}"), || shell.run(&suite))?;
    Ok(Passed::default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_test_of_failing_requests_is_an_operation() {
        let suite = include_str!("../../testing/behaviours/test_failing_requests.py");
        let tests = suite.split("def test_").skip(1).filter_map(|rest| rest.split('(').next());
        assert_eq!(Vec::from_iter(tests), OPERATIONS);
    }
}
