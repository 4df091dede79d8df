// Plays a scenario with kafkajs: client.js SERVERS TOPIC SCENARIO [GROUP]. See clients_test.go.
const { Kafka, logLevel } = require('kafkajs')
const { login, settings } = require('./common')

const [, , servers, topic, scenario, groupId] = process.argv
const kafka = new Kafka({ clientId: 'interop', brokers: servers.split(','), logLevel: logLevel.ERROR, ...login, ...settings })
const producer = kafka.producer({ idempotent: scenario !== 'busy', ...settings })
const pause = ms => new Promise(resolve => setTimeout(resolve, ms))

async function send(value) {
  try {
    const results = await producer.send({ topic, messages: [{ key: 'k', value }] })
    return results.length === 1 ? 'ok' : 'DROPPED' // kafkajs reports no error if it has left the record out of its request
  } catch (e) {
    return (e.type || e.cause?.type || e.name).replace(/ /g, '_')
  }
}

async function produce() {
  await producer.connect()
  while (scenario === 'write') {
    console.log(await send('v'))
    await pause(200)
  }
  let outcomes = []
  if (scenario === 'idle') {
    outcomes.push(await send('one'))
    await pause(3000)
    outcomes.push(await send('two'), await send('three'))
  } else if (scenario === 'busy') {
    outcomes = await Promise.all(Array.from({ length: 100 }, () => send('v')))
  } else if (scenario === 'one') {
    outcomes.push(await send('v'))
  } else if (scenario === 'large') {
    outcomes.push(await send(Buffer.alloc(9 << 20)))
  }
  console.log([...new Set(outcomes)].sort().join(' '))
  process.exit(0)
}

async function member() {
  const consumer = kafka.consumer({ groupId, ...settings })
  process.on('SIGTERM', async () => {
    const began = Date.now()
    await consumer.disconnect()
    console.log('closed', Date.now() - began)
    process.exit(0)
  })
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  await consumer.run({
    autoCommit: false,
    eachMessage: async ({ message }) => {
      console.log('record', message.offset)
      await consumer.commitOffsets([{ topic, partition: 0, offset: String(BigInt(message.offset) + 1n) }])
    }
  })
}

async function read() {
  const consumer = kafka.consumer({ groupId: `reader-${process.pid}`, ...settings })
  await consumer.connect()
  await consumer.subscribe({ topic })
  // kafkajs rejoins its group when it moves. Without its default commits it would resume at the end, and skip records.
  await consumer.run({
    eachMessage: async ({ message }) => {
      console.log('record', message.offset)
    }
  })
}

async function load(from, last) {
  const consumer = kafka.consumer({ groupId: `loader-${process.pid}-${from}`, ...settings })
  await consumer.connect()
  await consumer.subscribe({ topic })
  const lines = []
  await new Promise((resolve, reject) => {
    const eachMessage = async ({ message: { offset, key, value } }) => {
      lines.push(`${from} ${offset} ${key} ${value?.length ?? -1}\n`)
      if (offset === last) resolve()
    }
    consumer.run({ autoCommit: false, eachMessage }).catch(reject)
    consumer.seek({ topic, partition: 0, offset: from })
  })
  await new Promise(resolve => process.stdout.write(lines.join(''), resolve))
}

if (scenario === 'member') member()
else if (scenario === 'load') Promise.all(process.argv.slice(6).map(from => load(from, process.argv[5]))).then(() => process.exit(0))
else if (scenario === 'read') read()
else produce()
