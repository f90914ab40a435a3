//! Tags: names with values that tell the sensors of one stream apart.

use std::{collections::BTreeMap, fmt, mem, str::FromStr};

use serde::{Deserialize, Serialize};

/// Tags, sorted by name. Their text is `room=freezer,floor=1`, in which a backslash escapes `,`,
/// `=`, a space and itself.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[cfg_attr(feature = "schema", derive(utoipa::ToSchema))]
#[serde(transparent)]
pub struct Tags(BTreeMap<String, String>);

/// Text that is no list of tags.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TagsError {
    /// A part has no name or no `=`.
    #[error("invalid tag {0:?}; write NAME=VALUE, and a comma in a value as \\,")]
    Malformed(String),
    /// A name has two values.
    #[error("the tag {0:?} has two values, which no series has; select one value")]
    Repeated(String),
}

impl Tags {
    /// The value of a tag.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// Sets a tag.
    pub fn insert(&mut self, name: &str, value: &str) {
        self.0.insert(name.to_owned(), value.to_owned());
    }

    /// Names and values, sorted by name.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// Whether there is no tag.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

impl<'a> FromIterator<(&'a str, &'a str)> for Tags {
    fn from_iter<I: IntoIterator<Item = (&'a str, &'a str)>>(tags: I) -> Self {
        // `collect` would add a sort to the WebAssembly of the npm package.
        let mut all = Self::default();
        for (name, value) in tags {
            all.insert(name, value);
        }
        all
    }
}

impl fmt::Display for Tags {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let escape = |text: &str| text.replace('\\', "\\\\").replace(',', "\\,");
        for (number, (name, value)) in self.iter().enumerate() {
            let comma = if number == 0 { "" } else { "," };
            let name = escape(name).replace('=', "\\=").replace(' ', "\\ ");
            write!(f, "{comma}{name}={}", escape(value))?;
        }
        Ok(())
    }
}

impl FromStr for Tags {
    type Err = TagsError;

    /// Ignores spaces before a name.
    fn from_str(text: &str) -> Result<Self, TagsError> {
        let mut tags = Self::default();
        if text.is_empty() {
            return Ok(tags);
        }
        let mut name = None;
        let mut word = String::new();
        let mut rest = text.chars().peekable();
        loop {
            match rest.next() {
                Some('\\') => {
                    word.push(rest.next_if(|next| "\\,= ".contains(*next)).unwrap_or('\\'));
                }
                Some(' ') if name.is_none() && word.is_empty() => {}
                Some('=') if name.is_none() && !word.is_empty() => {
                    name = Some(mem::take(&mut word));
                }
                end @ (Some(',') | None) => {
                    let value = mem::take(&mut word);
                    let name = name.take().ok_or_else(|| TagsError::Malformed(value.clone()))?;
                    if tags.get(&name).is_some_and(|earlier| earlier != value) {
                        return Err(TagsError::Repeated(name));
                    }
                    tags.0.insert(name, value);
                    if end.is_none() {
                        return Ok(tags);
                    }
                }
                Some(character) => word.push(character),
            }
        }
    }
}
