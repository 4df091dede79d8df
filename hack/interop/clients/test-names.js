// Resolves names such as 127-1-2-3.test, in upper or lower case as DNS does: node --require ./test-names.js PROGRAM

const dns = require("node:dns");

const { lookup } = dns;
dns.lookup = (name, ...rest) => lookup(name.replace(/^(\d+)-(\d+)-(\d+)-(\d+)\.test$/i, "$1.$2.$3.$4"), ...rest);
