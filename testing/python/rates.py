"""Benchmark: does Python post and read as fast as the command line, at one node?

Both sides run as new processes and take turns. Each figure is the median of the rounds.
"""

from __future__ import annotations

import argparse
import sys
import time
from statistics import median

from network import Network
from program import StepError, poll

POST_RATE_MIN = 0.7
READ_TIME_MAX = 1.5
# Readings per transaction of the stream that is read.
PACK = 500
KEY = "net/demo0.key"


def main() -> int:
    """Returns 1 if a ratio misses its target."""
    parser = argparse.ArgumentParser(prog="run.sh rates", description=__doc__)
    parser.add_argument("--posts", type=int, default=10_000, help="readings to post per round")
    parser.add_argument("--readings", type=int, default=1_000_000, help="readings to read")
    parser.add_argument("--rounds", type=int, default=3)
    args = parser.parse_args()
    with Network() as net:
        net.init("--nodes 1")
        net.serve("ready", "node --config net/node0.toml --new-chain")
        _fill(net, args.readings)
        source = f"assert Client().table('hall/temp').num_rows == {args.readings}"
        export, table = _race(net, args.rounds, "export hall/temp --out -", "", source)
        print(
            f"read {args.readings}: weft export {export:.1f} s, table {table:.1f} s, "
            f"ratio {table / export:.2f} (at most {READ_TIME_MAX})"
        )
        lines = "".join(f"{number}\n" for number in range(args.posts))
        source = f"Client(key={KEY!r}).post_many('count', range({args.posts}))"
        post, many = _race(net, args.rounds, f"post count - --key {KEY}", lines, source)
        print(
            f"post {args.posts}: weft post {args.posts / post:.0f}/s, post_many "
            f"{args.posts / many:.0f}/s, ratio {post / many:.2f} (at least {POST_RATE_MIN})"
        )
        client, start = net.client(KEY), time.monotonic()
        singles = [client.post("count", number) for number in range(200)]
        print(f"post, one call per reading: {len(singles) / (time.monotonic() - start):.0f}/s")
    return int(post / many < POST_RATE_MIN or table / export > READ_TIME_MAX)


def _fill(net: Network, count: int) -> None:
    start, client = int(time.time()) - count, net.client(KEY)
    packs = (
        [{"n": "temp", "t": start + n, "v": n % 4_001 / 100} for n in range(count)[at : at + PACK]]
        for at in range(0, count, PACK)
    )
    client.post_many("hall/temp", packs)
    poll("the index", lambda: [one.readings for one in client.streams()] == [count], 600)


def _race(net: Network, rounds: int, command: str, stdin: str, source: str) -> tuple[float, float]:
    """Returns the seconds of the command and of the Python program."""
    commands, programs = [], []
    for _ in range(rounds):
        start = time.monotonic()
        net.weft.run(*command.split(), stdin=stdin).ok()
        middle = time.monotonic()
        program = net.python(source)
        _, errors = program.communicate()
        if program.returncode != 0:
            raise StepError(errors)
        commands.append(middle - start)
        programs.append(time.monotonic() - middle)
    return median(commands), median(programs)


if __name__ == "__main__":
    sys.exit(main())
