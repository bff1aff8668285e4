// The service of shop.go with Prometheus's Node.js client and a classic histogram. Its argument is its port.
const http = require("node:http");
const client = require("prom-client");

client.collectDefaultMetrics();
const durations = new client.Histogram({
  name: "http_request_duration_seconds",
  help: "Duration of requests",
  labelNames: ["method", "route", "status_code"],
});

async function respond(request, response) {
  if (request.url === "/metrics") {
    response.writeHead(200, { "Content-Type": client.register.contentType }).end(await client.register.metrics());
    return;
  }
  durations.labels(request.method, request.url, request.headers.status).observe(Number(request.headers["sleep-ms"]) / 1000);
  response.writeHead(Number(request.headers.status)).end();
}

http.createServer(respond).listen(Number(process.argv[2]), "127.0.0.1");
