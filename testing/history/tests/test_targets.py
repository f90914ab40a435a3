"""`weft forward` to real servers, read back with their usual clients."""

from __future__ import annotations

import asyncio
import json
import subprocess
from typing import Any

import confluent_kafka
import nats
import paho.mqtt.client as mqtt
from forwarding import CLIENT_CERTIFICATE, ForwardTest
from support import free_port, row_id, until


class Targets(ForwardTest):
    """NATS JetStream, Kafka and MQTT."""

    def test_nats_stores_each_message_once(self) -> None:
        """With a login. The server drops the repeats."""
        port = free_port()
        command = f"nats-server -js -sd nats -a 127.0.0.1 -p {port} --user ann --pass word".split()
        servers = [self.serve(port, *command)]
        target, login = f"nats://ann@127.0.0.1:{port}/site", {"WEFT_TARGET_PASSWORD": "word"}
        self.weft(f"forward {target} --once", code=3, WEFT_TARGET_PASSWORD="wrong")
        self.assertIn("site.>", self.weft(f"forward {target} --once", code=5, **login))

        async def use(action: Any) -> Any:
            client = await nats.connect(f"nats://ann:word@127.0.0.1:{port}")
            try:
                return await action(client.jetstream())
            finally:
                await client.close()

        async def read(context: Any) -> list[Any]:
            last = (await context.stream_info("weft")).state.messages
            return [await context.get_msg("weft", number + 1) for number in range(last)]

        def count() -> int:
            return asyncio.run(use(lambda context: context.stream_info("weft"))).state.messages

        def outage() -> None:
            servers[0].terminate()
            servers[0].wait()
            self.serve(port, *command)

        asyncio.run(use(lambda context: context.add_stream(name="weft", subjects=["site.>"])))
        self.forward_with_kills(target, count, outage, **login)
        stored = asyncio.run(use(read))
        self.check_messages([json.loads(message.data) for message in stored])
        self.assertEqual(len(stored), len(self.all_rows()))
        self.assertIn("site.hall.room", {message.subject for message in stored})

    def test_kafka_gets_all_messages(self) -> None:
        """The broker is Tansu, with three partitions in memory."""
        address = f"127.0.0.1:{(port := free_port())}"
        urls = [f"--{name}=tcp://{address}" for name in ["listener-url", "advertised-listener-url"]]
        self.serve(port, "tansu", "broker", "--silent", *urls)
        create = ["tansu", "topic", "create", "weft", f"--broker=tcp://{address}"]
        subprocess.run(create, cwd=self.folder, check=True, capture_output=True)
        self.check_kafka(address)

    def test_kafka_with_several_brokers(self) -> None:
        """The three brokers are the test cluster of librdkafka."""
        cluster = confluent_kafka.Producer({"test.mock.num.brokers": 3, "log_level": 0})
        broker = next(iter(cluster.list_topics("weft", timeout=30).brokers.values()))
        # The cluster must exist until the consumer has closed.
        self.addCleanup(cluster.flush)
        self.check_kafka(f"{broker.host}:{broker.port}")

    def check_kafka(self, address: str) -> None:
        """Forward to the topic `weft`, and read the topic with librdkafka."""
        self.assertIn("no topic", self.weft(f"forward kafka://{address}/other", code=5))
        consumer = confluent_kafka.Consumer({"bootstrap.servers": address, "group.id": "test"})
        self.addCleanup(consumer.close)
        numbers = consumer.list_topics("weft", timeout=30).topics["weft"].partitions
        consumer.assign([confluent_kafka.TopicPartition("weft", number, 0) for number in numbers])
        received: list[dict[str, Any]] = []

        def count() -> int:
            for record in consumer.consume(1_000, 0.1):
                message = json.loads(record.value() or b"")
                self.assertEqual(record.key(), message["stream"].encode())
                headers = dict(record.headers() or [])
                self.assertEqual(list(headers), ["weft-id", "weft-network"])
                self.assertEqual(headers["weft-id"], message["id"].encode())
                received.append(message)
            return len({message["id"] for message in received})

        self.forward_with_kills(f"kafka://127.0.0.1:{free_port()},{address}", count, lambda: None)
        expected = len(self.all_rows())
        until("all records", lambda: count() >= expected)
        self.check_messages(received)

    def test_mqtt_gets_all_messages(self) -> None:
        """Over mutual TLS. The subscriber has a session that outlasts the restart of the broker."""
        plain, secure = free_port(), free_port()
        self.certificates()
        (self.folder / "mosquitto.conf").write_text(
            f"user {self.folder.owner()}\nallow_anonymous true\nmax_queued_messages 0\n"
            f"persistence true\nlistener {plain} 127.0.0.1\nlistener {secure} 127.0.0.1\n"
            "certfile tls.pem\nkeyfile tls.key\ncafile client.pem\nrequire_certificate true\n"
        )
        command = ["mosquitto", "-c", "mosquitto.conf"]
        broker, packets, subscribed = self.serve(secure, *command), [], []
        client = mqtt.Client(mqtt.CallbackAPIVersion.VERSION2, "test", clean_session=False)
        client.on_message = lambda _client, _data, packet: packets.append(packet)
        client.on_subscribe = lambda *_: subscribed.append(True)
        client.connect("127.0.0.1", plain)
        client.subscribe("weft/#", qos=1)
        client.loop_start()
        self.addCleanup(client.loop_stop)
        self.addCleanup(client.disconnect)
        until("the subscription", lambda: subscribed)

        def count() -> int:
            return len({packet.payload for packet in list(packets)})

        def outage() -> None:
            broker.terminate()
            broker.wait()
            self.serve(secure, *command)

        target = f"mqtts://localhost:{free_port()},localhost:{secure}"
        self.assertIn("certificate", self.weft(f"forward {target} --once", code=3))
        self.weft(f"forward {target} --once --ca tls.pem", code=3)
        self.forward_with_kills(f"{target} --ca tls.pem", count, outage, **CLIENT_CERTIFICATE)
        expected = len(self.all_rows())
        until("all messages", lambda: count() >= expected)
        self.check_messages([json.loads(packet.payload) for packet in packets])
        self.assertIn("weft/hall/room", {packet.topic for packet in packets})


class StrictBroker(ForwardTest):
    """An MQTT broker that refuses messages."""

    def test_mqtt_refusal_names_the_message(self) -> None:
        """A topic that the broker denies, and a packet above the limit of the broker."""
        port = free_port()
        (self.folder / "acl").write_text("topic readwrite weft/open/#\n")
        (self.folder / "strict.conf").write_text(
            f"user {self.folder.owner()}\nallow_anonymous true\nacl_file acl\n"
            f"max_packet_size 600\nlistener {port} 127.0.0.1\n"
        )
        self.serve(port, "mosquitto", "-c", "strict.conf")
        self.post("open/text", ['"short"', json.dumps("long " * 120), '"last"'])
        self.post("denied/number", ["1"])
        for stream, cause in [("open/text", "broker accepts 600"), ("denied/number", "NotAuth")]:
            command = f"forward mqtt://127.0.0.1:{port} --once --streams {stream}"
            command += f" --cursor {stream.replace('/', '-')}"
            error = self.weft(command, code=4)
            self.assertIn(cause, error)
            refused = row_id(max(self.rows(stream), key=lambda row: len(row["text"])))
            self.assertIn(f"--skip {refused}", error)
            self.weft(f"{command} --skip {refused}")

    def test_mqtt_limits_without_a_packet_size(self) -> None:
        """The broker does not announce `message_size_limit`, and QoS 0 has no acknowledgement."""
        port, lossy = free_port(), free_port()
        (self.folder / "limits.conf").write_text(
            f"user {self.folder.owner()}\nallow_anonymous true\nmessage_size_limit 600\n"
            f"listener {port} 127.0.0.1\nlistener {lossy} 127.0.0.1\nmax_qos 0\n"
        )
        self.serve(lossy, "mosquitto", "-c", "limits.conf")
        self.assertIn("QoS 1", self.weft(f"forward mqtt://127.0.0.1:{lossy} --once", code=4))
        self.post("large", ["1", "2", json.dumps("long " * 120), "3"])
        skip = "--skip " + row_id(max(self.rows("large"), key=lambda row: len(row["text"])))
        command = f"forward mqtt://127.0.0.1:{port} --once --streams large"
        self.assertIn(skip, self.weft(command, code=4))
        self.assertIn("1 skipped", self.weft(f"{command} {skip}"))
