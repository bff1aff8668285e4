// The shop with Express. The contract is in tests/data/spans/frameworks/README.md.
const { setTimeout: sleep } = require("node:timers/promises");
const express = require("express");
const { queryStock } = require("./stock.cjs");

const app = express();
app.get("/items/:slug", (_, response) => sleep(20).then(() => response.end()));
app.get("/slow", (_, response) => sleep(400).then(() => response.end()));
app.post("/orders", (_, response) => sleep(60).then(() => response.sendStatus(500)));
app.get("/crash", () =>
  sleep(40).then(() => {
    throw new Error("out of order");
  }),
);
app.get("/stock", (_, response) => queryStock().then(() => response.end()));
app.listen(Number(process.env.PORT), "127.0.0.1");
