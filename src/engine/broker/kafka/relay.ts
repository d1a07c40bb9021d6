// Carries a Kafka request from a follower to the leader, and its reply back, over the authenticated link between the two.
// The listeners encode and carry out the requests. A request counts only in the term for which it was sent.

import type { RelayedRequest, RelayMessage } from "../../../base/model/relayed.ts";
import type { Replica } from "../../replica/mod.ts";

/** Carries out a request on the leader. Resolves to the encoded reply, or to undefined if the follower should ask again. */
type Handler = (request: RelayedRequest) => Promise<string | undefined>;

interface Asked {
  readonly leaderId: string;
  readonly term: number;
  /** Every new connection with the leader, in either direction, has another one. */
  readonly hello: unknown;
  readonly end: (reply: string | undefined) => void;
}

/** Both ends of the way between a follower's listener and the leader's. */
export class Relay {
  readonly #replica: Replica;
  readonly #asked = new Map<string, Asked>();
  #handler: Handler | undefined;
  #count = 0;

  constructor(replica: Replica) {
    this.#replica = replica;
  }

  /** Sets who carries out the requests of other nodes. */
  serve(handler: Handler): void {
    this.#handler = handler;
  }

  /**
   * Sends a request to the leader. Returns a function that cancels the wait, or undefined if no other node is known to lead.
   * @param end Called at most once, asynchronously. It gets no reply if the leader has declined, changed or become unreachable.
   */
  ask(request: RelayedRequest, end: Asked["end"]): (() => void) | undefined {
    const { clock, consensus, raft, self } = this.#replica;
    const { leaderId, term } = raft;
    if (leaderId === undefined || leaderId === self.nodeId) return undefined;
    // The time keeps a reply to an earlier run of this node from matching.
    const id = `${clock.wallMs()}-${this.#count++}`;
    this.#asked.set(id, { leaderId, term, hello: consensus.transport.link(leaderId).hello, end });
    consensus.sendControl(leaderId, { kind: "kafkaRequest", id, term, request });
    return () => this.#asked.delete(id);
  }

  /** Takes a request or a reply from another node. */
  told(nodeId: string, message: RelayMessage): void {
    const { consensus, isLeading, raft } = this.#replica;
    const { id } = message;
    if (message.kind === "kafkaReply") {
      if (this.#asked.get(id)?.leaderId === nodeId) this.#end(id, message.reply);
      return;
    }
    const answer = (reply: string | undefined): void =>
      consensus.sendControl(nodeId, { kind: "kafkaReply", id, reply });
    const handler = this.#handler;
    // The handler must not run inside the replica's turn.
    if (handler !== undefined && isLeading && message.term === raft.term)
      void Promise.resolve(message.request).then(handler).then(answer);
    else answer(undefined);
  }

  tick(): void {
    const { raft, transport } = this.#replica.consensus;
    for (const [id, { leaderId, term, hello }] of this.#asked) {
      // The request or its reply may have been lost with a connection.
      const link = transport.link(leaderId);
      if (term !== raft.term || !link.isConnected || link.hello !== hello) this.#end(id, undefined);
    }
  }

  #end(id: string, reply: string | undefined): void {
    const asked = this.#asked.get(id);
    this.#asked.delete(id);
    asked?.end(reply);
  }
}
