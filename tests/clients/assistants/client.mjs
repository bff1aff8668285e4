// Like client.py, with the official TypeScript client.

import assert from "node:assert";
import { Client } from "@modelcontextprotocol/sdk/client/index.js";
import { StreamableHTTPClientTransport } from "@modelcontextprotocol/sdk/client/streamableHttp.js";

const [url, calls] = process.argv.slice(2);
const client = new Client({ name: "test", version: "1" });
await client.connect(new StreamableHTTPClientTransport(new URL(url)));
const tools = (await client.listTools()).tools.map((tool) => tool.name);
const results = await Promise.all(JSON.parse(calls).map(([name, given]) => client.callTool({ name, arguments: given })));
await client.close();
assert(!results.some((result) => result.isError), JSON.stringify(results));
console.log(JSON.stringify({ tools, texts: results.map((result) => result.content[0].text) }));
