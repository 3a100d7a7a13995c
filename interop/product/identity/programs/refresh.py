"""refresh.py HOST:PORT TOKEN_URL CLIENT SECRET SCOPE ROUNDS: each second, refreshes its token and sends itself a message."""
import base64
import json
import sys
import urllib.parse
import urllib.request

import pika

address, token_url, client, secret, scope, rounds = sys.argv[1:]


def new_token() -> str:
    form = urllib.parse.urlencode({"grant_type": "client_credentials", "scope": scope}).encode()
    basic = base64.b64encode(f"{client}:{secret}".encode()).decode()
    request = urllib.request.Request(token_url, form, {"Authorization": "Basic " + basic})
    with urllib.request.urlopen(request, timeout=60) as response:
        return json.load(response)["access_token"]


host, port = address.split(":")
connection = pika.BlockingConnection(pika.ConnectionParameters(host, int(port), credentials=pika.PlainCredentials("", new_token())))
channel = connection.channel()
channel.queue_declare(client, durable=True)
deliveries = channel.consume(client, auto_ack=True)
for i in range(int(rounds)):
    connection.sleep(1)
    connection.update_secret(new_token(), "refresh")
    channel.basic_publish("", client, f"round {i}".encode())
    print(next(deliveries)[2].decode())
connection.close()
