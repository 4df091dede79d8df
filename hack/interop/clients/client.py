"""Plays a scenario with a client in Python: client.py CLIENT SERVERS TOPIC SCENARIO [GROUP]. See clients_test.go."""
import asyncio
import logging
import os
import signal
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from common import pure, rdkafka, say

client, _, topic, scenario = sys.argv[1:5]
group = sys.argv[-1]
logging.basicConfig(level=logging.WARNING)
patience = 60
stop = threading.Event()


def said(outcomes):
    say(*sorted(set(outcomes)))
    os._exit(0)


def librdkafka():
    from confluent_kafka import KafkaException, Producer

    producer = Producer({**rdkafka, "enable.idempotence": True, "message.max.bytes": 30 << 20})

    def send(values):
        outcomes = []
        for value in values:
            try:
                producer.produce(topic, key=b"k", value=value, on_delivery=lambda e, _: outcomes.append(e.name() if e else "ok"))
            except KafkaException as e:  # rejected before it was sent
                outcomes.append(e.args[0].name())
        producer.flush(patience)
        return outcomes or ["nothing"]

    return send


def kafka_python():
    from kafka import KafkaProducer

    producer = KafkaProducer(**pure, max_request_size=30 << 20)

    def send(values):
        try:
            sent = [producer.send(topic, key=b"k", value=value) for value in values]
        except Exception as e:  # rejected before it was sent
            return [type(e).__name__]
        outcomes = []
        for future in sent:
            try:
                future.get(timeout=patience)
                outcomes.append("ok")
            except Exception as e:
                outcomes.append(type(e).__name__)
        return outcomes

    return send


def scenarios(send):
    if scenario == "idle":
        before = send([b"one"])
        time.sleep(3)
        said(before + send([b"two"]) + send([b"three"]))
    elif scenario == "busy":
        said(send([b"v"] * 100))
    elif scenario == "one":
        said(send([b"v"]))
    elif scenario == "large":
        said(send([bytes(9 << 20)]))
    while scenario == "write":
        say(*send([b"v"]))
        time.sleep(0.2)


async def aiokafka():
    from aiokafka import AIOKafkaProducer

    producer = AIOKafkaProducer(**pure, enable_idempotence=True, max_request_size=30 << 20)
    await producer.start()

    async def one(value):
        try:
            await asyncio.wait_for(producer.send_and_wait(topic, key=b"k", value=value), patience)
            return "ok"
        except Exception as e:
            return type(e).__name__

    if scenario == "idle":
        outcomes = [await one(b"one")]
        await asyncio.sleep(3)
        said(outcomes + [await one(b"two"), await one(b"three")])
    elif scenario == "busy":
        said(await asyncio.gather(*[one(b"v") for _ in range(100)]))
    elif scenario == "one":
        said([await one(b"v")])
    elif scenario == "large":
        said([await one(bytes(9 << 20))])
    while scenario == "write":
        say(await one(b"v"))
        await asyncio.sleep(0.2)


def librdkafka_reader() -> None:
    from confluent_kafka import OFFSET_END, Consumer, TopicPartition

    c = Consumer({**rdkafka, "group.id": "unused", "enable.auto.commit": False})
    c.assign([TopicPartition(topic, 0, OFFSET_END)])
    while True:
        if (m := c.poll(1)) is not None and not m.error():
            say("record", m.offset())


def kafka_python_reader() -> None:
    from kafka import KafkaConsumer, TopicPartition

    c = KafkaConsumer(**pure)
    # If it gets a topic during its first Metadata request, kafka-python 3.0 looks it up only after five minutes.
    while not c.partitions_for_topic(topic):
        time.sleep(0.1)
    c.assign([TopicPartition(topic, 0)])
    for m in c:
        say("record", m.offset)


async def aiokafka_reader() -> None:
    from aiokafka import AIOKafkaConsumer

    async with AIOKafkaConsumer(topic, **pure) as c:
        async for m in c:
            say("record", m.offset)


def loaded(start: int, offset: int, key: bytes, value: bytes | None) -> bool:
    """Prints a record of the scenario "load", and returns whether it is the last."""
    say(start, offset, key.decode(), -1 if value is None else len(value))
    return offset == int(sys.argv[5])


def librdkafka_load(start: int) -> None:
    from confluent_kafka import Consumer, TopicPartition

    c = Consumer({**rdkafka, "group.id": "unused", "enable.auto.commit": False})
    c.assign([TopicPartition(topic, 0, start)])
    while True:
        if (m := c.poll(1)) is not None and not m.error() and loaded(start, m.offset(), m.key(), m.value()):
            return


def kafka_python_load(start: int) -> None:
    from kafka import KafkaConsumer, TopicPartition

    c = KafkaConsumer(**pure)
    while not c.partitions_for_topic(topic):  # see kafka_python_reader
        time.sleep(0.1)
    c.assign([TopicPartition(topic, 0)])
    c.seek(TopicPartition(topic, 0), start)
    for m in c:
        if loaded(start, m.offset, m.key, m.value):
            return


async def aiokafka_load(start: int) -> None:
    from aiokafka import AIOKafkaConsumer, TopicPartition

    async with AIOKafkaConsumer(**pure) as c:
        c.assign([TopicPartition(topic, 0)])
        c.seek(TopicPartition(topic, 0), start)
        async for m in c:
            if loaded(start, m.offset, m.key, m.value):
                return


def librdkafka_member():
    from confluent_kafka import Consumer

    c = Consumer({**rdkafka, "group.id": group, "auto.offset.reset": "earliest"})
    c.subscribe([topic])
    while not stop.is_set():
        m = c.poll(0.1)
        if m is None or m.error():
            continue
        say("record", m.offset())
        c.commit(message=m, asynchronous=False)
    return c.close


def librdkafka_close(count: int) -> None:
    """Closes a group's member in the middle of a backlog, for count groups, and prints each group's last record."""
    from confluent_kafka import Consumer

    def member(name: str) -> None:
        c = Consumer({**rdkafka, "group.id": name, "auto.offset.reset": "earliest"})
        c.subscribe([topic])
        while (m := c.poll(1)) is None or m.error():
            pass
        c.close()
        say(name, m.offset())

    with ThreadPoolExecutor(count) as pool:
        list(pool.map(member, [f"closing-{i}" for i in range(count)]))


def kafka_python_member():
    from kafka import KafkaConsumer

    c = KafkaConsumer(topic, group_id=group, **pure, auto_offset_reset="earliest")
    while not stop.is_set():
        for records in c.poll(100).values():
            for m in records:
                say("record", m.offset)
            c.commit()
    return c.close


async def aiokafka_member():
    from aiokafka import AIOKafkaConsumer

    c = AIOKafkaConsumer(topic, group_id=group, **pure, auto_offset_reset="earliest")
    await c.start()
    while not stop.is_set():
        for records in (await c.getmany(timeout_ms=100)).values():
            for m in records:
                say("record", m.offset)
            await c.commit()
    began = time.time()
    await c.stop()
    say("closed", int((time.time() - began) * 1000))


if scenario == "member":
    signal.signal(signal.SIGTERM, lambda *_: stop.set())
if scenario == "load":
    load = {"librdkafka": librdkafka_load, "kafka-python": kafka_python_load, "aiokafka": lambda start: asyncio.run(aiokafka_load(start))}[client]
    for start in sys.argv[6:]:
        load(int(start))
    os._exit(0)
elif scenario == "close":
    librdkafka_close(int(sys.argv[5]))
elif client == "aiokafka":
    asyncio.run({"member": aiokafka_member, "read": aiokafka_reader}.get(scenario, aiokafka)())
elif scenario == "read":
    {"librdkafka": librdkafka_reader, "kafka-python": kafka_python_reader}[client]()
elif scenario == "member":
    close = {"librdkafka": librdkafka_member, "kafka-python": kafka_python_member}[client]()
    began = time.time()
    close()
    say("closed", int((time.time() - began) * 1000))
else:
    scenarios({"librdkafka": librdkafka, "kafka-python": kafka_python}[client]())
