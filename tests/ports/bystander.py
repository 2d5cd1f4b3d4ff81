"""A well-behaved client that makes small puts while a test runs.

It is a separate process, so that the test's own CPU use does not count as waiting time.
"""

import json
import select
import subprocess
import sys
import time

import messages
from raw_http2 import HANG_SECONDS, Connection

PAUSE_SECONDS = 0.05


class Bystander:
    def __init__(self, port, metadata, give_up_seconds):
        """Starts the client and returns after its first put. A put fails after `give_up_seconds`."""
        command = [sys.executable, __file__, json.dumps([port, metadata, give_up_seconds])]
        self._process = subprocess.Popen(command, bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
        self._process.stdout.readline()

    def stop(self):
        """Returns the longest wait in seconds and a description of the first failure, or None."""
        try:
            output, _ = self._process.communicate(timeout=HANG_SECONDS)
        finally:
            self._process.kill()
        return json.loads(output)


def main():
    port, metadata, give_up_seconds = json.loads(sys.argv[1])
    connection = Connection(port)

    def put(seconds):
        stream = connection.start_call(messages.PUT, messages.put(b"bystander"), metadata).wait(seconds)
        return None if stream.grpc_status == messages.OK else repr(stream)

    # The first put precedes the load, so its duration does not count. The last put follows the load.
    longest_wait, failure, is_last = 0, put(HANG_SECONDS), False
    print("started", flush=True)
    while not is_last and not failure:
        is_last = bool(select.select([sys.stdin], [], [], PAUSE_SECONDS)[0])
        started = time.monotonic()
        failure = put(give_up_seconds)
        longest_wait = max(longest_wait, time.monotonic() - started)
    print(json.dumps([longest_wait, failure]))


if __name__ == "__main__":
    main()
