//! Reader of the vectors that the clients of all languages share.

use weft_core::codec::Decode;

/// Text of a file of vectors.
#[derive(Clone, Copy)]
pub(crate) struct Vectors(pub(crate) &'static str);

impl Vectors {
    /// The fields of the lines of one kind, from their name on.
    pub(crate) fn lines(self, kind: &str) -> impl Iterator<Item = Vec<&'static str>> {
        let fields = self.0.lines().filter_map(move |line| line.strip_prefix(kind));
        fields.map(|fields| fields.split_whitespace().collect())
    }

    pub(crate) fn line(self, kind: &str, name: &str) -> Vec<&'static str> {
        self.lines(kind).find(|fields| fields[0] == name).unwrap()
    }

    pub(crate) fn bytes(self, name: &str) -> Vec<u8> {
        let byte = |pair| u8::from_str_radix(str::from_utf8(pair).unwrap(), 16).unwrap();
        self.line("value", name)[1].as_bytes().chunks(2).map(byte).collect()
    }

    pub(crate) fn value<T: Decode>(self, name: &str) -> T {
        T::from_bytes(&self.bytes(name)).unwrap()
    }
}
