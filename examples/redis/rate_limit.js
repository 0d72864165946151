// A middleware for Express or Connect that allows each address `limit` requests in `seconds`.
// `redis` is a client of ioredis. An error goes to the application, and lets no request pass.
module.exports = (redis, limit, seconds) => (request, response, next) => {
  const name = `requests:${request.ip ?? request.socket.remoteAddress}`;
  redis.call("INCREX", name, "UBOUND", limit, "EX", seconds, "ENX").then(
    ([, added]) => (Number(added) ? next() : response.writeHead(429).end()), next);
};
