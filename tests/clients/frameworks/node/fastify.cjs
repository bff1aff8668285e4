// The shop with Fastify. The contract is in tests/data/spans/frameworks/README.md.
const { setTimeout: sleep } = require("node:timers/promises");
const { FastifyOtelInstrumentation } = require("@fastify/otel");
const fastify = require("fastify");
const { queryStock } = require("./stock.cjs");

async function main() {
  const app = fastify();
  // The automatic instrumentation does not cover Fastify, so no span has a route without this plugin.
  await app.register(new FastifyOtelInstrumentation().plugin());
  app.get("/items/:slug", () => sleep(20, ""));
  app.get("/slow", () => sleep(400, ""));
  app.post("/orders", (_, reply) => sleep(60).then(() => reply.code(500).send()));
  app.get("/crash", async () => {
    await sleep(40);
    throw new Error("out of order");
  });
  app.get("/stock", () => queryStock().then(() => ""));
  await app.listen({ host: "127.0.0.1", port: Number(process.env.PORT) });
}

main();
