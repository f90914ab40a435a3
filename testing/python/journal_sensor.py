"""A sensor with the C functions of the journal, on a simulated flash that can lose power."""

from __future__ import annotations

import ctypes
import os
from ctypes import CFUNCTYPE, byref, c_int, c_size_t, c_uint32, c_uint64, c_void_p

from weft_client._library import LIBRARY

OK, FLASH, EMPTY, PENDING, REJECTED = 0, -6, 60, 61, -69
PAGES, PAGE_BYTES = 64, 4096
BUFFER_BYTES = 2621 + 96 * (14 + 4)
UNLIMITED = 2**62

_ACCESS = CFUNCTYPE(c_int, c_void_p, c_uint32, c_void_p, c_size_t)
_ERASE = CFUNCTYPE(c_int, c_void_p, c_uint32)


class _Flash(ctypes.Structure):
    _fields_ = (
        ("context", c_void_p),
        ("read", _ACCESS),
        ("write", _ACCESS),
        ("erase", _ERASE),
        ("pages", c_uint32),
        ("page_bytes", c_uint32),
        ("write_bytes", c_uint32),
    )


class _Sealed(ctypes.Structure):
    _fields_ = (
        ("bytes", c_size_t),
        ("content_bytes", c_size_t),
        ("sequence", c_uint64),
        ("body", ctypes.c_ubyte * 32),
    )


class Sensor:
    """Each call starts from the flash alone, as after deep sleep."""

    def __init__(self, network: str) -> None:
        self.flash = bytearray(b"\xff" * PAGES * PAGE_BYTES)
        self.power = UNLIMITED
        """Bytes and erasures until the power fails."""
        self.erasures = 0
        self._is_off = False
        self._faulty_cells: set[int] = set()
        self._network = bytes.fromhex(network)
        self._seed = ctypes.create_string_buffer(os.urandom(32), 32)
        parts = self._seed, LIBRARY.weft_seed_public_key, LIBRARY.weft_seed_sign
        self._signer = (c_void_p * 3)(*(ctypes.cast(part, c_void_p) for part in parts))
        functions = _ACCESS(self._read), _ACCESS(self._write), _ERASE(self._erase)
        self._driver = _Flash(None, *functions, PAGES, PAGE_BYTES, 4)

    def record(self, stream: str, text: str, time_ms: int) -> int:
        """Stores a reading, and returns the result code."""
        name = stream.encode(), c_size_t(len(stream))
        content = text.encode(), c_size_t(len(text))
        return int(
            LIBRARY.weft_journal_record(self._start(), *name, 0, *content, c_uint64(time_ms))
        )

    def set_time(self, counter_ms: int, now_ms: int) -> int:
        """Dates the readings, and returns the result code."""
        times = c_uint64(counter_ms), c_uint64(now_ms)
        return int(LIBRARY.weft_journal_set_time(self._start(), *times))

    def next_message(self) -> tuple[int, bytes]:
        """The result code and the message."""
        out, sealed = ctypes.create_string_buffer(BUFFER_BYTES), _Sealed()
        room = c_size_t(BUFFER_BYTES)
        code = LIBRARY.weft_journal_next_message(self._start_sender(), out, room, byref(sealed))
        return code, out.raw[: sealed.bytes]

    def handle_answer(self, answer: bytes) -> tuple[int, int]:
        """The result code and the number of a pending message."""
        journal, number, length = self._start_sender(), c_uint64(), c_size_t(len(answer))
        code = LIBRARY.weft_journal_handle_answer(journal, answer, length, byref(number))
        return code, number.value

    def flip(self, bit: int) -> None:
        """Flips a bit, unless its cell has a fault already."""
        if bit // 128 not in self._faulty_cells:
            self._faulty_cells.add(bit // 128)
            self.flash[bit // 8] ^= 1 << bit % 8

    def _start(self) -> ctypes.Array[c_uint64]:
        self._is_off = False
        memory = (c_uint64 * 64)()
        size = c_size_t(ctypes.sizeof(memory))
        assert LIBRARY.weft_journal_init(memory, size, byref(self._driver)) == OK
        return memory

    def _start_sender(self) -> ctypes.Array[c_uint64]:
        journal = self._start()
        assert LIBRARY.weft_journal_set_sender(journal, self._network, self._signer, None) == OK
        return journal

    def _read(self, _context: int, offset: int, target: int, count: int) -> int:
        ctypes.memmove(target, bytes(self.flash[offset : offset + count]), count)
        return int(self._is_off)

    def _write(self, _context: int, offset: int, source: int, count: int) -> int:
        written = min(count, self.power)
        self.power -= written
        for index, byte in enumerate(ctypes.string_at(source, written)):
            self.flash[offset + index] &= byte
        if written < count:
            self._is_off = True
            self._faulty_cells.add(offset // 16)
        return int(written < count)

    def _erase(self, _context: int, offset: int) -> int:
        self.erasures += 1
        if self.power == 0:
            self._is_off = True
            self.flash[offset : offset + PAGE_BYTES // 2] = b"\xff" * (PAGE_BYTES // 2)
            return 1
        self.power -= 1
        self.flash[offset : offset + PAGE_BYTES] = b"\xff" * PAGE_BYTES
        self._faulty_cells -= set(range(offset // 16, (offset + PAGE_BYTES) // 16))
        return 0
