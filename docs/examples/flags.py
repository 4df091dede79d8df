"""Keeps a map of the current values, and increments a counter by conditional writes. See ../table.md.

    pip install confluent-kafka
    BOOTSTRAP=127.0.0.1:9092 python flags.py [TIMES]

With TLS, set USER_DIR to the directory of a user, such as its mounted Secret.
"""

import os
import sys
import time
from pathlib import Path

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition

TOPIC = "__cluster_metadata"
TIMEOUT = 60  # seconds


class Flags:
    def __init__(self, settings: dict[str, str]) -> None:
        self.values: dict[bytes, bytes] = {}
        self.position = 0  # the map reflects all records before it
        self.producer = Producer({**settings, "enable.idempotence": True, "message.timeout.ms": TIMEOUT * 1000})
        self.consumer = Consumer({**settings, "group.id": "unused", "enable.auto.commit": False, "enable.partition.eof": True})
        self.consumer.assign([TopicPartition(TOPIC, 0, OFFSET_BEGINNING)])

    def sync(self) -> None:
        """Reads all that is committed now."""
        _, end = self.consumer.get_watermark_offsets(TopicPartition(TOPIC, 0), timeout=TIMEOUT)
        deadline = time.monotonic() + TIMEOUT
        while self.position < end:
            if time.monotonic() > deadline:
                raise TimeoutError(f"could not read up to offset {end}")
            message = self.consumer.poll(0.1)
            if message is None:
                continue
            if message.error() is None:
                self.position = message.offset() + 1
                if message.value() is None:  # a tombstone
                    self.values.pop(message.key(), None)
                else:
                    self.values[message.key()] = message.value()
            elif message.error().code() == KafkaError._PARTITION_EOF:
                self.position = message.offset()  # also passes records that were compacted away
            else:
                raise KafkaException(message.error())
            # A compaction during the read can move a key past the end, but not past the high watermark of the last fetch.
            _, high_watermark = self.consumer.get_watermark_offsets(TopicPartition(TOPIC, 0), cached=True)
            end = max(end, high_watermark)

    def put_if_unchanged(self, key: bytes, value: bytes) -> bool:
        """Returns False if the key may have changed since the last sync. After an exception the outcome is unknown."""
        errors: list[KafkaError | None] = []
        headers = {"quorum-if-unchanged-since": str(self.position)}
        self.producer.produce(TOPIC, key=key, value=value, headers=headers, on_delivery=lambda error, _: errors.append(error))
        self.producer.flush()
        if errors[0] is not None and errors[0].code() != KafkaError.POLICY_VIOLATION:
            raise KafkaException(errors[0])
        return errors[0] is None

    def increment(self, key: bytes) -> None:
        while True:
            self.sync()
            if self.put_if_unchanged(key, b"%d" % (int(self.values.get(key, b"0")) + 1)):
                return


def main() -> None:
    # Short timeouts leave a silent leader quickly: see ../clients.md.
    settings = {"socket.timeout.ms": "1500", "socket.connection.setup.timeout.ms": "1000"}
    if user := os.environ.get("USER_DIR"):
        for line in Path(user, "librdkafka.properties").read_text().splitlines():
            if "=" in line and not line.startswith("#"):
                name, value = line.split("=", 1)
                settings[name] = value
        settings["ssl.ca.location"] = str(Path(user, "ca.crt"))
    flags = Flags({**settings, "bootstrap.servers": os.environ["BOOTSTRAP"]})
    for _ in range(int(sys.argv[1]) if len(sys.argv) > 1 else 1):
        flags.increment(b"counter")
    flags.sync()
    flags.consumer.close()
    for key, content in sorted(flags.values.items()):
        print(f"{key.decode(errors='replace')}={content.decode(errors='replace')}")


if __name__ == "__main__":
    main()
