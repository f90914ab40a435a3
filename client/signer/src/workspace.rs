//! Working memory of a derivation or a signature, and its erasure.

use zeroize::Zeroize as _;

use crate::field::{N, Poly, RANK};

/// Stack below a [`Workspace`] that is overwritten after its use, in bytes. The compiler keeps
/// sponges and copies of registers there. `testing/firmware` fails if a secret lies deeper.
const FRAMES_BYTES: usize = 384 * size_of::<usize>();

/// Five polynomials, which are all that the algorithms hold at a time.
pub(crate) struct Workspace {
    /// The product of the matrix with a vector.
    pub(crate) vector: [Poly; RANK],
    /// A factor of that product, or a product with the challenge.
    pub(crate) poly: Poly,
}

impl Workspace {
    /// Calls `work` with a workspace on the stack. Then erases the workspace and the frames below.
    #[inline(never)]
    pub(crate) fn lend(work: &mut dyn FnMut(&mut Self)) {
        // As a constant, the value is built in place.
        let mut workspace = const { Self { vector: [[0; N]; RANK], poly: [0; N] } };
        // An inlined `work` would keep its variables in this frame, which is not erased.
        core::hint::black_box(work)(&mut workspace);
        workspace.vector.zeroize();
        workspace.poly.zeroize();
        erase_frames();
    }
}

#[inline(never)]
fn erase_frames() {
    [0_usize; FRAMES_BYTES / size_of::<usize>()].zeroize();
}
