//! Parse cache: the newest text of each kind of device file, with its content.
//!
//! One request loads the files dozens of times. Parsing costs a hundred times as much as reading,
//! and needs many times the size of the file in memory.
//!
//! Invariant: each load reads the file, and only an equal text is a hit. So no edit is missed,
//! whatever the length and the time of the file are.

use std::{
    any::{Any, TypeId},
    collections::BTreeMap,
    sync::Arc,
};

use parking_lot::{Mutex, MutexGuard};
use serde::{Serialize, de::DeserializeOwned};

/// The content of a device file.
pub(crate) trait Content:
    Clone + PartialEq + Serialize + DeserializeOwned + Send + Sync + 'static
{
}

impl<T: Clone + PartialEq + Serialize + DeserializeOwned + Send + Sync + 'static> Content for T {}

struct Parsed {
    text: String,
    content: Arc<dyn Any + Send + Sync>,
}

fn cache() -> MutexGuard<'static, BTreeMap<TypeId, Parsed>> {
    static CACHE: Mutex<BTreeMap<TypeId, Parsed>> = Mutex::new(BTreeMap::new());
    CACHE.lock()
}

/// Returns the content of `text`. The lock covers the parser, so that concurrent readers of a
/// changed file parse it once.
pub(crate) fn parse<T: Content>(text: &str) -> Result<Arc<T>, toml::de::Error> {
    let mut cache = cache();
    if let Some(known) = cache.get(&TypeId::of::<T>())
        && known.text == text
        && let Ok(content) = known.content.clone().downcast()
    {
        return Ok(content);
    }
    let content = Arc::new(toml::from_str::<T>(text)?);
    cache.insert(TypeId::of::<T>(), Parsed { text: text.to_owned(), content: content.clone() });
    Ok(content)
}

/// Notes that `text` was written for `content`.
pub(crate) fn note_written<T: Content>(text: String, content: &T) {
    // The tests of this package would otherwise never parse what they write.
    #[cfg(test)]
    assert!(toml::from_str::<T>(&text).is_ok_and(|parsed| parsed == *content), "{text}");
    cache().insert(TypeId::of::<T>(), Parsed { text, content: Arc::new(content.clone()) });
}

#[cfg(test)]
mod tests {
    use super::*;

    type Counts = BTreeMap<String, u8>;

    #[test]
    fn only_an_equal_text_is_a_hit() {
        let first = parse::<Counts>("a = 1").unwrap();
        assert!(Arc::ptr_eq(&first, &parse("a = 1").unwrap()));
        assert_eq!(parse::<Counts>("a = 2").unwrap()["a"], 2);
        assert!(parse::<Counts>("a = x").is_err());
        note_written("a = 3".to_owned(), &Counts::from([("a".to_owned(), 3)]));
        assert_eq!(parse::<Counts>("a = 3").unwrap()["a"], 3);
        assert_eq!(parse::<Counts>("a = 1").unwrap(), first);
    }
}
