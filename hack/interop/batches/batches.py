"""Writes or reads batches: batches.py CLIENT SERVER write FILE, or batches.py CLIENT SERVER read FROM END. See batches_test.go."""
import asyncio
import base64
import sys
import zlib
from typing import Iterator, List, Optional

TOPIC = "__cluster_metadata"
HEADERS = [("größe", b"\x01")]
client, server, command = sys.argv[1:4]
Batches = List[List[bytes]]


def write_librdkafka(codec: str, key: bytes, batches: Batches) -> None:
    from confluent_kafka import Producer

    producer = Producer({"bootstrap.servers": server, "compression.type": codec, "linger.ms": 100})
    for values in batches:
        errors = []
        for value in values:
            producer.produce(TOPIC, key=key, value=value, headers=HEADERS, on_delivery=lambda error, _: errors.append(error))
        producer.flush()
        assert errors == [None] * len(values), errors


def write_kafka_python(codec: str, key: bytes, batches: Batches) -> None:
    from kafka import KafkaProducer

    producer = KafkaProducer(bootstrap_servers=server, compression_type=None if codec == "none" else codec, batch_size=900_000, linger_ms=100)
    for values in batches:
        results = [producer.send(TOPIC, key=key, value=value, headers=HEADERS) for value in values]
        producer.flush()
        for result in results:
            result.get()
    producer.close()


def write_aiokafka(codec: str, key: bytes, batches: Batches) -> None:
    from aiokafka import AIOKafkaProducer

    async def write() -> None:
        compression = None if codec == "none" else codec
        async with AIOKafkaProducer(bootstrap_servers=server, compression_type=compression, max_batch_size=900_000, linger_ms=20) as producer:
            for values in batches:
                await asyncio.gather(*[await producer.send(TOPIC, key=key, value=value, headers=HEADERS) for value in values])

    asyncio.run(write())


def show(offset: int, key: bytes, value: Optional[bytes]) -> int:
    print(offset, zlib.crc32(key + (value or b"")), flush=True)
    return offset


def read_librdkafka(start: int) -> Iterator[int]:
    from confluent_kafka import Consumer, TopicPartition

    consumer = Consumer({"bootstrap.servers": server, "group.id": "unused", "enable.auto.commit": False})
    consumer.assign([TopicPartition(TOPIC, 0, start)])
    while True:
        message = consumer.poll()
        assert not message.error(), message.error()
        message.headers()  # they are decoded on first use
        yield show(message.offset(), message.key(), message.value())


def read_kafka_python(start: int) -> Iterator[int]:
    from kafka import KafkaConsumer, TopicPartition

    consumer = KafkaConsumer(bootstrap_servers=server)
    consumer.assign([TopicPartition(TOPIC, 0)])
    consumer.seek(TopicPartition(TOPIC, 0), start)
    for message in consumer:
        yield show(message.offset, message.key, message.value)


if command == "write":
    with open(sys.argv[4]) as lines:
        content = [[base64.b64decode(value) for value in line.split()] for line in lines]
    writer = {"librdkafka": write_librdkafka, "kafka-python": write_kafka_python, "aiokafka": write_aiokafka}[client]
    for name in ["none", "gzip", "snappy", "lz4", "zstd"]:
        writer(name, f"{client}/{name}".encode(), content)
else:
    for last in {"librdkafka": read_librdkafka, "kafka-python": read_kafka_python}[client](int(sys.argv[4])):
        if last + 1 >= int(sys.argv[5]):
            break
