"""A device that was written against the Python package of ccb3971: GATEWAY NAME TOKEN NETWORK.

Do not adapt it: the package keeps it working.
"""

import sys
from pathlib import Path

from weft_client import Device, WeftError

gateway, name, token, network = sys.argv[1:]
device = Device(Path("python.seed"), gateway, name, token, network)
registered: str = device.register()
assert len(registered) == 64 and device.register() == registered

posted: str = device.post("python/temp", "21.4")
raw, identifier = device.seal("python/temp", b"[1]", content_type=50)
assert isinstance(raw, bytes) and len(identifier) == 32 and posted != identifier.hex()
assert device.send(raw, identifier) == device.send(raw, identifier) == identifier.hex()

try:
    device.seal("", "no stream")
except WeftError as refused:
    print(f"refused: {refused}")
else:
    sys.exit("a reading without a stream was sealed")

other = Device(seed_file="other.seed", gateway=gateway, name=name, token=token, network=network)
other.register()
other.post(stream="python/temp", reading="21.5", content_type=0)
