/*
 * The tiny client of Weft as C99, for little-endian processors with 32 bits.
 *
 * weft-portable generates all that follows this prelude from the Rust sources. Change those, and
 * not the generated file. LICENSE and NOTICES.txt have the terms.
 */
#include "weft_pairing.h"
#include "weft_payment.h"

#if __STDC_HOSTED__
#include <string.h>
#else
void *memmove(void *to, const void *from, size_t count);
void *memset(void *to, int byte, size_t count);
int memcmp(const void *left, const void *right, size_t count);
#endif

#if UINTPTR_MAX != 0xffffffff
#error "The portable client needs 32-bit pointers. For a 64-bit machine, build client/c with Cargo."
#endif
#if defined(__BYTE_ORDER__) && __BYTE_ORDER__ != __ORDER_LITTLE_ENDIAN__
#error "The portable client needs a little-endian processor."
#endif
#if defined(__GNUC__) && !defined(__OPTIMIZE__)
#error "Compile this file with -Os. Without optimisation, secrets would stay on the stack."
#endif

typedef uint32_t u32;
typedef uint64_t u64;

/* The structures of the headers must have the layout that they have in WebAssembly. */
struct padded { char first; u64 second; };
typedef char u64_must_be_aligned_to_8_try_malign_double[sizeof(struct padded) == 16 ? 1 : -1];
typedef char int_must_have_32_bits[sizeof(int) == 4 ? 1 : -1];

/*
 * WebAssembly has lost the marks with which Rust protects secrets. These definitions restore them:
 *
 *   OUTLINED     keeps each frame apart, because the signer erases the frames below its own
 *   KEEP_STORES  keeps the stores that erase a frame, although nothing reads them
 *   opaque       hides a value, so that the compiler cannot turn a mask into a branch
 */
#if defined(__GNUC__)
#pragma GCC diagnostic ignored "-Wpragmas"
#pragma GCC diagnostic ignored "-Wunknown-warning-option"
#pragma GCC diagnostic ignored "-Wunused-but-set-parameter"
#pragma GCC diagnostic ignored "-Wunused-but-set-variable"
#pragma GCC diagnostic ignored "-Wunused-const-variable"
#pragma GCC diagnostic ignored "-Wunused-function"
#pragma GCC diagnostic ignored "-Wunused-label"
#pragma GCC diagnostic ignored "-Wunused-parameter"
#pragma GCC diagnostic ignored "-Wunused-variable"
#define INLINE static inline __attribute__((always_inline))
#if defined(__clang__) || __GNUC__ < 8
#define OUTLINED __attribute__((noinline))
#else
#define OUTLINED __attribute__((noipa))
#endif
#define UNTYPED __attribute__((may_alias))
#define KEEP_STORES __asm__ volatile("" : : : "memory")
#define FRAME(bytes)                                     \
    uint8_t storage[bytes] __attribute__((aligned(16))); \
    const u32 frame = (u32)storage;                      \
    __asm__ volatile("" : : "r"(storage) : "memory")
INLINE u32 opaque(u32 value) {
    __asm__("" : "+r"(value));
    return value;
}
#else
#define INLINE static inline
#define OUTLINED
#define UNTYPED volatile
#define KEEP_STORES (void)0
#define FRAME(bytes)               \
    uint8_t storage[(bytes) + 15]; \
    const u32 frame = (opaque((u32)storage) + 15) & ~(u32)15
INLINE u32 opaque(volatile u32 value) { return value; }
#endif

#define HALT for (;;) continue

/* Memory. An address is a pointer of the processor. */
typedef uint8_t UNTYPED memory8;
typedef uint16_t UNTYPED memory16;
typedef uint32_t UNTYPED memory32;

#define load8(at) ((u32)*(const memory8 *)(at))
#define load16(at) ((u32)*(const memory16 *)(at))
#define load32(at) (*(const memory32 *)(at))
#define store8(at, value) (*(memory8 *)(at) = (uint8_t)(value))
#define store16(at, value) (*(memory16 *)(at) = (uint16_t)(value))
#define store32(at, value) (*(memory32 *)(at) = (u32)(value))

INLINE u64 load64(u32 at) { return load32(at) | (u64)load32(at + 4) << 32; }

INLINE void store64(u32 at, u64 value) {
    store32(at, value);
    store32(at + 4, value >> 32);
}

INLINE u32 load16_unaligned(u32 at) { return load8(at) | load8(at + 1) << 8; }

static u32 load32_unaligned(u32 at) {
    return load16_unaligned(at) | load16_unaligned(at + 2) << 16;
}

OUTLINED static u64 load64_unaligned(u32 at) {
    return load32_unaligned(at) | (u64)load32_unaligned(at + 4) << 32;
}

INLINE void store16_unaligned(u32 at, u32 value) {
    store8(at, value);
    store8(at + 1, value >> 8);
}

static void store32_unaligned(u32 at, u32 value) {
    store16_unaligned(at, value);
    store16_unaligned(at + 2, value >> 16);
}

OUTLINED static void store64_unaligned(u32 at, u64 value) {
    store32_unaligned(at, (u32)value);
    store32_unaligned(at + 4, (u32)(value >> 32));
}

OUTLINED static void copy(u32 to, u32 from, u32 count) {
    memmove((void *)to, (const void *)from, count);
}

OUTLINED static void fill(u32 to, u32 byte, u32 count) { memset((void *)to, (int)byte, count); }

OUTLINED static u32 compare(u32 left, u32 right, u32 count) {
    return (u32)memcmp((const void *)left, (const void *)right, count);
}

/*
 * Overwrites the frames that an earlier call of the caller has left. The arguments overwrite the
 * registers that a compiler for Arm pushes as padding.
 */
OUTLINED static void erase_frames(u32 r0, u32 r1, u32 r2, u32 r3) {
    volatile u32 words[128];
    for (size_t i = 0; i < sizeof words / sizeof *words; i++) words[i] = 0;
}

/* Arithmetic. The signer makes each of its masks with a signed shift by 31. */
INLINE u32 shift_signed(u32 value, u32 bits) {
    if (bits == 31) return opaque((u32)((int32_t)opaque(value) >> 31));
    return (u32)((int32_t)value >> (bits & 31));
}

INLINE u32 rotate32(u32 value, u32 bits) { return value << (bits & 31) | value >> (-bits & 31); }

INLINE u64 rotate64(u64 value, u64 bits) { return value << (bits & 63) | value >> (-bits & 63); }

static u32 count_ones(u64 value) {
    u32 count = 0;
    for (; value != 0; value &= value - 1) count++;
    return count;
}

static u32 leading_zeros(u64 value, u32 bits) {
    for (; value != 0; value >>= 1) bits--;
    return bits;
}

static u32 trailing_zeros(u64 value, u32 bits) {
    return value == 0 ? bits : count_ones(~value & (value - 1));
}

/* Stores the product of two numbers of 128 bits, with which Rust checks a product of 64 bits. */
static void multiply128(u32 product, u64 a, u64 a_high, u64 b, u64 b_high) {
    u64 low = (u64)(u32)a * (u32)b;
    u64 first = (a >> 32) * (u32)b + (low >> 32);
    u64 second = (b >> 32) * (u32)a + (u32)first;
    u64 carry = (a >> 32) * (b >> 32) + (first >> 32) + (second >> 32);
    store64(product, a * b);
    store64(product + 8, carry + a * b_high + a_high * b);
}
