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
        assert!(backup.write(&path(name), None).unwrap_err().cause().contains(cause));
    }
    backup.write(&path("file"), None).and(backup.write(&path("file"), None)).unwrap();
    dir
}

fn restore(
    file: &Path,
    to: Option<&Path>,
    existing: Existing,
) -> Result<Vec<RestoredPlace>, weft_sdk::Error> {
    super::restore(&CheckedBackup::open(file, None)?, to, existing)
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
        backup.write(&file, None).unwrap();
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

/// The file `encrypted` of the service, with several chunks of the cipher.
fn encrypted(dir: &TempDir, key: &BackupKey) -> PathBuf {
    let file = dir.path().join("encrypted");
    fs::write(dir.path().join("a/large"), "a secret ".repeat(15_000)).unwrap();
    let backup = Backup::take("test", &[dir.path().join("a")]).unwrap();
    backup.write(&file, Some(&key.public())).unwrap();
    file
}

#[test]
fn only_its_key_opens_an_encrypted_backup() {
    let dir = service();
    let key_file = dir.path().join("backup.key");
    fs::write(&key_file, BackupKey::generate().file_text()).unwrap();
    let key = BackupKey::load(&key_file).unwrap();
    let file = encrypted(&dir, &key);
    assert!(!String::from_utf8_lossy(&fs::read(&file).unwrap()).contains("a secret"));
    let cause = |key| CheckedBackup::open(&file, key).err().unwrap().cause().to_owned();
    let other = BackupKey::generate();
    assert!(cause(None).contains("is encrypted"));
    assert!(cause(Some(&other)).contains("does not open"));
    let backup = CheckedBackup::open(&file, Some(&key)).unwrap();
    super::restore(&backup, Some(&dir.path().join("to")), Existing::Refuse).unwrap();
    let read = |name: &str| fs::read(dir.path().join(name)).unwrap();
    assert_eq!(read("to/a/large"), read("a/large"));
    assert!(CheckedBackup::open(&dir.path().join("file"), Some(&key)).is_ok(), "a plain file");
}

/// The programs `age-keygen` and `age` have written both files.
#[test]
fn the_released_sample_of_an_encrypted_backup_opens() {
    let samples = Path::new(env!("CARGO_MANIFEST_DIR")).join("../testing/compat/files");
    let key = BackupKey::load(&samples.join("backup-key.txt")).unwrap();
    let backup = CheckedBackup::open(&samples.join("encrypted.backup"), Some(&key)).unwrap();
    assert_eq!(backup.manifest.kind, MARKET_KIND);
}

#[test]
fn a_cut_changed_or_extended_encrypted_file_is_refused() {
    let dir = service();
    let key = BackupKey::generate();
    let file = encrypted(&dir, &key);
    let whole = fs::read(&file).unwrap();
    let is_refused = |bytes: &[u8]| {
        fs::write(&file, bytes).unwrap();
        CheckedBackup::open(&file, Some(&key)).is_err()
    };
    // The header ends with a line of 48 bytes, and a nonce of 16 bytes follows.
    let payload = whole.windows(5).position(|it| it == b"\n--- ").unwrap() + 1 + 48 + 16;
    let chunks = (payload..whole.len()).step_by((64 << 10) + 16);
    for at in (0..payload).step_by(7).chain(chunks).chain([whole.len() - 1]) {
        let mut changed = whole.clone();
        changed[at] ^= 1;
        assert!(is_refused(&whole[..at]) && is_refused(&changed), "at {at}");
    }
    assert!(is_refused(&[whole.as_slice(), &[0]].concat()));
    assert!(!is_refused(&whole));
}

#[test]
fn a_backup_replaces_an_encrypted_backup_and_no_other_encrypted_file() {
    let dir = service();
    let key = BackupKey::generate();
    let file = encrypted(&dir, &key);
    let backup = Backup::take("test", &[dir.path().join("b")]).unwrap();
    backup.write(&file, Some(&key.public())).unwrap();
    let recipient = age::pq::Identity::generate().to_public();
    fs::write(&file, age::encrypt(&recipient, b"passwords").unwrap()).unwrap();
    assert!(backup.write(&file, None).unwrap_err().cause().contains("no backup"));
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
