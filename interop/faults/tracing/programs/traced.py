import sys

import pika
from opentelemetry import trace
from opentelemetry.exporter.otlp.proto.http.trace_exporter import OTLPSpanExporter
from opentelemetry.instrumentation.pika import PikaInstrumentor
from opentelemetry.sdk.trace import TracerProvider
from opentelemetry.sdk.trace.export import BatchSpanProcessor

url, queue = sys.argv[1:]
provider = TracerProvider()
provider.add_span_processor(BatchSpanProcessor(OTLPSpanExporter()))
trace.set_tracer_provider(provider)
PikaInstrumentor().instrument()

connection = pika.BlockingConnection(pika.URLParameters(url))
channel = connection.channel()
channel.queue_declare(queue, durable=True)
channel.confirm_delivery()


def take(ch, method, properties, body):
    ch.basic_ack(method.delivery_tag)
    ch.stop_consuming()


channel.basic_publish("", queue, b"one")
channel.basic_consume(queue, take)
channel.start_consuming()
connection.close()
provider.shutdown()
