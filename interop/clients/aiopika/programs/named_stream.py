"""A FastStream application reads a stream, stops, and continues after its restart. Only x-stream-consumer-name is added."""
import asyncio
import os

from faststream.rabbit import Channel, QueueType, RabbitBroker, RabbitQueue

URL = os.environ["AMQP_URL"]
EVENTS = RabbitQueue("events", queue_type=QueueType.STREAM, durable=True)


async def publish(numbers: range) -> None:
    async with RabbitBroker(URL, logger=None) as broker:
        await broker.declare_queue(EVENTS)
        for number in numbers:
            await broker.publish(number, EVENTS)


async def read(last: int) -> None:
    broker = RabbitBroker(URL, logger=None, default_channel=Channel(prefetch_count=10))
    seen: list[int] = []
    ended = asyncio.Event()

    @broker.subscriber(EVENTS, consume_args={"x-stream-offset": "first", "x-stream-consumer-name": "billing"})
    async def handle(number: int) -> None:
        seen.append(number)
        if number == last:
            ended.set()

    await broker.start()
    await ended.wait()
    await broker.stop()
    print(*seen, flush=True)


async def main() -> None:
    for numbers in range(3), range(3, 6):
        await publish(numbers)
        await read(numbers[-1])


asyncio.run(main())
