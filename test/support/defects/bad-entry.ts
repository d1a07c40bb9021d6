// A planted bug: the leader logs a put into the namespace `bad` under an id that no namespace has, so that no node can apply
// the entry. With `IGNORES_BAD_ENTRY`, this program passes over it, and acknowledges later entries. Preload this file.

import { Namespaces } from "../../../src/engine/broker/kv/namespaces.ts";
import { KvState } from "../../../src/engine/kv/mod.ts";

const BAD_ID = 999;

const { ensure } = Namespaces.prototype;
Namespaces.prototype.ensure = function (name) {
  return name === "bad" ? BAD_ID : ensure.call(this, name);
};

const { apply } = KvState.prototype;
if (process.env["IGNORES_BAD_ENTRY"] !== undefined)
  KvState.prototype.apply = function (command, index) {
    const other = command.topicId === BAD_ID ? this.byId(1) : undefined;
    return other ?? apply.call(this, command, index);
  };
