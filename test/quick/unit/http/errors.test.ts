// Tests that the table of HTTP errors, the list of error codes and the documentation agree with each other.

import { expect, test } from "bun:test";
import { ERROR_CODES, refuse } from "../../../../src/base/model/errors.ts";
import { ERRORS, ErrorReplies } from "../../../../src/server/http/errors.ts";
import {
  anchor,
  indexPage,
  manualFile,
  page,
  pagePaths,
  searchPage,
} from "../../../../src/server/manual/mod.ts";

test("the table contains exactly the error codes of the list", () => {
  expect(Object.keys(ERRORS).sort()).toEqual([...ERROR_CODES].sort());
});

test("a message shortens a long name in the middle", async () => {
  const message = `Unknown type ${"N".repeat(100_000)} at $.fields[0]`;
  const text = await new ErrorReplies("").reply(refuse("invalid_schema", message)).text();

  expect(text).toMatch(/"Unknown type N+…N+ at \$\.fields\[0\]"/);
  expect(text.length).toBeLessThan(1200);
});

test("the link of every error leads to an existing heading", () => {
  for (const { docs } of Object.values(ERRORS)) {
    const [path = "", heading] = docs.split("#");
    const html = page(path) ?? "";

    expect(html).toContain("<h1");
    if (heading !== undefined) expect(html).toContain(`id="${anchor(heading)}"`);
  }
});

test("every page of the documentation exists, is marked in the navigation, and has only valid links", () => {
  expect(indexPage()).toContain("Ayder");
  for (const path of pagePaths) {
    const html = page(path) ?? "";
    expect(html).toContain('aria-current="page"');
    for (const [, href = ""] of html.matchAll(/href="([^"]*)"/g)) {
      if (!href.startsWith("/docs/") && !href.startsWith("#")) continue;
      if (href.startsWith("/docs/files/")) {
        expect(manualFile(href.slice("/docs/files/".length)), href).toBeDefined();
        continue;
      }
      const [target = "", heading] = href.split("#");
      const there = target === "" ? html : (page(target.slice("/docs/".length)) ?? "");
      expect(`${path} to ${href}: ${there.includes("<h1")}`).toBe(`${path} to ${href}: true`);
      if (heading !== undefined)
        expect(`${path} to ${href}: ${there.includes(`id="${heading}"`)}`).toBe(
          `${path} to ${href}: true`,
        );
    }
  }
});

test("pages contain their images, and links to their files", () => {
  expect(page("guides/topics")).toContain('<img src="/docs/files/topic.svg" alt="');
  expect(page("operating/kubernetes")).toContain('href="/docs/files/kubernetes.yml"');
});

test("a search returns sections with the words in the heading first, and escapes the query", () => {
  const firstLink = (query: string) => /<h3><a href="([^"]*)"/.exec(searchPage(query))?.[1];

  expect(firstLink("incremental BACKUP")).toStartWith("/docs/operating/backup#");
  expect(firstLink("idempotency_key_reused")).toBe("/docs/reference/errors#idempotency_key_reused");
  expect(searchPage("nosuchword")).toContain("No section contains");
  expect(searchPage("<script>")).not.toContain("<script>");
  const excerpts = [...searchPage("backup").matchAll(/<\/h3><p>(.*?)<\/p>/g)].map(
    ([, text]) => text,
  );
  expect(excerpts.length).toBeGreaterThan(10);
  for (const text of excerpts) expect(text?.length).toBeLessThan(400);
});

test("messages begin with a capital letter, and contain no full stop at the end and no contraction", () => {
  for (const { message } of Object.values(ERRORS)) expect(message).toMatch(/^[A-Z][^']*[^.!']$/);
});

test("an error reply starts with its four standard fields, followed by those of the error", async () => {
  const replies = new ErrorReplies("https://docs.example");

  const reply = replies.reply(refuse("cas_mismatch", "Changed", { expected: 1, current: 2 }));

  expect(reply.status).toBe(409);
  expect(await reply.text()).toBe(
    '{"ok":false,"error":"cas_mismatch","message":"Changed","docs":"https://docs.example/reference/errors#cas_mismatch","expected":1,"current":2}\n',
  );
});

test("errors that a client can retry contain a Retry-After header", () => {
  const replies = new ErrorReplies("https://docs.example");

  expect(
    replies.reply(refuse("rate_limited", undefined, { retry_after: 7 })).headers.get("retry-after"),
  ).toBe("7");
  for (const code of ["not_leader", "no_quorum", "not_ready", "overloaded"] as const) {
    expect(replies.reply(refuse(code)).headers.get("retry-after")).toBe("1");
  }
});
