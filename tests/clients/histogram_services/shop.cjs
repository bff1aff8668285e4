// The shop with Express. Writes each value that the instrumentation records to the file that MEASUREMENTS names.
const fs = require("node:fs");
const { MeterProvider } = require("@opentelemetry/sdk-metrics");
const express = require("express");

// The SDK does not export the class of its histograms.
const histograms = Object.getPrototypeOf(new MeterProvider().getMeter("unused").createHistogram("unused"));
const record = histograms.record;
histograms.record = function (seconds, attributes, context) {
  if ("http.route" in attributes) {
    const route = `${attributes["http.request.method"]} ${attributes["http.route"]}`;
    const line = { end_ms: Date.now(), route, status: attributes["http.response.status_code"], duration_ms: seconds * 1000 };
    fs.appendFileSync(process.env.MEASUREMENTS, `${JSON.stringify(line)}\n`);
  }
  record.call(this, seconds, attributes, context);
};

function respond(request, response) {
  setTimeout(() => response.sendStatus(Number(request.get("Status"))), Number(request.get("Sleep-Ms")));
}

express().get("/items/:slug", respond).post("/orders", respond).listen(Number(process.argv[2]), "127.0.0.1");
