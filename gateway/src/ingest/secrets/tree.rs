//! Credentials in nested data: finds the secret scalars of JSON and CBOR, at any depth.
//!
//! A scalar has the name of its member, also inside of arrays. Everything below the name of a
//! certain credential is secret. In a record, the value also has the name that the record states.

use std::{borrow::Cow, ops::Range};

use super::{
    pin::is_lock_command,
    rule::{Role, Secrecy},
    text,
};

/// Type of a scalar.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ScalarType {
    Text,
    Bytes,
    Number,
    /// A boolean or null.
    Constant,
}

/// Name of a member, or value that is no container.
pub(super) struct Scalar<'a> {
    pub(super) span: Range<usize>,
    pub(super) of_type: ScalarType,
    /// Unescaped text, bytes, or the digits of a number.
    pub(super) content: Cow<'a, [u8]>,
}

impl Scalar<'_> {
    fn is_text_or_pin(&self) -> bool {
        self.of_type == ScalarType::Text || Secrecy::Pin.hides(&self.content)
    }
}

/// Receives the parts of a document in their order.
pub(super) struct SecretFinder<'a> {
    /// Secrecy of a document that is one text, or one number with the form of a PIN.
    bare: Secrecy,
    open: Vec<Container<'a>>,
    masked: Vec<Scalar<'a>>,
}

#[derive(Default)]
struct Container<'a> {
    is_map: bool,
    inherited: Secrecy,
    /// The member whose value comes next.
    member: Option<(Secrecy, Role)>,
    /// The name of that member.
    member_name: Cow<'a, [u8]>,
    /// Secrecy of the name that this record states.
    named: Option<Secrecy>,
    /// Secrecy of the last base name among the records of this array.
    base: Secrecy,
    /// Values of this record, whose name can follow them.
    values: Vec<Scalar<'a>>,
    /// Members with [`Role::Code`] that can be a PIN. Their command can follow them.
    codes: Vec<Scalar<'a>>,
    /// Whether a value of this record is a command for a lock.
    commands_lock: bool,
}

impl<'a> SecretFinder<'a> {
    pub(super) const fn new(bare: Secrecy) -> Self {
        Self { bare, open: Vec::new(), masked: Vec::new() }
    }

    pub(super) fn open(&mut self, is_map: bool) {
        let place = self.open.last_mut().and_then(|parent| parent.next_place(b""));
        let inherited = place.map(|(secrecy, _)| secrecy);
        let inherited = inherited.filter(|it| !is_map || *it == Secrecy::Certain);
        let inherited = inherited.unwrap_or_default();
        self.open.push(Container { is_map, inherited, ..Container::default() });
    }

    pub(super) fn close(&mut self) {
        let Some(container) = self.open.pop() else { return };
        let Container { inherited, named, values, codes, commands_lock, .. } = container;
        let of_codes = if commands_lock { Secrecy::Certain } else { inherited };
        codes.into_iter().for_each(|code| self.check(code, of_codes));
        let named = named.or(self.open.last().map(|parent| parent.base)).unwrap_or_default();
        values.into_iter().for_each(|value| self.check(value, named.max(inherited)));
    }

    pub(super) fn add(&mut self, scalar: Scalar<'a>) {
        let Some((container, outer)) = self.open.split_last_mut() else {
            let is_secret = self.bare == Secrecy::Certain && scalar.is_text_or_pin();
            return self.check(scalar, if is_secret { self.bare } else { Secrecy::Public });
        };
        let place = container.next_place(&scalar.content);
        match place {
            None => container.member_name.clone_from(&scalar.content),
            Some(_) => {
                container.commands_lock |= is_lock_command(&container.member_name, &scalar.content);
            }
        }
        let (secrecy, role) = place.unwrap_or_default();
        match (role, outer.last_mut()) {
            (Role::Code, _) if scalar.is_text_or_pin() => return container.codes.push(scalar),
            (Role::Value, _) => return container.values.push(scalar),
            (Role::Name, _) if !scalar.content.is_empty() => {
                container.named = container.named.max(Some(Secrecy::of(&scalar.content)));
            }
            (Role::BaseName, Some(pack)) => pack.base = Secrecy::of(&scalar.content),
            _ => {}
        }
        self.check(scalar, secrecy);
    }

    /// Returns the scalars with secrets, and their masked content.
    pub(super) fn finish(self) -> impl Iterator<Item = Scalar<'a>> {
        self.masked.into_iter()
    }

    fn check(&mut self, scalar: Scalar<'a>, secrecy: Secrecy) {
        let masked = match scalar.of_type {
            ScalarType::Text | ScalarType::Bytes => text::masked(&scalar.content, secrecy),
            ScalarType::Number => (secrecy == Secrecy::Certain).then(|| b"0".to_vec()),
            ScalarType::Constant => None,
        };
        self.masked.extend(masked.map(|masked| Scalar { content: masked.into(), ..scalar }));
    }
}

impl Container<'_> {
    /// Returns secrecy and role of the next item; `None` if that item is the name of a member.
    fn next_place(&mut self, content: &[u8]) -> Option<(Secrecy, Role)> {
        if !self.is_map {
            return Some((self.inherited, Role::Other));
        }
        let member = self.member.take();
        if member.is_none() {
            self.member = Some((Secrecy::of(content).max(self.inherited), Role::of(content)));
        }
        member
    }
}
