"""Kafka with TLS and SASL. librdkafka reads through the same listener, which checks the mock."""

from __future__ import annotations

import json
from typing import Any

import confluent_kafka
from forwarding import CLIENT_CERTIFICATE, ForwardTest
from kafka_listener import PASSWORD, USER, Listener
from support import until

NOT_LEADER, MESSAGE_TOO_LARGE, NOT_ENOUGH_REPLICAS, TOPIC_DENIED = 6, 10, 19, 29


class Kafka(ForwardTest):
    """The test broker of librdkafka, behind a listener."""

    def setUp(self) -> None:
        """Start both."""
        settings = {"test.mock.num.brokers": 1, "log_level": 0, "partitioner": "murmur2"}
        self.cluster = confluent_kafka.Producer(settings)
        (broker,) = self.cluster.list_topics(timeout=30).brokers.values()
        self.listener = Listener(broker.port, self.certificates())
        self.addCleanup(self.listener.server_close)
        self.addCleanup(self.listener.shutdown)

    def forward(self, topic: str, streams: str = "hall/*", **env: Any) -> str:
        """Create a topic, and forward to it with its own cursor."""
        self.cluster.list_topics(topic, timeout=30)
        url = f"kafka+tls://{USER}@localhost:{self.listener.port}/{topic}"
        command = f"forward {url} --once --ca tls.pem --cursor {topic} --streams {streams}"
        env.setdefault("WEFT_TARGET_PASSWORD", PASSWORD)
        return self.weft(command, **CLIENT_CERTIFICATE | env)

    def records(self, topic: str) -> list[Any]:
        """Read a topic to its end."""
        consumer = confluent_kafka.Consumer(
            {
                "bootstrap.servers": f"127.0.0.1:{self.listener.port}",
                "group.id": "test",
                "enable.auto.commit": False,
                "enable.partition.eof": True,
                "check.crcs": True,
                "log_level": 0,
                "security.protocol": "sasl_ssl",
                "ssl.ca.location": str(self.folder / "tls.pem"),
                "ssl.certificate.location": str(self.folder / "client.pem"),
                "ssl.key.location": str(self.folder / "client.key"),
                "sasl.mechanism": self.listener.mechanism,
                "sasl.username": USER,
                "sasl.password": PASSWORD,
            }
        )
        self.addCleanup(consumer.close)
        numbers = consumer.list_topics(topic, timeout=30).topics[topic].partitions
        consumer.assign([confluent_kafka.TopicPartition(topic, number, 0) for number in numbers])
        events: list[Any] = []

        def has_ended() -> bool:
            events.extend(consumer.consume(10_000, 0.1))
            return sum(bool(event.error()) for event in events) >= len(numbers)

        until("the end of each partition", has_ended)
        return [event for event in events if not event.error()]

    def test_each_mechanism_under_a_quota(self) -> None:
        """Each response is throttled, and each message is stored once."""
        self.listener.throttle_ms = 200
        for name in ["PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"]:
            self.listener.mechanism = name
            errors = self.forward(name, code=4, WEFT_TARGET_SASL=name, WEFT_TARGET_PASSWORD="no")
            self.assertIn("login at the broker failed", errors)
            self.forward(name, "hall/* --streams odd*", WEFT_TARGET_SASL=name.lower())
            received = [json.loads(record.value()) for record in self.records(name)]
            self.check_messages(received)
            self.assertEqual(len(received), len(self.all_rows()))

    def test_wrong_settings_name_their_cause(self) -> None:
        """Mechanism, password and certificates."""
        self.listener.mechanism = "SCRAM-SHA-512"
        self.assertIn("offers SCRAM-SHA-512", self.forward("none", code=4))
        self.assertIn("SCRAM-SHA-256", self.forward("none", code=2, WEFT_TARGET_SASL="GSSAPI"))
        self.assertIn("a password", self.forward("none", code=2, WEFT_TARGET_PASSWORD=""))
        self.forward("none", code=3, WEFT_TARGET_CERT="", WEFT_TARGET_KEY="")
        untrusted = f"forward kafka+tls://localhost:{self.listener.port}"
        self.assertIn("certificate", self.weft(untrusted, code=3))

    def test_errors_of_a_partition_lose_no_message(self) -> None:
        """Only the refusal of a single message suggests `--skip`."""
        self.listener.errors = [TOPIC_DENIED, MESSAGE_TOO_LARGE, MESSAGE_TOO_LARGE]
        self.assertIn("kafka-acls", self.forward("faults", "odd*", code=4))
        self.assertIn("--skip", self.forward("faults", "odd*", code=4))
        self.listener.errors = [NOT_LEADER, NOT_ENOUGH_REPLICAS, MESSAGE_TOO_LARGE]
        self.forward("faults", "odd*")
        values = [json.loads(record.value())["value"] for record in self.records("faults")]
        self.assertEqual(values, [21.4, -3, None])

    def test_a_failing_partition_repeats_no_record_of_the_others(self) -> None:
        """One partition of a request fails three times."""
        keys = [f"part/{number}" for number in range(6)]
        for key in keys:
            self.post(key, ["1"])
        self.listener.partition_errors = [NOT_ENOUGH_REPLICAS] * 3
        self.forward("partial", "part/*")
        records = self.records("partial")
        self.assertEqual(self.listener.partition_errors, [])
        self.assertGreater(len({record.partition() for record in records}), 1)
        self.assertCountEqual([record.key().decode() for record in records], keys)

    def test_partitions_are_those_of_java_producers(self) -> None:
        """A cursor file that names no partitioner keeps FNV-1a."""
        keys = ["key/ä" + "x" * length for length in range(12)]
        self.forward("released", "key/*")
        cursor = json.loads((self.folder / "released").read_text())
        del cursor["partitioner"]
        (self.folder / "released").write_text(json.dumps(cursor))
        for key in keys:
            self.post(key, ["1"])
            self.cluster.produce("java", key=key)
        self.cluster.flush()
        for topic in ["current", "released"]:
            self.forward(topic, "key/*")
        java, current, released = (
            {record.key().decode(): record.partition() for record in self.records(topic)}
            for topic in ["java", "current", "released"]
        )
        self.assertEqual(current, java)
        self.assertEqual(released, {key: fnv1a(key) % 4 for key in keys})


def fnv1a(key: str) -> int:
    """Return the hash of 32 bits."""
    state = 0x811C9DC5
    for byte in key.encode():
        state = (state ^ byte) * 0x01000193 % 2**32
    return state
