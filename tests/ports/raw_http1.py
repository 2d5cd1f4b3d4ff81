"""An HTTP/1.1 client for one request, which can leave the body incomplete or the response unread."""

import time

from sockets import ClientSocket

JSON = "application/json"
FORM = "application/x-www-form-urlencoded"


class Request(ClientSocket):
    """Sends the head at once. The caller sends the `length` bytes of the body with `send`."""

    def __init__(self, port, method, path, length, content_type=JSON, reads_body=True):
        super().__init__(port, has_small_buffers=not reads_body)
        self.status = None
        self.answered_at = None
        self._reads_body = reads_body
        self._status_line = b""
        self.send(
            f"{method} {path} HTTP/1.1\r\nHost: 127.0.0.1\r\n"
            f"Content-Type: {content_type}\r\nContent-Length: {length}\r\n\r\n".encode()
        )

    @property
    def is_answered(self):
        return self.status is not None or self.is_closed

    def on_data(self, data):
        if self.status is not None:
            return
        self._status_line += data
        if b"\r\n" in self._status_line:
            self.status = int(self._status_line.split(maxsplit=2)[1])
            self.answered_at = time.monotonic()
            self._status_line = b""
            self.set_reading(self._reads_body)


def post(port, path, body, **options):
    request = Request(port, "POST", path, len(body), **options)
    request.send(body)
    return request
