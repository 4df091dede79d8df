"""Plays the scenario "audit" with a client in Python: audit.py CLIENT SERVERS TOPIC. See audit_clients_test.go."""
import asyncio
import importlib
import logging
import os
import sys
import threading
import time
from collections.abc import Callable
from contextlib import closing
from dataclasses import dataclass
from typing import NoReturn

from common import pure, rdkafka, say

WORK_SECONDS = 0.01

library, _, topic = sys.argv[1:4]
closed: set[str] = set()
logging.basicConfig(level=logging.WARNING)


def exists(variable: str) -> bool:
    return os.path.exists(os.environ[variable])


@dataclass
class Client:
    role: str
    id: str
    group: str
    rack: str
    interval: int
    phase: float

    def write(self, send: Callable[[bytes], object]) -> NoReturn:
        while True:
            time.sleep(self.interval - (time.time() - self.phase) % self.interval)
            if exists("CLIENT_IDLE"):
                continue
            key = f"{self.id}/{time.time_ns()}"
            try:
                send(key.encode())
                say(self.id, "wrote", key)
            except Exception as e:
                say(self.id, "error", repr(e))

    def reset(self, setting: str) -> dict[str, str]:
        return {} if self.role == "resume" else {setting: "earliest"}

    def received(self, key: bytes, offset: int) -> None:
        say(self.id, "record", key.decode(), offset)
        if self.role == "resume" and exists("CLIENT_SLOW"):
            time.sleep(WORK_SECONDS)

    def polls(self) -> bool:
        while not self.group and exists("CLIENT_PAUSE"):
            time.sleep(0.2)
        return self.id not in closed

    def run(self) -> None:
        while self.id not in closed:
            try:
                play(self)
            except Exception as e:
                say(self.id, "failed", repr(e))
                time.sleep(1)


def librdkafka(c: Client) -> None:
    if c.role == "write":
        producer = module.Producer({**rdkafka, "enable.idempotence": True})

        def send(key: bytes) -> None:
            errors: list[object] = []
            producer.produce(topic, key=key, value=key, on_delivery=lambda error, _: errors.append(error))
            producer.flush()
            if errors[0]:
                raise module.KafkaException(errors[0])

        c.write(send)

    settings = {"group.id": c.group or c.id, "enable.auto.commit": bool(c.group), "client.rack": c.rack}
    with closing(module.Consumer(rdkafka | settings | c.reset("auto.offset.reset"))) as consumer:
        if c.group:
            consumer.subscribe([topic])
        else:
            consumer.assign([module.TopicPartition(topic, 0, module.OFFSET_BEGINNING)])
        while c.polls():
            if (m := consumer.poll(1)) is None:
                continue
            if m.error():
                say(c.id, "error", m.error())
            else:
                c.received(m.key(), m.offset())


def lock_kafka_python_caches() -> None:
    """Lets clients of kafka-python 3 share this process. See "kafka-python" in docs/clients.md.

    The library creates each response class and decoder on first use, without a lock. After a race,
    no client of the process can decode that type of response.
    """
    from kafka.protocol.api_message import VersionSubscriptable
    from kafka.protocol.schemas import StructField

    lock = threading.RLock()

    def locked(method: Callable[..., object]) -> Callable[..., object]:
        def call(*args: object, **kwargs: object) -> object:
            with lock:
                return method(*args, **kwargs)

        return call

    VersionSubscriptable.__getitem__ = locked(VersionSubscriptable.__getitem__)
    StructField.compiled_decode_from = locked(StructField.compiled_decode_from)


def kafka_python(c: Client) -> None:
    if c.role == "write":
        producer = module.KafkaProducer(**pure, enable_idempotence=True)
        c.write(lambda key: producer.send(topic, key=key, value=key).get())

    rack = {"client_rack": c.rack} if "client_rack" in module.KafkaConsumer.DEFAULT_CONFIG else {}
    with closing(module.KafkaConsumer(**pure, **rack, **c.reset("auto_offset_reset"), group_id=c.group or None)) as consumer:
        while not consumer.partitions_for_topic(topic):  # see kafka_python_reader in client.py
            time.sleep(0.1)
        if c.group:
            consumer.subscribe([topic])
        else:
            consumer.assign([module.TopicPartition(topic, 0)])
        while c.polls():
            for records in consumer.poll(5000).values():
                for m in records:
                    c.received(m.key, m.offset)


async def aiokafka(c: Client) -> None:
    if c.role == "write":
        loop = asyncio.get_running_loop()
        async with module.AIOKafkaProducer(**pure, enable_idempotence=True) as producer:

            def send(key: bytes) -> None:
                asyncio.run_coroutine_threadsafe(producer.send_and_wait(topic, key=key, value=key), loop).result()

            await asyncio.to_thread(c.write, send)

    settings = {"group_id": c.group or None, "client_rack": c.rack or None, **c.reset("auto_offset_reset")}
    async with module.AIOKafkaConsumer(topic, **pure, **settings) as consumer:
        while await asyncio.to_thread(c.polls):
            for records in (await consumer.getmany(timeout_ms=1000)).values():
                for m in records:
                    c.received(m.key, m.offset)


libraries: dict[str, tuple[str, Callable[[Client], None]]] = {
    "librdkafka": ("confluent_kafka", librdkafka),
    "kafka-python": ("kafka", kafka_python),
    "aiokafka": ("aiokafka", lambda c: asyncio.run(aiokafka(c))),
}
module_name, play = libraries[library]
module = importlib.import_module(module_name)
if library == "kafka-python" and module.__version__.startswith("3."):
    lock_kafka_python_caches()

for command in sys.stdin:
    role, name, group, rack, seconds, phase_ms = command.strip().split(",")
    client = Client(role, name, group, rack, int(seconds), int(phase_ms) / 1000)
    if client.role == "close":
        closed.add(client.id)
    else:
        threading.Thread(target=client.run, daemon=True).start()
