"""A client program for RabbitMQ's streams and quorum queues. Its argument is Python that prepares a `channel` to publish.

Pika's calls have no timeout. The harness restarts a program that hangs, which also gives back what it had not acknowledged.
"""

import json
import sys
import uuid
from contextlib import suppress
from typing import Any

import pika
from pika.exceptions import AMQPError

Json = dict[str, Any]

ERRORS = (AMQPError, pika.adapters.utils.connection_workflow.AMQPConnectorException, OSError)
# No message of a client begins so.
MARKER = "#end "

nodes = {node["id"]: node for node in json.loads(input())["nodes"]}
channels: dict[str, Any] = {}


def connect(node: Json) -> Any:
    # Pika sends heartbeats only during calls, and a program may be idle for long.
    channel = pika.BlockingConnection(pika.ConnectionParameters(node["host"], node["port"], heartbeat=0)).channel()
    channel.basic_qos(prefetch_count=1000)
    return channel


def history(node: Json, stream: str) -> list[Json]:
    """AMQP does not tell where a stream ends, and silence may be a slow node. So this appends a marker, and reads up to it."""
    # Pika rejects messages that arrive as a consumer ends, for which a stream closes the connection. So this has its own.
    channel, marker = connect(node), f"{MARKER}{uuid.uuid4()}"
    entries: list[Json] = []
    try:
        channel.basic_publish("", stream, marker)
        for method, properties, body in channel.consume(stream, arguments={"x-stream-offset": "first"}, inactivity_timeout=1):
            if method is None:
                break
            channel.basic_ack(method.delivery_tag)
            message = body.decode()
            if message == marker:
                return entries
            if not message.startswith(MARKER):
                entries.append({"value": message, "offset": properties.headers["x-stream-offset"]})
        raise TimeoutError("the stream fell silent before its end")
    finally:
        with suppress(*ERRORS):
            channel.connection.close()


def dequeue(channel: Any, queue: str) -> Any:
    method, _, body = channel.basic_get(queue)
    if method is None:
        return None
    channel.basic_ack(method.delivery_tag)
    return body.decode()


def perform(request: Json) -> Json:
    name, f, value = request["node"], request["f"], None
    if name not in channels:
        try:
            channel = connect(nodes[name])
            exec(sys.argv[1], {"channel": channel})  # noqa: S102 (a variable of the workload)
            channels[name] = channel
        except ERRORS as error:
            return {"type": "fail", "error": repr(error)}
    try:
        if f == "ready":
            channels[name].basic_qos(prefetch_count=1000)
        elif f in ("publish", "enqueue"):
            persistent = pika.BasicProperties(delivery_mode=2)
            channels[name].basic_publish("", request["key"], str(request["value"]), persistent, mandatory=True)
        elif f == "dequeue":
            value = dequeue(channels[name], request["key"])
        else:
            value = history(nodes[name], request["key"])
    except ERRORS as error:
        with suppress(*ERRORS):
            channels.pop(name).connection.close()
        return {"type": "info", "error": repr(error)}
    return {"type": "ok", "value": value}


for line in sys.stdin:
    request = json.loads(line)
    print(json.dumps({"id": request["id"], **perform(request)}), flush=True)
