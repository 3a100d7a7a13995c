"""Finds the primary with stomp.py. The arguments are the nodes' addresses."""

import sys

import stomp
from stomp.exception import ConnectFailedException


def connect(addresses: list[str]) -> stomp.Connection12:
    # Given the whole list, stomp.py would stay with the first node that accepts TCP connections.
    for address in addresses:
        host, port = address.split(":")
        conn = stomp.Connection12([(host, int(port))], vhost="/")
        try:
            conn.connect("guest", "guest", wait=True)
        except ConnectFailedException:
            continue
        print("connected to", address)
        return conn
    raise ConnectionError("no node accepts clients")


connect(sys.argv[1:]).disconnect()
