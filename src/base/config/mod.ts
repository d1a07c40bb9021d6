// The settings of the node: read once, checked as a whole, frozen. No other module reads the environment.
// Only certificates, tokens, users and hooks can change while the node runs. A node never starts with contradictory settings.
// `main` and the command line call this module.

export {
  type BucketAccess,
  bucketAccessOf,
  type CredentialSource,
} from "./bucket.ts";
export { advertisedUrl, type ClusterConfig, insecureReason } from "./cluster.ts";
export { containerLimits } from "./container.ts";
export { describeFlags, describeSettings } from "./describe.ts";
export type { ConfigNotice, ConfigProblem } from "./findings.ts";
export { GENERATED_TOKEN_FILE, generatedTokenHint } from "./generated-token.ts";
export type { Hook } from "./hooks.ts";
export type { KafkaConfig } from "./kafka.ts";
export * as limits from "./limits.ts";
export { type ListenerConfig, shownAddress } from "./listeners.ts";
export { type Config, compressesFiles, loadConfig } from "./load.ts";
export {
  type MemoryPlan,
  memoryPlanOf,
  openedBytesOf,
  rewriteBytesOf,
  tailBytesOf,
} from "./memory-plan.ts";
export { keysIn, type OidcConfig } from "./oidc.ts";
export { reachNotice } from "./peer-reach.ts";
export { readPem } from "./pem.ts";
export { FRESH_BYTES, poolSizeOf } from "./pool-size.ts";
export { Renewal } from "./renewal.ts";
export type { ConfigInput } from "./sources.ts";
export { certificatesIn } from "./tls.ts";
export {
  KNOWN_TOKEN,
  type RateLimit,
  SECRET_CHARS_MIN,
  TOPIC_PATTERN,
  type Token,
} from "./tokens.ts";
export { NODE_ID, NODE_ID_RANGE } from "./topology.ts";
export { type Holder, holdersOf, SECRETS_MAX, type User } from "./users.ts";
