// Keeps the transactions that began in lost entries from committing their other batches after a repair.

import { decodeText, getU64, viewOf } from "../../../base/lib/bytes.ts";
import { COMMAND, type CommandCursor } from "../../../base/model/command-codec.ts";
import {
  KEYED_TABLE,
  type KeyedCommand,
  keyedPlaceOf,
  keyedTableOf,
  keyedValueOf,
} from "../../../base/model/keyed-commands.ts";
import { decodeRange, numberTaken } from "../../../base/model/transaction-commands.ts";
import { placeOfId, valueAfterLoss } from "../../../base/model/transactional-id.ts";

/** More transactions than lost entries can have begun. */
const SKIPPED_NUMBERS = 2 ** 32;

/** Takes the intact commands of a log, in order. */
export class ProducerFences {
  readonly #ids = new Map<string, Uint8Array>();
  #lastNumber = 0;

  take(item: CommandCursor): void {
    const isSet = item.kind === COMMAND.keyedSet;
    if (!isSet && item.kind !== COMMAND.keyedRemoved) return;
    const table = keyedTableOf(item);
    const { key } = keyedPlaceOf(item);
    if (table === KEYED_TABLE.transactionState) {
      if (isSet) this.#ids.set(decodeText(key), valueAfterLoss(keyedValueOf(item)));
      else this.#ids.delete(decodeText(key));
    } else if (isSet && table === KEYED_TABLE.transactionRange)
      this.#lastNumber = Math.max(this.#lastNumber, decodeRange(key, keyedValueOf(item)).number);
    else if (isSet && table === KEYED_TABLE.transaction && key.length === 0)
      this.#lastNumber = Math.max(this.#lastNumber, getU64(viewOf(keyedValueOf(item)), 0));
  }

  /** Fences every producer. Skips numbers, because a transaction with the number of a lost one would commit its ranges. */
  *commands(): Generator<KeyedCommand> {
    for (const [id, value] of this.#ids) yield { kind: "keyedSet", ...placeOfId(id), value };
    if (this.#lastNumber > 0) yield numberTaken(this.#lastNumber + SKIPPED_NUMBERS);
  }
}
