//! Runs programs in the top folder of the repository and keeps their output.

use std::env;
use std::fmt;
use std::fs::{self, File};
use std::panic::resume_unwind;
use std::path::{Path, PathBuf};
use std::process::{self, Stdio};
use std::thread;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};

use crate::progress::Progress;
use crate::report::{cpu_time, skipped};
use crate::schedule::Load;
use crate::steps::Passed;

/// Folders of the servers that `setup.sh` unpacks from Debian packages, without their services.
const UNPACKED: [&str; 2] = ["target/tools/debian/usr/bin", "target/tools/debian/usr/sbin"];

/// Script that runs its arguments, and appends their CPU time to the file `$0`.
const TIMED: &str = r#""$@"; status=$?; times >>"$0"; exit $status"#;

/// A program with its arguments. `Display` shows the command as one would type it.
#[derive(Clone)]
pub(crate) struct Command {
    program: String,
    args: Vec<String>,
    env: Vec<(&'static str, String)>,
}

impl Command {
    /// Splits `line` at spaces; there is no quoting, so no argument may hold a space.
    pub(crate) fn new(line: &str) -> Self {
        let mut words = line.split_whitespace().map(str::to_owned);
        Self { program: words.next().unwrap_or_default(), args: words.collect(), env: Vec::new() }
    }

    /// Sets a variable of the program's environment.
    pub(crate) fn env(mut self, name: &'static str, value: &str) -> Self {
        self.env.push((name, value.to_owned()));
        self
    }

    /// The program at `path` in place of the one the line names.
    pub(crate) fn at(mut self, path: &Path) -> Self {
        self.program = path.display().to_string();
        self
    }

    /// The same command, started by `program` with `options`.
    fn through(self, program: &str, options: &[&str]) -> Self {
        let options = options.iter().map(|option| (*option).to_owned());
        let args = options.chain([self.program]).chain(self.args).collect();
        Self { program: program.to_owned(), args, env: self.env }
    }

    /// Puts `folders`, and the programs that `setup.sh` unpacks, at the start of `PATH`.
    pub(crate) fn find_in(self, shell: &Shell, folders: &[PathBuf]) -> Result<Self> {
        let unpacked = UNPACKED.map(|folder| shell.root.join(folder));
        let inherited = env::var_os("PATH").unwrap_or_default();
        let all = folders.iter().cloned().chain(unpacked).chain(env::split_paths(&inherited));
        Ok(self.env("PATH", &env::join_paths(all)?.to_string_lossy()))
    }

    /// The same command for the standard library, in the folder `root`.
    pub(crate) fn prepare(&self, root: &Path) -> process::Command {
        let mut command = process::Command::new(&self.program);
        command.args(&self.args).current_dir(root).stdin(Stdio::null());
        command.envs(self.env.iter().map(|(name, value)| (name, value)));
        command
    }
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (name, value) in &self.env {
            write!(f, "{name}={value:?} ")?;
        }
        f.write_str(&self.program)?;
        self.args.iter().try_for_each(|arg| write!(f, " {arg}"))
    }
}

/// Folder of the programs, and target of their output.
pub(crate) struct Shell {
    root: PathBuf,
    log: Option<PathBuf>,
    load: Load,
    progress: Option<Progress>,
}

impl Shell {
    /// Prints the output to the terminal.
    pub(crate) fn streaming() -> Result<Self> {
        Ok(Self { root: root()?, log: None, load: Load::ALL, progress: None })
    }

    /// Writes the output to `target/check/<name>.log`.
    pub(crate) fn logging(name: &str, load: Load) -> Result<Self> {
        let root = root()?;
        let folder = root.join("target/check");
        fs::create_dir_all(&folder).with_context(|| format!("cannot make {folder:?}"))?;
        let log = folder.join(format!("{name}.log"));
        for path in [&log, &log.with_extension("times")] {
            File::create(path).with_context(|| format!("cannot write {path:?}"))?;
        }
        Ok(Self { root, log: Some(log), load, progress: None })
    }

    /// Records each part that passes, and skips those that `progress` has.
    pub(crate) fn recording(self, progress: Progress) -> Self {
        Self { progress: Some(progress), ..self }
    }

    /// The top folder of the repository.
    pub(crate) fn root(&self) -> &Path {
        &self.root
    }

    /// The output so far; empty if it went to the terminal.
    pub(crate) fn transcript(&self) -> String {
        let bytes = self.log.as_ref().and_then(|log| fs::read(log).ok()).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// CPU time of the programs that have ended; zero if the output went to the terminal.
    pub(crate) fn cpu_time(&self) -> Duration {
        let times = self.log.as_ref().map(|log| fs::read_to_string(log.with_extension("times")));
        cpu_time(&times.and_then(Result::ok).unwrap_or_default())
    }

    /// Adds a line to the output of the programs.
    pub(crate) fn say(&self, text: &str) -> Result<()> {
        use std::io::Write as _;
        match &self.log {
            None => println!("{text}"),
            Some(log) => writeln!(File::options().append(true).open(log)?, "{text}")?,
        }
        Ok(())
    }

    /// Runs `command`; an error if it fails.
    pub(crate) fn run(&self, command: &Command) -> Result<()> {
        self.say(&format!("$ {command}"))?;
        let mut child = self.prepare(command);
        if let Some(log) = &self.log {
            let log = File::options().append(true).open(log)?;
            child.stdout(log.try_clone()?).stderr(log);
            // Colours are for terminals; rustfmt asks only this one.
            child.env("TERM", "dumb").env("CARGO_TERM_COLOR", "never");
        }
        let status = child.status().with_context(|| format!("cannot run: {command}"))?;
        if !status.success() {
            bail!("this failed ({status}): {command}");
        }
        Ok(())
    }

    /// Runs `check`, unless the part of that name has passed with the present inputs. A part takes
    /// at most half an hour on two cores.
    pub(crate) fn part(&self, name: &str, check: impl FnOnce() -> Result<()>) -> Result<()> {
        if let Some(omitted) = self.progress.as_ref().and_then(|progress| progress.passed(name)) {
            return self.say(format!("passed earlier: {name}\n{omitted}").trim_end());
        }
        let before = self.transcript().len();
        check()?;
        let omitted = skipped(self.transcript().get(before..).unwrap_or_default());
        self.record(name, &omitted.unwrap_or_default())
    }

    /// Runs `command` as a [part](Self::part), which its arguments name.
    pub(crate) fn run_part(&self, command: &Command) -> Result<()> {
        self.part(&command.args.join(" "), || self.run(command))
    }

    /// Records that a part has passed, with the lines that name its omitted checks.
    pub(crate) fn record(&self, part: &str, omitted: &str) -> Result<()> {
        match &self.progress {
            Some(progress) => progress.record(part, omitted),
            None => Ok(()),
        }
    }

    /// The result of suites that name their skipped tests in their output.
    pub(crate) fn passed(&self) -> Passed {
        Passed { note: String::new(), unchecked: skipped(&self.transcript()) }
    }

    /// Runs `commands` at the same time; an error if one fails.
    pub(crate) fn run_side_by_side(&self, commands: &[Command]) -> Result<()> {
        thread::scope(|scope| {
            let runs = Vec::from_iter(commands.iter().map(|it| scope.spawn(|| self.run(it))));
            runs.into_iter().try_for_each(|run| run.join().unwrap_or_else(|it| resume_unwind(it)))
        })
    }

    /// Runs `command` and returns its standard output; an error if it fails.
    pub(crate) fn read(&self, command: &Command) -> Result<String> {
        self.say(&format!("$ {command}"))?;
        let errors = match &self.log {
            Some(log) => File::options().append(true).open(log)?.into(),
            None => Stdio::inherit(),
        };
        let output = self.prepare(command).stderr(errors).output();
        let output = output.with_context(|| format!("cannot run: {command}"))?;
        if !output.status.success() {
            bail!("this failed ({}): {command}", output.status);
        }
        Ok(String::from_utf8(output.stdout)?)
    }

    /// Replaces `folder` by the files of `commit`.
    pub(crate) fn export(&self, commit: &str, folder: &str) -> Result<()> {
        let path = self.root.join(folder);
        if path.exists() {
            fs::remove_dir_all(&path).with_context(|| format!("cannot empty {path:?}"))?;
        }
        fs::create_dir_all(&path).with_context(|| format!("cannot make {path:?}"))?;
        let archive = format!("git -c safe.directory=* archive --output {folder}.tar {commit}");
        self.run(&Command::new(&archive))?;
        // With the present time (-m). Else cargo would keep what it built from other files here.
        self.run(&Command::new(&format!("tar -xmf {folder}.tar -C {folder}")))
    }

    /// Tells whether this machine has `program`, which must know `--version`.
    pub(crate) fn has(&self, program: &str) -> bool {
        self.output(&Command::new(&format!("{program} --version"))).is_ok_and(|(ran, _)| ran)
    }

    /// Runs `command` and returns whether it succeeded, with its output.
    pub(crate) fn output(&self, command: &Command) -> Result<(bool, String)> {
        self.say(&format!("$ {command}"))?;
        let output = self.prepare(command).output();
        let output = output.with_context(|| format!("cannot run: {command}"))?;
        let said = [output.stdout, output.stderr].concat();
        Ok((output.status.success(), String::from_utf8_lossy(&said).into_owned()))
    }

    /// In a check, a program keeps to the load of its step, and its CPU time is recorded.
    fn prepare(&self, command: &Command) -> process::Command {
        let Some(log) = &self.log else { return command.prepare(&self.root) };
        let times = log.with_extension("times").display().to_string();
        let timed = command.clone().through("sh", &["-c", TIMED, &times]);
        match self.load {
            Load::Background => timed.through("nice", &["-n", "19"]).prepare(&self.root),
            Load::Share(percent @ 1..100) => {
                let cores = thread::available_parallelism().map_or(1, usize::from);
                let jobs = (cores * percent as usize).div_ceil(100);
                timed.env("CARGO_BUILD_JOBS", &jobs.to_string()).prepare(&self.root)
            }
            Load::Share(_) => timed.prepare(&self.root),
        }
    }
}

/// The top folder of the repository: the parent of this package.
fn root() -> Result<PathBuf> {
    let package = Path::new(env!("CARGO_MANIFEST_DIR"));
    let root = package.parent().context("this package has no parent folder")?;
    Ok(root.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_command_reads_as_it_is_typed() {
        let command = Command::new("cargo doc --no-deps").env("RUSTDOCFLAGS", "-D warnings");
        assert_eq!(command.to_string(), "RUSTDOCFLAGS=\"-D warnings\" cargo doc --no-deps");
    }

    #[test]
    fn a_failing_program_is_an_error_that_names_it() -> Result<()> {
        let shell = Shell::streaming()?;
        let error = shell.run(&Command::new("false")).err().map(|error| error.to_string());
        assert!(error.unwrap_or_default().ends_with(": false"));
        Ok(())
    }
}
