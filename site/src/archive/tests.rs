//! Backup files: round trip, damage, foreign names, and existing data.

use std::{
    fs::{self, File},
    os::unix::fs::PermissionsExt as _,
};

use tar::{Builder, EntryType, Header};
use tempfile::TempDir;

use super::{extract::set_mode, *};

/// A folder with `a/key`, `a/store/lock`, `a/store/data/1`, `b/key`, and their backup `file`.
fn service() -> TempDir {
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name);
    for name in ["a/key", "a/store/lock", "a/store/data/1", "b/key"] {
        fs::create_dir_all(path(name).parent().unwrap()).unwrap();
        fs::write(path(name), name).unwrap();
    }
    set_mode(&path("a/key"), 0o600).unwrap();
    let backup = Backup::take("test", &["a/key", "a/store/data", "a/store", "b/key"].map(path));
    let backup = backup.unwrap();
    for (name, cause) in [("a/store/file", "a part of"), ("b", "no backup")] {
        assert!(backup.write(&path(name)).unwrap_err().cause().contains(cause));
    }
    backup.write(&path("file")).and(backup.write(&path("file"))).unwrap();
    dir
}

fn restore(
    file: &Path,
    to: Option<&Path>,
    existing: Existing,
) -> Result<Vec<RestoredPlace>, weft_sdk::Error> {
    super::restore(&CheckedBackup::open(file)?, to, existing)
}

fn mode(path: PathBuf) -> u32 {
    path.metadata().unwrap().permissions().mode() & 0o777
}

#[test]
fn contents_and_permissions_return_to_their_places_or_to_another_folder() {
    let dir = service();
    let path = |name: &str| dir.path().join(name);
    fs::remove_dir_all(path("a")).unwrap();
    restore(&path("file"), None, Existing::Refuse).unwrap();
    restore(&path("file"), Some(&path("x/y")), Existing::Refuse).unwrap();
    for (name, text) in [
        ("a/store/data/1", "a/store/data/1"),
        ("x/y/store/data/1", "a/store/data/1"),
        ("x/y/key", "a/key"),
        ("x/y/_key", "b/key"),
    ] {
        assert_eq!(fs::read_to_string(path(name)).unwrap(), text);
    }
    assert_eq!(["file", "a/key", "x/y/key"].map(path).map(mode), [0o600; 3]);
    assert_eq!(fs::read_dir(path("x/y")).unwrap().count(), 3, "no draft stays");
}

#[test]
fn existing_data_is_never_lost_and_a_running_service_is_never_touched() {
    let dir = service();
    let path = |name: &str| dir.path().join(name);
    let run = |existing| restore(&path("file"), None, existing);
    fs::write(path("a/key"), "newer").unwrap();
    fs::remove_file(path("b/key")).unwrap();
    assert!(run(Existing::Refuse).unwrap_err().cause().contains("a/key"));
    let lock = File::open(path("a/store/lock")).unwrap();
    lock.lock().unwrap();
    assert!(run(Existing::MoveAside).unwrap_err().cause().contains("running"));
    assert!(!path("b/key").exists());
    run(Existing::Keep).unwrap();
    assert!(path("b/key").exists() && fs::read(path("a/key")).unwrap() == b"newer");
    lock.unlock().unwrap();
    let places = run(Existing::MoveAside).unwrap();
    assert_eq!(fs::read(places[0].moved_to.as_ref().unwrap()).unwrap(), b"newer");
    assert_eq!(fs::read(path("a/key")).unwrap(), b"a/key");
}

#[test]
fn a_partial_restore_mixes_no_files_that_belong_together() {
    let names = ["devices.toml", "private.toml", "gateway.id", "queue"];
    // For each file: 0 is unchanged, 1 is missing, 2 has changed since the backup.
    for number in 0..3_u32.pow(4) {
        let states = [1, 3, 9, 27].map(|digit| number / digit % 3);
        let dir = tempfile::tempdir().unwrap();
        let (paths, file) = (names.map(|name| dir.path().join(name)), dir.path().join("file"));
        paths.iter().for_each(|path| fs::write(path, "old").unwrap());
        let mut backup = Backup::take("gateway", &paths).unwrap();
        backup.mark_registry(&paths[..2]);
        backup.write(&file).unwrap();
        for (path, state) in paths.iter().zip(states) {
            match state {
                1 => fs::remove_file(path).unwrap(),
                2 => fs::write(path, "new").unwrap(),
                _ => {}
            }
        }
        let is_mixed = states[2] == 2 || matches!(states[..2], [1, 2] | [2, 1]);
        let is_restored = restore(&file, None, Existing::Keep).is_ok();
        assert_eq!(is_restored, states.contains(&1) && !is_mixed, "{states:?}");
        assert_eq!(paths.iter().all(|path| path.exists()), is_restored || !states.contains(&1));
    }
}

#[test]
fn a_truncated_or_changed_file_is_refused_before_any_write() {
    let dir = service();
    let (file, to) = (dir.path().join("file"), dir.path().join("to"));
    let whole = fs::read(&file).unwrap();
    for at in (0..whole.len()).step_by(97).chain([whole.len() - 32, whole.len() - 1]) {
        let mut changed = whole.clone();
        changed[at] ^= 1;
        for bytes in [&whole[..at], &changed] {
            fs::write(&file, bytes).unwrap();
            restore(&file, Some(&to), Existing::Refuse).unwrap_err();
        }
    }
    assert!(!to.exists());
}

#[test]
fn no_name_and_no_link_leaves_the_target() {
    let dir = tempfile::tempdir().unwrap();
    let (file, to) = (dir.path().join("file"), dir.path().join("to"));
    let outside = dir.path().join("outside").display().to_string();
    for (place, name, kind, is_valid) in [
        ("p", "files/p/../../../outside", EntryType::Regular, false),
        ("p", outside.as_str(), EntryType::Regular, false),
        ("p", "files/p/link", EntryType::Symlink, false),
        ("p", "files/p/link", EntryType::Link, false),
        ("../outside", "files/p/file", EntryType::Regular, false),
        ("p", "files/p/file", EntryType::Regular, true),
    ] {
        let places = vec![Place { name: place.into(), path: to.join("p"), is_registry: false }];
        let manifest = Manifest { format: FORMAT, kind: "test".into(), time: 0, places };
        let manifest = serde_json::to_vec(&manifest).unwrap();
        let mut archive = Builder::new(DigestWriter::new(Vec::new()));
        for (name, kind, bytes) in [
            (MANIFEST, EntryType::Regular, &manifest[..]),
            ("files/p", EntryType::Directory, &[]),
            (name, kind, &[]),
        ] {
            let mut header = Header::new_gnu();
            header.as_old_mut().name[..name.len()].copy_from_slice(name.as_bytes());
            header.set_entry_type(kind);
            header.set_size(bytes.len() as u64);
            header.set_mode(0o600);
            header.set_cksum();
            archive.append(&header, bytes).unwrap();
        }
        let DigestWriter { inner, hasher } = archive.into_inner().unwrap();
        fs::write(&file, [inner, hasher.finish().to_vec()].concat()).unwrap();
        assert_eq!(restore(&file, Some(&to), Existing::Refuse).is_ok(), is_valid, "{name}");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1 + usize::from(is_valid));
    }
}
