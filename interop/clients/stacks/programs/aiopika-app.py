"""aio-pika's robust connection, which reconnects and uses confirms."""

import asyncio
from typing import Any

import aio_pika
import app


async def main() -> None:
    loop = asyncio.get_running_loop()
    connection = await aio_pika.connect_robust(app.URL)
    channel = await connection.channel()
    await channel.set_qos(prefetch_count=10)
    jobs = await channel.declare_queue("jobs", durable=True)
    calls = await channel.declare_queue("calls", durable=True)
    pending: dict[str, asyncio.Future[str]] = {}

    async def publish(job: str) -> str:
        message = aio_pika.Message(job.encode(), delivery_mode=aio_pika.DeliveryMode.PERSISTENT)
        await channel.default_exchange.publish(message, "jobs")
        return job

    async def on_job(message: Any) -> None:
        async with message.process():
            await asyncio.to_thread(app.work, message.body.decode())

    async def on_call(message: Any) -> None:
        async with message.process():
            reply = aio_pika.Message(message.body, correlation_id=message.correlation_id)
            await channel.default_exchange.publish(reply, message.reply_to)

    async def on_reply(message: Any) -> None:
        reply = pending.pop(message.correlation_id, None)
        if reply:
            reply.set_result(message.body.decode())

    async def call(number: str, reply_to: str) -> str:
        reply = pending[number] = loop.create_future()
        message = aio_pika.Message(number.encode(), correlation_id=number, reply_to=reply_to)
        await channel.default_exchange.publish(message, "calls")
        await asyncio.wait([reply], timeout=app.CALL_SECONDS)
        if not reply.done():
            raise TimeoutError
        return reply.result()

    async def each_request(send: Any) -> None:
        def send_and_wait(number: str) -> str:
            return asyncio.run_coroutine_threadsafe(send(number), loop).result()

        await asyncio.to_thread(app.each_request, send_and_wait, (Exception,))

    if app.ROLE == "publisher":
        await each_request(publish)
    elif app.ROLE == "caller":
        replies = await channel.declare_queue(exclusive=True)
        await replies.consume(on_reply, no_ack=True)
        await each_request(lambda number: call(number, replies.name))
    elif app.ROLE == "worker":
        await jobs.consume(on_job)
    else:
        await calls.consume(on_call)
    await asyncio.Future()


async def connect_and_publish(job: str) -> str:
    async with await aio_pika.connect(app.URL) as connection:
        channel = await connection.channel()
        await channel.declare_queue("jobs", durable=True)
        message = aio_pika.Message(job.encode(), delivery_mode=aio_pika.DeliveryMode.PERSISTENT)
        await channel.default_exchange.publish(message, "jobs")
    return job


if app.PER_MESSAGE:
    app.each_request(lambda job: asyncio.run(connect_and_publish(job)), (Exception, asyncio.CancelledError))
else:
    asyncio.run(main())
