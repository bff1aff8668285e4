// A GraphQL server answers a query and a mutation over HTTP. Some resolvers fail and one query is invalid, but every status is 200.
// It runs on Node.js, because OpenTelemetry has no GraphQL instrumentation for Python. The command line and the output are those of
// recording.py.
const { registerInstrumentations } = require("@opentelemetry/instrumentation");
const { GraphQLInstrumentation } = require("@opentelemetry/instrumentation-graphql");
const { HttpInstrumentation } = require("@opentelemetry/instrumentation-http");
const { JsonTraceSerializer } = require("@opentelemetry/otlp-transformer");
const { defaultResource, resourceFromAttributes } = require("@opentelemetry/resources");
const { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } = require("@opentelemetry/sdk-trace-node");

const [service, port, output] = process.argv.slice(2);
const exporter = new InMemorySpanExporter();
const provider = new NodeTracerProvider({
  resource: defaultResource().merge(resourceFromAttributes({ "service.name": service })),
  spanProcessors: [new SimpleSpanProcessor(exporter)],
});
provider.register();
registerInstrumentations({ instrumentations: [new HttpInstrumentation(), new GraphQLInstrumentation()] });

// Only modules that are loaded from here on are instrumented.
const assert = require("node:assert");
const { once } = require("node:events");
const fs = require("node:fs");
const http = require("node:http");
const graphql = require("graphql");
const { createHandler } = require("graphql-http/lib/use/http");

const OPERATIONS = [
  ["query Price", '{ price(item: "pen") }'],
  ["query Price", '{ price(item: "ink") }'],
  ["query Price", '{ price(item: "broken") }'],
  ["query Price", '{ price(item: "cap") }'],
  ["mutation Order", '{ order(item: "pen") }'],
  ["mutation Order", '{ order(item: "broken") }'],
  ["query Weight", '{ weight(item: "pen") }'],
];

async function resolve(_, { item }) {
  if (item === "broken") throw new Error("the item is damaged");
  return item.length;
}

function rootType(name, field) {
  const fields = { [field]: { type: graphql.GraphQLInt, args: { item: { type: graphql.GraphQLString } }, resolve } };
  return new graphql.GraphQLObjectType({ name, fields });
}

async function main() {
  const schema = new graphql.GraphQLSchema({ query: rootType("Query", "price"), mutation: rootType("Mutation", "order") });
  const server = http.createServer(createHandler({ schema })).listen(Number(port), "127.0.0.1");
  await once(server, "listening");

  const work = {};
  for (const [name, selection] of OPERATIONS) {
    // The HTTP instrumentation does not cover fetch, so the client has no spans.
    const result = await fetch(`http://127.0.0.1:${port}/graphql`, {
      method: "POST",
      headers: { "content-type": "application/json", accept: "application/json" },
      body: JSON.stringify({ query: `${name} ${selection}` }),
    });
    assert.strictEqual(result.status, 200);
    const { errors } = await result.json();
    work[name] ??= { count: 0, failed: 0 };
    work[name].count += 1;
    if (errors) work[name].failed += 1;
  }

  server.close();
  await once(server, "close");
  await provider.forceFlush();
  const spans = JSON.parse(Buffer.from(JsonTraceSerializer.serializeRequest(exporter.getFinishedSpans())));
  fs.writeFileSync(output, JSON.stringify({ export: spans, facts: { work, calls: {}, consumed: {}, overhead: {} } }));
}

main();
