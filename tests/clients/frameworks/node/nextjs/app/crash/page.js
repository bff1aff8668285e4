import { setTimeout as sleep } from "node:timers/promises";

export default async function Crash() {
  await sleep(40);
  throw new Error("out of order");
}
