//! Stores that must not open, and writes that must fail.

use std::{fs, path::Path};

use weft_storage::StoreError;

use super::{
    Disk, Subject, add,
    opening::open,
    support::{Model, small_world},
};

fn refused(dir: &Path) -> StoreError {
    open(dir).map(|opened| opened.store).unwrap_err()
}

#[test]
fn a_store_in_use_is_refused() {
    let disk = Disk::new();
    assert!(matches!(refused(disk.dir.path()), StoreError::Locked { .. }));
    disk.restart();
}

#[test]
fn a_newer_format_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    drop(open(dir.path()).unwrap());
    fs::write(dir.path().join("format"), "weft-store 15\n").unwrap();
    let refused = refused(dir.path());
    let StoreError::Format { actual, expected, .. } = &refused else { panic!("{refused}") };
    assert_eq!((actual.as_str(), expected.as_str()), ("weft-store 15", "weft-store 14"));
}

#[test]
fn a_foreign_directory_is_refused() {
    let dir = tempfile::tempdir().unwrap();
    fs::write(dir.path().join("photo.jpg"), "..").unwrap();
    assert!(matches!(refused(dir.path()), StoreError::NotAStore { .. }));
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 2, "the photo and the lock");
}

#[test]
fn garbage_in_place_of_the_database_is_refused() {
    for file in ["data/version", "data/keyspaces/0/current", "data/keyspaces/1/current"] {
        let (mut disk, mut model) = (Disk::new(), Model::default());
        add(disk.store(), &mut model, &small_world()[..9], true);
        disk = disk.restart();
        let Disk { store, dir } = disk;
        drop(store);
        let path = dir.path().join(file);
        assert!(path.exists(), "{file} is a file of the database");
        fs::write(path, b"garbage, and more of it, longer than any header").unwrap();
        let refused = refused(dir.path());
        assert!(matches!(refused, StoreError::Open { .. }), "{file}: {refused}");
    }
}

#[cfg(target_os = "linux")]
mod full {
    //! A full disk, simulated by the limit on file sizes of a process.

    use std::{
        env,
        io::{BufRead as _, Write as _},
        process::Command,
    };

    use weft_storage::FjallStore;

    use super::{super::opening::spawn, *};

    const DIR: &str = "WEFT_STORE_TEST_FULL_DIR";

    /// Not a test: the process whose disk is full after its first batch.
    #[test]
    #[ignore = "another test runs it as a process"]
    fn child() {
        let dir = env::var_os(DIR).unwrap();
        let store = open(Path::new(&dir)).unwrap().store;
        let mut model = Model::default();
        add(&store, &mut model, &small_world()[..10], true);
        limit("0");
        let refused = store_error(&store, &model);
        println!("\nrefused: {refused}");
        limit("unlimited");
        println!("still refused: {}", store_error(&store, &model));
        std::io::stdout().flush().unwrap();
    }

    fn store_error(store: &FjallStore, model: &Model) -> StoreError {
        use weft_storage::Store as _;
        store.commit(&model.batch(&small_world()[10..20]), true).unwrap_err()
    }

    fn limit(bytes: &str) {
        let own = format!("--pid={}", std::process::id());
        let size = format!("--fsize={bytes}:unlimited");
        assert!(Command::new("prlimit").args([own, size]).status().unwrap().success());
    }

    #[test]
    fn a_failed_write_ends_all_writing() {
        let dir = tempfile::tempdir().unwrap();
        // The signal of the limit is ignored, so that the write fails instead.
        let mut command = Command::new("sh");
        command
            .args(["-c", "trap '' XFSZ; exec \"$0\" \"$@\""])
            .arg(env::current_exe().unwrap())
            .args(["--exact", "refused::full::child", "--ignored", "--nocapture"])
            .env(DIR, dir.path());
        let (mut child, output) = spawn(&mut command);
        let lines = output.lines().map(Result::unwrap);
        let output: Vec<String> = lines.filter(|line| line.contains("refused: ")).collect();
        assert!(child.wait().unwrap().success());
        assert_eq!(output.len(), 2, "{output:?}");
        assert_eq!(output[1], format!("still {}", output[0]), "the first failure, again");

        let opened = open(dir.path()).unwrap();
        assert_eq!(opened.lost, None);
        let mut model = Model::default();
        model.apply(&model.batch(&small_world()[..10]));
        model.check(&opened.store);
    }
}
