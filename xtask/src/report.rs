//! Summaries of long outputs.

use std::time::Duration;

/// Lines of a failed step's output that are shown. The log has all of them.
const TAIL_LINES: usize = 200;

/// The last lines of an output, where compilers and tests print errors. `cargo test` goes on after
/// a failure, so its part begins at the first one.
pub(crate) fn tail(text: &str) -> String {
    let failures = text.lines().position(|line| line == "failures:");
    let first = failures.unwrap_or_else(|| text.lines().count().saturating_sub(TAIL_LINES));
    text.lines().skip(first).take(TAIL_LINES).map(|line| format!("{line}\n")).collect()
}

/// Number of passed tests in the output of cargo-nextest and `cargo test`, if there is such output.
pub(crate) fn tests_summary(text: &str) -> Option<String> {
    let is_result = |line: &&str| line.starts_with("test result:") || line.contains(" Summary [");
    let passed = |line: &str| line.split_once(" passed")?.0.rsplit(' ').next()?.parse::<u32>().ok();
    let total = text.lines().filter(is_result).filter_map(passed).reduce(|a, b| a + b)?;
    Some(format!("{total} tests"))
}

/// Lines in which a suite names a test or a block of a guide that it skipped.
pub(crate) fn skipped(text: &str) -> Option<String> {
    let line = |line: &str| match line.split_once(" ... skipped ") {
        Some((test, reason)) => Some(format!("not run: {test}: {reason}")),
        None => line.starts_with("not run: ").then(|| line.to_owned()),
    };
    let lines: Vec<String> = text.lines().map(str::trim).filter_map(line).collect();
    (!lines.is_empty()).then(|| lines.join("\n"))
}

/// Sum of the outputs of the shell's `times`, which has the form `1m2.5s`.
pub(crate) fn cpu_time(text: &str) -> Duration {
    let parse = |time: &str| {
        let (minutes, seconds) = time.strip_suffix('s')?.split_once('m')?;
        // Bash writes the decimal mark of the locale.
        let seconds = Duration::try_from_secs_f64(seconds.replace(',', ".").parse().ok()?).ok()?;
        Some(Duration::from_mins(minutes.parse().ok()?) + seconds)
    };
    text.split_whitespace().filter_map(parse).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_and_system_times_of_all_programs_add_up() {
        let text = "0m0.000000s 0m0.250000s\n2m1.500000s 0m3,250s\n";
        assert_eq!(cpu_time(text), Duration::from_secs(125));
    }

    #[test]
    fn the_tail_keeps_the_last_lines() {
        let text: String = (0..300).map(|line| format!("{line}\n")).collect();
        assert!(tail(&text).starts_with("100\n"));
        assert!(tail(&text).ends_with("299\n"));
        assert!(tail(&format!("ok\nfailures:\n{text}")).starts_with("failures:\n0\n"));
        assert_eq!(tail("short"), "short\n");
    }

    #[test]
    fn tests_are_summed_over_both_runners() {
        let text = "\
running 3 tests
     Summary [  61.204s] 40 tests run: 40 passed (1 slow), 2 skipped
test result: ok. 3 passed; 0 failed; 0 ignored; 0 measured; 0 filtered out; finished in 0.1s
";
        assert_eq!(tests_summary(text).as_deref(), Some("43 tests"));
        assert_eq!(tests_summary(""), None);
    }

    #[test]
    fn skipped_tests_and_blocks_are_named() {
        let text = "test_a ... ok\ntest_b ... skipped 'no java'\n  not run: a.md:9: needs root\n";
        let named = "not run: test_b: 'no java'\nnot run: a.md:9: needs root";
        assert_eq!(skipped(text).as_deref(), Some(named));
        assert_eq!(skipped("test_a ... ok"), None);
    }
}
