// Writes batches with kafkajs, whose only codec is gzip: batches.js SERVER write FILE. See batches_test.go.
const { readFileSync } = require('fs')
const { CompressionTypes, Kafka, logLevel } = require('kafkajs')

async function write(server, file) {
  const producer = new Kafka({ brokers: [server], logLevel: logLevel.ERROR }).producer()
  await producer.connect()
  for (const [codec, compression] of Object.entries({ none: CompressionTypes.None, gzip: CompressionTypes.GZIP })) {
    for (const line of readFileSync(file, 'ascii').trim().split('\n')) {
      const messages = line.split(' ').map(value => ({ key: `kafkajs/${codec}`, value: Buffer.from(value, 'base64'), headers: { größe: '\x01' } }))
      await producer.send({ topic: '__cluster_metadata', compression, messages })
    }
  }
  await producer.disconnect()
}

write(process.argv[2], process.argv[4])
