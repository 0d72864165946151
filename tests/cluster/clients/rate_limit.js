// Sends 20 requests at once through examples/redis/rate_limit.js, which allows 5, and then one
// without a connection to the Redis port that the argument names. Prints their sorted statuses.
const http = require("http");
const Redis = require("ioredis");
const rateLimit = require("../../../examples/redis/rate_limit.js");

const redis = new Redis(Number(process.argv[2]), "127.0.0.1");
const limit = rateLimit(redis, 5, 600);
const server = http.createServer((request, response) =>
  limit(request, response, (error) => response.writeHead(error ? 500 : 200).end()));
server.listen(0, "127.0.0.1", async () => {
  const ask = async () => (await fetch(`http://127.0.0.1:${server.address().port}/`)).status;
  const statuses = await Promise.all(Array.from({length: 20}, ask));
  redis.disconnect();
  console.log(JSON.stringify([...statuses.sort(), await ask()]));
  process.exit(0);
});
