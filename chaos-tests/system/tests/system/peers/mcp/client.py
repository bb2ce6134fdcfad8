"""Lists and calls tools with the official client of MCP. Each request goes to the next node.

Arguments: the tenant, the calls as JSON, and the URLs of the nodes. Prints the results of each revision as JSON.
"""

import asyncio
import itertools
import json
import sys

import httpx2
from mcp import Client
from mcp.client.streamable_http import streamable_http_client


async def main(tenant: str, calls: str, *urls: str) -> None:
    endpoints = itertools.cycle(url + path for path in ("/mcp", "/api/mcp") for url in urls)

    async def to_next_node(request: httpx2.Request) -> None:
        request.url = httpx2.URL(next(endpoints))

    results: dict[str, object] = {}
    headers = {"X-Scope-OrgID": tenant}
    async with httpx2.AsyncClient(headers=headers, event_hooks={"request": [to_next_node]}, timeout=60) as http:
        for mode in ("legacy", "auto"):
            async with Client(streamable_http_client(next(endpoints), http_client=http), mode=mode) as client:
                tools = (await client.list_tools()).tools
                answers = [await client.call_tool(name, arguments) for name, arguments, _ in json.loads(calls)]
                results[client.protocol_version] = {
                    "tools": [tool.model_dump(by_alias=True) for tool in tools],
                    "answers": [answer.model_dump(by_alias=True) for answer in answers],
                }
    print(json.dumps(results))


asyncio.run(main(*sys.argv[1:]))
