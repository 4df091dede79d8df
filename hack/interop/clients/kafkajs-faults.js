// Runs a kafkajs program with a fault that otherwise needs rare timing: FAULT=NAME node --require ./kafkajs-faults.js PROGRAM

const { setImmediate: nextTurn, setTimeout: sleep } = require("node:timers/promises");
const tls = require("node:tls");
const kafkajs = require("kafkajs");
const Cluster = require("kafkajs/src/cluster");

const { Kafka } = kafkajs;
const [produce, saslAuthenticate] = [0, 36]; // API keys

function replaceProducers(create) {
  kafkajs.Kafka = class extends Kafka {
    constructor(config) {
      super(config);
      this.producer = (options) => create(config, options);
    }
  };
}

const faults = {
  // The producer loses the response to its first record, and then its connection during the next login.
  "interrupted-login"() {
    const pending = [produce, saslAuthenticate];
    const socketFactory = ({ host, port, ssl, onConnect }) => {
      const socket = tls.connect({ host, port, ...ssl }, onConnect);
      const write = socket.write.bind(socket);
      socket.write = (request, encoding) => {
        if (request.readInt16BE(4) === pending[0]) {
          console.error(`dropping the response to API key ${pending.shift()}`);
          socket.removeAllListeners("data").once("data", () => socket.destroy(new Error("connection reset")));
        }
        return write(request, encoding);
      };
      return socket;
    };
    replaceProducers((config, options) => new Kafka({ ...config, socketFactory }).producer(options));
  },

  // A broker joins after a write. The producer's send returns when the consumer has begun to replace its fetchers.
  "joining-broker"() {
    const { getNodeIds } = Cluster.prototype;
    const join = () => new Promise((noticed) => {
      Cluster.prototype.getNodeIds = function () {
        noticed();
        return [...getNodeIds.call(this), "1000"];
      };
    });
    replaceProducers((config, options) => {
      const producer = new Kafka(config).producer(options);
      const send = async (record) => {
        const sent = await producer.send(record);
        await sleep(200); // for the consumer to read the record
        await join();
        await nextTurn();
        return sent;
      };
      return { ...producer, send };
    });
  },
};

faults[process.env.FAULT]();
