//! Vector operations that BLAKE2s needs, and their portable form with one lane.

/// Operations on vectors of `WIDTH` words of 32 bits. A value proves that the CPU supports them.
///
/// Each method is `#[inline(always)]`, as is all generic code that calls one. Only inlined code is
/// compiled with the CPU features of a backend's entry function.
pub(crate) trait Simd<const WIDTH: usize>: Copy {
    type Vector: Copy;

    fn load(self, words: [u32; WIDTH]) -> Self::Vector;

    fn store(self, vector: Self::Vector) -> [u32; WIDTH];

    /// Adds in each lane, wrapping.
    fn add(self, a: Self::Vector, b: Self::Vector) -> Self::Vector;

    fn xor(self, a: Self::Vector, b: Self::Vector) -> Self::Vector;

    /// Rotates each lane right by `RIGHT` bits. `LEFT` is `32 - RIGHT`, which stable Rust cannot
    /// compute in a generic argument.
    fn rotate<const RIGHT: i32, const LEFT: i32>(self, vector: Self::Vector) -> Self::Vector;

    /// Copies `word` into each lane.
    #[inline(always)]
    fn splat(self, word: u32) -> Self::Vector {
        self.load([word; WIDTH])
    }
}

/// Scalar operations, which each CPU supports.
#[derive(Clone, Copy)]
pub(crate) struct Portable;

impl Simd<1> for Portable {
    type Vector = u32;

    #[inline(always)]
    fn load(self, [word]: [u32; 1]) -> u32 {
        word
    }

    #[inline(always)]
    fn store(self, vector: u32) -> [u32; 1] {
        [vector]
    }

    #[inline(always)]
    fn add(self, a: u32, b: u32) -> u32 {
        a.wrapping_add(b)
    }

    #[inline(always)]
    fn xor(self, a: u32, b: u32) -> u32 {
        a ^ b
    }

    #[inline(always)]
    fn rotate<const RIGHT: i32, const LEFT: i32>(self, vector: u32) -> u32 {
        vector >> RIGHT | vector << LEFT
    }
}
