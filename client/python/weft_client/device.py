"""A device that seals its own readings and posts them to a gateway.

    from weft_client import Device

    device = Device("thermo-1.seed", "http://127.0.0.1:4880", "thermo-1", TOKEN, "01020304")
    device.register()
    print(device.post("hall/temp", "21.4"))
    device.flush()

The key is the seed file: 32 secret bytes, made when it does not exist. Beside it lies a file that
says which sequences are used. Both must be kept; no two devices may share them, and a second
program that opens them is refused while the first one runs.
"""

import ctypes
import fcntl
import io
import json
import os
import pathlib
import re
import ssl
import time
import urllib.error
import urllib.parse
import urllib.request

from ._library import LIBRARY as _LIBRARY
from ._receipts import Delivery, Link, Receipts
from ._values import device_content
from .errors import WeftError

_RECORD_BYTES = 16
_ROOM = 32 * 1024
_FIRST_OUTCOME_SECONDS = 5
_READ = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_int, ctypes.c_void_p)
_NOW = ctypes.CFUNCTYPE(ctypes.c_uint64, ctypes.c_void_p)


class _Platform(ctypes.Structure):
    _fields_ = [
        ("context", ctypes.c_void_p),
        ("read", _READ),
        ("write", _READ),
        ("now", _NOW),
        ("random", ctypes.c_void_p),
    ]


class _Signer(ctypes.Structure):
    _fields_ = [(name, ctypes.c_void_p) for name in ("context", "public_key", "sign")]


class _Sealed(ctypes.Structure):
    _fields_ = [
        ("bytes", ctypes.c_size_t),
        ("content_bytes", ctypes.c_size_t),
        ("sequence", ctypes.c_uint64),
        ("body", ctypes.c_ubyte * 32),
    ]


_LIBRARY.weft_error_text.restype = ctypes.c_char_p
_LIBRARY.weft_device_size.restype = ctypes.c_size_t
_SIZE = ctypes.c_size_t
_BY_SEED = [
    ctypes.cast(function, ctypes.c_void_p).value
    for function in (_LIBRARY.weft_seed_public_key, _LIBRARY.weft_seed_sign)
]


class Device:
    """A device with its key, its count of sequences and its gateway."""

    def __init__(self, seed_file, gateway, name, token, network, ca_file=None, address=None):
        """`network` is 8 hexadecimal digits, as `GET /v1/tips` of a node says.

        `ca_file` has the certificate of the authority (PEM) that issued the one of the gateway, if
        the system does not know it.

        `address` is that of a device whose key was replaced by the one in `seed_file`, as after a
        sale. The default is in the file SEED_FILE.account, which `weft device` writes.
        """
        self._seed_file = pathlib.Path(seed_file)
        self._flash_file = self._seed_file.with_suffix(".sequence")
        self._url = f"{gateway.rstrip('/')}/up/{name}/sealed"
        self._receipts_url = f"{gateway.rstrip('/')}/receipts/{name}/"
        link = Link(self._upload, self._fetch_receipt, self._register_again, self._skip_to)
        self._receipts, self._prepared, self._has_posted = Receipts(link), None, False
        self._clock, self._reading_ms = self._now, None
        self._token = token
        self._opener = _opener(self._url, ca_file)
        self._lock = self._locked()
        if not self._seed_file.exists():
            if address is not None:
                raise WeftError(f"{seed_file} is missing; create it with `weft device key`")
            self._write(self._seed_file, os.urandom(32))
        size = _LIBRARY.weft_device_size()
        self._memory = (ctypes.c_uint64 * ((size + 7) // 8))()
        # Kept here: the library calls them as long as the device lives.
        calls = _READ(self._flash_read), _READ(self._flash_write), _NOW(self._time_ms)
        self._platform = _Platform(None, *calls, None)
        seed = _seed_in(self._seed_file.read_bytes())
        if len(seed) != 32:
            raise WeftError(f"{seed_file} must hold 32 bytes, not {len(seed)}")
        self._seed = ctypes.create_string_buffer(seed, 32)
        self._signer = _Signer(ctypes.addressof(self._seed), *_BY_SEED)
        number = bytes.fromhex(network)
        if len(number) != 4:
            raise WeftError("a network is 8 hexadecimal digits")
        _check(
            _LIBRARY.weft_device_init(
                self._memory, _SIZE(size), number,
                ctypes.byref(self._signer), ctypes.byref(self._platform),
            )
        )
        self._is_replaced = self._sign_for(address)

    def _sign_for(self, address: "str | None") -> bool:
        """Selects the account. Returns whether the key is not the first one of that account."""
        key, account = ctypes.create_string_buffer(32), ctypes.create_string_buffer(32)
        _check(_LIBRARY.weft_device_address(self._memory, key))
        text = (address or _address_beside(self._seed_file, key.raw)).strip().encode()
        if text:
            _check(_LIBRARY.weft_address_parse(text, _SIZE(len(text)), account))
        if not text or account.raw == key.raw:
            return False
        # The time in ms is above each sequence of earlier keys, whose files may be gone.
        after = ctypes.c_uint64(self._now(None))
        _check(_LIBRARY.weft_device_sign_for(self._memory, account, after))
        return True

    def _locked(self):
        """Two programs that count from one file would sign one sequence twice."""
        lock = open(self._seed_file.with_suffix(".lock"), "w")
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except OSError:
            lock.close()
            raise WeftError(
                f"another program uses {self._seed_file}; wait for its end, or give it its own"
            ) from None
        return lock

    def register(self):
        """Posts the registration and returns its id. May be repeated: it is the same bytes.

        A replaced key needs no registration; the result is then None.
        """
        if self._is_replaced:
            return None
        return self._deliver(Delivery(*self._registration(), is_registration=True))

    def _registration(self):
        out, sealed = (ctypes.c_ubyte * _ROOM)(), _Sealed()
        _check(
            _LIBRARY.weft_device_register(self._memory, out, _SIZE(_ROOM), ctypes.byref(sealed))
        )
        return bytes(out[: sealed.bytes]), bytes(sealed.body)

    def seal(self, stream, reading, content_type=0):
        """Seals a reading (number, text, dict or bytes); returns bytes for any link, and the id."""
        name = stream.encode()
        content, content_type = device_content(reading, content_type)
        out, sealed = (ctypes.c_ubyte * _ROOM)(), _Sealed()
        _check(
            _LIBRARY.weft_device_seal(
                self._memory, name, _SIZE(len(name)), ctypes.c_uint16(content_type),
                content, _SIZE(len(content)), out, _SIZE(_ROOM), ctypes.byref(sealed),
            )
        )
        return bytes(out[: sealed.bytes]), bytes(sealed.body)

    def post(self, stream, reading, content_type=0):
        """Seals a reading, posts it to the gateway and returns its id.

        A reading with a used sequence, without a registration or with a damaged signature is
        posted again, and can get a new id. Other refusals of the gateway raise `RefusedError`.
        The first call also waits up to 5 s for the outcome on the ledger. Later calls check the
        receipts of earlier ones without waiting.
        """
        content, content_type = device_content(reading, content_type)
        reading = stream, content, content_type, self._clock(None)
        delivery = Delivery(*self._seal_at(*reading), lambda: self._seal_at(*reading))
        result = self._deliver(delivery)
        if not delivery.answer:
            return result
        if self._has_posted:
            self._receipts.check()
        else:
            self._has_posted = True
            self._receipts.follow(_FIRST_OUTCOME_SECONDS)
            self._receipts.raise_error(delivery)
        return delivery.identifier.hex()

    def send(self, body, identifier):
        """Posts a sealed body. May be repeated: the gateway drops repeats.

        Raises `RefusedError` if the gateway knows that the body cannot take effect.
        """
        delivery = self._prepared
        if delivery is None or delivery.body is not body:
            delivery = Delivery(body, bytes(identifier))
        self._prepared = None
        self._receipts.send(delivery)
        return identifier.hex()

    def flush(self, timeout=30):
        """Waits until the ledger has applied all readings of `post` and `send`.

        Raises `RefusedError` for the first reading since the last call that took no effect, and
        `UnreachableError` if a reading has no outcome after `timeout` seconds.
        """
        self._receipts.flush(timeout)

    def _seal_at(self, stream, content, content_type, time_ms):
        self._reading_ms = time_ms
        try:
            return self.seal(stream, content, content_type)
        finally:
            self._reading_ms = None

    def _deliver(self, delivery):
        """Passes a body to `send`, which a subclass may have replaced by another link."""
        self._prepared = delivery
        return self.send(delivery.body, delivery.identifier)

    def _skip_to(self, sequence):
        # The time in ms is above the sequences of a lost file. The limit is that of the journal.
        if sequence is None or not 0 < sequence < 2**62:
            sequence = self._clock(None)
        account = ctypes.create_string_buffer(32)
        _check(_LIBRARY.weft_device_address(self._memory, account))
        _check(_LIBRARY.weft_device_sign_for(self._memory, account, ctypes.c_uint64(sequence)))

    def _register_again(self):
        if not self._is_replaced:
            self._upload(self._registration()[0])

    def _upload(self, body):
        try:
            location, _ = self._request(self._url, body)
        except urllib.error.HTTPError as error:
            refusal = _receipt_in(error.fp.getvalue()) if error.code == 409 else {}
            if refusal.get("state") != "refused":
                raise
            return refusal
        found = re.search(r"/receipts/.*/([0-9a-f]{16})$", location)
        return {"number": found[1]} if found else {}

    def _fetch_receipt(self, number):
        try:
            return _receipt_in(self._request(self._receipts_url + number, None)[1])
        except urllib.error.HTTPError as error:
            if error.code != 404:
                raise
            return None

    def _request(self, url, body):
        headers = {
            "Authorization": f"Bearer {self._token}",
            "Content-Type": "application/vnd.weft.body",
        }
        request = urllib.request.Request(url, body, headers)
        try:
            with self._opener.open(request, timeout=30) as answer:
                return answer.headers.get("Location", ""), answer.read(_ROOM)
        except urllib.error.HTTPError as error:
            raise _explained(error) from None

    def _time_ms(self, context):
        return self._reading_ms or self._clock(context)

    def _flash_read(self, _context, slot, record):
        try:
            stored = self._flash_file.read_bytes() if self._flash_file.exists() else b""
        except OSError:
            return 1
        stored = stored.ljust(2 * _RECORD_BYTES, b"\xff")
        ctypes.memmove(record, stored[slot * _RECORD_BYTES :], _RECORD_BYTES)
        return 0

    def _flash_write(self, _context, slot, record):
        try:
            stored = self._flash_file.read_bytes() if self._flash_file.exists() else b""
            stored = bytearray(stored.ljust(2 * _RECORD_BYTES, b"\xff"))
            start = slot * _RECORD_BYTES
            stored[start : start + _RECORD_BYTES] = ctypes.string_at(record, _RECORD_BYTES)
            self._write(self._flash_file, bytes(stored))
        except OSError:
            return 1
        return 0

    @staticmethod
    def _write(path, content):
        """Whole or not at all, and on disk when it returns; readable by its owner alone."""
        beside = path.with_name(path.name + ".new")
        handle = os.open(beside, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)
        try:
            os.write(handle, content)
            os.fsync(handle)
        finally:
            os.close(handle)
        os.replace(beside, path)
        folder = os.open(path.parent, os.O_RDONLY)
        try:
            os.fsync(folder)
        finally:
            os.close(folder)

    @staticmethod
    def _now(_context):
        return int(time.time() * 1000)


class _Redirects(urllib.request.HTTPRedirectHandler):
    """Repeats the request at the new address, if that belongs to the same gateway.

    The handler of the library would turn the POST into a GET without the reading.
    """

    def redirect_request(self, request, answer, code, message, headers, url):
        old, new = urllib.parse.urlsplit(request.full_url), urllib.parse.urlsplit(url)
        if new.hostname != old.hostname or new.scheme not in (old.scheme, "https"):
            return None
        return urllib.request.Request(url, request.data, request.headers)


def _seed_in(content: bytes) -> bytes:
    """The seed in a key file of the command line, or else the content itself."""
    found = re.search(rb'^seed *= *"([0-9a-f]{64})"', content, re.MULTILINE)
    return bytes.fromhex(found[1].decode()) if found and b'"ml-dsa-44"' in content else content


def _address_beside(seed_file: pathlib.Path, key: bytes) -> str:
    """The address that the command line has linked to the key; empty without a link."""
    path = seed_file.with_name(seed_file.name + ".account")
    try:
        link = json.loads(path.read_bytes())
        return str(link["account"]) if link["key"] == key.hex() else ""
    except FileNotFoundError:
        return ""
    except (ValueError, KeyError, TypeError):
        raise WeftError(f"{path} names no account; restore it, or pass `address`") from None


def _opener(url, ca_file):
    """A proxy of the environment leads to other machines, and would get the token."""
    handlers = [_Redirects]
    host = urllib.parse.urlsplit(url).hostname or ""
    if host in ("localhost", "::1", "0.0.0.0") or host.startswith("127."):
        handlers.append(urllib.request.ProxyHandler({}))
    if ca_file is not None:
        context = ssl.create_default_context()
        context.load_verify_locations(ca_file)
        handlers.append(urllib.request.HTTPSHandler(context=context))
    return urllib.request.build_opener(*handlers)


def _explained(error):
    """Returns the same error with the gateway's reason in its text. The body stays readable."""
    with error:
        body = error.read(_ROOM)
    try:
        reason = f"{error.reason}: {json.loads(body)['detail']}"
    except (ValueError, KeyError, TypeError):
        reason = error.reason
    return urllib.error.HTTPError(error.url, error.code, reason, error.headers, io.BytesIO(body))


def _receipt_in(body):
    try:
        receipt = json.loads(body)
    except ValueError:
        return {}
    return receipt if isinstance(receipt, dict) else {}


def _check(error):
    if error != 0:
        raise WeftError(_LIBRARY.weft_error_text(error).decode())
