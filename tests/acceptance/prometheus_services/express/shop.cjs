// The shop with Express and the defaults of express-prom-bundle. Logs each request to the file that MEASUREMENTS names.
const fs = require("node:fs");
const express = require("express");
const promBundle = require("express-prom-bundle");

function respond(request, response) {
  const [status, sleepMs] = [Number(request.get("Status")), Number(request.get("Sleep-Ms"))];
  const line = { end_ms: Date.now() + sleepMs, route: `${request.method} ${request.route.path}`, status, duration_ms: sleepMs };
  fs.appendFileSync(process.env.MEASUREMENTS, `${JSON.stringify(line)}\n`);
  setTimeout(() => response.sendStatus(status), sleepMs);
}

express().use(promBundle({})).get("/items/:slug", respond).post("/orders", respond).listen(Number(process.argv[2]), "127.0.0.1");
