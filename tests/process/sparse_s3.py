#!/usr/bin/env python3
"""sparse_s3.py PORT FOLDER     a bucket by the S3 protocol whose zeros take no disk, for backups that are larger than it.

Takes objects whole or in parts, gives them whole or in ranges, and lists them. Asks nobody who they are. Parts stay files of their own, so that
joining them costs nothing.
"""

import itertools
import re
import sys
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qs, unquote, urlsplit
from xml.sax.saxutils import escape

BLOCK = 4096
ZEROS = bytes(BLOCK)
PIECE = 1 << 20

Part = tuple[Path, int]

folder = Path(sys.argv[2])
numbers = itertools.count()
objects: dict[str, list[Part]] = {}
uploads: dict[str, dict[int, Part]] = {}


class Bucket(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, format: str, *args: object) -> None:
        pass

    def target(self) -> tuple[str, dict[str, list[str]]]:
        url = urlsplit(self.path)
        return unquote(url.path).lstrip("/"), parse_qs(url.query, keep_blank_values=True)

    def answer(self, status: int, body: bytes = b"", **headers: str) -> None:
        self.send_response(status)
        for name, value in headers.items():
            self.send_header(name.replace("_", "-"), value)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def keep(self) -> Part:
        """Writes what is sent, and leaves out blocks of zeros."""
        path, left = folder / str(next(numbers)), int(self.headers.get("Content-Length", 0))
        size = left
        with path.open("wb") as file:
            while left:
                piece = self.rfile.read(min(left, PIECE))
                if not piece:
                    raise ConnectionError("the line was cut")
                left -= len(piece)
                for at in range(0, len(piece), BLOCK):
                    block = piece[at : at + BLOCK]
                    if block == ZEROS:
                        file.seek(BLOCK, 1)
                    else:
                        file.write(block)
            file.truncate(size)
        return path, size

    def do_PUT(self) -> None:
        key, query = self.target()
        part = self.keep()
        if "uploadId" in query:
            uploads[query["uploadId"][0]][int(query["partNumber"][0])] = part
        else:
            objects[key] = [part]
        self.answer(200, ETag=f'"{part[0].name}"')

    def do_POST(self) -> None:
        key, query = self.target()
        self.rfile.read(int(self.headers.get("Content-Length", 0)))
        if "uploads" in query:
            name = str(next(numbers))
            uploads[name] = {}
            self.answer(200, f"<InitiateMultipartUploadResult><UploadId>{name}</UploadId></InitiateMultipartUploadResult>".encode())
        else:
            parts = uploads.pop(query["uploadId"][0])
            objects[key] = [parts[number] for number in sorted(parts)]
            self.answer(200, b'<CompleteMultipartUploadResult><ETag>"joined"</ETag></CompleteMultipartUploadResult>')

    def do_DELETE(self) -> None:
        key, query = self.target()
        gone = uploads.pop(query["uploadId"][0], {}).values() if "uploadId" in query else objects.pop(key, [])
        for path, _ in gone:
            path.unlink()
        self.answer(204)

    def do_HEAD(self) -> None:
        self.give(self.target()[0], False)

    def do_GET(self) -> None:
        key, query = self.target()
        if "list-type" in query:
            self.list(key, query.get("prefix", [""])[0])
        else:
            self.give(key, True)

    def list(self, bucket: str, prefix: str) -> None:
        found = ""
        for key, parts in sorted(objects.items()):
            name = key.removeprefix(f"{bucket}/")
            if name.startswith(prefix):
                size = sum(size for _, size in parts)
                found += f'<Contents><Key>{escape(name)}</Key><LastModified>2026-01-01T00:00:00.000Z</LastModified><ETag>"x"</ETag><Size>{size}</Size></Contents>'
        self.answer(200, f"<ListBucketResult><IsTruncated>false</IsTruncated>{found}</ListBucketResult>".encode())

    def give(self, key: str, content: bool) -> None:
        if key not in objects:
            return self.answer(404, b"<Error><Code>NoSuchKey</Code></Error>" if content else b"")
        size = sum(size for _, size in objects[key])
        first, last = 0, size - 1
        asked = re.fullmatch(r"bytes=(\d+)-(\d*)", self.headers.get("Range", ""))
        if asked:
            first, last = int(asked[1]), min(int(asked[2] or last), last)
        self.send_response(206 if asked else 200)
        for name, value in [("ETag", '"x"'), ("Last-Modified", "Thu, 01 Jan 2026 00:00:00 GMT"), ("Content-Length", str(last - first + 1))]:
            self.send_header(name, value)
        if asked:
            self.send_header("Content-Range", f"bytes {first}-{last}/{size}")
        self.end_headers()
        begin = 0
        for path, length in objects[key] if content else []:
            since, until = max(first - begin, 0), min(last + 1 - begin, length)
            if since < until:
                with path.open("rb") as file:
                    self.connection.sendfile(file, since, until - since)
            begin += length
        return None


ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Bucket).serve_forever()
