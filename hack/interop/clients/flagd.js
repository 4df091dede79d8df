// flagd.js FILE: evaluates the flag "checkout" with flagd's in-process provider, and prints each new value.
const { OpenFeature } = require("@openfeature/server-sdk");
const { FlagdProvider } = require("@openfeature/flagd-provider");

async function main() {
  await OpenFeature.setProviderAndWait(new FlagdProvider({ resolverType: "in-process", offlineFlagSourcePath: process.argv[2] }));
  let last;
  let count = 0;
  setInterval(async () => {
    const details = await OpenFeature.getClient().getBooleanDetails("checkout", false);
    const value = details.errorCode ?? details.value;
    if (value !== last) {
      last = value;
      console.log(`value ${++count}: ${value}`);
    }
  }, 50);
}

main();
