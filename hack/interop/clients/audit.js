// Plays the scenario "audit" in Node.js: audit.js kafkajs|platformatic SERVERS TOPIC. See audit_clients_test.go.
const { existsSync } = require('fs')
const { createInterface } = require('readline')
const { setTimeout: sleep } = require('timers/promises')
const { login, settings } = require('./common')

const [, , library, servers, topic] = process.argv
const workMs = 10
const describe = e => [e.message, ...[e.errors?.at(-1), e.cause].filter(Boolean).map(describe)].join(': ')

const sleepUntilDue = ({ intervalMs, phaseMs }) => sleep(intervalMs - ((Date.now() - phaseMs) % intervalMs))

async function write(id, schedule, send) {
  for (;;) {
    await sleepUntilDue(schedule)
    if (existsSync(process.env.CLIENT_IDLE)) continue
    const key = `${id}/${Date.now()}`
    await send(Buffer.from(key)).then(() => console.log(id, 'wrote', key), e => console.log(id, 'error', describe(e)))
  }
}

async function monitor(id, schedule, ask) {
  for (;;) {
    await sleepUntilDue(schedule)
    const beganMs = Date.now()
    await ask().then(
      ({ committed, end }) => console.log(`${id} offsets ${beganMs} ${committed} ${end}`),
      e => console.log(id, 'error', describe(e)))
  }
}

async function received(role, id, { key, offset }) {
  console.log(`${id} record ${key} ${offset}`)
  if (role === 'resume' && existsSync(process.env.CLIENT_SLOW)) await sleep(workMs)
  while (existsSync(process.env.CLIENT_PAUSE)) await sleep(200)
}

async function kafkajs({ role, id, group, rack, schedule, closed }) {
  const { Kafka, KafkaJSNonRetriableError, logLevel } = require('kafkajs')
  const kafka = new Kafka({ brokers: servers.split(','), logLevel: logLevel.ERROR, ...login, ...settings })
  if (role === 'write') {
    const producer = kafka.producer({ idempotent: true, ...settings })
    await producer.connect()
    return write(id, schedule, key => producer.send({ topic, messages: [{ key, value: key }] }))
  }

  if (role === 'monitor') {
    const admin = kafka.admin()
    await admin.connect()
    return monitor(id, schedule, async () => {
      const [{ partitions }] = await admin.fetchOffsets({ groupId: group, topics: [topic] })
      await admin.describeGroups([group])
      const [{ high }] = await admin.fetchTopicOffsets(topic)
      return { committed: partitions[0].offset, end: high }
    })
  }

  const consumer = kafka.consumer({ groupId: group, rackId: rack, ...settings })
  // It stops as docs/clients.md advises, because disconnect() can hang while the members change.
  let closing = false
  closed.then(() => { closing = true })
  consumer.on(consumer.events.FETCH_START, () => {
    if (closing) throw new KafkaJSNonRetriableError('closed')
  })
  const stopped = new Promise(resolve => consumer.on(consumer.events.CRASH, ({ payload }) => payload.restart || resolve(payload.error)))
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: role !== 'resume' })
  await consumer.run({ eachMessage: ({ message }) => received(role, id, message) })
  const error = await stopped
  if (!closing) throw error
}

async function platformatic({ role, id, group, rack, schedule, closed }) {
  const { Admin, Consumer, Producer } = require('@platformatic/kafka')
  const secure = login && { tls: login.ssl, sasl: { ...login.sasl, mechanism: 'SCRAM-SHA-512' } }
  const options = { clientId: id, bootstrapBrokers: servers.split(','), ...secure }
  if (role === 'write') {
    const producer = new Producer({ ...options, idempotent: true })
    return write(id, schedule, key => producer.send({ messages: [{ topic, key, value: key }] }))
  }

  if (role === 'monitor') {
    const admin = new Admin(options)
    const latest = { name: topic, partitions: [{ partitionIndex: 0, timestamp: -1n }] }
    return monitor(id, schedule, async () => {
      const [{ topics }] = await admin.listConsumerGroupOffsets({ groups: [group] })
      await admin.describeGroups({ groups: [group] })
      const [{ partitions }] = await admin.listOffsets({ topics: [latest] })
      return { committed: topics[0].partitions[0].committedOffset, end: partitions[0].offset }
    })
  }

  const consumer = new Consumer({ ...options, groupId: group, ...(rack && { clientRack: rack }) })
  consumer.on('error', e => console.log(id, 'error', describe(e)))
  const read = async () => {
    const fallbackMode = role === 'resume' ? 'latest' : 'earliest'
    // Its automatic commit includes the records that the application has not taken from the stream yet.
    const stream = await consumer.consume({ topics: [topic], mode: 'committed', fallbackMode, autocommit: false })
    for await (const message of stream) {
      await received(role, id, message)
      if (stream.readableLength === 0) await message.commit().catch(e => console.log(id, 'error', describe(e)))
    }
    throw new Error('the stream has ended')
  }
  await Promise.race([read(), closed]).finally(() => consumer.close(true))
}

const closers = new Map()
createInterface({ input: process.stdin }).on('line', async command => {
  const [role, id, group, rack, seconds, phase] = command.split(',')
  const schedule = { intervalMs: 1000 * Number(seconds), phaseMs: Number(phase) }
  if (role === 'close') return closers.get(id)()

  let open = true
  const closed = new Promise(resolve => closers.set(id, resolve)).then(() => { open = false })
  for (; open; await sleep(1000)) {
    await { kafkajs, platformatic }[library]({ role, id, group, rack, schedule, closed }).catch(e => console.log(id, 'failed', describe(e)))
  }
})
