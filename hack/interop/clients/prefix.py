"""Writes with librdkafka as a user with a write prefix: prefix.py PROPERTIES SERVERS. See access_test.go."""
import sys
from pathlib import Path

from confluent_kafka import Producer


def send(producer: Producer, *keys: str | None) -> str:
    """Sends one batch, and returns the distinct outcomes of its records."""
    # After an authorization error, librdkafka refuses the whole topic until its next metadata refresh.
    producer.list_topics("__cluster_metadata", timeout=30)
    outcomes: set[str] = set()
    for key in keys:
        producer.produce(
            "__cluster_metadata", partition=0, key=key, value="v" * 1000, on_delivery=lambda e, _: outcomes.add(e.name() if e else "ok")
        )
    producer.flush(30)
    return ",".join(sorted(outcomes))


settings = dict(line.split("=", 1) for line in Path(sys.argv[1]).read_text().splitlines())
settings |= {"bootstrap.servers": sys.argv[2], "enable.idempotence": "true", "linger.ms": "1000"}  # flush ends each batch
for codec in ["none", "gzip", "snappy", "lz4", "zstd"]:
    p = Producer(settings | {"compression.type": codec})
    print(codec, send(p, "team,a/rejected", "other"), send(p, "team,a/rejected", None), send(p, f"team,a/librdkafka-{codec}"))
