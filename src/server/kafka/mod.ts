// Speaks Kafka's protocol: translates its requests into calls of the broker, on the main thread. It decides nothing about
// records, and keeps no state that outlives a connection. `wiring` creates the listener.

export { useNativeCrc32c } from "./batches/crc32c.ts";
export { KafkaListener } from "./listener.ts";
export type { KafkaStats } from "./stats.ts";
