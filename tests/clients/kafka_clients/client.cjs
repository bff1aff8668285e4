// kafkajs, with the command line that kafka_harness.py describes. It only produces.
const { readFileSync } = require("node:fs");
const zstd = require("@bokuweb/zstd-wasm");
const { CompressionCodecs, CompressionTypes, Kafka } = require("kafkajs");
const lz4 = require("lz4js");

const BATCH_RECORDS = 500;
/** @type {Record<string, number>} */
const CODECS = { gzip: CompressionTypes.GZIP, snappy: CompressionTypes.Snappy, lz4: CompressionTypes.LZ4, zstd: CompressionTypes.ZSTD };

/** @param {(plain: Uint8Array) => Uint8Array} compress */
const codec = (compress) => () => ({ compress: async (/** @type {{buffer: Buffer}} */ encoder) => Buffer.from(compress(encoder.buffer)) });

// kafkajs includes only gzip.
CompressionCodecs[CompressionTypes.Snappy] = require("kafkajs-snappy");
CompressionCodecs[CompressionTypes.LZ4] = codec(lz4.compress);
CompressionCodecs[CompressionTypes.ZSTD] = codec(zstd.compress);

/** @param {string[]} words */
async function main([action, brokers, topic, ...pairs]) {
  if (action === "version") {
    console.log(require("kafkajs/package.json").version);
    return;
  }
  await zstd.init();
  const compression = CODECS[Object.fromEntries(pairs.map((pair) => pair.split("=")))["compression.type"]];
  const values = readFileSync(0, "utf8").trimEnd().split("\n");
  const producer = new Kafka({ brokers: brokers.split(",") }).producer();
  await producer.connect();
  for (let start = 0; start < values.length; start += BATCH_RECORDS) {
    await producer.send({ topic, compression, messages: values.slice(start, start + BATCH_RECORDS).map((value) => ({ value })) });
  }
  await producer.disconnect();
}

main(process.argv.slice(2)).catch((error) => {
  console.error(`error: ${error}`);
  process.exit(1);
});
