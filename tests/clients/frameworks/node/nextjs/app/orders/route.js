import { setTimeout as sleep } from "node:timers/promises";

export async function POST() {
  await sleep(60);
  return new Response(null, { status: 500 });
}
