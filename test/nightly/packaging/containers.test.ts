// Builds the Dockerfiles on stand-in bases, and uses the images as the Compose file and the Kubernetes manifest configure
// them.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { NOTICES_FILE, SBOM_FILE } from "../../../packaging/third-party.ts";
import { hasTools, isAvailable } from "../../support/available.ts";
import { startContainers } from "../../support/containers/containers.ts";
import { buildImage, type Image } from "../../support/containers/image.ts";
import { composeContainers, kubernetesContainers } from "../../support/containers/shipped.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { waitUntil } from "../../support/process/node.ts";

const BUILD_MS = 300_000;
setDefaultTimeout(BUILD_MS);
const SECRET = "a-token-from-the-secret-of-the-test";

const canBuild =
  hasTools("buildah", "ip", "unshare", "nsenter", "setpriv", "useradd") &&
  isAvailable("root", process.getuid?.() === 0);
const canRunMusl = (): boolean =>
  hasTools("gcc", "nm") && isAvailable("musl", existsSync("/lib/ld-musl-x86_64.so.1"));

const DOCKERFILES = { Dockerfile: true, "Dockerfile.musl": canBuild && canRunMusl() };
const SETUPS = [
  { name: "the node of Compose", specs: composeContainers(), token: "dev" },
  {
    name: "a container without settings",
    specs: composeContainers().map((spec) => ({ ...spec, env: {} })),
    token: undefined,
  },
  { name: "Kubernetes", specs: kubernetesContainers(SECRET), token: SECRET },
  {
    name: "the cluster of Compose",
    specs: composeContainers("cluster"),
    token: "dev",
  },
];

for (const [dockerfile, isBuilt] of Object.entries(DOCKERFILES))
  describe.if(canBuild && isBuilt)(`the image of ${dockerfile}`, () => {
    let image: Image;
    let work: ReturnType<typeof temporaryDirectory>;

    beforeAll(async () => {
      work = temporaryDirectory();
      image = await buildImage(dockerfile, work.path);
    }, BUILD_MS);
    afterAll(() => work.clean());

    test("has the licences and the SBOM", () => {
      const read = (name: string) =>
        readFileSync(join(image.root, "usr/share/doc/ayder", name), "utf8");

      expect(read("LICENSE")).toContain("The Ayder authors");
      expect(read(NOTICES_FILE)).toContain("JavaScriptCore");
      expect(read(SBOM_FILE)).toContain("pkg:npm/preact@");
    });

    for (const { name, specs, token } of SETUPS)
      test(`in ${name}, imports standard input, answers SQL, proves and stops`, async () => {
        await using stack = new AsyncDisposableStack();
        const containers = await startContainers(image, specs, testDirectory(), stack);
        const { exec } = containers.at(-1)!;
        const ayder = async (words: readonly string[], input?: string): Promise<string> => {
          const { status, text } = await exec(["ayder", ...words], input);
          expect(status, text).toBe(0);
          return text;
        };

        const { text: status } = await exec(["cat", "/proc/1/status"]);
        expect(status).toMatch(/^Uid:\t[1-9].*^CapBnd:\t0+$.*^NoNewPrivs:\t1$/ms);
        expect((await exec(["sh", "-c", "echo >/file"])).text).toContain("Read-only file system");

        const login = token === undefined ? [] : ["--token", token];
        await ayder(["import", "prices", "-", ...login], "item,price\npen,3\nink,4\n");
        const sql = ["sql", "select sum(value->>'price') * 111 from prices", ...login];
        // A follower may be behind.
        await waitUntil(
          "SQL sees the rows",
          async () => (await exec(["ayder", ...sql])).text.includes("777"),
          BUILD_MS / 10,
        );
        expect(
          JSON.parse(/^\{.*\}$/ms.exec(await ayder(["prove", "--json"]))?.[0] ?? ""),
        ).toMatchObject({ ok: true });

        expect(await Promise.all(containers.map(({ stop }) => stop()))).toEqual(specs.map(() => 0));
      });
  });
