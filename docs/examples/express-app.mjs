// An Express app that records each request in Hourmark. Put hourmark-sender.mjs beside it, and run `node express-app.mjs`.
import { subscribe } from "node:diagnostics_channel";
import express from "express";
import { Sender } from "./hourmark-sender.mjs";

const sender = new Sender(["http://127.0.0.1:3600"]);
const app = express();
const routings = new WeakMap();

// Runs before each handler. request.baseUrl cannot be used: it has values instead of parameters, and an error resets it.
subscribe("tracing:express.router.request:start", ({ req, layer, route }) => {
  const routing = routings.get(req);
  if (!routing) return;
  // Each router has its own req.next. Its prefix is the path that was matched last before the router started.
  if (!routing.prefixes.has(req.next)) routing.prefixes.set(req.next, routing.path);
  routing.path = `${routing.prefixes.get(req.next)}${route}`.replace(/\/$/, "");
  if (req.route?.stack.includes(layer)) routing.route = routing.path || "/";
});

app.use((request, response, next) => {
  const started = performance.now();
  const { method, socket } = request;
  const routing = { prefixes: new Map(), path: "", route: "unmatched" };
  routings.set(request, routing);
  response.on("close", () => {
    // After an error in a response that has started, Express closes the connection.
    const hasClientLeft = !response.errored && (socket.readableEnded || socket.errored);
    const status = response.writableFinished ? response.statusCode : hasClientLeft ? 499 : 500;
    sender.record("checkout", Date.now(), performance.now() - started, { method, route: routing.route, status });
  });
  next();
});
app.get("/cart/:id", (request, response) => response.json({ id: request.params.id }));

const server = app.listen(8000);
process.once("SIGTERM", () => server.close(() => sender.close()));
