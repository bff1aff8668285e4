import { setTimeout as sleep } from "node:timers/promises";

export default async function Item() {
  await sleep(20);
  return "item";
}
