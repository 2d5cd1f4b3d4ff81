"""An HTTP proxy on port 3128 that prints each request head, and tunnels to that port of 127.0.0.1."""

import asyncio


async def relay(reader, writer):
    while data := await reader.read(65536):
        writer.write(data)
    writer.close()


async def handle(reader, writer):
    head = (await reader.readuntil(b"\r\n\r\n")).decode()
    print(head, flush=True)
    port = int(head.split()[1].rpartition(":")[2])
    upstream_reader, upstream_writer = await asyncio.open_connection("127.0.0.1", port)
    writer.write(b"HTTP/1.1 200 OK\r\n\r\n")
    await asyncio.gather(relay(reader, upstream_writer), relay(upstream_reader, writer))


async def main():
    server = await asyncio.start_server(handle, "127.0.0.1", 3128)
    print("ready", flush=True)
    await server.serve_forever()


asyncio.run(main())
