"""Sends the alarms of a bad day to a real ntfy server that has the limits of ntfy.sh.

130 sensors fall silent five times, and a rule flaps all the while. A thaw and a leak between the
power cuts must each arrive within a minute. The day is compressed into minutes, so the quota of the
site gets no refills, and the noise uses up its routine part first.
"""

from __future__ import annotations

import argparse
import json
import sys
import tempfile
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

sys.path.append(str(Path(__file__).resolve().parents[1] / "support"))
from local_site import LocalSite
from program import StepError, Weft, ask, free_port, is_listening, poll

HOST = "127.0.0.1"
TOPIC = "night"
SENSORS = 130
POWER_CUTS = 5
SILENCE_S = 6
# The messages that a site sends at once. Later ones need its reserve.
ROUTINE_MESSAGES = 20
LIMITS = (
    "--visitor-message-daily-limit=250",
    "--visitor-request-limit-burst=60",
    "--visitor-request-limit-replenish=5s",
)


class Shop:
    """A site with one bridge, and the ntfy server of its receiver."""

    def __init__(self, weft: Weft) -> None:
        self.weft = weft
        self.site = LocalSite(weft, "--dir=site", "--name=shop", f"--host={HOST}")
        self.ntfy_port = free_port()
        self.phone = weft.folder / "phone.jsonl"
        self.token = ""
        self.is_door_open = False

    def set_up(self) -> None:
        """Adds the bridge, the receiver and the rules."""
        value = self.weft.value
        self.token = value("device", "new", "hall")["token"]
        self.write("freezer t=-20\ncellar leak=0\ndoor open=0")
        self.send_rooms()
        value("time-zone", "Europe/Berlin")
        described = (
            "--field=t",
            "--sensor=Kühlraum 1",
            "--name=Temperature",
            "--unit=°C",
        )
        value("value", "set", "hall/freezer", *described)
        value(
            "receiver",
            "add",
            "night",
            "--ntfy",
            f"http://{HOST}:{self.ntfy_port}/{TOPIC}",
        )
        value("receiver", "test", "night")
        for name, stream, condition in [
            ("thaw", "freezer", "--above=-15"),
            ("leak", "cellar", "--is=1"),
            ("door", "door", "--is=1"),
            ("silent", "air", f"--silence={SILENCE_S}s"),
        ]:
            at_once = [] if name == "silent" else ["--recover-after=0s"]
            value(
                "alarm",
                "add",
                name,
                f"hall/{stream}",
                condition,
                *at_once,
                "--to=night",
            )

    def write(self, lines: str) -> None:
        """Sends readings in the line protocol."""
        login = {"Authorization": f"Bearer {self.token}"}
        answer = ask(self.site.url, "POST", "/write", login, lines.encode())
        if answer.status != 204:
            raise StepError(f"POST /write: {answer.status} {answer.body!r}")

    def send_rooms(self) -> None:
        """Sends one reading of each sensor."""
        self.write("\n".join(f"air,room=r{number} t=20" for number in range(SENSORS)))

    def live_until(self, subject: str, condition: Callable[[], Any], *, has_power: bool) -> None:
        """Lets the door flap once per second, for at most a minute."""

        def live() -> Any:
            time.sleep(1)
            self.is_door_open = not self.is_door_open
            self.write(f"door open={int(self.is_door_open)}")
            if has_power:
                self.send_rooms()
            return condition()

        poll(subject, live, 60)

    def await_silent(self, count: int) -> None:
        """Waits until so many sensors have an open alarm."""

        def has_count() -> bool:
            rules = self.weft.run("--json", "alarm", "list").ok().lines()
            return any(it["rule"]["name"] == "silent" and it["open_count"] == count for it in rules)

        self.live_until(f"{count} silent sensors", has_count, has_power=count == 0)

    def messages(self, part: str = "") -> list[Any]:
        """Returns the messages on the phone that have this text."""
        events = map(json.loads, self.phone.read_text().split("\n")[:-1])
        return [it for it in events if it["event"] == "message" and part in it["message"]]

    def await_messages(self, part: str, count: int) -> None:
        """Waits until the phone has more than so many messages with this text."""
        subject = f"message {count + 1} with {part!r}"
        self.live_until(subject, lambda: len(self.messages(part)) > count, has_power=True)

    def await_alarm(self, reading: str, text: str) -> float:
        """Sends a reading, and returns the seconds until the phone has a further such alarm."""
        before = len(self.messages(text))
        start = time.monotonic()
        self.write(reading)
        self.await_messages(text, before)
        return time.monotonic() - start


def live_through_the_day(shop: Shop) -> None:
    """Cuts the power five times, with a thaw and a leak after each of the first four cuts."""
    delays = []
    thaw = "ALARM Kühlraum 1: Temperature -6.5 °C is above -15 °C"
    for count in range(1, ROUTINE_MESSAGES + 1):
        shop.await_messages("", count)
    for cut in range(1, POWER_CUTS + 1):
        shop.await_silent(SENSORS)
        shop.await_silent(0)
        if cut < POWER_CUTS:
            delays.append(shop.await_alarm("freezer t=-6.5", thaw))
            delays.append(shop.await_alarm("cellar leak=1", "ALARM hall · cellar: leak"))
            shop.write("freezer t=-20\ncellar leak=0")
    [receiver] = shop.weft.run("--json", "receiver", "list").ok().lines()
    last = shop.messages(thaw)[-1]
    if receiver["problem"] or "/console#/" not in last["click"] or last["priority"] != 4:
        raise StepError(f"the receiver is {receiver}, and the last thaw {last}")
    print(
        f"ntfy: {len(shop.messages())} messages; {len(delays)} thaws and leaks arrived within "
        f"{max(delays):.1f} s"
    )
    print(last["title"], last["message"], last["click"], sep="\n")


def main() -> None:
    """Starts ntfy with a subscriber, and then the site."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--weft", type=Path, required=True)
    parser.add_argument("--ntfy", required=True)
    args = parser.parse_args()
    with tempfile.TemporaryDirectory() as folder:
        shop = Shop(Weft(args.weft, Path(folder)))
        address = f"{HOST}:{shop.ntfy_port}"
        # An empty configuration keeps out that of this machine, which can name an upstream server.
        config = Path(folder) / "server.yml"
        config.write_text("{}\n")
        serve = (
            args.ntfy,
            "serve",
            f"--config={config}",
            f"--listen-http={address}",
            *LIMITS,
        )
        subscribe = (
            "curl",
            "--silent",
            "--no-buffer",
            f"http://{address}/{TOPIC}/json?since=all",
        )
        with shop.weft.running("ntfy.log", *serve):
            # A request would count towards the limits.
            poll("ntfy", lambda: is_listening(shop.ntfy_port))
            with shop.weft.running(shop.phone.name, *subscribe), shop.site.start():
                shop.set_up()
                live_through_the_day(shop)


if __name__ == "__main__":
    main()
