// The shop with Next.js. The contract is in tests/data/spans/frameworks/README.md.
export default {
  // An instrumentation cannot patch a library that is bundled.
  serverExternalPackages: ["mysql2"],
  // These only make the build cheaper.
  experimental: { cpus: 1, turbopackMinify: false },
};
