// Logs a warning and an error through winston-loki, in JSON and in protobuf, to the node in the first argument.
const { createLogger } = require("winston");
const LokiTransport = require("winston-loki");

for (const json of [true, false]) {
  const transport = new LokiTransport({
    host: process.argv[2],
    json,
    batching: false,
    labels: { client: json ? "winston-json" : "winston-protobuf" },
    onConnectionError: (error) => {
      console.error(error);
      process.exit(1);
    },
  });
  const logger = createLogger({ transports: [transport] });
  logger.warn("stock is low: 3 €");
  logger.error({ message: "payment failed", labels: { order: "42" } });
}
