// Plays the scenario "write" or "read" with @platformatic/kafka: platformatic.js SERVERS TOPIC SCENARIO. See clients_test.go.
const { setTimeout: sleep } = require('timers/promises')
const { Consumer, Producer } = require('@platformatic/kafka')
const { settings } = require('./common')

const [, , servers, topic, scenario] = process.argv
const options = { clientId: 'interop', bootstrapBrokers: servers.split(','), ...settings }

/** @returns {Promise<never>} */
async function write() {
  const producer = new Producer({ ...options, idempotent: true })
  const messages = [{ topic, key: Buffer.from('k'), value: Buffer.from('v') }]
  for (;;) {
    console.log(await producer.send({ messages }).then(() => 'ok', e => e.message))
    await sleep(200)
  }
}

/** @returns {Promise<void>} */
async function read() {
  const consumer = new Consumer({ ...options, groupId: `reader-${process.pid}` })
  consumer.on('error', e => console.log(e.message))
  for await (const message of await consumer.consume({ topics: [topic] })) console.log('record', String(message.offset))
}

const scenarios = { write, read }
scenarios[scenario]().catch(e => console.log(e.message))
