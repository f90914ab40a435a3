//! Matching of files and digests: finds each missing, changed and extra file.
//!
//! Invariant: a file counts as proved only if a digest of the proof has its content.

use std::collections::HashMap;

use serde::Serialize;
use weft_text::format::hex;

use crate::files::digest::{FileDigest, HashedFile};

/// A digest that the ledger has.
pub(super) struct Anchor {
    pub(super) digest: FileDigest,
    /// Ledger time of its commit, in ms.
    pub(super) committed: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum State {
    Same,
    /// The content is proved, under another name.
    Renamed,
    Changed,
    Missing,
    Extra,
}

/// The verdict about one file, one digest, or both.
#[derive(Debug, Serialize)]
pub(super) struct Finding {
    pub(super) state: State,
    pub(super) file: Option<String>,
    pub(super) posted: Option<FileDigest>,
    pub(super) committed: Option<u64>,
}

/// Files and digests, each of which gets one finding.
struct Matcher<'a> {
    files: &'a [HashedFile],
    anchors: &'a [Anchor],
    /// The files by their plain and by their blinded digests, and by their last names.
    by_digest: HashMap<String, Vec<usize>>,
    by_name: HashMap<&'a str, Vec<usize>>,
    is_taken: Vec<bool>,
    of_anchor: Vec<Option<(State, usize)>>,
}

/// Pairs files and digests, from the most certain kind of pair to the least.
pub(super) fn compare(files: &[HashedFile], anchors: &[Anchor]) -> Vec<Finding> {
    let mut matcher = Matcher::new(files, anchors);
    matcher.pair(State::Same, |it, digest| {
        it.with_content(digest).filter(|file| it.has_name(*file, digest)).collect()
    });
    matcher.repeat_pairs();
    // Two clips that swapped their names have both changed.
    matcher.pair(State::Changed, |it, digest| it.with_name(digest));
    matcher.pair(State::Renamed, |it, digest| it.with_content(digest).collect());
    matcher.repeat_pairs();
    let mut by_size = HashMap::<_, Vec<_>>::new();
    for (index, file) in files.iter().enumerate().filter(|(index, _)| matcher.is_free(*index)) {
        by_size.entry(Some(file.size)).or_default().push(index);
    }
    // Without names, only the size can tell a changed file from an extra one.
    matcher.pair(State::Changed, |_, digest| {
        by_size
            .get(&digest.size)
            .filter(|it| it.len() == 1 && digest.name.is_none())
            .cloned()
            .unwrap_or_default()
    });
    matcher.findings()
}

impl<'a> Matcher<'a> {
    fn new(files: &'a [HashedFile], anchors: &'a [Anchor]) -> Self {
        let mut by_digest = HashMap::<_, Vec<_>>::new();
        let mut by_name = HashMap::<_, Vec<_>>::new();
        let has_salts = anchors.iter().any(|anchor| anchor.digest.sha256_blinded.is_some());
        for (index, file) in files.iter().enumerate() {
            let blinded = if has_salts { file.blinded() } else { Vec::new() };
            let blinded = blinded.iter().map(|digest| format!("blinded {digest}"));
            for digest in blinded.chain([hex(&file.sha256)]) {
                by_digest.entry(digest).or_default().push(index);
            }
            by_name.entry(last_name(&file.name)).or_default().push(index);
        }
        let is_taken = vec![false; files.len()];
        let of_anchor = vec![None; anchors.len()];
        Self { files, anchors, by_digest, by_name, is_taken, of_anchor }
    }

    fn is_free(&self, file: usize) -> bool {
        self.is_taken.get(file) == Some(&false)
    }

    fn with_content(&self, digest: &FileDigest) -> impl Iterator<Item = usize> {
        let blinded = digest.sha256_blinded.as_ref().map(|it| format!("blinded {it}"));
        let files = blinded.or(digest.sha256.clone()).and_then(|key| self.by_digest.get(&key));
        let has_size = |file: &HashedFile| digest.size.is_none_or(|size| size == file.size);
        files
            .into_iter()
            .flatten()
            .copied()
            .filter(move |file| self.files.get(*file).is_some_and(has_size))
    }

    /// Returns the files whose paths are nearest to the name.
    fn with_name(&self, digest: &FileDigest) -> Vec<usize> {
        let files = digest.name.as_deref().and_then(|name| self.by_name.get(last_name(name)));
        let files = files.into_iter().flatten();
        let fitting =
            Vec::from_iter(files.filter_map(|it| Some((self.distance(*it, digest)?, *it))));
        let least = fitting.iter().map(|(distance, _)| *distance).min();
        fitting.into_iter().filter(|it| Some(it.0) == least).map(|(_, file)| file).collect()
    }

    /// A digest without a name fits each file.
    fn has_name(&self, file: usize, digest: &FileDigest) -> bool {
        digest.name.is_none()
            || self.distance(file, digest) == Some(0)
            || self.with_name(digest).contains(&file)
    }

    /// The checked folder can lie above or below the posted one, so the shorter path must end the
    /// longer one. Returns the number of further levels.
    fn distance(&self, file: usize, digest: &FileDigest) -> Option<usize> {
        let own = self.files.get(file)?.name.rsplit('/');
        let posted = digest.name.as_ref()?.rsplit('/');
        let fits = own.clone().zip(posted.clone()).all(|(own, posted)| own == posted);
        fits.then(|| own.count().abs_diff(posted.count()))
    }

    /// Gives each digest without a file the first free one of its `candidates`.
    fn pair(&mut self, state: State, candidates: impl Fn(&Self, &FileDigest) -> Vec<usize>) {
        let mut order = Vec::from_iter(self.anchors.iter().enumerate());
        // A digest without a name must not take the file of one with a name.
        order.sort_by_key(|(_, anchor)| anchor.digest.name.is_none());
        for (index, anchor) in order {
            if self.of_anchor.get(index) != Some(&None) {
                continue;
            }
            let Some(file) =
                candidates(self, &anchor.digest).into_iter().find(|it| self.is_free(*it))
            else {
                continue;
            };
            if let (Some(pair), Some(is_taken)) =
                (self.of_anchor.get_mut(index), self.is_taken.get_mut(file))
            {
                *pair = Some((state, file));
                *is_taken = true;
            }
        }
    }

    /// A digest that was posted again needs no second file.
    fn repeat_pairs(&mut self) {
        let key = |anchor: &'a Anchor| {
            (&anchor.digest.sha256, &anchor.digest.sha256_blinded, &anchor.digest.name)
        };
        let pairs = self.anchors.iter().zip(&self.of_anchor);
        let paired: HashMap<_, _> =
            pairs.filter_map(|(anchor, pair)| Some((key(anchor), (*pair)?))).collect();
        for (anchor, pair) in self.anchors.iter().zip(&mut self.of_anchor) {
            *pair = pair.or(paired.get(&key(anchor)).copied());
        }
    }

    fn findings(&self) -> Vec<Finding> {
        let name = |file: usize| self.files.get(file).map(|file| file.name.clone());
        let mut is_listed = vec![false; self.files.len()];
        let mut findings = Vec::new();
        for (anchor, pair) in self.anchors.iter().zip(&self.of_anchor) {
            let listed = pair.and_then(|(_, file)| is_listed.get_mut(file));
            if !listed.is_some_and(|is_listed| std::mem::replace(is_listed, true)) {
                let (state, file) =
                    pair.map_or((State::Missing, None), |(state, file)| (state, name(file)));
                findings.push(Finding {
                    state,
                    file,
                    posted: Some(anchor.digest.clone()),
                    committed: Some(anchor.committed),
                });
            }
        }
        let extra =
            |file| Finding { state: State::Extra, file: name(file), posted: None, committed: None };
        findings.extend((0..self.files.len()).filter(|file| self.is_free(*file)).map(extra));
        findings
    }
}

fn last_name(path: &str) -> &str {
    path.rsplit('/').next().unwrap_or(path)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    /// A clip of the hour `hour`, whose content and size follow from `content`.
    fn clip(hour: usize, content: u8) -> HashedFile {
        let (name, size) = (format!("{hour}/00.mp4"), u64::from(content));
        HashedFile { path: name.clone().into(), name, size, sha256: vec![content] }
    }

    fn anchor(file: &HashedFile, has_name: bool) -> Anchor {
        let (size, sha256) = (Some(file.size), Some(hex(&file.sha256)));
        let name = has_name.then(|| file.name.clone());
        Anchor { digest: FileDigest { size, sha256, sha256_blinded: None, name }, committed: 1 }
    }

    fn states(files: &[HashedFile], anchors: &[Anchor]) -> Vec<State> {
        compare(files, anchors).iter().map(|finding| finding.state).collect()
    }

    proptest! {
        #[test]
        fn each_edit_of_a_folder_is_named(
            edits in proptest::collection::vec((0..4_u8, any::<bool>()), 1..20),
        ) {
            let (mut files, mut anchors, mut expected) = (Vec::new(), Vec::new(), Vec::new());
            for (content, (hour, (edit, is_repeated))) in (0..).zip(edits.into_iter().enumerate()) {
                let (state, posts) = match edit {
                    0 => (State::Same, 1 + usize::from(is_repeated)),
                    1 => (State::Changed, 1 + usize::from(is_repeated)),
                    2 => (State::Missing, 1),
                    _ => (State::Extra, 0),
                };
                anchors.extend((0..posts).map(|_| anchor(&clip(hour, content), true)));
                let content = if state == State::Changed { content + 100 } else { content };
                files.extend((state != State::Missing).then(|| clip(hour, content)));
                expected.push(state);
            }
            expected.sort_by_key(|state| *state == State::Extra);
            files.reverse();
            prop_assert_eq!(states(&files, &anchors), expected);
        }
    }

    #[test]
    fn swapped_copied_and_replaced_clips_do_not_pass() {
        use State::{Changed, Extra, Missing, Renamed, Same};
        let posted = |has_name| [clip(8, 1), clip(9, 2)].map(|file| anchor(&file, has_name));
        assert_eq!(states(&[clip(8, 2), clip(9, 1)], &posted(true)), [Changed, Changed]);
        assert_eq!(states(&[clip(8, 1), clip(7, 2)], &posted(true)), [Same, Renamed]);
        assert_eq!(states(&[clip(8, 1), clip(9, 1)], &posted(false)), [Same, Missing, Extra]);
        let edited = HashedFile { size: 2, ..clip(9, 3) };
        assert_eq!(states(&[clip(8, 1), edited], &posted(false)), [Same, Changed]);
        let posted_again = [clip(8, 1), clip(8, 3)].map(|file| anchor(&file, true));
        assert_eq!(states(&[clip(8, 3)], &posted_again), [Missing, Same]);
        let named = |name: String, content| HashedFile { name, ..clip(0, content) };
        let folder = |above: &str, [new, old]: [u8; 2]| {
            [named(format!("{above}00.mp4"), new), named(format!("{above}old/00.mp4"), old)]
        };
        let posted = folder("", [1, 2]).map(|file| anchor(&file, true));
        for above in ["", "hall/"] {
            assert_eq!(states(&folder(above, [1, 2]), &posted), [Same, Same]);
            assert_eq!(states(&folder(above, [2, 1]), &posted), [Changed, Changed]);
        }
    }
}
