//! Records: terms and state as structs with an encoding of fixed length.
//!
//! Fields follow each other in the order of their declaration. Integers are little-endian.
//!
//! Invariant: the length of a state never changes, so a state that fits the limit of the proposal
//! at the start fits in every step.

use crate::text::{Text, Value};

/// A value with an encoding of fixed length: an integer, a `bool`, an array, or a [`record!`].
///
/// [`record!`]: crate::record!
pub trait Record: Sized {
    /// Length of the encoding, in bytes.
    const BYTES: usize;
    /// The value whose bytes are all zero. Each state starts with this value.
    const ZERO: Self;
    /// Length of an end that encoded terms may omit, in bytes. Only [`Extended`] has one.
    const OPTIONAL_BYTES: usize = 0;

    /// Overwrites the value from [`Self::BYTES`] bytes.
    fn read(&mut self, bytes: &[u8]);

    /// Encodes the value into [`Self::BYTES`] bytes.
    fn write(&self, bytes: &mut [u8]);

    /// Length of the encoding that the ledger stores of a state: [`Self::BYTES`], or that length
    /// without [`Self::OPTIONAL_BYTES`]. The length must be the same in each step.
    #[doc(hidden)]
    #[inline(always)]
    fn stored_bytes(&self) -> usize {
        Self::BYTES
    }

    /// Overwrites the items of an array. Bytes are copied at once, which needs less fuel.
    #[doc(hidden)]
    #[inline(always)]
    #[expect(clippy::chunks_exact_to_as_chunks, reason = "`as_chunks` takes no generic length")]
    fn read_items(items: &mut [Self], bytes: &[u8]) {
        for (item, bytes) in items.iter_mut().zip(bytes.chunks_exact(Self::BYTES)) {
            item.read(bytes);
        }
    }

    /// Writes the value as text: a record as one line per field.
    fn show(&self, text: &mut Text<'_>);

    /// Decodes a value; `None` if `bytes` has a wrong length.
    #[inline(always)]
    fn from_bytes(bytes: &[u8]) -> Option<Self> {
        fits::<Self>(bytes).then(|| {
            let mut value = Self::ZERO;
            value.read(bytes);
            value
        })
    }

    /// Encodes the value, for example as the terms of a proposal.
    #[cfg(not(target_arch = "wasm32"))]
    fn to_bytes(&self) -> std::vec::Vec<u8> {
        let mut bytes = std::vec![0; Self::BYTES];
        self.write(&mut bytes);
        bytes
    }
}

/// Terms with later additions. The encoding of `base` alone is valid too, and has zero `options`.
/// Not for use inside of another record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Extended<B, O> {
    /// The fields that all terms have.
    pub base: B,
    /// The additions.
    pub options: O,
}

impl<B, O: Record> From<B> for Extended<B, O> {
    fn from(base: B) -> Self {
        Self { base, options: O::ZERO }
    }
}

impl<B: Record, O: Record> Record for Extended<B, O> {
    const BYTES: usize = B::BYTES + O::BYTES;
    const ZERO: Self = Self { base: B::ZERO, options: O::ZERO };
    const OPTIONAL_BYTES: usize = O::BYTES;

    #[inline(always)]
    fn read(&mut self, bytes: &[u8]) {
        if let Some((base, options)) = bytes.split_at_checked(B::BYTES) {
            self.base.read(base);
            self.options = O::from_bytes(options).unwrap_or(O::ZERO);
        }
    }

    fn write(&self, bytes: &mut [u8]) {
        let (base, options) = bytes.split_at_mut(B::BYTES);
        self.base.write(base);
        self.options.write(options);
    }

    fn show(&self, text: &mut Text<'_>) {
        self.base.show(text);
        self.options.show(text);
    }
}

/// Whether `bytes` has the length of an encoded `T`.
#[inline(always)]
pub(crate) const fn fits<T: Record>(bytes: &[u8]) -> bool {
    bytes.len() == T::BYTES || bytes.len() == T::BYTES - T::OPTIONAL_BYTES
}

/// Declares a struct that implements [`Record`]. The fields have the visibility of the struct.
///
/// ```
/// use weft_module::{Record as _, record};
///
/// record! { Terms { limit: i16, prices: [u8; 2] } }
/// assert_eq!(Terms { limit: -2, prices: [3, 4] }.to_bytes(), [254, 255, 3, 4]);
/// ```
#[macro_export]
macro_rules! record {
    ($(#[$meta:meta])* $vis:vis $name:ident {
        $($(#[$field_meta:meta])* $field:ident: $type:ty),* $(,)?
    }) => {
        $(#[$meta])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        $vis struct $name {
            $($(#[$field_meta])* $vis $field: $type,)*
        }

        // Inlined, all offsets are constants, and no bounds check costs fuel.
        impl $crate::Record for $name {
            const BYTES: usize = 0 $(+ <$type as $crate::Record>::BYTES)*;
            const ZERO: Self = Self { $($field: <$type as $crate::Record>::ZERO,)* };

            #[inline(always)]
            fn read(&mut self, _rest: &[u8]) {
                $(let (bytes, _rest) = _rest.split_at(<$type as $crate::Record>::BYTES);
                $crate::Record::read(&mut self.$field, bytes);)*
            }

            #[inline(always)]
            fn write(&self, _rest: &mut [u8]) {
                $(let (bytes, _rest) = _rest.split_at_mut(<$type as $crate::Record>::BYTES);
                $crate::Record::write(&self.$field, bytes);)*
            }

            fn show(&self, _text: &mut $crate::Text<'_>) {
                $(_text.end_line();
                _text.write(concat!(stringify!($field), "\t"), &[]);
                $crate::Record::show(&self.$field, _text);)*
                _text.end_line();
            }
        }
    };
}

macro_rules! integers {
    ($variant:ident: $($type:ty $({ $method:item })?),*) => {$(
        impl Record for $type {
            const BYTES: usize = size_of::<Self>();
            const ZERO: Self = 0;

            #[inline(always)]
            fn read(&mut self, bytes: &[u8]) {
                *self = bytes.first_chunk().copied().map_or(0, Self::from_le_bytes);
            }

            #[inline(always)]
            fn write(&self, bytes: &mut [u8]) {
                if let Some(bytes) = bytes.first_chunk_mut() {
                    *bytes = self.to_le_bytes();
                }
            }

            $($method)?

            fn show(&self, text: &mut Text<'_>) {
                text.write("{}", &[Value::$variant((*self).into())]);
            }
        }
    )*};
}

integers!(Count: u8 {
    #[inline(always)]
    fn read_items(items: &mut [Self], bytes: &[u8]) {
        items.copy_from_slice(bytes);
    }
});
integers!(Count: u16, u32, u64);
integers!(Signed: i8, i16, i32, i64);

impl Record for bool {
    const BYTES: usize = 1;
    const ZERO: Self = false;

    #[inline(always)]
    fn read(&mut self, bytes: &[u8]) {
        *self = bytes != [0];
    }

    #[inline(always)]
    fn write(&self, bytes: &mut [u8]) {
        u8::from(*self).write(bytes);
    }

    fn show(&self, text: &mut Text<'_>) {
        text.write(if *self { "yes" } else { "no" }, &[]);
    }
}

impl<T: Record, const N: usize> Record for [T; N] {
    const BYTES: usize = N * T::BYTES;
    const ZERO: Self = [T::ZERO; N];

    #[inline(always)]
    fn read(&mut self, bytes: &[u8]) {
        T::read_items(self, bytes);
    }

    #[inline(always)]
    fn write(&self, bytes: &mut [u8]) {
        for (item, bytes) in self.iter().zip(bytes.chunks_exact_mut(T::BYTES)) {
            item.write(bytes);
        }
    }

    fn show(&self, text: &mut Text<'_>) {
        for (index, item) in self.iter().enumerate() {
            text.write(if index == 0 { "" } else { " " }, &[]);
            item.show(text);
        }
    }
}
