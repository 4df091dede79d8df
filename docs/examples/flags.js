// Keeps a map of the current values, and increments a counter by conditional writes. See ../table.md.
//
//   npm install kafkajs
//   BOOTSTRAP=127.0.0.1:9092 node flags.js [TIMES]
//
// With TLS, set USER_DIR to the directory of a user, such as its mounted Secret.

const { randomUUID } = require("node:crypto");
const { EventEmitter, once } = require("node:events");
const { readFileSync } = require("node:fs");
const { Kafka, Partitioners, logLevel } = require("kafkajs");

const topic = "__cluster_metadata";
// For the client, the producer and the consumer, so that they leave a silent leader quickly: see ../clients.md.
const timeouts = { requestTimeout: 1500, retry: { retries: 10, maxRetryTime: 300 }, metadataMaxAge: 1000, maxWaitTimeInMs: 500 };

class Flags extends EventEmitter {
  values = new Map();
  position = 0; // the map reflects all records before it
  highWatermark = 0; // the highest of any fetch

  async start(kafka) {
    this.producer = kafka.producer({
      ...timeouts, idempotent: true, maxInFlightRequests: 1, createPartitioner: Partitioners.DefaultPartitioner,
    });
    // kafkajs reads only in a group. Each process needs every record, so it has its own group, and commits nothing.
    this.consumer = kafka.consumer({ ...timeouts, groupId: `flags-${randomUUID()}` });
    this.consumer.on(this.consumer.events.CRASH, ({ payload }) => payload.restart || this.emit("error", payload.error));
    await Promise.all([this.producer.connect(), this.consumer.connect()]);
    await this.consumer.subscribe({ topic, fromBeginning: true });
    await this.consumer.run({ autoCommit: false, eachBatch: async ({ batch }) => this.applyBatch(batch) });
  }

  applyBatch({ messages, highWatermark }) {
    for (const message of messages) this.apply(message);
    this.highWatermark = Math.max(this.highWatermark, Number(highWatermark));
    this.emit("change");
  }

  apply({ key, value, offset }) {
    if (Number(offset) < this.position) return; // after a rebalance the group starts from the beginning again
    if (value === null) this.values.delete(key.toString()); // a tombstone
    else this.values.set(key.toString(), value.toString());
    this.position = Number(offset) + 1;
  }

  // Reads all that is committed now. kafkajs does not report its position, and the last records may have been compacted away,
  // so this appends a tombstone for an unused key and waits for it. A compaction during the read can move a key past that
  // marker, but not past the high watermark of the last fetch.
  async sync() {
    const [marker] = await this.producer.send({ topic, messages: [{ key: "_sync", value: null }] });
    const signal = AbortSignal.timeout(60_000);
    while (this.position <= Number(marker.baseOffset) || this.position < this.highWatermark) await once(this, "change", { signal });
  }

  // Returns false if the key may have changed since the position. After an exception the outcome is unknown.
  async putIfUnchanged(key, value, position) {
    try {
      await this.producer.send({ topic, messages: [{ key, value, headers: { "quorum-if-unchanged-since": String(position) } }] });
      return true;
    } catch (error) {
      if ((error.cause ?? error).type === "POLICY_VIOLATION") return false;
      throw error;
    }
  }

  async increment(key) {
    do await this.sync();
    while (!(await this.putIfUnchanged(key, String(Number(this.values.get(key) ?? 0) + 1), this.position)));
  }
}

async function main() {
  const secret = (name) => readFileSync(`${process.env.USER_DIR}/${name}`, "utf8");
  const login = process.env.USER_DIR && {
    ssl: { ca: secret("ca.crt") },
    sasl: { mechanism: "scram-sha-512", username: secret("username"), password: secret("password") },
  };
  const flags = new Flags();
  await flags.start(new Kafka({ brokers: process.env.BOOTSTRAP.split(","), logLevel: logLevel.NOTHING, ...timeouts, ...login }));
  for (let i = Number(process.argv[2] ?? 1); i > 0; i--) await flags.increment("counter");
  await flags.sync();
  for (const key of [...flags.values.keys()].sort()) console.log(`${key}=${flags.values.get(key)}`);
  await Promise.all([flags.producer.disconnect(), flags.consumer.disconnect()]);
}

main().catch((error) => {
  console.error(error);
  process.exit(1);
});
