import { setTimeout as sleep } from "node:timers/promises";

export default async function Slow() {
  await sleep(400);
  return "slow";
}
