"""A private Kafka broker in the current directory."""
import contextlib
import os
import subprocess
from collections.abc import Iterable, Iterator

from confluent_kafka import OFFSET_BEGINNING, Consumer, Message, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic

from .programs import Version


class Broker:
    def __init__(self, port: int) -> None:
        self.address = f"127.0.0.1:{port}"
        self.settings = {"bootstrap.servers": self.address}

    def create(self, topic: str, messages: Iterable[tuple[str, str]] = ()) -> None:
        """Creates a topic of one partition, with the given keys and values."""
        admin = AdminClient(self.settings)
        admin.create_topics([NewTopic(topic, 1, 1)])[topic].result()
        producer = Producer({**self.settings, "queue.buffering.max.messages": 0, "enable.idempotence": True})
        for key, value in messages:
            producer.produce(topic, value, key)
        producer.flush()

    def committed(self, topic: str) -> Iterator[list[Message]]:
        """Yields the committed messages of a topic in batches, which may be empty."""
        settings = {**self.settings, "group.id": topic, "isolation.level": "read_committed", "enable.auto.commit": False}
        with contextlib.closing(Consumer(settings)) as consumer:
            consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
            while True:
                yield [message for message in consumer.consume(100_000, 0.2) if not message.error()]


@contextlib.contextmanager
def broker(version: Version, port: int) -> Iterator[Broker]:
    program = version.build("testing/services/kafka")

    def control(action: str) -> None:
        command = [program, action, "-dir", os.path.abspath("broker"), "-port", str(port)]
        subprocess.run(command, cwd=version.source, stdout=subprocess.DEVNULL, check=True)

    try:
        control("up")
        yield Broker(port)
    finally:
        control("down")
