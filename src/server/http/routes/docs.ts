// Routes for the documentation: the OpenAPI document, Swagger UI with its files, and the documentation pages.

import { resolve } from "node:path";
import uiStyle from "swagger-ui-dist/swagger-ui.css" with { type: "file" };
import uiScript from "swagger-ui-dist/swagger-ui-bundle.js" with { type: "file" };
import * as v from "valibot";
import { fail, succeed } from "../../../base/lib/result.ts";
import { refuse } from "../../../base/model/errors.ts";
import { guarded } from "../guarded.ts";
import { JSON_HEADERS, jsonReply } from "../reply/replies.ts";
import { sharedReply } from "../reply/shared-reply.ts";
import type { Handler, Outcome, Route, RouteDoc } from "../route.ts";
import { checkPath, checkQuery } from "../schemas/check.ts";
import { nameInPath, searchWords } from "../schemas/parameters.ts";
import type { HttpServices } from "../services.ts";
import { pathOf } from "../target.ts";

// Without `validatorUrl: null`, Swagger UI would send requests to another host.
// `Ayder-Forward` makes a follower ask the leader itself: the page may not follow a redirect to another node.
// The console's sign-out removes the item `authorized`. A page that is open or cached has the token in memory, so it loads again.
const SWAGGER_PAGE = `<!doctype html><html lang="en"><meta charset="utf-8"><title>Ayder API</title>
<meta name="viewport" content="width=device-width, initial-scale=1"><link rel="icon" href="/console/icon.svg">
<link rel="stylesheet" href="/swagger/swagger-ui.css"><div id="swagger-ui"></div>
<script src="/swagger/swagger-ui-bundle.js"></script>
<script>document.documentElement.classList.toggle("dark-mode", matchMedia("(prefers-color-scheme: dark)").matches);
addEventListener("storage", ({ key, newValue }) => key === "authorized" && newValue === null && location.reload());
addEventListener("pageshow", ({ persisted }) => persisted && location.reload());
const root = new URL("..", document.querySelector("script[src]").src).href;
fetch(root + "openapi.json").then((reply) => reply.text()).then((text) =>
SwaggerUIBundle({ spec: { ...JSON.parse(text.replaceAll("](/", "](" + root)), servers: [{ url: root }] }, dom_id: "#swagger-ui", validatorUrl: null, persistAuthorization: true,
showMutatedRequest: false, requestInterceptor: (request) => { request.headers["Ayder-Forward"] = "1"; return request; } }));</script></html>`;

const INLINE = /<(script|style)>(.*?)<\/\1>/gs;

/**
 * The content security policy of an HTML page: it allows files from and requests to this node, and the page's inline
 * scripts and styles by their hashes.
 */
function policyOf(text: string): string {
  const hashes = { script: "", style: "" };
  for (const [, tag, content = ""] of text.matchAll(INLINE)) {
    const hash = new Bun.CryptoHasher("sha256").update(content).digest("base64");
    hashes[tag as keyof typeof hashes] += ` 'sha256-${hash}'`;
  }
  return `default-src 'none'; script-src 'self'${hashes.script}; style-src 'self'${hashes.style}; img-src 'self' data:; connect-src 'self'; base-uri 'none'; form-action 'self'; frame-ancestors 'none'`;
}

/** The way from a page up to the node's root, which a proxy may serve under a prefix that the node does not know. */
const rootOf = ({ url }: Request): string =>
  "../".repeat(pathOf(url).split("/").length - 2) || "./";

/** Makes the links of a page relative. */
const relative = (request: Request, text: string): string =>
  text.replace(/(<\w[^<>]* (?:href|src|action)=")\/(?!\/)/g, `$1${rootOf(request)}`);

const html = (request: Request, text: string) =>
  succeed(
    new Response(relative(request, text), {
      headers: {
        "content-type": "text/html; charset=utf-8",
        "content-security-policy": policyOf(text),
        "x-content-type-options": "nosniff",
      },
    }),
  );

/** The HTTP headers of the web console. Its content security policy allows files from and requests to this node only. */
const CONSOLE_HEADERS = {
  "content-security-policy":
    "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  "x-content-type-options": "nosniff",
  // Browsers must not show a cached console of the old version after an upgrade.
  "cache-control": "no-cache",
};

const consoleBlobs = new Map<string, Blob>();

const consoleFile = async (request: Request, path: string): Promise<Outcome> => {
  const { CONSOLE } = await import("../../console/mod.ts");
  const file = CONSOLE[path];
  if (file === undefined) return fail(refuse("not_found", "The console has no such file"));
  const headers = { ...CONSOLE_HEADERS, "content-type": file.type };
  if (path === "/") return succeed(new Response(relative(request, file.text), { headers }));
  const blob = consoleBlobs.getOrInsertComputed(path, () => new Blob([file.text]));
  return succeed(sharedReply(blob, { headers }));
};

function asset(path: string, type: string): Handler {
  const headers = { "content-type": type, "cache-control": "max-age=3600" };
  let file: Blob | undefined;
  return () => {
    // In the npm package, the path is relative to the bundle.
    file ??= Bun.file(resolve(import.meta.dir, path));
    return succeed(sharedReply(file, { headers }));
  };
}

/** Replies with a file of the documentation. The headers allow inline styles, which its drawings contain. */
const docsFile = ({ type, text }: { readonly type: string; readonly text: string }) =>
  succeed(
    new Response(text, {
      headers: {
        "content-type": type,
        "content-security-policy": "default-src 'none'; style-src 'unsafe-inline'",
        "x-content-type-options": "nosniff",
        "cache-control": "no-cache",
      },
    }),
  );

const DocsQuery = v.object({ q: searchWords("Show the sections that match these words best.") });

const PagePath = v.object({
  section: nameInPath("Section of the docs.", "reference"),
  page: nameInPath("Page of the section.", "errors"),
});

/** Answers with a page of the documentation, or with one of its files. */
const docsPage: Handler = async (call) => {
  const { manualFile, page } = await import("../../manual/mod.ts");
  const path = checkPath(PagePath, call.params);
  if (!path.ok) return fail(refuse("not_found", "No page of the docs has this path"));
  const { section, page: name } = path.value;
  const file = section === "files" ? manualFile(name) : undefined;
  if (file !== undefined) return docsFile(file);
  const text = page(`${section}/${name.replace(/\.md$/, "")}`);
  return text === undefined
    ? fail(refuse("not_found", "No page of the docs has this path"))
    : html(call.request, text);
};

const docsIndex: Handler = async ({ request }) => {
  const { indexPage, searchPage } = await import("../../manual/mod.ts");
  const query = checkQuery(DocsQuery, request.url);
  if (!query.ok) return query;
  return html(request, query.value.q === undefined ? indexPage() : searchPage(query.value.q));
};

const About = v.object({
  name: v.literal("ayder"),
  version: v.string(),
  docs: v.string(),
  openapi: v.string(),
  console: v.string(),
});

const ConsolePath = v.object({ file: nameInPath("File of the console.", "page.css") });

/** The documentation routes. @param api The other routes that the OpenAPI document describes. */
export function docsRoutes(services: HttpServices, api: readonly RouteDoc[]): readonly Route[] {
  const access = services.config.isDocsOpen ? "open" : "any";
  const doc = (path: string, id: string, summary: string, reply: RouteDoc["reply"]): RouteDoc => ({
    method: "GET",
    path,
    id,
    summary,
    tag: "docs",
    access,
    reply,
  });
  const about = {
    name: "ayder",
    version: services.version,
    docs: "/docs",
    openapi: "/openapi.json",
    console: "/",
  };
  const docs: (readonly [RouteDoc, Handler])[] = [
    [
      {
        ...doc("/", "about", "Open the console, or name this program and its documentation", About),
        // The console's page is public: it contains no data of the node, and asks the user for a token.
        access: "open",
        description:
          "A browser gets the console: a page that shows the cluster, topics, messages, groups and keys. Other clients get JSON.",
        otherForms: ["text/html"],
      },
      async ({ request }) => {
        const isBrowser = request.headers.get("accept")?.includes("text/html") === true;
        const outcome = isBrowser ? await consoleFile(request, "/") : succeed(jsonReply(about));
        if (outcome.ok) outcome.value.headers.set("vary", "accept");
        return outcome;
      },
    ],
    [
      { ...doc("/console", "console", "Open the console", "text/html"), access: "open" },
      ({ request }) => consoleFile(request, "/"),
    ],
    [
      {
        ...doc("/console/:file", "consoleFile", "A file of the console", "text/plain"),
        access: "open",
        params: ConsolePath,
      },
      (call) => consoleFile(call.request, `/${call.params["file"]}`),
    ],
    [
      doc("/swagger", "swagger", "Browse the API", "text/html"),
      ({ request }) => html(request, SWAGGER_PAGE),
    ],
    [
      doc("/swagger/swagger-ui.css", "swaggerStyle", "The style of the API browser", "text/css"),
      asset(uiStyle, "text/css"),
    ],
    [
      doc(
        "/swagger/swagger-ui-bundle.js",
        "swaggerScript",
        "The script of the API browser",
        "text/javascript",
      ),
      asset(uiScript, "text/javascript"),
    ],
    [
      {
        ...doc("/docs", "docs", "List or search the pages of the docs", "text/html"),
        query: DocsQuery,
      },
      docsIndex,
    ],
    [
      {
        ...doc("/docs/:section/:page", "docsPage", "Show a page of the docs", "text/html"),
        params: PagePath,
      },
      docsPage,
    ],
  ];
  const openApi = doc(
    "/openapi.json",
    "openapi",
    "The OpenAPI document of this node",
    v.looseObject({}),
  );
  // The OpenAPI document. It is generated, and its generator imported, only at the first request, to keep the node's start fast.
  let file: Promise<Blob> | undefined;
  docs.push([
    openApi,
    async () => {
      file ??= import("../openapi.ts").then(async ({ openApiText }) => {
        const routes = [...api, ...docs.map(([described]) => described)];
        return new Blob([await openApiText(services.version, routes), "\n"]);
      });
      return succeed(sharedReply(await file, JSON_HEADERS));
    },
  ]);
  return docs.map(([described, handler]) => guarded(services, described, handler));
}
