// Tests of backups over HTTP: the stream is complete, and only a token for the whole node may read it.

import { describe, expect, test } from "bun:test";
import { type BackupHead, BackupParser } from "../../../src/engine/log/backup/format.ts";
import type { ContractClient } from "./client.ts";

const PATH = "/admin/backup";

export function backupTests(client: () => ContractClient): void {
  const open = (): Promise<Response> =>
    fetch(`${client().url}${PATH}`, { headers: { authorization: "Bearer dev" } });

  describe("a backup", () => {
    test("is a complete stream of the applied state", async () => {
      await client().produce(await client().topic(1), "a");
      const { json: shown } = await client().get("/admin/state-hash");

      const reply = await open();
      const heads: BackupHead[] = [];
      const parser = new BackupParser({ head: (head) => heads.push(head), piece: () => undefined });
      parser.feed(await reply.bytes());
      parser.end();

      expect(reply.headers.get("content-type")).toBe("application/octet-stream");
      expect(heads[0]?.applied.index).toBeGreaterThanOrEqual(shown.applied_index);
    });

    test("needs a token for the whole node", async () => {
      for (const token of ["reader", "writer", "local"])
        await client().refused(client().get(PATH, { token }), "forbidden");
      await client().refused(client().get(PATH, { token: null }), "unauthorized");
      await client().refused(client().call("PUT", PATH), "method_not_allowed");
    });

    test("HEAD does not start a backup", async () => {
      for (let i = 0; i < 4; i++) {
        const reply = await client().call("HEAD", PATH);
        expect(reply.status).toBe(200);
      }
      expect((await open()).status).toBe(200);
    });
  });
}
