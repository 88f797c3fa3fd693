"""Many clients that send the same request at the same moment."""

import collections
import threading
from concurrent.futures import ThreadPoolExecutor

from tests.harness.wire import Connection, ConnectionLost, ErrorReply, encode


def burst(address, *commands, clients=100, timeout=120):
    """Each client sends the commands as one pipeline, and reads the replies. Returns how often each failure occurred."""
    request, barrier = b"".join(encode(*command) for command in commands), threading.Barrier(clients)

    def failure(_):
        with Connection(address, timeout) as connection:
            barrier.wait(timeout)
            try:
                connection.send_raw(request)
                replies = [connection.skim() for _ in commands]
            except (ConnectionLost, OSError) as error:
                return type(error).__name__
        return next((reply.code for reply in replies if isinstance(reply, ErrorReply)), None)

    with ThreadPoolExecutor(clients) as pool:
        return dict(collections.Counter(filter(None, pool.map(failure, range(clients)))))
