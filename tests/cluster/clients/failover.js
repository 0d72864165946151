// Increments with keys until stdin ends, and repeats each until it succeeds. Prints each value.
// The argument is JSON: library, ports, and perhaps password, ca, and plain for INCR without keys.
// The library names the counter.
const fs = require("fs");
const {setTimeout: sleep} = require("timers/promises");

const {library, ports, password, ca, plain} = JSON.parse(process.argv[2]);
const nodes = ports.map((port) => ({host: "127.0.0.1", port}));
const tls = ca && {ca: fs.readFileSync(ca)};
console.log = console.error; // node-redis prints errors there

async function connect() {
  if (library === "node-redis") {
    const options = {password, socket: tls && {tls: true, ...tls}};
    const client = require("redis").createSentinel({
      name: "tally", sentinelRootNodes: nodes,
      nodeClientOptions: options, sentinelClientOptions: options});
    await client.on("error", () => {}).connect();
    return (words) => client.sendCommand(false, words);
  }
  const Redis = require("ioredis");
  const client = new Redis(library === "ioredis-direct" ? nodes[0] : {
    name: "tally", sentinels: nodes, password, sentinelPassword: password,
    tls, sentinelTLS: tls, enableTLSForSentinelMode: Boolean(tls)});
  client.on("error", () => {});
  return (words) => client.call(...words);
}

let goesOn = true;
process.stdin.on("end", () => { goesOn = false; }).resume();

async function count(send, caller) {
  for (let number = 0; goesOn; ++number) {
    const words = plain ? ["INCR", library]
      : ["TALLY.INCRBY", library, "1", "ONCE", `${caller}-${number}`];
    let value;
    while (!(value = await send(words).catch(() => sleep(20))));
    fs.writeSync(1, `${value}\n`);
    if (!plain) await sleep(2);
  }
}

connect().then((send) => Promise.all([1, 2, 3, 4].map((caller) => count(send, caller))))
  .then(() => process.exit(0));
