// The settings of the other programs, from the environment.
const { readFileSync } = require('fs')

const { LOGIN_USER: username, LOGIN_PASSWORD: password, LOGIN_CA, LOGIN_TLS } = process.env
const login = username && {
  ssl: { ca: readFileSync(LOGIN_CA), minVersion: LOGIN_TLS, maxVersion: LOGIN_TLS },
  sasl: { mechanism: 'scram-sha-512', username, password }
}
const settings = {} // each constructor takes the keys that it knows
for (const [, name, value] of (process.env.CLIENT_SETTINGS ?? '').matchAll(/(\S+)=(\d+)/g)) {
  if (name.startsWith('retry.')) settings.retry = { ...settings.retry, [name.slice('retry.'.length)]: Number(value) }
  else settings[name] = Number(value)
}

module.exports = { login, settings }
