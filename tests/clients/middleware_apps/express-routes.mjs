// Routes for docs/examples/express-app.mjs. middleware.py describes them.
// Express 5 passes a rejected promise to the error handlers.
/* oxlint-disable no-async-endpoint-handlers */
import { once } from "node:events";
import { Readable } from "node:stream";
import { buffer } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import express from "express";

/**
 * @param {express.Express} app
 * @returns {void}
 */
export function addRoutes(app) {
  // A middleware with a path of its own must not become a part of the prefix.
  app.use("/tenants", (request, response, next) => setImmediate(next));
  app.use("/users", router().use("/:user/posts", router()));
  app.use("/orders/", express.Router().use(router()));
  app.use("/admin", express().all("/:id", handle).use("/reports", router()));
  app.use("/tenants/:tenant", express().use("/items", router()));
}

/** @returns {express.Router} */
function router() {
  return express.Router().all("/:id", crash, handle);
}

/** @type {express.RequestHandler} */
function crash(request, response, next) {
  if (request.params.id === "crash") throw new Error("planted");
  next();
}

/** @type {express.RequestHandler} */
async function handle(request, response) {
  switch (request.params.id) {
    case "missing":
      return response.sendStatus(404);
    case "busy":
      return response.sendStatus(503);
    case "crash":
      throw new Error("planted");
    case "broken":
      await new Promise((resolve) => response.write("start", resolve));
      throw new Error("planted");
    case "broken-pipeline":
      return pipeline(broken, response);
    case "endless":
      return pipeline(Readable.from(endless()), response);
    case "large":
      return response.send(Buffer.alloc(1 << 20));
    case "wait":
      console.log("waiting");
      await once(response, "close");
      break;
    case "upload":
      console.log("waiting");
      await buffer(request);
  }
  return response.send("ok");
}

/** @returns {AsyncGenerator<string>} */
async function* broken() {
  yield "start";
  throw new Error("planted");
}

/** @returns {Generator<Buffer>} */
function* endless() {
  for (;;) yield Buffer.alloc(1 << 16);
}
