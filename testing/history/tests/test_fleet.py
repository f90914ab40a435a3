"""Fleet chunks: from devices through a gateway into tables. Needs no other program."""

import json

from fleet import FleetTest
from support import until


class Fleet(FleetTest):
    """`queue.seal = "fleet"` with `weft export --gateway` and `weft grant read`."""

    def test_readings_reach_tables_proofs_and_readers_with_a_grant(self) -> None:
        """One story, because each step needs the chunks of the previous one."""
        self.weft("network upgrade --yes --key net/node0/node.key")
        self.add_devices()
        self.weft("key new a.key")
        self.weft("device claim --device-key a.key --name a")
        self.start_gateway()
        self.send(range(5))
        self.weft(f"export --to history --once {self.source}")
        self.send(range(5, 9), wait=False)
        self.kill(self.gateway)
        self.start_gateway()
        self.send(range(9, 10))
        self.weft(f"export --to history --once {self.source}")
        self.weft("export --to history --once")
        self.assertEqual([self.values("a/temp"), self.values("b/temp")], [list(range(10))] * 2)
        self.assertIn("unknown stream", self.weft("export a/temp", code=5))
        self.check_proof()
        self.check_agent()
        self.check_grants()
        self.check_deletion()

    def check_proof(self) -> None:
        """A second file proves one reading."""
        first, *_, last = self.rows("b/temp", "--history history")
        for name, row in [("first", first), ("last", last)]:
            at = f"--at {row['commit']}.{row['leaf']} --item {row['item']}"
            self.weft(f"proof --history history {at} --out {name}.proof --path {name}.path")
        verify = "verify last.proof --json --committee net/genesis.toml --path"
        reading = json.loads(self.weft(verify, "last.path"))["reading"]
        self.assertEqual((reading["stream"], reading["text"]), ("b/temp", "9"))
        self.weft(verify, "first.path", code=6)

    def check_agent(self) -> None:
        """The key of the reader can be in an agent, whose refusal ends the export."""
        export = f"export --to by-agent --once --gateway {self.ready['fleet']}"
        for limits, code in [("--allow data", 4), ("", 0)]:
            serve = f"weft key serve --key weft-gateway.key --socket {code}.sock {limits}"
            self.read_line(self.spawn(*serve.split()))
            self.weft(f"{export} --key agent:{code}.sock", code=code)
        self.assertEqual(self.values("b/temp", "by-agent"), list(range(10)))

    def check_grants(self) -> None:
        """The owner of a device reads that device. All devices need a grant of the gateway."""
        lines = [json.loads(line) for line in self.weft("grant read a/temp --json").splitlines()]
        read = [(line["stream"], line["text"], line["proved"]) for line in lines]
        self.assertEqual(read, [("a/temp", str(value), True) for value in range(10)])
        self.assertEqual(self.weft("grant read b/temp --device a"), "")
        other = f"export --to granted --once --gateway {self.ready['fleet']} --key net/demo1.key"
        self.weft(other, code=4)
        gateway = self.weft("address --key weft-gateway.key").strip()
        self.weft(f"send {gateway} 1000000")
        reader = self.weft("address --key net/demo1.key").strip()
        self.kill(self.gateway)
        create = f"grant create --to {reader} --all --read * --since all --until 1d --json"
        grant = json.loads(self.weft(f"{create} --key weft-gateway.key"))["grant"]
        self.start_gateway()
        self.weft(f"{other} --grant {grant}")
        self.assertEqual(self.values("b/temp", "granted"), list(range(10)))

    def check_deletion(self) -> None:
        """A deleted chunk ends the export, unless the gap is accepted."""
        self.send(range(10, 11))
        self.kill(self.gateway)
        self.start_gateway("queue.fleet_keep=1s")
        until("deletion", lambda: not self.weft("grant read fleet --key weft-gateway.key"))
        self.kill(self.gateway)
        self.start_gateway()
        export = f"export --to history --once {self.source}"
        self.assertIn("--accept-gap", self.weft(export, code=5))
        self.send(range(11, 12))
        self.assertIn("has gaps", self.weft(f"{export} --accept-gap"))
        self.assertEqual(self.values("a/temp"), [*range(10), 11])
        read = "export a/temp --history history --since"
        self.assertIn("has a gap at sealed-", self.notes(f"{read} 1h"))
        self.assertIn("outside of the range: 1", self.notes(f"{read} 2100-01-01"))
