"""stream.py OFFSET LAST: reads the stream "s" from an offset up to the message LAST."""
import sys

from broker import connect

offset, last = sys.argv[1:]
if offset.lstrip("-").isdigit():
    offset = int(offset)


def show(channel, method, properties, body):
    print(int(properties.headers["x-stream-offset"]), body.decode())
    channel.basic_ack(method.delivery_tag)
    if body.decode() == last:
        channel.stop_consuming()


with connect() as connection:
    channel = connection.channel()
    channel.basic_qos(prefetch_count=10)
    channel.basic_consume("s", show, arguments={"x-stream-offset": offset})
    print("reading")
    channel.start_consuming()
