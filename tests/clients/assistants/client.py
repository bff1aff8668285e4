"""Calls tools with the official Python client: client.py URL CALLS, where CALLS is a JSON list of names and arguments.

Prints the names of all tools and the text of each result as JSON.
"""

import asyncio
import json
import sys

from mcp import Client


async def main(url, calls):
    async with Client(url) as client:
        tools = [tool.name for tool in (await client.list_tools()).tools]
        results = [await client.call_tool(name, arguments) for name, arguments in calls]
    assert not any(result.is_error for result in results), results
    print(json.dumps({"tools": tools, "texts": [result.content[0].text for result in results]}))


asyncio.run(main(sys.argv[1], json.loads(sys.argv[2])))
