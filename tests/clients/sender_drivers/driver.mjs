// Drives the Node.js sender. senders.py describes the arguments and the commands.
import crypto from "node:crypto";
import { syncBuiltinESMExports } from "node:module";
import { createInterface } from "node:readline";
import { Sender } from "../../../docs/clients/background/hourmark-sender.mjs";

const [app, bufferBytes, closeMs, ...urls] = process.argv.slice(2);
const sender = new Sender(urls, { bufferBytesMax: Number(bufferBytes), closeTimeoutMs: Number(closeMs) });
const fields = { route: '/größe "x"', error: new Error("timed out"), labels: { version: "1" } };

/** @returns {void} */
function restore() {
  crypto.randomBytes = (size) => Buffer.alloc(size, 0xab);
  syncBuiltinESMExports();
}

for await (const line of createInterface({ input: process.stdin })) {
  const [command, count, value] = line.split(" ");
  if (command === "close") await sender.close();
  else if (command === "flush") process.stdout.write(`${Number(await sender.flush())} `);
  else if (command === "restore") restore();
  else for (let i = 0; i < Number(count); i += 1) sender.record(app, 1_704_067_200_000, Number(value), fields);
  const { sent, pending, dropped } = sender.counts();
  console.log(`${sent} ${pending} ${dropped}`);
}
