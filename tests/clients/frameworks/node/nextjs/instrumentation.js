export async function register() {
  if (process.env.NEXT_RUNTIME === "nodejs" && process.env.SHOP_SDK === "vercel") {
    const { registerOTel } = await import("@vercel/otel");
    const { MySQL2Instrumentation } = await import("@opentelemetry/instrumentation-mysql2");
    registerOTel({ instrumentations: ["auto", new MySQL2Instrumentation()] });
  }
}
