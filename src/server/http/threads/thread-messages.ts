// The messages that an HTTP thread and the main thread post to each other. They are rare: requests and replies use shared memory.
// The most frequent message is the number 0, which signals new frames in that memory.

import type { Config, Holder, Hook } from "../../../base/config/mod.ts";
import type { FatalReason } from "../../../base/lib/fatal.ts";
import type { HookFault, LimiterStates, RefusedWrites, Verified } from "../../serving/mod.ts";
import type { Listening, ListenOptions } from "../listen.ts";

/** What an HTTP thread gets from the main thread when it starts. */
export interface ThreadStart {
  readonly config: Config;
  /** Number of the HTTP thread, starting at 1. */
  readonly thread: number;
  readonly threads: number;
  readonly toLog: SharedArrayBuffer;
  readonly toHttp: SharedArrayBuffer;
  readonly shared: SharedArrayBuffer;
  /** `Admission.memory` of the main thread. */
  readonly admission: SharedArrayBuffer;
  /** The `memory` of the main thread's `MemoryGate`. */
  readonly memoryGate: SharedArrayBuffer;
}

/** Messages from the main thread to an HTTP thread. */
export type ToHttpThread =
  | 0
  | { readonly kind: "start"; readonly start: ThreadStart }
  | { readonly kind: "listen"; readonly place: ListenOptions }
  | {
      readonly kind: "tokens";
      readonly tokens: readonly Holder[];
      readonly limiters: LimiterStates;
    }
  /** The fingerprints of the keys of OpenID Connect. */
  | { readonly kind: "keys"; readonly keys: ReadonlySet<string> }
  | { readonly kind: "verified"; readonly token: string; readonly verified: Verified }
  | { readonly kind: "hooks"; readonly hooks: readonly Hook[] }
  | { readonly kind: "stopFormer" }
  | { readonly kind: "keepFormer" }
  | { readonly kind: "endWrites" }
  | { readonly kind: "stop"; readonly isForced: boolean };

/** Messages from an HTTP thread to the main thread. */
export type FromHttpThread =
  | 0
  | { readonly kind: "listening"; readonly listening: Listening }
  | { readonly kind: "failed"; readonly reason: FatalReason; readonly message: string }
  /** Asks the main thread to send `100 Continue` to the client at this address and port. */
  | { readonly kind: "continue"; readonly address: string; readonly port: number }
  | {
      readonly kind: "hookRefused";
      readonly name: string;
      readonly fault: HookFault;
      readonly message: string;
    }
  | { readonly kind: "refused"; readonly writes: readonly RefusedWrites[] }
  /** Asks the main thread, which has the keys, to verify a token of OpenID Connect. */
  | { readonly kind: "verify"; readonly token: string }
  | { readonly kind: "formerStopped" }
  | { readonly kind: "stopped" };
