// An Express service without any instrumentation, for opentelemetry_sdks.py. Its argument is its port.
const express = require("express");

const app = express();
app.use((_, response, next) => {
  response.on("finish", () => console.log(`served ${response.statusCode}`));
  next();
});
app.get("/cart/:name", (request, response) => response.sendStatus(request.params.name === "missing" ? 404 : 200));
app.post("/orders", (_, response) => response.sendStatus(201));
app.get("/pay", () => {
  throw new Error("the bank is down");
});
app.listen(Number(process.argv[2]), "127.0.0.1");
