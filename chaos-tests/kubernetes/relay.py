"""Leads the clients of a listening socket, which is standard input, to the API server in this network namespace."""

import asyncio
import contextlib
import socket


async def copy(source: asyncio.StreamReader, sink: asyncio.StreamWriter) -> None:
    with contextlib.closing(sink), contextlib.suppress(OSError):
        while data := await source.read(1 << 16):
            sink.write(data)
            await sink.drain()


async def relay(from_client: asyncio.StreamReader, to_client: asyncio.StreamWriter) -> None:
    with contextlib.closing(to_client), contextlib.suppress(OSError):
        from_server, to_server = await asyncio.open_connection("127.0.0.1", 6443)
        await asyncio.gather(copy(from_client, to_server), copy(from_server, to_client))


async def main() -> None:
    server = await asyncio.start_server(relay, sock=socket.socket(fileno=0))
    await server.serve_forever()


if __name__ == "__main__":
    asyncio.run(main())
