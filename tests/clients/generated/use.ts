// Uses the types that openapi-typescript makes of /openapi.json.
import createClient from "openapi-fetch";
import type { components, paths } from "./api.js";

function expect(found: unknown, expected: unknown): void {
  if (found !== expected) throw new Error(`${found} instead of ${expected}`);
}

export async function run(baseUrl: string): Promise<void> {
  const client = createClient<paths>({ baseUrl });
  const event: components["schemas"]["Event"] = { app_id: "ts/a", timestamp: "2026-11-22T20:15:03Z", response_time_ms: 12.75 };
  const header = { "Hourmark-Producer": "typescript", "Hourmark-Sequence": 1 };
  const send = () => client.POST("/v1/events", { params: { header }, body: [event] });
  expect((await send()).data?.accepted, 1);
  const repeat = (await send()).data;
  expect(repeat?.duplicate, 1);

  const path = { app_id: "ts/a", hour: "2026-11-22T20" };
  const { data } = await client.GET("/v1/apps/{app_id}/hours/{hour}", {
    params: { path, query: { consistency: "local", after: repeat?.token } },
  });
  const median: number | undefined = data?.median_ms;
  expect(data?.count, 1);
  expect(median, 12.75);

  // @ts-expect-error: an event has a timestamp
  const refused = await client.POST("/v1/events", { body: [{ app_id: "a", response_time_ms: 1 }] });
  expect(refused.error?.code, "all_lines_rejected");
  // @ts-expect-error: there are two consistencies
  expect((await client.GET("/v1/apps", { params: { query: { consistency: "eventual" } } })).error?.code, "bad_parameter");
}
